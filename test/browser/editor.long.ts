/** Tests that the console's editor, lists and fields do not mislead. */
import { Ringhold } from '@ringhold/sdk'
import { until } from '#support/until.ts'
import { test } from '#tap'
import { startFleet } from '../cli/ringhold.ts'
import { RedisClient } from '../node/resp/redis-client.ts'
import { startBrowser, withPage } from './browser.ts'
import { answerDialogs, button, checkView, consoleOf, input, openView, press, ttlField } from './console-page.ts'

test("the console's editor and lists", async (t) => {
  const env = { RINGHOLD_CACHES: JSON.stringify({ sessions: { ttlMs: 1_800_000 } }) }
  const [fleet, browser] = await Promise.all([startFleet(t, ['--nodes', '3'], env), startBrowser(t)])
  const client = await Ringhold.connect({ nodes: fleet.nodes.map(({ url }) => url), timeoutMs: 20_000 })
  t.teardown(() => client.close())
  const inCache = (title, name, keys, use) =>
    t.test(title, async (t) => {
      const cache = client.cache(name)
      await cache.setMany(keys.map((key) => [key, 1]))
      const open = async (page) => {
        await page.goto(consoleOf(fleet))
        await page.evaluate(`location.hash = 'keys?cache=${name}'`)
        await page.getByText(/^Showing|is empty/).waitFor()
        await use(t, page, cache)
      }
      await withPage(t, browser, { allowsFailedRequests: true, use: open })
    })
  const hasValue = (page, value) =>
    until(async () => (await input(page, 'Value').inputValue()) === value, `the editor shows “${value}”`)

  await inCache('the TTL field takes durations with a unit, and nothing else', 'ttl', ['k'], async (t, page, cache) => {
    await press(page, 'k', /^Version/)
    for (const text of ['1,5', '1,5h', '600', '0s', '-1s', '1e3s', '1 week']) {
      await ttlField(page).fill(text)
      await press(page, 'Save', `or 7d, not “${text}”.`)
    }
    t.equal((await cache.getBytes('k')).ttlMs, undefined)
    for (const [text, minutes] of Object.entries({ '1 h': 60, '30m': 30, '1.5h': 90, '1h10m': 70 })) {
      await ttlField(page).fill(text)
      await press(page, 'Save', new RegExp(`^Saved.* TTL: ${minutes} min`))
      t.equal(Math.round((await cache.getBytes('k')).ttlMs / 60_000), minutes, text)
    }
  })

  await inCache('the TTL of a busy counter can be changed', 'counters', ['n'], async (t, page, cache) => {
    await press(page, 'n', /^Version/)
    let [count, isDone] = [1, false]
    const counting = (async () => {
      for (; !isDone; count++) await cache.increment('n')
    })()
    await ttlField(page).fill('1h')
    await press(page, 'Save', /^Saved.* TTL: 60 min/).finally(() => {
      isDone = true
    })
    await counting
    t.equal(await cache.get('n'), count)
  })

  const start = 'long:'.repeat(60)
  const alike = ['a b', 'a b ', 'a\u00a0b', 'ab', 'a\u200bb', `${start}first`, `${start}second`]
  await inCache('different keys look different', 'alike', alike, async (t, page) => {
    const shown = await page.locator('tbody th').allTextContents()
    const expected = ['a b', 'a b\\u0020', 'a\\u00a0b', 'ab', 'a\\u200bb', ...alike.slice(-2)]
    t.strictSame(shown.toSorted(), expected.toSorted())
    /** Runs in the page, and returns whether the last character of a button lies inside it. */
    const showsEnd = (element) => {
      const range = new Range()
      range.selectNodeContents(element.lastChild)
      range.setStart(element.lastChild, element.lastChild.length - 1)
      return range.getBoundingClientRect().bottom <= element.getBoundingClientRect().bottom + 1
    }
    for (const width of [320, 1280]) {
      await page.setViewportSize({ width, height: 800 })
      t.ok(await button(page, `${start}second`).evaluate(showsEnd), `the end of a long key at ${width} px`)
    }
    await checkView(t, page, 'keys')
  })

  await inCache(
    'a key can be typed into Ring as Keys shows it',
    'binary',
    ['bin\\xff', 'a b '],
    async (t, page, cache) => {
      await new RedisClient(t, fleet.node('node-1').respPort).all('SELECT binary', ['SET', 'bin\xff', '1'])
      await press(page, 'Find', 'Showing 3 keys.')
      const shown = await page.locator('tbody th').allTextContents()
      await openView(page, 'ring')
      const tokens = []
      for (const text of [...shown, 'x'.repeat(600)]) {
        await input(page, 'Key').fill('')
        await page.getByText('16,384 ring tokens', { exact: true }).waitFor()
        await input(page, 'Key').fill(text)
        tokens.push(Number((await page.getByText(/^ring token [\d,]+$/).textContent()).replace(/\D/g, '')))
      }
      const explain = async (key) =>
        (await (await fetch(`${fleet.node('node-1').url}/v1/explain/binary/${encodeURIComponent(key)}`)).json()).token
      const keys = [...(await Array.fromAsync(cache.keys())), 'x'.repeat(600)]
      t.strictSame(tokens.toSorted(), (await Promise.all(keys.map(explain))).toSorted())
    },
  )

  await inCache('the editor keeps no outdated content', 'outdated', ['k'], async (t, page, cache) => {
    const dialogs = answerDialogs(page)
    await press(page, 'k', /^Version/)
    await cache.set('k', 2)
    await button(page, 'Find').click()
    await hasValue(page, '2')
    await input(page, 'Value').fill('3')
    await cache.touch('k', { ttlMs: 1 })
    await press(page, 'Find', 'is empty')
    t.equal(await input(page, 'Value').inputValue(), '3', 'Find keeps unsaved edits')
    await press(page, 'Reload', /no longer exists/)
    t.strictSame([await input(page, 'Value').inputValue(), dialogs.texts], ['', ['Discard your unsaved edits?']])
  })

  await inCache("a new key's empty TTL names the cache's default", 'sessions', [], async (t, page, cache) => {
    await button(page, 'New key').click()
    t.equal(await ttlField(page).getAttribute('placeholder'), "30m, the cache's default")
    await input(page, 'Key').fill('k')
    await press(page, 'Save', /^Saved.* TTL: 30 min/)
    t.equal(await ttlField(page).getAttribute('placeholder'), 'none')
    await ttlField(page).fill('')
    await press(page, 'Save', /^Saved.* TTL: none/)
    t.equal((await cache.getBytes('k')).ttlMs, undefined)
  })

  await inCache(
    'views keep their fields in the address, and trim a cache name',
    'shop',
    ['k'],
    async (t, page, cache) => {
      await input(page, 'Cache').fill(' shop ')
      await press(page, 'Find', 'Showing 1 key.')
      await openView(page, 'ring')
      await input(page, 'Cache').fill(' shop ')
      await input(page, 'Key').fill('a&b #c')
      const route = await page.locator('.way li').first().textContent()
      await openView(page, 'nodes')
      await page.goBack()
      await page.getByText(route).waitFor()
      t.strictSame(
        [await input(page, 'Cache').inputValue(), await input(page, 'Key').inputValue()],
        [' shop ', 'a&b #c'],
      )

      await cache.get('absent')
      await openView(page, 'misses')
      await press(page, 'Show prefixes of shop', 'Prefixes that miss most')
      t.equal(new URL(page.url()).hash, '#misses?cache=shop')
      await page.reload()
      await page.getByText('Prefixes that miss most').waitFor()
      await input(page, 'Cache').fill(' shop ')
      await press(page, 'Refresh', 'Updated at')
      t.equal(await input(page, 'Cache').inputValue(), 'shop')
    },
  )

  await inCache('on a phone with large text, Keys fits the screen', 'phone', ['user:1', start], async (t, page) => {
    await client.cache('phone').hash('hash', 'string').set({ name: 'Ada' })
    await press(page, 'Find', 'Showing 3 keys.')
    for (const key of ['user:1', 'hash']) {
      await press(page, key, /^Version/)
      for (const [width, size] of [
        [320, 200],
        [320, 300],
        [390, 200],
        [667, 200],
      ]) {
        await page.setViewportSize({ width, height: 800 })
        await page.evaluate(`document.documentElement.style.fontSize = '${size}%'`)
        t.equal(await page.evaluate('document.documentElement.scrollWidth'), width, `${key}: ${size} % at ${width} px`)
      }
    }
  })
})
