/**
 * The classic consistent-hashing exercise: fill five nodes, kill one, restart it, add a sixth, kill two and refill,
 * counting the entries after each step.
 *
 * Without replication, each step would lose the dead node's keys and leave moved keys behind. With two copies, the
 * total must be 5,000 after every step. The test computes each key's coordinator and replica from the current ring, and
 * checks that no other node holds it. Every key must also be readable during rebalancing.
 */
import { Ringhold } from '@ringhold/sdk'
import { Ring, seedOfFleet } from '@ringhold/sdk/ring'
import { patienceMs, until } from '#support/until.ts'
import { type Test, test } from '#tap'
import { type FleetUnderTest, startFleet } from '../cli/ringhold.ts'

const entries = 5_000
const keys = Array.from({ length: entries }, (_, at) => `key:${at + 1}`)

interface EntryCounts {
  readonly coordinated: number
  readonly replicas: number
  readonly strays: number
}

/** Computes from the ring how many keys each node should hold as coordinator and as replica. */
function expectedCountsOf(ring: Ring): Map<string, EntryCounts> {
  const counts = new Map(ring.members.map(({ name }) => [name, { coordinated: 0, replicas: 0, strays: 0 }]))
  for (const key of keys) {
    const [coordinator, replica] = ring.owners(ring.token(key)).map((name) => counts.get(name))
    if (coordinator) coordinator.coordinated++
    if (replica) replica.replicas++
  }
  return counts
}

function ringOf(names: readonly string[]): Ring {
  return new Ring({ members: names.map((name) => ({ name })), seed: seedOfFleet('ringhold'), copies: 2 })
}

interface Stats {
  readonly total: { readonly entries: number }
}

/** Waits for rebalancing to finish, and asserts that each node's entry counts match the ring of the given nodes. */
async function countsAgree(t: Test, fleet: FleetUnderTest, names: readonly string[]): Promise<void> {
  t.equal(await readable(fleet), entries, 'every key is readable during rebalancing')
  const ring = ringOf(names)
  const wanted = expectedCountsOf(ring)
  const since = performance.now()
  const same = async () => {
    const held = await heldBy(fleet)
    const isSame = names.every((name) => JSON.stringify(held.get(name)) === JSON.stringify(wanted.get(name)))
    return isSame ? held : undefined
  }
  const held = await until(same, 'each key is on its two owners', { everyMs: 100 }).catch(() => heldBy(fleet))
  t.comment(`after ${Math.round(performance.now() - since)} ms: ${JSON.stringify(Object.fromEntries(held))}`)
  t.same(held, wanted, 'each key is on its coordinator and its replica, and nowhere else')
  const [audit, { total }] = await Promise.all([
    fleet.json<{ ring: string; faults: string[] }>(['ring'], [0, 4]),
    fleet.json<Stats>(['stats'], [0, 4]),
  ])
  t.match(audit, { ring: ring.checksum, faults: [] }, 'all nodes have the expected ring')
  t.equal(total.entries, entries, `total ${entries}`)
  t.equal(await readable(fleet), entries, 'every key can be read')
}

async function heldBy(fleet: FleetUnderTest): Promise<Map<string, EntryCounts>> {
  const running = fleet.nodes.filter(({ phase }) => phase === 'running')
  const held = await Promise.all(
    running.map(async ({ name, url }) => {
      const reply = await fetch(`${url}/v1/stats`, { signal: AbortSignal.timeout(2_000) })
      const { copies } = (await reply.json()) as { copies: { entries: EntryCounts } }
      return [name, copies.entries] as const
    }),
  )
  return new Map(held.sort(([a], [b]) => (a < b ? -1 : 1)))
}

async function readable(fleet: FleetUnderTest): Promise<number> {
  const urls = fleet.nodes.filter(({ phase }) => phase === 'running').map(({ url }) => url)
  const client = await Ringhold.connect({ nodes: urls, connectTimeoutMs: patienceMs })
  try {
    const values = await client.getMany<Uint8Array>(keys, { timeoutMs: patienceMs })
    return keys.filter((key, at) => {
      const value = values[at]
      return value !== undefined && Buffer.from(value).toString().startsWith(`${key} `)
    }).length
  } finally {
    await client.close()
  }
}

test('the classic exercise: the total is 5,000 after each step', async (t) => {
  const five = ['node-1', 'node-2', 'node-3', 'node-4', 'node-5']
  const six = [...five, 'node-6']
  const without = (names: readonly string[], ...gone: readonly string[]) => names.filter((name) => !gone.includes(name))
  const fleet = await startFleet(t)

  t.match(await fleet.json(['fill', `${entries}`]), { stored: entries, failed: 0 })
  await countsAgree(t, fleet, five)
  const mean = entries / five.length
  for (const [node, { coordinated }] of expectedCountsOf(ringOf(five))) {
    t.ok(Math.abs(coordinated - mean) < 0.1 * mean, `${node} has its share: ${coordinated}`)
  }

  t.match(await fleet.json(['kill', '2']), { seenAs: 'dead', survivors: 4 })
  await countsAgree(t, fleet, without(five, 'node-2'))

  t.match(await fleet.json(['start', '2']), { settled: true, nodes: 5 })
  await countsAgree(t, fleet, five)

  t.match(await fleet.json(['add']), { node: 'node-6', nodes: 6 })
  await countsAgree(t, fleet, six)

  t.match(await fleet.json(['kill', 'node-3']), { seenAs: 'dead', survivors: 5 })
  await countsAgree(t, fleet, without(six, 'node-3'))
  t.match(await fleet.json(['kill', 'node-5']), { seenAs: 'dead', survivors: 4 })
  await countsAgree(t, fleet, without(six, 'node-3', 'node-5'))

  t.match(await fleet.json(['fill', `${entries}`]), { stored: entries, failed: 0 })
  await countsAgree(t, fleet, without(six, 'node-3', 'node-5'))
})
