/** Tests that the console touches only the keys that an action names, and says truly where a key is. */
import { Ringhold, typedJson } from '@ringhold/sdk'
import { test } from '#tap'
import { startFleet } from '../cli/ringhold.ts'
import { RedisClient } from '../node/resp/redis-client.ts'
import { startBrowser, withPage } from './browser.ts'
import { answerDialogs, button, checkView, consoleOf, input, openView, press } from './console-page.ts'

const range = (length, make) => Array.from({ length }, (_, at) => make(at))

test("the console's keys", async (t) => {
  const env = { RINGHOLD_CACHES: JSON.stringify({ grouped: { groupByHashTag: true } }) }
  const [fleet, browser] = await Promise.all([startFleet(t, ['--nodes', '3'], env), startBrowser(t)])
  const client = await Ringhold.connect({ nodes: fleet.nodes.map(({ url }) => url), timeoutMs: 20_000 })
  t.teardown(() => client.close())
  const redis = new RedisClient(t, fleet.node('node-2').respPort)
  const store = (cache, keys) => client.cache(cache).setMany(keys.map((key) => [key, 1]))
  const inCache = (title, cache, use) =>
    t.test(title, (t) =>
      withPage(t, browser, {
        allowsFailedRequests: true,
        use: async (page) => {
          await page.goto(consoleOf(fleet))
          await page.evaluate(`location.hash = 'keys?cache=${cache}'`)
          await page.getByText(/^Showing|is empty/).waitFor()
          await use(t, page)
        },
      }),
    )
  /** Deletes the keys that match a search, and returns the result's message. */
  const deleteMatches = async (page, by, text) => {
    await input(page, 'Search by').selectOption(by)
    await input(page, 'Key prefix or pattern').fill(text)
    const result = /^(Deleted .* in cache|Nothing was deleted)/
    await press(page, 'Delete matching keys', result)
    return page.getByText(result).textContent()
  }

  const longStart = `page:/search?q=${'x'.repeat(600)}`
  await store('pages', [
    ...range(20, (at) => `${longStart}${at}:draft`),
    ...range(20, (at) => `page:${at}:draft`),
    'page:v2',
  ])
  await inCache('a long key takes three lines of the list, and its title has all of it', 'pages', async (t, page) => {
    const keyOf = (start) => page.locator(`.entries button[title^="${start}"]`).first()
    const [short, long] = [await keyOf('page:1:').boundingBox(), await keyOf('page:/search').boundingBox()]
    t.equal(Math.round(long.height / short.height), 3)
    t.ok((await keyOf('page:/search').getAttribute('title')).startsWith(longStart.slice(0, 447)))
  })
  await inCache('no key is deleted by the hash in its shortened name', 'pages', async (t, page) => {
    const dialogs = answerDialogs(page)
    const skipped = '20 keys of over 512 bytes could not be compared'
    const counted = await fleet.call(['count', 'page:*[0-9]', '--cache', 'pages'])
    t.match(counted, { stdout: /^1\n$/, stderr: skipped })
    t.match(await fleet.call(['keys', 'page:*[0-9]', '--cache', 'pages']), { stdout: /^page:v2\n$/, stderr: skipped })
    t.match(await deleteMatches(page, 'Pattern', 'page:*[0-9]'), new RegExp(`^Deleted 1 key .*${skipped}`))
    t.match(dialogs.texts, [skipped])
    t.match(await deleteMatches(page, 'Prefix', `${longStart.slice(0, 447)}#`), new RegExp(`^Nothing .*${skipped}`))
    t.equal(await client.cache('pages').count(), 40)
    t.match(await deleteMatches(page, 'Pattern', 'p?ge:*'), /^Deleted 40 keys .*“pages”\.$/)
  })

  const longKey = `long:${'é'.repeat(400)}`
  await inCache('the ring view names the nodes that really hold a key', 'default', async (t, page) => {
    /** Returns the nodes on which a write has added an entry. */
    const holdersAfter = async (write) => {
      const count = async ({ url }) => {
        const { entries, copies } = await (await fetch(`${url}/v1/stats`)).json()
        return entries + copies.entries.replicas
      }
      const before = await Promise.all(fleet.nodes.map(count))
      await write()
      const after = await Promise.all(fleet.nodes.map(count))
      return fleet.nodes.filter((_, at) => after[at] > before[at]).map(({ name }) => name)
    }
    const shown = async (cache, key, list = '.way') => {
      await input(page, 'Cache').fill(cache)
      await input(page, 'Key').fill('')
      await page.locator('.way li').first().waitFor({ state: 'detached' })
      await input(page, 'Key').fill(key)
      await page.locator('.way li').first().waitFor()
      return [...new Set(await page.locator(`${list} .chip`).allTextContents())].sort()
    }
    await openView(page, 'ring')
    for (const key of ['plain', longKey, '{ada}:plain'])
      t.strictSame(await shown('default', key), await holdersAfter(() => client.set(key, 1)), key.slice(0, 20))
    for (const [cache, database] of [
      ['db16', 16],
      ['grouped', 'grouped'],
    ])
      for (const tag of ['ada', 'zed', 'bob']) {
        const key = `{${tag}}:hits`
        const inGroup = await holdersAfter(() => redis.all(`SELECT ${database}`, `SET ${key} 1`))
        const outside = await holdersAfter(() => client.cache(cache).set(key, 1))
        t.strictSame(await shown(cache, `{ringhold:group}${tag}`), inGroup, `${cache}: the group ${tag}`)
        t.strictSame(
          [await shown(cache, key), await shown(cache, key, '.way-outside')],
          [inGroup, outside],
          `${cache}: ${key}`,
        )
        const { group } = await fleet.json(['owner', key, '--cache', cache])
        t.strictSame(group.owners.map(({ name }) => name).sort(), inGroup, 'the CLI agrees')
      }
    await checkView(t, page, 'the ring with a grouped key')
  })

  await inCache(
    'a new key that Redis clients would not see is saved only after a question',
    'db16',
    async (t, page) => {
      const dialogs = answerDialogs(page)
      await button(page, 'New key').click()
      await input(page, 'Key').fill('{ada}:twin')
      await press(page, 'Save', /^Saved/)
      t.match(dialogs.texts, [/^Redis clients do not see this key.*\{ringhold:group\}ada/])
    },
  )

  await client.cache('values', { codec: typedJson }).set('typed', { at: new Date(0) })
  await redis.all('SELECT values', ['SET', 'json', '{"a":1,"b":2}'], ['SET', 'mixed', 'a\r\nb\nc'], ['SET', '  ', '1'])
  await inCache(
    'a value that its readers could not decode is not saved without a question',
    'values',
    async (t, page) => {
      const dialogs = answerDialogs(page)
      const text = async (key) => Buffer.from((await client.cache('values').getBytes(key)).value).toString()
      await press(page, 'typed', /^Version/)
      await input(page, 'Value').fill('{"at":{"$date":"31.01.2027"}}')
      await press(page, 'Save', /^Saved|\$date must be a date/)
      t.strictSame(await client.cache('values').get('typed'), { at: new Date(0) })
      await press(page, 'json', /JSON is indented/)
      await input(page, 'Value').fill((await input(page, 'Value').inputValue()).replace(',', ''))
      dialogs.accepts = false
      await press(page, 'Save', /^Saved|^Nothing was saved/)
      t.match(
        [dialogs.texts.at(-1), await text('json')],
        [/^The value was JSON, but is not valid/, /^\{"a":1,"b":2\}$/],
      )
      dialogs.accepts = true
      await press(page, 'Save', /^Saved/)
      t.equal(await text('json'), '{\n  "a": 1\n  "b": 2\n}')
    },
  )

  await inCache('odd text is shown as text, and a lost reply is not called a failure', 'values', async (t, page) => {
    await button(page, String.raw`\u0020\u0020`).waitFor()
    await press(page, 'mixed', 'The text has mixed line endings')
    await input(page, 'Value').fill((await input(page, 'Value').inputValue()).replace('c', 'd'))
    await page.route('**/entries/save', (route) => route.fetch().then(() => route.abort()))
    await press(page, 'Save', /^The change may have been saved/)
    t.equal(Buffer.from((await client.cache('values').getBytes('mixed')).value).toString(), 'a\r\nb\nd')
  })

  await inCache(
    'a delete reports the keys that it has deleted, and not those of its question',
    'counts',
    async (t, page) => {
      const rows = [
        [
          () =>
            store(
              'counts',
              range(20, (at) => `k:new${at}`),
            ),
          /^Deleted 120 keys/,
        ],
        [() => client.cache('counts').clear(), /^Nothing was deleted/],
      ]
      for (const [by, text] of [
        ['Prefix', 'k:'],
        ['Pattern', 'k?*'],
      ])
        for (const [meanwhile, expected] of rows) {
          await store(
            'counts',
            range(100, (at) => `k:${at}`),
          )
          page.once('dialog', (dialog) => meanwhile().then(() => dialog.accept()))
          t.match(await deleteMatches(page, by, text), expected)
          t.equal(await client.cache('counts').count(), 0)
        }
    },
  )

  await store(
    'users',
    range(5_000, (at) => `user:${at}`),
  )
  await inCache('the exact match of a search comes first', 'users', async (t, page) => {
    await input(page, 'Key prefix or pattern').fill('user:4')
    await press(page, 'Find', 'Showing the first 50 keys.')
    t.equal(await page.locator('tbody th').first().textContent(), 'user:4')
  })

  await inCache('a slow load leaves the focus where the user has moved it', 'users', async (t, page) => {
    await page.route('**/entries/read', async (route) => {
      await input(page, 'Key prefix or pattern').pressSequentially('us')
      await route.continue()
    })
    await page.locator('tbody button').first().click()
    await page.getByText(/^Version/).waitFor()
    await page.keyboard.type('er')
    t.equal(await input(page, 'Key prefix or pattern').inputValue(), 'user')
  })

  await inCache('with large text, no figure runs into the next', 'users', async (t, page) => {
    await openView(page, 'overview')
    await page.getByText('consistent').waitFor()
    await page.evaluate(`document.documentElement.style.fontSize = '200%'`)
    for (const width of [320, 480, 700]) {
      await page.setViewportSize({ width, height: 800 })
      const overflowing = (cells) => cells.filter((cell) => cell.scrollWidth > cell.clientWidth).length
      t.equal(await page.locator('.figures strong').evaluateAll(overflowing), 0, `${width} px`)
    }
  })
})
