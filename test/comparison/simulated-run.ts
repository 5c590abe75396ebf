/**
 * Runs a row in the simulator of a build. This is the only file of the comparison that knows a simulator's members, and
 * it must work with those of the previous release too.
 */
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { Application } from '../sim/sdk/application.ts'
import type { SdkWorld } from '../sim/sdk/sdk-world.ts'
import type { TcpConnection as Tcp } from '../sim/sdk/tcp.ts'
import { simulatedPrograms } from './programs.ts'
import { briefResets, clientOptionsOf, faultAtMsOf, faultMs, type Row } from './rows.ts'
import { type Client, type Figures, type Stage, sum, victim, Workload } from './workload.ts'

/** The nodes stay this close to each other, however far away their clients are. */
const peerRoundTripMsMax = 3
/**
 * When a program starts. It is the same in both builds, however early their fleets converge, because the cost of a fault
 * depends on the moment in the failure detector's cycle at which it begins.
 */
const startAtMs = 1_000
/** The number of clients whose links a silent gap cuts. It includes those that start during the gap. */
const clientsMax = 20
/** A link of limited bandwidth delivers its data in pieces of this size. */
const segmentBytes = 8_192

export async function runSimulated(build: string, row: Row, seed: number): Promise<Figures> {
  const load = (file: string) => import(pathToFileURL(join(build, 'test/sim/sdk', file)).href)
  const { simulate }: typeof import('../sim/sdk/sdk-world.ts') = await load('sdk-world.ts')
  const { TcpConnection }: typeof import('../sim/sdk/tcp.ts') = await load('tcp.ts')
  const { ClientPort }: typeof import('../sim/sdk/client-port.ts') = await load('client-port.ts')
  const { sessionStore } = await load('../../../sdk/dist/adapters/session.js')
  const latencyMs = oneWayOf(Math.min(row.roundTripMs, peerRoundTripMsMax))
  const restorers: (() => void)[] = []
  let figures: Figures = {}
  const { oracle } = await simulate({ seed, nodes: 3, copies: row.copies, latencyMs }, async (world) => {
    if (world.now > startAtMs) throw new Error(`the fleet converged only after ${world.now} ms; raise startAtMs`)
    await world.time.until(world.time.sleep(startAtMs - world.now))
    // The network between the nodes keeps the first plan, and the clients' connections read this one.
    Object.assign(world, { plan: { ...world.plan, latencyMs: oneWayOf(row.roundTripMs) } })
    const limitBandwidth = (rate: number) => void restorers.unshift(throttle(world, TcpConnection.prototype, rate))
    const work = new Workload({ ...stageOf(world), sessionStore, limitBandwidth }, clientOptionsOf(row))
    // Each HTTP request, and each attempt to open a stream, has a simulated connection of its own.
    const requests = new Set<Tcp>()
    restorers.push(
      observe(TcpConnection.prototype, 'toNode', (tcp) => requests.add(tcp)),
      observe(ClientPort.prototype, 'accept', () => work.count('clients: connections')),
      observe(world, 'asked', (_, args) => work.count('nodes: bytes', bytesIn(args.at(-1)))),
      observe(world, 'replied', (_, args) => work.count('nodes: bytes', bytesIn(args.at(-1)))),
    )
    await world.time.until(work.prepare(simulatedPrograms[row.program as keyof typeof simulatedPrograms]))
    const messagesBefore = world.network.messages
    const cpuBefore = process.cpuUsage()
    await world.time.until(Promise.all([work.run(), inject(world, row, requests)]))
    figures = {
      ...work.counts(),
      ...work.latencies(row.roundTripMs),
      ...(row.fault === 'no fault' && work.results()),
      ...Object.fromEntries(world.applications.map(({ name, bytes }) => [`${name}: bytes`, bytes])),
      ...(row.program === 'large burst' && { 'all: CPU ms': process.cpuUsage(cpuBefore).user / 1_000 }),
      'clients: requests': requests.size,
      'nodes: messages': world.network.messages - messagesBefore,
    }
  })
  for (const restore of restorers) restore()
  if (oracle.breaches.length > 0) throw new Error(oracle.breaches.join('\n'))
  return figures
}

function stageOf(world: SdkWorld): Omit<Stage, 'sessionStore'> {
  return {
    closedUrl: 'http://no-node:7001',
    now: () => world.now,
    sleep: (ms) => world.time.sleep(ms),
    connect: async (options) => {
      const connecting = world.connect(options)
      const application = world.applications.at(-1) as Application
      await connecting.catch(async (error) => {
        await application.engine.destroy()
        throw error
      })
      return clientOf(application)
    },
  }
}

function clientOf({ cache, engine, state }: Application): Client {
  Object.defineProperty(cache, 'ring', { get: () => engine.fleet.routes?.ring })
  return Object.assign(cache, {
    cache: (name: string, options?: object) => Reflect.construct(cache.constructor, [state, name, options]),
    destroy: () => engine.destroy(),
    stats: () => engine.stats(),
    close: () => engine.close(5_000),
  }) as unknown as Client
}

async function inject(world: SdkWorld, row: Row, connections: Iterable<Tcp>): Promise<void> {
  const { chaos, network, time } = world
  const node = world.seedNames.indexOf(victim) + 1
  const resetFor = async (ms: number) => {
    for (const tcp of connections) tcp.reset()
    world.clientResets = 1
    await time.sleep(ms)
    world.clientResets = 0
  }
  await time.sleep(faultAtMsOf(row))
  world.isChaos = true
  switch (row.fault) {
    case 'no fault':
      return
    case 'crash':
      return chaos.inject({ type: 'crash', at: 0, node, ms: faultMs })
    case 'frozen node':
      return chaos.inject({ type: 'freeze', at: 0, node, ms: faultMs })
    case 'rolling restart':
      chaos.inject({ type: 'roll', at: 0, by: 'leave' })
      return world.waitFor(() => (world.counts.has('finished roll') ? undefined : 'the rolling restart has not ended'))
    case 'gap with resets':
      return resetFor(faultMs)
    case 'brief resets':
      for (let left = briefResets.times; left > 0; left--) {
        await resetFor(briefResets.ms)
        await time.sleep(briefResets.pauseMs)
      }
      return
    case 'silent gap': {
      const changeLinks = (change: 'cut' | 'heal') => {
        for (let client = 1; client <= clientsMax; client++) {
          for (const name of world.seedNames) {
            network[change](`client-${client}`, name)
            network[change](name, `client-${client}`)
          }
        }
      }
      changeLinks('cut')
      await time.sleep(faultMs)
      changeLinks('heal')
    }
  }
}

/** Limits the bandwidth of each direction of every connection, and returns a function that ends that. */
function throttle({ schedule }: SdkWorld, tcp: Tcp, bytesPerSecond: number): () => void {
  const { piecesOf, toNode, toClient } = tcp
  /** The sizes of the pieces of the current write, which are sent next. */
  const sizes: number[] = []
  const delayed = <Handle>(send: (handle: Handle) => void) => {
    const lines = new Map<Tcp, { freeAtMs: number; readonly waiting: Handle[] }>()
    return function (this: Tcp, handle: Handle) {
      const line = lines.get(this) ?? { freeAtMs: 0, waiting: [] }
      lines.set(this, line)
      line.waiting.push(handle)
      line.freeAtMs = Math.max(line.freeAtMs, schedule.now) + (1_000 * (sizes.shift() ?? 0)) / bytesPerSecond
      schedule.at(line.freeAtMs, () => send.call(this, line.waiting.shift() as Handle))
    }
  }
  tcp.piecesOf = (bytes) => {
    const pieces: Buffer[] = []
    for (let at = 0; at < bytes.length; at += segmentBytes)
      pieces.push(Buffer.from(bytes.subarray(at, at + segmentBytes)))
    sizes.push(...pieces.map(({ length }) => length))
    return pieces
  }
  tcp.toNode = delayed(toNode)
  tcp.toClient = delayed(toClient)
  return () => void Object.assign(tcp, { piecesOf, toNode, toClient })
}

function oneWayOf(roundTripMs: number): [number, number] {
  return [0.49 * roundTripMs, 0.51 * roundTripMs]
}

/** Reports the calls of a method, and returns a function that ends that. */
function observe<T extends object>(owner: T, name: keyof T, onCall: (self: T, args: unknown[]) => void): () => void {
  const method = owner[name] as (...args: unknown[]) => unknown
  Reflect.set(owner, name, function (this: T, ...args: unknown[]) {
    onCall(this, args)
    return method.apply(this, args)
  })
  return () => void Reflect.set(owner, name, method)
}

/** Returns the size of the keys, values and frames in a message between nodes. */
function bytesIn(part: unknown): number {
  if (ArrayBuffer.isView(part)) return part.byteLength
  if (typeof part !== 'object' || part === null || (Array.isArray(part) && typeof part[0] === 'number')) return 0
  return sum(Object.values(part).map(bytesIn))
}
