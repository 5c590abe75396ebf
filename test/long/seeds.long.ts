/** Tests rolling restarts of real nodes under load, with few seeds and with addresses that work only after readiness. */
import { Ringhold } from '@ringhold/sdk'
import { freePorts } from '#support/free-ports.ts'
import { type NodeProcess, startProcess } from '#support/node-process.ts'
import { patienceMs, until } from '#support/until.ts'
import { type Test, test } from '#tap'
import { Application } from '../end-to-end/application.ts'
import { startRelay } from '../integration/relays.ts'
import { releasedNode, releases } from './released-build.ts'

const entries = Array.from({ length: 2_000 }, (_, at) => [`key-${at}`, at] as const)
const timeout = 10 * patienceMs

interface Layout {
  readonly size: number
  /** Returns the seeds of a node, from the advertised URLs of all nodes. */
  readonly seedsOf: (urls: readonly string[], index: number) => readonly string[]
  readonly orders: readonly ('forward' | 'backward')[]
  /** Whether the nodes' addresses accept connections only once they are ready. */
  readonly publishesLate?: boolean
  /** The program with which the nodes start the first time. Default: this version. */
  readonly program?: string
}

async function untilReady(url: string): Promise<void> {
  const isReady = async () => (await fetch(`${url}/readyz`, { method: 'HEAD' })).ok
  await until(isReady, `${url} is ready`, { everyMs: 50, withinMs: 30_000 + patienceMs })
}

/** Waits until each of these nodes has all of them on its ring. */
async function untilOneFleet(urls: readonly string[]): Promise<void> {
  const seesAll = async (url: string) => {
    const { members } = (await (await fetch(`${url}/v1/topology`)).json()) as { members: { status: string }[] }
    return members.filter(({ status }) => status === 'alive').length === urls.length
  }
  await until(async () => (await Promise.all(urls.map(seesAll))).every(Boolean), 'one fleet', { everyMs: 100 })
}

/** Chooses the addresses of a fleet, and returns the functions that start its nodes. */
async function planFleet(t: Test, { size, seedsOf, publishesLate }: Omit<Layout, 'orders' | 'program'>) {
  const ports = await freePorts(2 * size)
  const indexes = Array.from({ length: size }, (_, index) => index)
  const clientUrls = indexes.map((index) => `http://127.0.0.1:${ports[index]}`)
  const peerUrls = indexes.map((index) => `http://127.0.0.1:${ports[size + index]}`)
  const relays = publishesLate ? await Promise.all(indexes.map(() => startRelay(t))) : undefined
  const advertised = relays?.map(({ url }) => url) ?? peerUrls
  const launch = (index: number, program?: string): NodeProcess => {
    const env = {
      RINGHOLD_NAME: `node-${index + 1}`,
      RINGHOLD_PORT: `${ports[index]}`,
      RINGHOLD_PEER_PORT: `${ports[size + index]}`,
      RINGHOLD_PEER_URL: `${advertised[index]}`,
      RINGHOLD_SEEDS: seedsOf(advertised, index).join(),
    }
    relays?.[index]?.point('closed')
    return startProcess(t, { env, ...(program && { program }) })
  }
  const publish = (index: number) => relays?.[index]?.point(peerUrls[index] as string)
  const start = async (index: number, program?: string): Promise<NodeProcess> => {
    const node = launch(index, program)
    await untilReady(clientUrls[index] as string)
    publish(index)
    return node
  }
  return { indexes, clientUrls, launch, publish, start }
}

async function checkRestarts(t: Test, { orders, program, ...layout }: Layout): Promise<void> {
  const { indexes, clientUrls, start } = await planFleet(t, layout)
  const nodes = await Promise.all(indexes.map((index) => start(index, program)))
  await untilOneFleet(clientUrls)
  await using client = await Ringhold.connect({ nodes: clientUrls, timeoutMs: 30_000 })
  await client.setMany(entries)
  const application = new Application(client, 'application', entries)
  const deleted: string[] = []
  try {
    for (const index of orders.flatMap((order) => (order === 'forward' ? indexes : indexes.toReversed()))) {
      const keys = Array.from({ length: 50 }, (_, at) => `deleted-${deleted.length + at}`)
      const stored = client.setMany(keys.map((key) => [key, 1] as const))
      await Promise.all([stored, nodes[index]?.end('SIGTERM')])
      await Promise.all(keys.map((key) => client.delete(key)))
      deleted.push(...keys)
      nodes[index] = await start(index)
    }
    await untilOneFleet(clientUrls)
  } finally {
    await application.stop()
  }
  const values = await client.getMany(entries.map(([key]) => key))
  t.equal(values.filter((value, at) => value !== at).length, 0, 'no entry is lost')
  t.strictSame((await client.getMany(deleted)).filter(Boolean), [], 'no deleted entry returns')
  t.strictSame(application.faults, [], `none of ${application.calls} calls fails or is wrong`)
}

const firstNode: Layout['seedsOf'] = (urls) => urls.slice(0, 1)
const orders = ['forward', 'backward'] as const

for (const size of [2, 3, 5]) {
  test(`${size} nodes with one seed survive rolling restarts`, { timeout }, (t) =>
    checkRestarts(t, { size, orders, seedsOf: firstNode }),
  )

  test(`${size} nodes whose first has no seeds survive rolling restarts`, { timeout }, (t) =>
    checkRestarts(t, { size, orders, seedsOf: (urls, index) => urls.slice(0, Math.min(index, 1)) }),
  )

  for (const [place, order] of [
    ['first', 'forward'],
    ['last', 'backward'],
  ] as const)
    test(`${size} nodes with one seed survive an upgrade that takes the seed ${place}`, { timeout }, async (t) =>
      checkRestarts(t, {
        size,
        orders: [order],
        seedsOf: firstNode,
        program: await releasedNode(releases.previous),
      }),
    )
}

test('3 nodes that are reachable only once ready form a fleet and survive a rolling restart', { timeout }, (t) =>
  checkRestarts(t, { size: 3, orders: ['backward'], seedsOf: (urls) => urls, publishesLate: true }),
)

test('2 nodes that are reachable only once ready form a fleet, and one that restarts waits', { timeout }, async (t) => {
  const { clientUrls, launch, publish, start } = await planFleet(t, {
    size: 2,
    seedsOf: (urls) => urls,
    publishesLate: true,
  })
  const [, second] = await Promise.all([start(0), start(1)])
  await untilOneFleet(clientUrls)
  await using client = await Ringhold.connect({ nodes: clientUrls, timeoutMs: 30_000 })
  await client.setMany(entries)
  await second.end('SIGTERM')
  const restarted = launch(1)
  const waits = () => restarted.output.includes('only one member holds the entries')
  await until(waits, 'the node says why it waits', { everyMs: 200, withinMs: 30_000 + patienceMs })
  t.equal((await fetch(`${clientUrls[1]}/readyz`, { method: 'HEAD' })).status, 503, 'a rollout would stop here')
  publish(1)
  await untilOneFleet(clientUrls)
  const values = await client.getMany(entries.map(([key]) => key))
  t.equal(values.filter((value, at) => value !== at).length, 0, 'no entry is lost')
})

for (const version of ['this', 'the previous']) {
  test(`3 nodes that are reachable only once ready join a fleet of ${version} version together`, {
    timeout,
  }, async (t) => {
    const program = version === 'this' ? undefined : await releasedNode(releases.previous)
    const ports = await freePorts(10)
    const urls = ports.map((port) => `http://127.0.0.1:${port}`)
    const start = async (index: number, isLate: boolean): Promise<void> => {
      const peerUrl = urls[5 + index] as string
      const relay = isLate ? await startRelay(t) : undefined
      const env = {
        RINGHOLD_NAME: `node-${index + 1}`,
        RINGHOLD_PORT: `${ports[index]}`,
        RINGHOLD_PEER_PORT: `${ports[5 + index]}`,
        RINGHOLD_PEER_URL: relay?.url ?? peerUrl,
        RINGHOLD_SEEDS: `${urls[5]}`,
      }
      relay?.point('closed')
      startProcess(t, { env, ...(program && !isLate && { program }) })
      await untilReady(urls[index] as string)
      relay?.point(peerUrl)
    }
    for (const index of [0, 1]) await start(index, false)
    await using client = await Ringhold.connect({ nodes: urls.slice(0, 2), timeoutMs: 30_000 })
    await client.setMany(entries)
    await Promise.all([2, 3, 4].map((index) => start(index, true)))
    await untilOneFleet(urls.slice(0, 5))
    const values = await client.getMany(entries.map(([key]) => key))
    t.equal(values.filter((value, at) => value !== at).length, 0, 'no entry is lost')
  })
}
