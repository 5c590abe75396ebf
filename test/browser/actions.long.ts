/** Tests that the console's actions apply to what is on screen, and that its messages say what has happened. */
import { Ringhold, typedJson } from '@ringhold/sdk'
import type { Page } from 'playwright-core'
import { until } from '#support/until.ts'
import { type Test, test } from '#tap'
import { startFleet } from '../cli/ringhold.ts'
import { RedisClient } from '../node/resp/redis-client.ts'
import { startBrowser, withPage } from './browser.ts'
import { answerDialogs, button, checkView, consoleOf, input, openView, press, ttlField } from './console-page.ts'

const listedKeys = (page: Page) => page.getByRole('table', { name: 'Keys' }).locator('tbody th').allTextContents()

async function find(page: Page, text: string, result: string | RegExp): Promise<void> {
  await input(page, 'Key prefix or pattern').fill(text)
  await press(page, 'Find', result)
}

test("the console's actions", async (t) => {
  const [fleet, browser] = await Promise.all([startFleet(t, ['--nodes', '3']), startBrowser(t)])
  const url = consoleOf(fleet)
  const client = await Ringhold.connect({ nodes: fleet.nodes.map(({ url }) => url), timeoutMs: 20_000 })
  t.teardown(() => client.close())
  const redis = new RedisClient(t, fleet.node('node-2').respPort)

  /** Runs a test on a page that lists a cache. */
  const inCache = (title: string, cache: string, use: (t: Test, page: Page) => Promise<void>) =>
    t.test(title, (t) =>
      withPage(t, browser, {
        allowsFailedRequests: true,
        use: async (page) => {
          await page.goto(url)
          await page.evaluate(`location.hash = 'keys?cache=${cache}'`)
          await page.getByText(/^Showing|is empty/).waitFor()
          await use(t, page)
        },
      }),
    )

  await Promise.all(['one', 'two'].map((name) => client.cache(name).set('same', name)))
  await inCache('the editor names its cache, and closes when the cache changes', 'one', async (t, page) => {
    const dialogs = answerDialogs(page)
    await press(page, 'same', /^Version/)
    await input(page, 'Cache').fill('two')
    await button(page, 'Find').click()
    await page.getByRole('row', { name: 'same string two' }).waitFor()
    t.notOk(await button(page, 'Delete').isVisible(), "the other cache's key cannot be deleted")

    await press(page, 'New key', 'New key in cache “two”')
    await input(page, 'Key').fill('new')
    dialogs.accepts = false
    await input(page, 'Cache').fill('one')
    await input(page, 'Cache').blur()
    t.equal(await input(page, 'Cache').inputValue(), 'two', 'keeping the edits keeps the cache')
    await press(page, 'Save', /^Saved/)
    t.ok(await client.cache('two').has('new'))

    dialogs.accepts = true
    await press(page, 'same', 'Key “same” in cache “two”')
    await press(page, 'Delete', 'Deleted “same” in cache “two”.')
    t.strictSame(dialogs.texts, ['Discard your unsaved edits?', 'Delete “same” in cache “two”?'])
    t.strictSame(await Promise.all(['one', 'two'].map((name) => client.cache(name).has('same'))), [true, false])
    await press(page, 'new', /^Version/)
    await client.cache('two').delete('new')
    await press(page, 'Delete', 'was already gone')
  })

  await inCache('a double click on Save saves once', 'one', async (t, page) => {
    let saves = 0
    page.on('request', (request) => {
      if (request.url().endsWith('/entries/save')) saves++
    })
    await press(page, 'same', /^Version/)
    await input(page, 'Value').fill('clicked twice')
    await button(page, 'Save').dblclick()
    await page.getByText(/^(Saved|Not saved|Already saved)/).waitFor()
    t.match([saves, await page.locator('#entry-form [role=status]').textContent()], [1, /^Saved/])

    const held = page.waitForRequest('**/entries/save')
    await page.route('**/entries/save', () => undefined)
    await input(page, 'Content type').press('Enter')
    await held
    await input(page, 'Content type').press('Enter')
    await press(page, 'Find', 'Showing 1 key.')
    t.equal(saves, 2, 'Enter does not repeat a save that is in flight')
  })

  await redis.all('SELECT 16', 'SET {ada}:hits 1', 'SET {ada}:blocked 1', 'SET {bob}:hits 1', 'SET plain:1 1')
  await inCache('a delete asks with its count and cache, and says if nothing matches', 'db16', async (t, page) => {
    const dialogs = answerDialogs(page)
    await input(page, 'Key prefix or pattern').fill('{ada}:')
    await press(page, 'Delete matching keys', /deleted/i)
    await page.getByText(/^Nothing was deleted.* “\{ada\}:” in cache “db16”.*inside groups/).waitFor()
    await page.locator('.note').getByRole('button', { name: '{ringhold:group}ada' }).click()
    await page.getByText('The value is a group').waitFor()
    await checkView(t, page, 'a cache with groups')
    await input(page, 'Search by').selectOption('Pattern')
    await input(page, 'Key prefix or pattern').fill('*:hits')
    await press(page, 'Delete matching keys', /^Nothing was deleted.* “\*:hits”/)
    await input(page, 'Cache').fill('shpo')
    await press(page, 'Delete matching keys', /^Nothing was deleted.* “shpo”/)
    t.strictSame(dialogs.texts, [])

    await client.cache('many').setMany(Array.from({ length: 1_300 }, (_, at) => [`${at < 1_200 ? 'a' : 'b'}:${at}`, 1]))
    const deletes: string[] = []
    page.on('request', (request) => {
      if (request.method() === 'DELETE' || /delete|clear/.test(request.url())) deletes.push(request.url())
    })
    await input(page, 'Cache').fill('many')
    await input(page, 'Search by').selectOption('Prefix')
    await find(page, 'a:1199', 'Showing 1 key.')
    await press(page, 'a:1199', /^Version/)
    await input(page, 'Key prefix or pattern').fill('a:')
    dialogs.accepts = false
    await press(page, 'Delete matching keys', /^Nothing was deleted\.$/)
    dialogs.accepts = true
    await press(page, 'Delete matching keys', 'Deleted 1,200 keys starting with “a:” in cache “many”.')
    t.equal(dialogs.texts.at(-1), 'Delete 1,200 keys starting with “a:” in cache “many”?')
    t.strictSame([deletes.length, await client.cache('many').count()], [1, 100], 'one call clears the prefix')
    t.notOk(await page.locator('.entry').isVisible(), 'the editor of a deleted key closes')
    await input(page, 'Key prefix or pattern').fill('')
    await press(page, 'Delete matching keys', 'Deleted all 100 keys in cache “many”.')
    t.equal(await client.cache('many').count(), 0)
  })

  const longKey = `https://shop.example/?q=${'é'.repeat(295)}`
  await redis.all('SELECT names', ['SET', Buffer.from(longKey).toString('latin1'), '1'], 'SET bin\xff \xfe')
  await inCache('the ring view names the owners of a grouped or shortened key', 'names', async (t, page) => {
    const stored = { grouped: '{ringhold:group}ada', long: (await listedKeys(page)).find((key) => key.includes('#')) }
    const shows = async (key: string) => {
      const reply = await fetch(`${fleet.node('node-1').url}/v1/explain/default/${encodeURIComponent(key)}`)
      const { token, owners } = (await reply.json()) as { token: number; owners: { name: string }[] }
      await page
        .locator('.way')
        .getByText(`ring token ${token.toLocaleString('en-US')}.`)
        .waitFor()
      const names = new Set(await page.locator('.way .chip').allTextContents())
      t.strictSame(
        [...names],
        owners.map(({ name }) => name),
      )
    }
    await openView(page, 'ring')
    await input(page, 'Key').fill(longKey)
    await shows(String(stored.long))
    await input(page, 'Key').fill('{ada}:hits')
    await shows('{ada}:hits')
    await input(page, 'Cache').fill('db16')
    await shows(stored.grouped)
    await checkView(t, page, 'ring')
    await input(page, 'Cache').fill('Shop')
    await page.getByText('The cache name "Shop" is invalid.').waitFor()
    t.equal(await page.locator('.way li').count(), 0)
  })

  const pasted = [String.raw`App\Models\User:1`, 'items[0]', '/search?q=a', 'star*']
  const similar = ['AppModelsUser:1', 'items0', '/searchXq=a', 'starX']
  await client.cache('names').setMany([...pasted, ...similar].map((key) => [key, 1]))
  await inCache('a pasted key name finds that key and no other', 'names', async (t, page) => {
    answerDialogs(page)
    for (const key of pasted) {
      await find(page, key, /^Showing|^No keys/)
      t.strictSame(await listedKeys(page), [key])
    }
    await find(page, longKey, 'Showing 1 key.')
    await input(page, 'Key prefix or pattern').fill('items[0]')
    await press(page, 'Delete matching keys', /^Deleted 1 key/)
    t.strictSame(await client.cache('names').getMany(['items[0]', 'items0']), [undefined, 1])
    await find(page, 'items*', 'To use * as a wildcard, search by pattern.')
    await input(page, 'Search by').selectOption('Pattern')
    await button(page, 'items0').waitFor()
  })

  await client.cache('json').set('plain', { a: 1 })
  await client.cache('json', { codec: typedJson }).set('typed', { at: new Date(0) })
  await inCache('invalid JSON is not saved as JSON', 'json', async (t, page) => {
    answerDialogs(page)
    for (const key of ['plain', 'typed']) {
      await button(page, key).click()
      await until(async () => (await input(page, 'Value').inputValue()).includes(key === 'plain' ? '"a"' : '$'), key)
      await input(page, 'Value').fill('{"a": 2,}')
      await press(page, 'Save', /^Saved|not valid JSON/)
    }
    t.strictSame(await client.cache('json').getMany(['plain', 'typed']), [{ a: 1 }, { at: new Date(0) }])
  })

  await client.cache('ttl').set('key', 1)
  await inCache('a TTL can be renewed to the number that is shown', 'ttl', async (t, page) => {
    const expiry = async () => Number((await client.cache('ttl').exportEntry('key'))?.expiresAt)
    await press(page, 'key', /^Version/)
    await ttlField(page).fill('600s')
    await press(page, 'Save', /^Saved/)
    const first = await expiry()
    await until(() => Date.now() > first - 599_000, 'the TTL has fallen by a second')
    await ttlField(page).fill(await ttlField(page).inputValue())
    await Promise.all([page.waitForResponse('**/entries/save'), button(page, 'Save').click()])
    t.ok((await expiry()) > first + 500)
  })

  const sessions = Array.from({ length: 150 }, (_, at) => `myapp:production:session:${String(at).padStart(36, '0')}`)
  await client.cache('list').setMany(sessions.map((key) => [key, 'a']))
  await inCache('the list shows whole names, and keeps its length, search and focus', 'list', async (t, page) => {
    const dialogs = answerDialogs(page)
    await find(page, 'myapp:', 'Showing the first 50 keys.')
    for (const width of [320, 1280]) {
      await page.setViewportSize({ width, height: 800 })
      t.ok(
        await page
          .locator('tbody button')
          .first()
          .evaluate((name) => name.scrollWidth <= name.clientWidth),
      )
    }
    await press(page, 'Show more', 'Showing the first 100 keys.')
    const [first = '', second = ''] = await listedKeys(page)
    await press(page, first, /^Version/)
    await input(page, 'Value').fill('edited')
    dialogs.accepts = false
    await button(page, second).click()
    await openView(page, 'nodes')
    await openView(page, 'keys')
    t.equal(await input(page, 'Value').inputValue(), 'edited', 'neither another key nor another view drops an edit')
    await press(page, 'Save', /^Saved/)
    await page.getByRole('row', { name: `${first} string edited` }).waitFor()
    t.equal((await listedKeys(page)).length, 100)
    await page.keyboard.press('Escape')
    t.equal(await page.evaluate('document.activeElement.textContent'), first)
    await page.reload()
    await page.getByText('Showing the first').waitFor()
    t.equal(await input(page, 'Key prefix or pattern').inputValue(), 'myapp:')
  })

  await client
    .cache('names')
    .hash('hash', 'string')
    .set({ name: 'Ada' }, { tags: ['..'] })
  await inCache('binary data, unsaved fields and odd names are explained', 'names', async (t, page) => {
    const dialogs = answerDialogs(page)
    await page.getByRole('row', { name: String.raw`bin\xff string (base64) /g==` }).waitFor()
    await press(page, 'hash', /^Version/)
    await button(page, 'name').click()
    await page.getByRole('textbox', { name: 'Value', exact: true }).fill('Grace')
    await press(page, 'Save TTL and tags', 'Your edit of the field is not saved yet')
    dialogs.accepts = false
    await button(page, 'Close').click()
    t.strictSame(dialogs.texts, ['Discard your unsaved edits?'])
    dialogs.accepts = true
    await input(page, 'Tag').fill('..')
    await press(page, 'Invalidate', 'Invalidated the tag “..” in cache “names”.')
    t.strictSame([await client.cache('names').has('hash'), await page.locator('.entry').isVisible()], [false, false])
    await input(page, 'Cache').fill('')
    await press(page, 'Find', 'The cache name "" is invalid.')
  })

  await inCache('the editor stays true when its key changes, or a request fails late', 'changing', async (t, page) => {
    answerDialogs(page)
    const cache = client.cache('changing')
    await page.route('**/entries/read', (route) => route.abort(), { times: 1 })
    await button(page, 'New key').click()
    await input(page, 'Key').fill('session')
    await press(page, 'Save', 'could not be read back')
    t.notOk(await input(page, 'Key').isVisible(), 'the form no longer takes another name')
    await press(page, 'Reload', /^Version/)

    await openView(page, 'nodes')
    await cache.set('session', 'new')
    await openView(page, 'keys')
    await until(async () => (await input(page, 'Value').inputValue()) === 'new', 'the current value')
    await input(page, 'Value').fill('edited')
    await cache.getAndTouch('session', { ttlMs: 3_600_000 })
    await press(page, 'Save', /^Saved.* TTL: 60 min/)
    t.equal(await cache.get('session'), 'edited', 'a renewed TTL is not a conflict')

    let saves = 0
    await page.route('**/entries/save', async (route) => {
      await cache.touch('session', { ttlMs: 3_600_000 + ++saves })
      await route.continue()
    })
    await input(page, 'Value').fill('too busy')
    await press(page, 'Save', /^Not saved/)
    t.equal(saves, 5, 'the attempts are limited')

    await page.route('**/entries/delete', async (route) => {
      await button(page, 'Close').click()
      await route.abort()
    })
    await press(page, 'Delete', 'Key “session” in cache “changing”: The key may have been deleted.')
  })

  await client
    .cache('large')
    .setMany(Array.from({ length: 12_000 }, (_, at) => [`${at < 11_000 ? 'k' : 'l'}:${at}`, 1]))
  await inCache('a large cache is counted by the nodes, and leaving cancels a count', 'large', async (t, page) => {
    const dialogs = answerDialogs(page)
    await page.route('**/count?*', () => input(page, 'Cache').fill('other'), { times: 1 })
    await press(page, 'Delete matching keys', 'you left the search during the count')
    await input(page, 'Cache').fill('large')
    dialogs.accepts = false
    for (const prefix of ['', 'k:']) {
      await input(page, 'Key prefix or pattern').fill(prefix)
      await press(page, 'Delete matching keys', /^Nothing was deleted\.$/)
    }
    t.strictSame(dialogs.texts, [
      'Delete all keys (at least 12,000) in cache “large”?',
      'Delete at least 11,000 keys starting with “k:” in cache “large”?',
    ])
  })

  const temporary = client.cache('temporary')
  await temporary.setMany(Array.from({ length: 3_000 }, (_, at) => [`s:${at}:tmp`, 1]))
  await inCache('a pattern delete says where it stopped, and survives a crash', 'temporary', async (t, page) => {
    answerDialogs(page)
    let deletes = 0
    await page.route(/\/(delete|batch)$/, (route) => {
      if (++deletes === 3) return route.abort()
      if (deletes === 5) process.kill(fleet.node('node-1').pid as number, 'SIGKILL')
      return route.continue()
    })
    await page.evaluate(`location.hash = 'keys?cache=temporary&pattern=s:*:tmp'`)
    await find(page, 's:*:tmp', 'Showing the first')
    await press(page, 'Delete matching keys', /stopped after at least 1,000 of 3,000 keys.* again to delete the rest/)
    t.equal(await temporary.count(), 2_000)
    await press(page, 'Delete matching keys', 'Deleted 2,000 keys matching “s:*:tmp”')
    t.strictSame([deletes, await temporary.count()], [7, 0])
  })
})
