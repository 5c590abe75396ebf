/** Runs the examples of docs/using-the-sdk.md as three servers would. long/examples.long.ts checks what they print. */
import { readFileSync } from 'node:fs'
import { limitHeaders, Ringhold, typedJson } from '#sdk/index.js'
import { patienceMs } from '#support/until.ts'
import { type Test, test } from '#tap'
import { sharedFleet } from './in-process-fleet.ts'

const guide = readFileSync(new URL('../../docs/using-the-sdk.md', import.meta.url), 'utf8')
const AsyncFunction = (async () => {}).constructor

/** Returns the example that contains a text, as the body of a function. */
function exampleWith(text: string): string {
  const code = [...guide.matchAll(/```[jt]s\n(.*?)```/gs)].find(([block]) => block.includes(text))?.[1] as string
  return code.replace(/^(import|declare) .*|^export /gm, '')
}

/** Runs an example on all given servers at once, and returns the values that they have printed. */
async function run(text: string, servers: readonly Ringhold[]): Promise<unknown[]> {
  const printed: unknown[] = []
  const example = AsyncFunction('client', 'console', 'typedJson', 'limitHeaders', exampleWith(text))
  await Promise.all(
    servers.map((client) => example(client, { log: printed.push.bind(printed) }, typedJson, limitHeaders)),
  )
  return printed
}

async function serversOf(t: Test) {
  const nodes = (await sharedFleet(3)).map(({ clientUrl }) => clientUrl)
  const connect = () => Ringhold.connect({ nodes, connectTimeoutMs: patienceMs, timeoutMs: patienceMs })
  const servers = await Promise.all([connect(), connect(), connect()])
  t.teardown(() => Promise.all(servers.map((server) => server.destroy())))
  return servers
}

test('the nightly report is sent once, whether the timers fire together or apart', async (t) => {
  const servers = await serversOf(t)
  const results = await run('nightly-report', servers)
  for (const server of servers) results.push(...(await run('nightly-report', [server])))
  t.equal(results.filter((result) => (result as { value?: string }).value === 'sent').length, 1)
})

test('a newcomer climbs a full leaderboard', async (t) => {
  const servers = await serversOf(t)
  const scores = servers[0].sortedSet('scores', { descending: true })
  await scores.set(new Map(Array.from({ length: 1_000 }, (_, at) => [`player-${at}`, 60])))
  await run('keepHighest', servers)
  t.match([await scores.get('ada'), await scores.count()], [{ score: 90, rank: 0 }, 1_000])
})

test('the servers share one load, cart, limit and session, and get invalidations and messages', async (t) => {
  const servers = await serversOf(t)
  t.strictSame((await run('loadBestsellers', servers)).sort(), [0, 0, 1])
  await run('cart:ada', servers)
  t.strictSame(await servers[0].get('cart:ada'), { lamp: '6' })
  t.equal((await run('logins', servers)).filter(Boolean).length, 2)
  t.strictSame(await run('own-sessions', servers), Array(3).fill({ user: 'ada' }))
  await run('invalidateTag', servers)
  t.notOk(await servers[0].has('/lamps'))
  t.strictSame(await run('subscribe', servers), [42, 42, 42])
})

test('a row keeps its dates', async (t) => {
  for (const server of await serversOf(t))
    t.strictSame(await run('getMany', [server]), [[{ name: 'Ada', joined: new Date(0) }, undefined]])
})

test("importing the client's module creates no client, and hot reloads share one", async (t) => {
  let clients = 0
  const globals = {}
  const load = () =>
    AsyncFunction(
      'Ringhold',
      'globalThis',
      `${exampleWith('fromEnv')}return getClient`,
    )({ fromEnv: () => ++clients }, globals)
  const [first, reloaded] = [await load(), await load()]
  t.strictSame([clients, first(), reloaded()], [0, 1, 1])
})
