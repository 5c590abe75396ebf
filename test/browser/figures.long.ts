/** Tests that the console's figures say what they count. */
import { join } from 'node:path'
import { Ringhold } from '@ringhold/sdk'
import { freePorts } from '#support/free-ports.ts'
import { until } from '#support/until.ts'
import { test } from '#tap'
import { startConsole } from '../cli/console/start-console.ts'
import { called, startFleet, stateFolder } from '../cli/ringhold.ts'
import { RedisClient } from '../node/resp/redis-client.ts'
import { startBrowser, withPage } from './browser.ts'
import { checkView, headline, openView } from './console-page.ts'

test("the console's figures", async (t) => {
  const file = join(stateFolder(t), 'tokens')
  const tokenFor = async (permission) =>
    (await called(['token', permission, permission, '--file', file], {})).stdout.trim()
  const [token, readToken] = [await tokenFor('admin'), await tokenFor('read')]
  const env = { RINGHOLD_TOKENS: file, RINGHOLD_TOKEN: token }
  const [fleet, browser] = await Promise.all([startFleet(t, ['--nodes', '2', '--no-console'], env), startBrowser(t)])
  const nodes = fleet.nodes.map(({ url }) => url)
  const [port] = await freePorts(1)
  const { url } = await startConsole(t, ['--nodes', nodes.join(), '--port', `${port}`, '--token', token])
  const connect = async (t, options) => {
    const client = await Ringhold.connect({ nodes, token, timeoutMs: 20_000, hedgeAfterMs: 0, ...options })
    t.teardown(() => client.destroy())
    return client
  }
  const inPage = (title, use) =>
    t.test(title, (t) => withPage(t, browser, { use: (page) => page.goto(url).then(() => use(t, page)) }))

  await inPage("calls that wait for another client's load are hits, and draw no advice", async (t, page) => {
    const [loader, waiter] = [await connect(t), await connect(t)]
    for (let at = 0; at < 10; at++) {
      let waiting = []
      await loader.cache('rows').getOrSet(`k${at}`, async () => {
        waiting = Array.from({ length: 9 }, () => waiter.cache('rows').getOrSet(`k${at}`, () => 1))
        await waiter.has(`k${at}`)
        return 1
      })
      await Promise.all(waiting)
    }
    await openView(page, 'misses')
    t.match(await page.getByRole('row', { name: /^rows/ }).innerText(), /90\.0 %.*This cache is healthy/s)
  })

  await inPage("a hot key's rate names its period", async (t, page) => {
    const client = await connect(t)
    await Promise.all(Array.from({ length: 300 }, () => client.get('in demand')))
    await page.getByRole('button', { name: 'in demand' }).waitFor()
    t.match(await page.locator('.part', { hasText: 'Hot keys' }).innerText(), /over about 20 s.*half its weight/s)
  })

  await inPage('refusals include denied permissions, and have the reasons that doctor gives', async (t, page) => {
    const reader = await connect(t, { token: readToken })
    for (let at = 0; at < 8; at++) await t.rejects(reader.set('k', 1), { code: 'RINGHOLD_FORBIDDEN' })
    const redis = new RedisClient(t, fleet.node('node-1').respPort)
    const script = ['EVAL', "redis.call('GET', KEYS[1]) redis.call('GET', KEYS[2])", '2', 'a', 'b']
    await redis.all(`AUTH ${token}`, 'NONSENSE', 'CONFIG SET maxmemory 1', script)
    await headline(page, /“script:keys”; unknown Redis commands; commands for which an access token has no permission/)
    await page.getByRole('row', { name: /^set 8 / }).waitFor()
    const { findings } = JSON.parse((await called(['doctor', '--json'], { ...env, RINGHOLD_NODES: nodes[0] })).stdout)
    const advice = findings.map((finding) => finding.advice).join(' ')
    for (const command of ['set', 'other', 'config|set', 'script:keys']) {
      const row = page.getByRole('row').filter({ has: page.getByRole('rowheader', { name: command, exact: true }) })
      const reason = await row.getByRole('cell').last().textContent()
      t.ok(reason.endsWith('.') && advice.includes(reason), `${command}: ${reason}`)
    }
    await checkView(t, page, 'refusals')
  })

  await inPage('a planned restart of all nodes in turn is not taken for a failure', async (t, page) => {
    const client = await connect(t)
    await client.subscribe('news', () => {})
    await page.getByRole('row', { name: /^node-\d 1 0 1 / }).waitFor()
    // Without an open page, the console polls so rarely that a restart can fall between two polls.
    await page.goto('about:blank')
    t.match(await called(['restart'], { ...env, RINGHOLD_STATE_DIR: fleet.folder }), { code: 0 })
    await page.goto(url)
    await page.getByText('Refused since the nodes started').waitFor({ state: 'attached' })
    await page.getByText('Refused since the nodes started').waitFor({ state: 'hidden' })
    t.notMatch(await page.locator('.figures div', { hasText: 'Gaps' }).innerText(), /estimated|unknown/)
    await client.close()
    await page.getByRole('row', { name: /^node-\d 1 0 1 / }).waitFor({ state: 'hidden' })
  })

  await inPage("gaps include those of a failed node's own subscribers", async (t, page) => {
    const client = await connect(t)
    client.on('error', () => {})
    let gaps = 0
    await client.subscribe('news', () => {}, { onGap: () => gaps++ })
    const row = page.getByRole('table', { name: 'Publish and subscribe' }).getByRole('row', { name: /^node-\d 1 0 1 / })
    const name = await row.getByRole('rowheader').textContent()
    await fleet.call(['kill', name])
    await until(() => gaps > 0, 'the subscriber has a gap')
    await page.getByText(`Subscribers of ${name} may have missed messages.`).waitFor()
    t.match(
      await page.locator('.figures div', { hasText: 'Gaps' }).innerText(),
      /[12]\s+in the last 5 minutes, estimated/,
    )

    await called(['forget', name], { ...env, RINGHOLD_NODES: nodes.join() })
    await headline(page, /^One node is up\..*Subscribers may have missed messages/)
  })
})
