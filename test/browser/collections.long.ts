/** Tests collections, stale entries, limiters and locks in the console. Its screenshots go to `.tap/screenshots`. */
import { fileURLToPath } from 'node:url'
import { Ringhold } from '@ringhold/sdk'
import type { Page } from 'playwright-core'
import { until } from '#support/until.ts'
import { type Test, test } from '#tap'
import { startFleet } from '../cli/ringhold.ts'
import { startBrowser, withPage } from './browser.ts'
import { button, checkView, consoleOf, input, openView, press } from './console-page.ts'

const markup = '<img src=x onerror="document.title=1">'
const hourMs = 3_600_000

async function openKey(page: Page, url: string, key: string): Promise<void> {
  await page.goto(url)
  await openView(page, 'keys')
  await press(page, key, /^Version/)
}

async function inspect(t: Test, page: Page, name: string): Promise<void> {
  const path = fileURLToPath(new URL(`../../.tap/screenshots/${name}.png`, import.meta.url))
  await page.screenshot({ path, fullPage: true })
  t.equal(await page.locator('main img').count(), 0, `${name}: markup stays text`)
  await checkView(t, page, name)
}

/** Starts a call every 10 ms while `use` runs, and returns the number of calls. */
async function underLoad(call: () => Promise<unknown>, use: () => Promise<void>): Promise<number> {
  const calls: Promise<unknown>[] = []
  const timer = setInterval(() => calls.push(call()), 10)
  await use().finally(() => clearInterval(timer))
  return (await Promise.all(calls)).length
}

test('the console shows collections, stale entries, limiters and locks', async (t) => {
  const [fleet, browser] = await Promise.all([startFleet(t, ['--nodes', '3']), startBrowser(t)])
  const url = consoleOf(fleet)
  const cache = await Ringhold.connect({ nodes: [fleet.node('node-1').url], timeoutMs: 20_000 })
  t.teardown(() => cache.close())

  await t.test('one member of a busy sorted set of 10,000 is found and changed, and no write is lost', async (t) => {
    const board = cache.sortedSet('board')
    const scores = new Map(Array.from({ length: 10_000 }, (_, at) => [at === 4_321 ? markup : `player:${at}`, at]))
    await board.set(scores, { ttlMs: 5 * hourMs, tags: ['season'] })
    const use = async (page: Page) => {
      await openKey(page, url, 'board')
      await press(page, 'Next', 'Showing 26–50 of 10,000 members.')
      await page.getByRole('row', { name: 'player:9974 9974 25' }).waitFor()
      await press(page, 'Previous', 'Showing 1–25 of')
      await inspect(t, page, 'sorted-set')
      await input(page, 'Order').selectOption('Lowest score first')
      await page.getByRole('row', { name: 'player:0 0 0' }).waitFor()
      await input(page, 'Member contains').fill('<IMG')
      await press(page, 'Search', '1 match in 10,000 members')
      await button(page, markup).click()
      await input(page, 'Score').fill('0.5')
      await press(page, 'Save member', `Saved “${markup}”. Showing`)
      await page.getByRole('row', { name: `${markup} 0.5 1` }).waitFor()

      await button(page, markup).click()
      await input(page, 'Name').fill(`${markup}!`)
      await input(page, 'Score').fill('-inf')
      await board.increment(markup)
      await press(page, 'Save member', 'another client has changed this member to “1.5”')
      await inspect(t, page, 'member')
      await board.increment(markup)
      await press(page, 'Save member', `Saved “${markup}!”. Showing`)
      await input(page, 'Tags').fill('season\nchecked')
      await press(page, 'Save TTL and tags', /^Saved\. Version/)
    }
    const increments = await underLoad(
      () => board.increment('player:9999'),
      () => withPage(t, browser, { use }),
    )
    scores.delete(markup)
    scores.set(`${markup}!`, -Infinity).set('player:9999', 9_999 + increments)
    const members = await board.range()
    t.equal(members.length, 10_000)
    t.strictSame(
      members.filter(({ member, score }) => scores.get(member) !== score),
      [],
      `after ${increments} increments`,
    )
    const { ttlMs = 0, tags } = (await cache.getBytes('board')) ?? {}
    t.strictSame([Math.round(ttlMs / hourMs), tags], [5, ['season', 'checked']])
  })

  await t.test('a key has an address, its tags are legible, viewing is no hit, and Enter saves one line', async (t) => {
    const key = 'a&b #?+%/東'
    const hash = cache.cache('shop').hash(key, 'string')
    await hash.set({ name: 'Ada' }, { tags: ['product:7', 'category:12'] })
    const use = async (page: Page) => {
      await page.goto(url)
      await openView(page, 'keys')
      await page.evaluate(`location.hash = 'keys?cache=shop'`)
      await press(page, key, /^Version/)
      t.equal(new URL(page.url()).hash, `#keys?${new URLSearchParams({ cache: 'shop', key })}`)
      await page.reload()
      await button(page, 'name').click()
      t.ok(await page.locator('td.tags').evaluate((cell) => cell.scrollWidth <= cell.clientWidth), 'no tag is cut off')
      await inspect(t, page, 'linked-key')
      const value = page.getByRole('textbox', { name: 'Value', exact: true })
      await value.fill('Grace')
      await value.press('Shift+Enter')
      await value.press('Enter')
      t.equal(await value.inputValue(), 'Grace\n\n')
      await value.fill('Grace')
      await value.press('Enter')
      await page.getByText('Saved “name”.').waitFor()
      await button(page, 'Close').click()
      t.equal(new URL(page.url()).hash, '#keys?cache=shop')
    }
    await withPage(t, browser, { use })
    const { code, stdout } = await fleet.call(['misses', '--cache', 'shop', '--json'])
    t.equal(code, 0)
    t.notMatch(stdout, /"hits":[1-9]/)
    t.equal(await hash.get('name'), 'Grace')
  })

  await t.test('typed fields and binary members are edited on a narrow screen', async (t) => {
    const hash = cache.hash('user', { [markup]: 'string', visits: 'number', icon: 'bytes', roles: 'json' })
    await hash.set({ [markup]: markup, visits: 1, icon: Uint8Array.of(0xff) })
    await cache.memberSet('seen').add(['', '\uf7ff'])
    const use = async (page: Page) => {
      const value = page.getByRole('textbox', { name: 'Value', exact: true })
      await openKey(page, url, 'user')
      await button(page, 'Add field').click()
      await input(page, 'Name').fill('roles')
      await value.fill('["admin"]')
      await input(page, 'Value type').selectOption('JSON')
      await press(page, 'Save field', 'of 4 fields')
      await button(page, 'icon').click()
      await value.fill('/gA=')
      await inspect(t, page, 'hash')
      await press(page, 'Save field', 'Saved “icon”. Showing')
      const { icon = [], ...others } = await hash.getAll()
      t.strictSame([[...icon], others], [[0xfe, 0], { [markup]: markup, visits: 1, roles: ['admin'] }])

      await press(page, 'seen', 'of 2 members')
      await inspect(t, page, 'set')
      await button(page, '/w==').click()
      await press(page, 'Remove member', 'of 1 member')
      await page.getByText(/^Version/).waitFor()
      await page.getByText('Showing 3 keys.').waitFor()
      await button(page, '“”').click()
      await press(page, 'Remove member', 'Nothing was removed.')
      page.once('dialog', (dialog) => dialog.accept())
      await press(page, 'Remove member', 'Showing 2 keys.')
      t.notOk(await page.locator('.entry').isVisible(), 'the key is deleted with its last member')
    }
    await withPage(t, browser, { colorScheme: 'dark', viewport: { width: 320, height: 800 }, use })
  })

  await t.test('without the console key, a collection can only be read', async (t) => {
    const use = async (page: Page) => {
      await openKey(page, new URL(url).origin, 'user')
      await button(page, 'visits').click()
      for (const name of ['Add field', 'Save field', 'Remove field', 'Save TTL and tags', 'Delete key'])
        t.ok(await button(page, name).isDisabled(), name)
    }
    await withPage(t, browser, { use })
  })

  await t.test(
    'stale values and cached misses are labelled, read-only, and deleted singly or by pattern',
    async (t) => {
      const options = { ttlMs: hourMs, staleMs: hourMs, missingTtlMs: hourMs, tags: ['pages'] }
      const keys = ['de', 'en'].flatMap((language) =>
        ['fresh', 'stale', 'absent'].map((name) => `page:${name}:${language}`),
      )
      for (const key of keys) {
        await cache.getOrSet(key, () => (key.includes('absent') ? undefined : markup), options)
        if (key.includes('stale')) await cache.markStale(key)
      }
      const remaining = async () => {
        const entries = await Promise.all(keys.map((key) => cache.exportEntry(key)))
        return keys.filter((_, at) => entries[at] !== undefined)
      }
      const use = async (page: Page) => {
        page.on('dialog', (dialog) => dialog.accept())
        await openKey(page, url, 'page:fresh:de')
        const cellsOf = async (key: string) =>
          (
            await page
              .locator('tr', { has: button(page, key) })
              .locator('th, td')
              .allTextContents()
          ).slice(1, 3)
        t.strictSame(await Promise.all(keys.slice(0, 3).map(cellsOf)), [
          ['string', markup],
          ['stale', `(stale) ${markup}`],
          ['missing', '(cached miss)'],
        ])
        for (const [name, summary] of Object.entries({ stale: /^Stale value of/, absent: /^Cached miss, TTL/ })) {
          await press(page, `page:${name}:en`, summary)
          t.notOk(await button(page, 'Save').isVisible(), `${name}: it cannot be saved`)
          await inspect(t, page, `${name}-entry`)
          await button(page, 'Delete').click()
          await button(page, `page:${name}:en`).waitFor({ state: 'detached' })
        }
        t.strictSame(await remaining(), keys.slice(0, 4))
        await input(page, 'Search by').selectOption('Pattern')
        await input(page, 'Key prefix or pattern').fill('page:*:de')
        await press(page, 'Delete matching keys', /^Deleted 3 keys matching/)
        t.strictSame(await remaining(), ['page:fresh:en'])
      }
      await withPage(t, browser, { use })
    },
  )

  await t.test('a limiter and a lock are readable, and denied calls count as operations', async (t) => {
    const limiter = cache.limiter('login', { limit: 5, periodMs: hourMs })
    await limiter.consume(markup, { cost: 5 })
    const use = async (page: Page) => {
      await openKey(page, url, `login:${markup}`)
      t.match(await page.locator('.facts dd').allTextContents(), [/^5$/, /^0, /, /^5 per 1h$/, /^in /])
      await inspect(t, page, 'limiter')
      await press(page, 'job', 'The key is a lock.')
      t.match(await page.locator('.facts dd').allTextContents(), [String(await cache.get('job')), /^in /])
      await inspect(t, page, 'lock')
      await openView(page, 'overview')
      const areMostDenied = async () => {
        const text = await page.locator('.figures div', { hasText: /^Operations/ }).textContent()
        const [, all = 0, denied = 0] = /(\d+) per second, (\d+) denied/.exec(String(text))?.map(Number) ?? []
        return all >= denied && denied > 0.9 * all
      }
      await until(areMostDenied, 'the operations include the denials', { everyMs: 250 })
      await inspect(t, page, 'denials')
    }
    await cache.withLock(
      'job',
      () =>
        underLoad(
          () => limiter.consume(markup),
          () => withPage(t, browser, { use }),
        ),
      { ttlMs: hourMs },
    )
  })
})
