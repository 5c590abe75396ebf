/** Tests the web console in a real browser, against a live fleet. */
import { Ringhold } from '@ringhold/sdk'
import { Ring } from '@ringhold/sdk/ring'
import type { Page } from 'playwright-core'
import { until } from '#support/until.ts'
import { test } from '#tap'
import { startFleet } from '../cli/ringhold.ts'
import { RedisClient } from '../node/resp/redis-client.ts'
import { startBrowser, withPage } from './browser.ts'
import { checkView, consoleOf, openView } from './console-page.ts'
import { installFakeFeed } from './fake-feed.ts'

const views = ['overview', 'ring', 'nodes', 'caches', 'keys', 'events', 'experiment']
const odd = '<img src=x onerror="document.title=1">'

test('the console shows a live fleet', async (t) => {
  const [fleet, browser] = await Promise.all([startFleet(t, ['--nodes', '3']), startBrowser(t)])
  const url = consoleOf(fleet)
  await fleet.call(['fill', '100'])
  t.equal((await fleet.call(['set', odd, odd])).code, 0)
  await new RedisClient(t, fleet.nodes[0]?.respPort).all('LPUSH k a', 'LPUSH k b', [
    'SADD',
    'tags',
    'x'.repeat(800_000),
  ])

  for (const [colorScheme, width] of [['light', 1200] as const, ['dark', 320] as const]) {
    const use = async (page: Page) => {
      await page.goto(url)
      for (const view of views) {
        await openView(page, view)
        if (view === 'overview') await page.getByRole('row', { name: 'lpush 2' }).waitFor()
        if (view === 'overview') await page.getByRole('row', { name: 'tags default 76.3 %' }).waitFor()
        if (view === 'caches') await page.waitForSelector('tbody tr')
        if (view === 'keys') {
          await page.locator('tbody button').first().click()
          await page.getByText('Version').waitFor()
        }
        if (view === 'events') await page.getByText('node-3 is alive').first().waitFor()
        await checkView(t, page, view)
      }
    }
    await withPage(t, browser, { colorScheme, viewport: { width, height: 800 }, use })
  }

  await t.test('cached keys and values are rendered as text, never as HTML', async (t) => {
    const use = async (page: Page) => {
      await page.goto(url)
      await openView(page, 'keys')
      await page.getByLabel('Key prefix').fill('<img')
      await page.getByRole('button', { name: 'Find' }).click()
      await page.getByRole('button', { name: odd }).click()
      await page.getByText('Version').waitFor()
      t.equal(await page.getByLabel('Value', { exact: true }).inputValue(), odd)
      await openView(page, 'ring')
      await page.getByLabel('Key', { exact: true }).fill(odd)
      t.equal(await page.locator('main img').count(), 0)
      t.match(await page.title(), /Ringhold/)
    }
    await withPage(t, browser, { use })
  })

  await t.test("a key can be saved, edited and deleted, without overwriting another client's write", async (t) => {
    const use = async (page: Page) => {
      const value = page.getByLabel('Value', { exact: true })
      await page.goto(url)
      await openView(page, 'keys')
      await page.getByRole('button', { name: 'New key' }).click()
      await page.getByLabel('Key', { exact: true }).fill('user:42')
      await value.fill('Ada')
      await page.getByRole('button', { name: 'Save' }).click()
      await page.getByText('Saved.').waitFor()
      t.match(await fleet.call(['get', 'user:42']), { stdout: /^Ada/ })
      await fleet.call(['set', 'user:42', 'Grace'])
      await value.fill('Ida')
      await page.getByRole('button', { name: 'Save' }).click()
      await page.getByText('Not saved').waitFor()
      page.on('dialog', (dialog) => dialog.accept())
      await page.getByRole('button', { name: 'Delete', exact: true }).click()
      await value.waitFor({ state: 'hidden' })
      t.match(await fleet.call(['get', 'user:42']), { code: 3 })
    }
    await withPage(t, browser, { use })
  })

  await t.test('saving a key changes only the fields that were edited', async (t) => {
    const client = await Ringhold.connect({ nodes: [fleet.node('node-1').url], cache: 'shop', timeoutMs: 20_000 })
    t.teardown(() => client.close())
    const tags = ['a,b', 'two\nlines', ' "é" ']
    const json = '{"id":1234567890123456789,\r\n "price":1.0}'
    const entries = {
      json: { value: Buffer.from(json), contentType: 'application/json', ttlMs: 3_600_000 },
      binary: { value: Buffer.from([0xff, 0, 13]), contentType: 'image/png' },
    }
    for (const [key, { value, ...options }] of Object.entries(entries))
      await client.set(key, value, { ...options, tags })
    const stored = async (key: string) => {
      const entry = await client.getBytes(key)
      return { value: Buffer.from(entry?.value ?? []), contentType: entry?.contentType, tags: entry?.tags }
    }
    const use = async (page: Page) => {
      const save = async (note: RegExp) => {
        await page.getByRole('button', { name: 'Save' }).click()
        await page.getByText(note).waitFor()
      }
      const open = async (key: string) => {
        await page.getByRole('button', { name: key, exact: true }).click()
        await page.getByText(/^Version/).waitFor()
      }
      await page.goto(url)
      await openView(page, 'caches')
      await page
        .getByRole('row', { name: /^shop 2 / })
        .getByRole('button')
        .click()
      await page.getByRole('row', { name: /^binary string \(base64\) \/wAN 3 B none a,b, two/ }).waitFor()
      for (const [key, { value, contentType }] of Object.entries(entries)) {
        await open(key)
        await save(/^Already saved/)
        t.strictSame(await stored(key), { value, contentType, tags }, `${key}: unedited`)
        await page.getByLabel('Tags').fill(`${await page.getByLabel('Tags').inputValue()}\nnew`)
        await save(/^Saved/)
        t.strictSame(await stored(key), { value, contentType, tags: [...tags, 'new'] }, `${key}: with a new tag`)
      }
      await open('json')
      const value = page.getByLabel('Value', { exact: true })
      const ttlMs = Number((await client.getBytes('json'))?.ttlMs)
      await value.fill((await value.inputValue()).replace('price', 'cost'))
      await save(/^Saved/)
      t.strictSame(await stored('json'), {
        value: Buffer.from(json.replace('price', 'cost')),
        contentType: 'application/json',
        tags: [...tags, 'new'],
      })
      const ttlMsAfter = Number((await client.getBytes('json'))?.ttlMs)
      t.ok(ttlMsAfter < ttlMs && ttlMsAfter > 3_000_000, 'the TTL keeps counting down')
    }
    await withPage(t, browser, { use })
  })

  await t.test('keys are found and deleted by pattern, sorted by keyboard, and edited as indented JSON', async (t) => {
    const client = await Ringhold.connect({ nodes: [fleet.node('node-1').url], timeoutMs: 20_000 })
    t.teardown(() => client.close())
    const json = '{"id":1234567890123456789,"price":1.0}'
    const values = { 'u:9:cart': 'x'.repeat(2_000), 'u:10:cart': json, 'u:2:cart': 'x'.repeat(900), 'u:9:name': 'Ada' }
    for (const [key, value] of Object.entries(values)) await client.set(key, Buffer.from(value))
    const use = async (page: Page) => {
      const sortedBy = async (name: string) => {
        await page.getByRole('button', { name, exact: true }).press('Enter')
        return page.locator('tbody th').allTextContents()
      }
      await page.goto(url)
      // The first listing never gets a response, so the search has to replace it.
      let isHeld = false
      await page.route(/keys\?limit=50\b/, () => {
        isHeld = true
      })
      await openView(page, 'keys')
      await until(() => isHeld, 'the first listing is held')
      await page.getByText('Loading keys').waitFor()
      await page.getByLabel('Search by').selectOption('Pattern')
      await page.getByLabel('Key prefix or pattern').fill('u:*:c[a-c]r?')
      await page.keyboard.press('Enter')
      await page.getByText('Showing 3 keys.').waitFor()
      t.equal(await page.getByRole('cell', { name: 'string', exact: true }).count(), 3, 'each key has its type')
      t.strictSame(await sortedBy('Key'), ['u:2:cart', 'u:9:cart', 'u:10:cart'])
      t.strictSame(await sortedBy('Size'), ['u:9:cart', 'u:2:cart', 'u:10:cart'])
      t.strictSame(await sortedBy('Size'), ['u:10:cart', 'u:2:cart', 'u:9:cart'])
      t.equal(await page.locator('[aria-sort=ascending]').textContent(), 'Size')

      await page.getByRole('button', { name: 'u:10:cart' }).click()
      await page.getByText(/^Version/).waitFor()
      const value = page.getByLabel('Value', { exact: true })
      t.equal(await value.inputValue(), '{\n  "id": 1234567890123456789,\n  "price": 1.0\n}')
      await value.fill((await value.inputValue()).replace('price', 'cost'))
      await page.getByRole('button', { name: 'Save' }).click()
      await page.getByText(/^Saved/).waitFor()
      t.equal(Buffer.from((await client.getBytes('u:10:cart'))?.value ?? []).toString(), json.replace('price', 'cost'))

      page.on('dialog', (dialog) => dialog.accept())
      await page.getByRole('button', { name: 'Delete matching keys' }).click()
      await page.getByText('No keys match this pattern').waitFor()
      t.equal(await client.count({ prefix: 'u:' }), 1, 'a key that shares only the prefix is kept')
    }
    await withPage(t, browser, { use })
  })

  const publisher = new RedisClient(t, fleet.nodes[0]?.respPort)
  await new RedisClient(t, fleet.nodes[0]?.respPort).one('SUBSCRIBE news')
  const messages = setInterval(() => void publisher.one('PUBLISH news x'), 50)
  t.teardown(() => clearInterval(messages))

  await t.test(
    'the charts show measured latency, messages and evictions with axes, and the ring has a legend',
    async (t) => {
      const use = async (page: Page) => {
        await page.goto(url)
        const chart = page.locator('.chart', { hasText: 'Write latency' })
        const hasPercentiles = async () => {
          await fleet.call(['fill', '100'])
          return /p50 [\d.]+ ms.*p95 [\d.]+ ms.*p99 [\d.]+ ms/.test(String(await chart.textContent()))
        }
        await until(hasPercentiles, 'latency percentiles', { everyMs: 500 })
        t.match(await chart.locator('.value-axis span').allTextContents(), [/ ms$/, / ms$/, /^0 ms$/])
        t.match(await chart.locator('.time-axis').textContent(), /^(\d\d:\d\d:\d\d){3}$/)
        await page.getByRole('img', { name: /^Evictions per second .* currently 0,/ }).waitFor()
        await page.getByRole('img', { name: /^Messages per second .* published [1-9]\d*, delivered [1-9]/ }).waitFor()
        await page.locator('.figures div', { hasText: /^Messages[1-9]\d* per second/ }).waitFor()
        await openView(page, 'ring')
        t.strictSame(await page.locator('.legend li').allTextContents(), ['node-1', 'node-2', 'node-3'])
      }
      await withPage(t, browser, { use })
    },
  )

  await t.test(
    'the keys inside a group, an oversized write and a keyspace subscription are shown as text',
    async (t) => {
      const redis = new RedisClient(t, fleet.nodes[0]?.respPort)
      await redis.all(
        'SELECT 16',
        'SET {u}count 4',
        ['HSET', '{u}seen', odd, '1'],
        ['SET', odd, 'x'.repeat(2 ** 20 + 1)],
      )
      await redis.one('SUBSCRIBE __keyevent@0__:expired')
      const use = async (page: Page) => {
        await page.goto(url)
        await page.getByRole('row', { name: `${odd} db16 1` }).waitFor()
        await page.getByText('Subscriptions to keyspace notifications: 1.').waitFor()
        await page.locator('#condition', { hasText: /Refused in the last.*more than half full/ }).waitFor()
        await checkView(t, page, 'overview')
        await openView(page, 'keys')
        await page.getByLabel('Cache').fill('db16')
        await page.getByRole('button', { name: 'Find' }).click()
        await page.getByRole('row', { name: '{u}count = 4, {u}seen = {"<img' }).getByRole('button').click()
        await page.getByText('The value is a group').waitFor()
        const value = page.getByLabel('Value', { exact: true })
        t.strictSame(JSON.parse(await value.inputValue()), [
          { key: '{u}count', type: 'string', value: '4' },
          { key: '{u}seen', type: 'hash', value: { [odd]: '1' } },
        ])
        t.notOk(await value.isEditable())
        t.notOk(await page.getByRole('button', { name: 'Save' }).isVisible())
        t.equal(await page.locator('main img').count(), 0)
        await checkView(t, page, 'keys')
      }
      await withPage(t, browser, { use })
    },
  )

  await t.test(
    'a node can be killed and restarted with the keyboard alone, and is shown as dead within 3 s',
    async (t) => {
      const use = async (page: Page) => {
        await page.goto(url)
        await page.waitForSelector('main table')
        const tabTo = async (name: string) => {
          for (let tries = 0; tries < 40; tries++) {
            await page.keyboard.press('Tab')
            const focused = await page.evaluate(
              'document.activeElement.ariaLabel ?? document.activeElement.textContent',
            )
            if (focused === name) return page.keyboard.press('Enter')
          }
          throw new Error(`the keyboard does not lead to ${name}`)
        }
        await tabTo('Experiment')
        await page.getByRole('button', { name: 'Kill node-2' }).waitFor()
        await tabTo('Kill node-2')
        const killedAt = performance.now()
        await page.locator('tr', { hasText: 'node-2' }).getByText('dead').waitFor()
        const seenMs = Math.round(performance.now() - killedAt)
        t.ok(seenMs <= 3_000, `seen dead after ${seenMs} ms`)
        await openView(page, 'ring')
        t.equal(await page.locator('main tbody tr').count(), 2)
        await openView(page, 'experiment')
        await tabTo('Start node-2')
        // For five minutes, a healthy fleet shows the notice about the refused command instead.
        await page.locator('#condition:is([data-level=good], [data-level=notice])').waitFor()
        await page.getByText('Subscribers may have missed messages').waitFor()
        await openView(page, 'overview')
        await page.locator('.figures div', { hasText: /^Gaps[1-9]/ }).waitFor()
      }
      await withPage(t, browser, { use })
    },
  )

  await t.test('a node redirects browsers to the console, which is read-only without the console key', async (t) => {
    const use = async (page: Page) => {
      await page.goto(fleet.node('node-1').url)
      await page.waitForSelector('main table')
      t.equal(new URL(page.url()).origin, new URL(url).origin)
      await openView(page, 'experiment')
      t.equal(await page.locator('main button:enabled:not(.sort, .more)').count(), 0)
    }
    await withPage(t, browser, { use })
  })
})

/**
 * Returns this machine's current slowdown factor, measured by building a 100-node ring. The baseline is 13 ms, which is
 * the time on an idle two-core machine.
 */
function slowness(): number {
  const members = Array.from({ length: 100 }, (_, at) => ({ name: `node-${at}` }))
  const tookMs = Array.from({ length: 5 }, (_, seed) => {
    const startedAt = performance.now()
    new Ring({ members, seed })
    return performance.now() - startedAt
  })
  return Math.max(1, Math.min(...tookMs) / 13)
}

test('a frame takes at most 50 ms with 100 nodes', async (t) => {
  const [fleet, browser] = await Promise.all([startFleet(t, ['--nodes', '1']), startBrowser(t)])
  const use = async (page: Page) => {
    await page.addInitScript(installFakeFeed, { nodes: 100 })
    await page.goto(consoleOf(fleet))
    const session = await page.context().newCDPSession(page)
    await session.send('Performance.enable')
    let last = { ms: 0, frames: 0 }
    /** Returns the mean time per frame since the last measurement, or Infinity if too few frames were drawn to tell. */
    const frameMs = async () => {
      const { metrics } = await session.send('Performance.getMetrics')
      const ms = 1_000 * (metrics.find(({ name }) => name === 'TaskDuration')?.value ?? Number.NaN)
      const now = { ms, frames: Number(await page.evaluate('frames')) }
      if (now.frames - last.frames < 4) return Number.POSITIVE_INFINITY
      const took = (now.ms - last.ms) / (now.frames - last.frames)
      last = now
      return took
    }
    for (const view of ['overview', 'ring', 'nodes']) {
      await openView(page, view)
      await page.locator('main', { hasText: 'node-100' }).waitFor()
      await frameMs()
      // Other processes may compete for the CPU, so one fast second within a minute is enough to pass.
      const withinLimit = async () => {
        const took = (await frameMs()) / slowness()
        return took <= 50 && took
      }
      const took = await until(withinLimit, `${view} takes 50 ms for a frame`, { withinMs: 60_000, everyMs: 1_000 })
      t.comment(`${view}: ${Number(took).toFixed(1)} ms`)
    }
  }
  await withPage(t, browser, { use })
})
