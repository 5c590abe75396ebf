/** Scales and resizes fleets of real processes with the default leave settings. ENTRIES_MIB sets the size of a node. */
import { connect, createServer, type Server } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { Ringhold } from '@ringhold/sdk'
import { Fleet } from '#chaos/fleet.ts'
import type { ReplicationStatus } from '#node/replication/status.js'
import { freePorts } from '#support/free-ports.ts'
import { until } from '#support/until.ts'
import root, { type Test, test } from '#tap'
import { seed } from '../seed.ts'
import { streamOf } from '../sim/replication/streams.ts'

const timeout = 600_000
root.setTimeout(3 * timeout)
const value = Buffer.alloc(4_096, 'x')

async function start(t: Test, envOf: (index: number) => Record<string, string>) {
  const fleet = await Fleet.start({ size: 3, envOf })
  t.teardown(() => fleet.end())
  const client = await Ringhold.connect({ nodes: fleet.urls, timeoutMs: 20_000 })
  client.on('error', () => {})
  t.teardown(() => client.destroy())
  return { fleet, client }
}

async function fill(client: Ringhold, count: number): Promise<void> {
  for (let from = 0; from < count; from += 384)
    await client.setMany(Array.from({ length: 384 }, (_, at) => [`key-${from + at}`, value] as const))
}

async function sumOf(fleet: Fleet, of: (status: ReplicationStatus) => number): Promise<number> {
  return (await fleet.reports()).reduce((sum, { copies }) => sum + of(copies as ReplicationStatus), 0)
}

function startReady(fleet: Fleet, index: number): Promise<unknown> {
  const node = fleet.spawn(index)
  return until(async () => (await fetch(`${node.url}/readyz`)).ok, `${node.name} is ready`, { everyMs: 100 })
}

function stop(fleet: Fleet, index: number): Promise<unknown> {
  return fleet.node(index).end('SIGTERM')
}

test('three large nodes are scaled down to one without losing an entry', { timeout }, async (t) => {
  const mebibytes = Number(process.env.ENTRIES_MIB ?? 1_024)
  const count = (1.5 * mebibytes * 2 ** 20) / value.length
  const { fleet, client } = await start(t, () => ({ RINGHOLD_MEMORY: `${2 * mebibytes}MiB` }))
  await fill(client, count)
  await fleet.settle()
  const startedAt = performance.now()
  await Promise.all([stop(fleet, 1), stop(fleet, 2)])
  t.comment(`the handover of ${count} entries took ${Math.round(performance.now() - startedAt)} ms`)
  await fleet.settle()
  t.equal(await sumOf(fleet, ({ entries }) => entries.coordinated), count)
  t.strictSame(
    Object.keys(fleet.warnings).filter((warning) => warning.includes('handover')),
    [],
  )
})

test('a node that is killed late in its leave has no clients left, and its loss is reported', {
  timeout,
}, async (t) => {
  const count = 30 * 384
  const [peerPorts, relayPorts] = await freePorts(6).then((ports) => [ports.slice(0, 3), ports.slice(3)] as const)
  const relays: Server[] = []
  let bytesPerMs: number | undefined
  for (const [index, port] of peerPorts.entries()) {
    const relay = createServer({ noDelay: true }, (caller) => {
      const node = connect({ port, host: '127.0.0.1', noDelay: true })
      caller
        .on('error', () => {})
        .on('close', () => node.destroy())
        .pipe(node)
      node.on('error', () => {}).on('close', () => caller.destroy())
      node.on('data', (bytes) => {
        caller.write(bytes)
        if (bytesPerMs === undefined) return
        node.pause()
        setTimeout(() => node.resume(), bytes.length / bytesPerMs)
      })
    }).listen(relayPorts[index], '127.0.0.1')
    relays.push(relay)
    t.teardown(() => void relay.close())
  }
  const { fleet, client } = await start(t, (index) => ({
    RINGHOLD_PEER_PORT: String(peerPorts[index]),
    RINGHOLD_PEER_URL: `http://127.0.0.1:${relayPorts[index]}`,
    RINGHOLD_SEEDS: relayPorts.map((port) => `127.0.0.1:${port}`).join(),
  }))
  await fill(client, count)
  await fleet.settle()
  const withDefaults = await Ringhold.connect({ nodes: fleet.urls })
  withDefaults.on('error', () => {})
  t.teardown(() => withDefaults.destroy())
  bytesPerMs = 400
  for (const index of [1, 2]) void stop(fleet, index)
  const isClosed = (index: number) =>
    fetch(`${fleet.node(index).url}/livez`).then(
      () => false,
      () => true,
    )
  await until(async () => (await isClosed(1)) && isClosed(2), 'the client ports have closed', { everyMs: 100 })
  t.equal(fleet.running.length, 3, 'the handover goes on')
  for (const relay of relays.slice(1)) relay.close()
  await Promise.all([fleet.kill(1), fleet.kill(2)])
  const killedAt = performance.now()
  const reads = await Promise.allSettled(Array.from({ length: 200 }, (_, at) => withDefaults.get(`key-${at}`)))
  t.comment(`the reads after the kill took ${Math.round(performance.now() - killedAt)} ms`)
  t.equal(reads.filter(({ status }) => status === 'rejected').length, 0, 'no call fails')
  await fleet.settle()
  const lost = count - (await sumOf(fleet, ({ entries }) => entries.coordinated))
  const reported = () =>
    sumOf(fleet, (status) => status.incompleteHandovers.reduce((sum, { entries }) => sum + entries, 0))
  await until(async () => (await reported()) > 0.9 * lost, 'the loss is reported')
  t.ok((await reported()) < 1.1 * lost, `${await reported()} entries are reported, and ${lost} are lost`)
})

test('a full fleet keeps its hit ratio while it is resized beside a temporary node', { timeout }, async (t) => {
  const keys = 32_000
  const readsPerWindow = 6_000
  const sizes = [16, 16, 16, 32]
  const { fleet, client } = await start(t, (index) => ({ RINGHOLD_MEMORY: `${sizes[index]}MiB` }))
  const random = streamOf(seed, 'keys')
  const hitPercents: number[] = []
  let hits = 0
  let reads = 0
  let pauseMs = 0
  let isLoading = true
  // Batches cost far less CPU time than single calls, so the nodes have time left for their handovers.
  const load = Array.from({ length: 2 }, async () => {
    for (; isLoading; await sleep(pauseMs)) {
      // Stratified sampling gives every window the same share of rare keys, so that chance hardly moves its hit ratio.
      const batch = Array.from({ length: 100 }, (_, at) => `key-${Math.floor(keys ** ((at + random()) / 100))}`)
      const values = await client.getMany(batch)
      const missing = batch.filter((_, at) => values[at] === undefined)
      await client.setMany(missing.map((key) => [key, value] as const))
      hits += batch.length - missing.length
      reads += batch.length
      if (reads % readsPerWindow > 0) continue
      hitPercents.push((100 * hits) / readsPerWindow)
      t.comment(`${hitPercents.at(-1)?.toFixed(1)} % hits with ${fleet.running.length} nodes of ${sizes} MiB`)
      hits = 0
    }
  })
  const passWindows = async (count: number): Promise<void> => {
    for (const end = hitPercents.length + count; hitPercents.length < end;) {
      const { length } = hitPercents
      await until(() => hitPercents.length > length, 'another window of reads has passed', { everyMs: 100 })
    }
  }
  await passWindows(15)
  pauseMs = 100
  const before =
    hitPercents
      .splice(0)
      .slice(-3)
      .reduce((sum, percent) => sum + percent) / 3
  await startReady(fleet, 3)
  for (const mebibytes of [32, 16]) {
    for (const index of [0, 1, 2]) {
      await stop(fleet, index)
      sizes[index] = mebibytes
      await startReady(fleet, index)
      await passWindows(1)
    }
  }
  await stop(fleet, 3)
  await passWindows(4)
  const pulled = () => sumOf(fleet, ({ pulledEntries }) => pulledEntries)
  const pulledBefore = await pulled()
  await passWindows(6)
  isLoading = false
  await Promise.all(load)
  await fleet.settle()
  const copied = (await pulled()) - pulledBefore
  const entries = await sumOf(fleet, ({ entries }) => entries.coordinated)
  t.ok(copied < entries / 10, `repair does not loop: it has copied ${copied} of ${entries} entries since`)
  t.ok(
    Math.min(...hitPercents) >= before - 3,
    `${before.toFixed(1)} % before, and at least ${Math.min(...hitPercents).toFixed(1)} %`,
  )
  t.strictSame(
    Object.keys(fleet.warnings).filter((warning) => warning.includes('handover')),
    [],
  )
})
