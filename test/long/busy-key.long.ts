/** Tests a busy key, 3 ms from real nodes of the previous version and from a fleet that is being upgraded. */
import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { Ringhold } from '@ringhold/sdk'
import t, { type Test, test } from '#tap'
import { previousFleet } from './rolling-upgrade.ts'

const roundTripMs = 3
/** One call starts in each millisecond. If each needed a round trip of its own, most would time out. */
const calls = 5_000
const limit = 1_000
const ttlMs = 3_600_000

t.setTimeout(600_000)
const fleet = await previousFleet(t)
const relays = new Map<string, string>()
for (const url of fleet.urls) relays.set(url, await startRelay(url))

test('nodes of the previous version serve 1,000 calls per second on one key', async (t) => {
  await using client = await connectWith('direct')
  await checkPipelined(t, client, 'old')
})

test('an upgraded node forwards the calls of a busy key to a coordinator of the previous version', async (t) => {
  await fleet.replace(0)
  await using direct = await connectWith('direct')
  await using client = await connectWith('forwarded')
  await checkPipelined(t, client, 'mixed', direct)
  // These writes wait for each other, so the client sends them as key batches.
  for (const node of ['node-1', 'node-2', 'node-3']) {
    const key = keyOn(direct, node, 'burst')
    const round = () => Promise.all([client.increment(key), client.touch(key, { ttlMs }), client.take(key)])
    const rounds = await Promise.all(Array.from({ length: 10 }, round))
    t.strictSame(
      new Set(rounds.map(([{ value }, touched, taken]) => `${value} ${Boolean(touched)} ${taken}`)),
      new Set(['1 true 1']),
      `each write takes effect once and in order on ${node}`,
    )
  }
})

async function checkPipelined(t: Test, client: Ringhold, stage: string, direct = client): Promise<void> {
  const key = keyOn(direct, 'node-2', stage)
  await offer((at) => client.set(key, at + 1))
  t.equal(await client.take(key), calls, 'the last set wins')
  const counts = await offer(() => client.increment(key))
  t.equal(new Set(counts.map(({ value }) => value)).size, calls, 'each increment has its own result')
  t.equal(await client.get(key), calls)
  const limiter = client.limiter(stage, { limit, periodMs: 30 * 86_400_000 })
  const decisions = await offer(() => limiter.consume('busy'))
  t.equal(decisions.filter(({ allowed }) => allowed).length, limit, 'the limiter allows exactly its limit')
}

/** Starts the calls at their rate, whether or not earlier ones have ended. Rejects if one fails. */
async function offer<T>(call: (at: number) => Promise<T>): Promise<T[]> {
  const results: Promise<T>[] = []
  for (const since = performance.now(); results.length < calls; await sleep(1)) {
    while (results.length < Math.min(calls, performance.now() - since)) {
      const result = call(results.length)
      result.catch(() => {})
      results.push(result)
    }
  }
  return Promise.all(results)
}

function keyOn({ ring }: Ringhold, node: string, prefix: string): string {
  const keys = Array.from({ length: 100 }, (_, at) => `${prefix}:${at}`)
  return keys.find((key) => ring?.coordinator(ring.token(key)) === node) as string
}

function connectWith(routing: 'direct' | 'forwarded'): Promise<Ringhold> {
  const nodes = relays.get(fleet.urls[0] as string) as string
  return Ringhold.connect({ nodes, routing, addressMap: Object.fromEntries(relays), connectTimeoutMs: 30_000 })
}

/** Starts a TCP relay that delays a node's replies, and returns its URL. */
async function startRelay(url: string): Promise<string> {
  const server = createServer({ noDelay: true }, (near) => {
    const far = connect({ host: '127.0.0.1', port: Number(new URL(url).port), noDelay: true })
    for (const socket of [near, far]) socket.on('error', () => {})
    near.on('close', () => far.destroy()).pipe(far)
    far.on('data', (chunk) => setTimeout(() => near.write(chunk), roundTripMs))
    far.on('close', () => setTimeout(() => near.end(), roundTripMs))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => void server.close())
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}
