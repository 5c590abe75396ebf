/** Tests the console's Diagnose views in a real browser, against three nodes with access tokens. */
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Page } from 'playwright-core'
import { Ringhold } from '#sdk/index.js'
import { patienceMs, until } from '#support/until.ts'
import { type Test, test } from '#tap'
import { missSituations, situationMemory } from '../cli/miss-situations.ts'
import { called, startFleet, stateFolder } from '../cli/ringhold.ts'
import { RedisClient } from '../node/resp/redis-client.ts'
import { startBrowser, withPage } from './browser.ts'
import { checkView, consoleOf, openView } from './console-page.ts'

const odd = '<img>'
const causeTitles = { evicted: 'Evicted', expired: 'Expired', deleted: 'Deleted', never: 'Unknown' }

function rowOf(page: Page, text: string) {
  return page.locator('tbody tr', { has: page.getByText(text, { exact: true }) }).first()
}

/** Checks a view's accessibility and width on a narrow screen, and that no user's text has become an element. */
async function checkNarrow(t: Test, page: Page, view: string): Promise<void> {
  await page.setViewportSize({ width: 320, height: 800 })
  await checkView(t, page, view)
  await page.setViewportSize({ width: 1200, height: 800 })
  t.equal(await page.locator('main img').count(), 0, `${view}: users' text stays text`)
}

test('the console answers the five questions', async (t) => {
  const folder = stateFolder(t)
  const [cachesFile, tokensFile] = [join(folder, 'caches.json'), join(folder, 'tokens')]
  writeFileSync(cachesFile, '{}')
  const token = (await called(['token', 'shop', 'carts:read', '--file', tokensFile], {})).stdout.trim()
  appendFileSync(tokensFile, 'anonymous admin\n')
  const env = {
    RINGHOLD_MEMORY: situationMemory,
    RINGHOLD_CACHES: cachesFile,
    RINGHOLD_TOKENS: tokensFile,
    RINGHOLD_SECRET: 'a-secret-of-this-very-test',
  }
  const [fleet, browser] = await Promise.all([startFleet(t, ['--nodes', '3'], env), startBrowser(t)])
  await fleet.json(['wait', '3'])
  for (const { play } of missSituations) await play(fleet.nodes.map(({ url }) => url))
  const redis = new RedisClient(t, fleet.node('node-1').respPort)
  await redis.all(`CLIENT SETNAME ${odd}`, `SET ${odd}:a:1 ${'x'.repeat(300_000)}`)
  const url = new URL(consoleOf(fleet))

  const use = async (page: Page) => {
    const headline = page.locator('#condition')
    let scans = 0
    page.on('request', (request) => {
      if (request.url().includes('/answers/memory')) scans++
    })
    await page.goto(url.href)
    writeFileSync(cachesFile, JSON.stringify({ pages: { [odd]: 3 } }))

    await t.test('each of the four situations is shown with its cache, cause and advice', async (t) => {
      await headline.getByText('recent misses in cache “images”.').waitFor()
      await headline.locator('a[href="#misses"]').press('Enter')
      t.notMatch(await headline.textContent(), 'Healthy')
      for (const { title, cache, cause, advice } of missSituations) {
        const share = await rowOf(page, cache).locator(`[data-title="${causeTitles[cause]}"]`).innerText()
        t.ok(Number.parseFloat(share) > 50, `${title}: ${share} ${cause} in ${cache}`)
        t.match(await rowOf(page, cache).textContent(), advice)
      }
      await checkNarrow(t, page, 'misses')
      await openView(page, 'caches')
      t.match(await rowOf(page, 'sesions').textContent(), /read, but empty/)
    })

    await t.test("a cache's stale reads are shown, and its misses can be broken down by prefix", async (t) => {
      await using client = await Ringhold.connect({ nodes: [fleet.node('node-1').url], timeoutMs: patienceMs })
      const rates = client.cache('rates')
      const contentType = 'application/json; stale-ms=7200000'
      await rates.importEntry('a', { value: Buffer.from('1'), contentType, expiresAt: Date.now() + 3_600_000 })
      await rates.getOrSet('a', () => 2)
      await rates.getMany(Array.from({ length: 199 }, (_, at) => (at < 150 ? `${odd}:${at}` : `visitor${at}:data`)))
      await openView(page, 'misses')
      await page.getByRole('button', { name: 'Refresh' }).press('Enter')
      t.equal(await rowOf(page, 'rates').locator('[data-title="Stale"]').innerText(), '0.5 %')
      await page.getByRole('button', { name: 'Show prefixes of rates' }).press('Enter')
      t.match(await rowOf(page, `${odd}:`).innerText(), /75\.4 %\s+150\s+Unknown\s.*missingTtlMs/)
      const listed = page.getByLabel('Prefixes that miss most').getByRole('rowheader')
      t.strictSame(await listed.allTextContents(), [`${odd}:`, 'other'])
      await checkNarrow(t, page, 'prefixes')
      await page.getByLabel('Cache', { exact: true }).fill('carts')
      await page.getByRole('button', { name: 'Refresh' }).press('Enter')
      await page.getByText('No key prefix has both').waitFor()
    })

    await t.test('the keys are scanned only on request, and a prefix can be broken down', async (t) => {
      await openView(page, 'memory')
      await page.getByRole('button', { name: 'Scan' }).press('Enter')
      t.equal(await page.getByLabel('Largest prefixes').getByRole('rowheader').first().textContent(), 'image:')
      t.equal(await page.getByLabel('Largest keys').getByRole('rowheader').first().textContent(), `${odd}:a:1`)
      await openView(page, 'caches')
      await openView(page, 'memory')
      t.equal(scans, 1)
      await page.getByRole('button', { name: `${odd}:`, exact: true }).press('Enter')
      t.match(await rowOf(page, `${odd}:a:`).innerText(), /default\s+1\s+100.0 %/)
      await checkNarrow(t, page, 'memory')
    })

    await t.test('the slow log names the node that a write waited for', async (t) => {
      const pid = fleet.node('node-2').pid as number
      await redis.one('SELECT orders')
      await openView(page, 'slowlog')
      await page.getByLabel('Cache').fill('orders')
      const row = page.locator('tbody tr', { hasText: 'replica node-2' })
      const isLogged = async () => {
        process.kill(pid, 'SIGSTOP')
        setTimeout(() => process.kill(pid, 'SIGCONT'), 300)
        await redis.all(...Array.from({ length: 20 }, (_, at) => `SET ${odd}${at} value`))
        await page.getByRole('button', { name: 'Refresh' }).press('Enter')
        await page.getByText('Updated at').waitFor()
        return (await row.count()) > 0
      }
      await until(isLogged, 'a write that waited for node-2')
      t.match(await row.first().getByRole('button').textContent(), odd)
      await checkNarrow(t, page, 'slowlog')
    })

    await t.test('a connection is listed with its address, name and interface', async (t) => {
      await openView(page, 'clients')
      const cells = await rowOf(page, odd).textContent()
      t.ok(cells?.includes(`127.0.0.1:${redis.socket.localPort}${odd}Redis`), `the row is ${cells}`)
      await checkNarrow(t, page, 'clients')
    })

    await t.test('a long table draws 100 rows at a time, and sorts all rows', async (t) => {
      const client = { node: 'n', interface: 'sdk', address: 'a' }
      const clients = Array.from({ length: 10_000 }, (_, id) => ({ ...client, id, name: `c${id}`, unreadBytes: id }))
      const json = { clients, connections: { sdk: 10_000, http: 0, redis: 0 }, notes: [] }
      await page.route(/answers\/clients/, (route) => route.fulfill({ json }), { times: 1 })
      await page.getByRole('button', { name: 'Refresh' }).press('Enter')
      await page.getByRole('button', { name: 'Show more (100 of 10,000)' }).press('Enter')
      await page.getByRole('button', { name: 'Unread' }).press('Enter')
      t.equal(await page.locator('tbody tr').count(), 200)
      t.match(await page.locator('tbody tr').first().textContent(), /c9999/)
    })

    await t.test('recent refusals are in the headline, and the overview counts them', async (t) => {
      await redis.all('LPUSH queue job', `SET large ${'x'.repeat(2 ** 20 + 1)}`)
      await headline
        .getByText('Refused in the last 5 minutes: the Redis command “lpush”; writes that are too large.')
        .waitFor()
      await headline.locator('a[href="#overview"]').click()
      await page.getByText('Writes that were too large: 1.').waitFor()
      t.match(await rowOf(page, 'lpush').textContent(), /^lpush1Ringhold has no lists/)
      const remedy = page.getByText('one of the Redis databases 16 to 31')
      t.equal(await remedy.isVisible(), false)
      await redis.one(['EVAL', "redis.call('GET', KEYS[1]) redis.call('GET', KEYS[2])", '2', '{a}1', '{a}2'])
      await remedy.waitFor()
      await checkNarrow(t, page, 'overview')
    })

    await t.test('the overview says what the fleet survives, and lists its risks', async (t) => {
      const tokens = readFileSync(tokensFile)
      appendFileSync(tokensFile, 'typo\n')
      const risk = page.locator('.risks li', { hasText: 'revoked access tokens keep working' })
      await risk.waitFor()
      t.match(await page.locator('.risks p').textContent(), /Losing a node would cost .* Losing the only machine/)
      await checkNarrow(t, page, 'overview')
      writeFileSync(tokensFile, tokens)
      await risk.waitFor({ state: 'detached' })
    })

    await t.test('a refused caches file is in the headline, and its reason is shown', async (t) => {
      await headline.locator('a[href="#settings"]').click()
      await page.locator('.note', { hasText: odd }).waitFor()
      t.match(await rowOf(page, 'refused').textContent(), /16\.0 MiB/)
      await checkNarrow(t, page, 'settings')
    })

    await t.test('with an access token, a page without the console key sees no names', async (t) => {
      const headers = { 'ringhold-console-key': url.hash.slice('#key='.length) }
      await fetch(`${url.origin}/token`, { method: 'POST', headers, body: JSON.stringify({ token }) })
      await page.evaluate('sessionStorage.clear()')
      await page.reload()
      await page.getByText('which require the console key').waitFor()
      t.notMatch(await page.content(), /images|pages/)
    })
  }
  await withPage(t, browser, { use })

  // This page is not checked for logged errors, because Chromium logs every response with status 403.
  await t.test('an access token sees only its caches, and a missing permission is explained', async (t) => {
    const page = await browser.newPage()
    await page.goto(url.href)
    await openView(page, 'misses')
    await page.getByText('Updated at').waitFor()
    t.strictSame(await page.locator('tbody th').allTextContents(), ['carts'])
    await openView(page, 'clients')
    t.match(await page.locator('main [data-level=bad]').textContent(), /^Permission denied: .*admin/)
    t.equal(await page.locator('tbody tr').count(), 0)
  })
})
