/** Runs a row on real nodes of a build, with that build's SDK. It reports only counts, and no latency. */
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import type { Ringhold } from '@ringhold/sdk'
import { Fleet } from '#chaos/fleet.ts'
import { freePorts } from '#support/free-ports.ts'
import { until } from '#support/until.ts'
import { programs } from './programs.ts'
import { briefResets, clientOptionsOf, faultAtMsOf, faultMs, type Row } from './rows.ts'
import { type Figures, type Stage, victim, Workload } from './workload.ts'

export async function runReal(build: string, row: Row): Promise<Figures> {
  const sdk: typeof import('@ringhold/sdk') = await import(pathToFileURL(join(build, 'sdk/dist/index.js')).href)
  const { sessionStore } = await import(pathToFileURL(join(build, 'sdk/dist/adapters/session.js')).href)
  const memory = row.program === 'full memory' && { memory: '16MiB' }
  const program = join(build, 'services/cache-node/dist/main.js')
  const fleet = await Fleet.start({ size: 3, spare: 0, copies: row.copies, program, ...memory })
  const network = new ClientNetwork(row.roundTripMs)
  const clients: Ringhold[] = []
  const kill = () => fleet.running.map((node) => node.signal('SIGKILL'))
  process.on('exit', kill)
  let isPrepared = false
  try {
    const addressMap: Record<string, string> = {}
    for (const { name, url } of fleet.running) addressMap[name] = await network.relayTo(url)
    const stage: Stage<Ringhold> = {
      closedUrl: `http://127.0.0.1:${(await freePorts(1))[0]}`,
      now: () => performance.now(),
      sleep,
      sessionStore,
      connect: async (options) => {
        const client = new sdk.Ringhold({ nodes: Object.values(addressMap), addressMap, awakeUs: 0, ...options })
        clients.push(client)
        if (isPrepared) return client.connect()
        await until(async () => (await client.connect()).ring, 'the client has connected', { everyMs: 100 })
        return client
      },
    }
    const work = new Workload(stage, clientOptionsOf(row))
    work.comparesCopies = false
    await work.prepare(programs[row.program])
    isPrepared = true
    const fault = inject(fleet, network, row)
    // The counts end with the program, because the duration of a rolling restart depends on the machine.
    const counts = work.run().then(() => ({ ...work.counts(), ...network.figures }))
    await Promise.allSettled([fault, counts])
    await fault
    const broken = fleet.processes.find((node) => node.endedByItself || node.output.includes('assertion failed'))
    if (broken !== undefined) throw new Error(`${broken.name} has failed: ${broken.output}`)
    return { ...(await counts), ...(row.fault === 'no fault' && work.results()) }
  } finally {
    await Promise.all(clients.map((client) => client.destroy()))
    network.close()
    await fleet.end()
    process.off('exit', kill)
  }
}

async function inject(fleet: Fleet, network: ClientNetwork, row: Row): Promise<void> {
  const index = fleet.nodes.findIndex((node) => node?.name === victim)
  await sleep(faultAtMsOf(row))
  switch (row.fault) {
    case 'no fault':
      return
    case 'crash':
      await Promise.all([fleet.kill(index), sleep(faultMs)])
      return void fleet.spawn(index)
    case 'frozen node':
      fleet.node(index).signal('SIGSTOP')
      await sleep(faultMs)
      return fleet.node(index).signal('SIGCONT')
    case 'rolling restart':
      for (const at of fleet.nodes.keys()) {
        await fleet.node(at).end('SIGTERM')
        fleet.spawn(at)
        await fleet.settle()
      }
      return
    case 'brief resets':
      for (let left = briefResets.times; left > 0; left--) {
        await network.resetFor(briefResets.ms)
        await sleep(briefResets.pauseMs)
      }
      return
    case 'silent gap':
      return network.holdFor(faultMs)
    case 'gap with resets':
      return network.resetFor(faultMs)
  }
}

/** The TCP relays between the clients and the nodes, which delay and count what passes. */
class ClientNetwork {
  readonly figures = { 'clients: bytes': 0, 'clients: connections': 0, 'clients: requests': 0 }
  readonly #roundTripMs: number
  readonly #sockets = new Set<Socket>()
  readonly #closed = new AbortController()
  #gap: Promise<void> | undefined
  #isResetting = false

  constructor(roundTripMs: number) {
    this.#roundTripMs = roundTripMs
  }

  /** Returns an address that leads to a node. */
  async relayTo(url: string): Promise<string> {
    const server = createServer({ noDelay: true, allowHalfOpen: true }, (client) => {
      this.figures['clients: connections']++
      if (this.#isResetting) return void client.on('error', () => {}).resetAndDestroy()
      const node = connect({ host: '127.0.0.1', port: Number(new URL(url).port), noDelay: true, allowHalfOpen: true })
      this.#pass(client, node, 0)
      this.#pass(node, client, Math.floor(this.#roundTripMs))
    })
    await once(server.listen({ port: 0, host: '127.0.0.1', signal: this.#closed.signal }), 'listening')
    return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  }

  holdFor(ms: number): Promise<void> {
    this.#gap = sleep(ms)
    return this.#gap
  }

  async resetFor(ms: number): Promise<void> {
    this.#isResetting = true
    for (const socket of this.#sockets) socket.destroy()
    await sleep(ms)
    this.#isResetting = false
  }

  close(): void {
    this.#closed.abort()
    for (const socket of this.#sockets) socket.destroy()
  }

  #pass(from: Socket, to: Socket, delayMs: number): void {
    let previous: Promise<unknown> | undefined
    const later = (deliver: () => unknown) => {
      previous = Promise.all([previous, this.#gap, delayMs > 0 && sleep(delayMs)]).then(deliver)
    }
    this.#sockets.add(from)
    from.on('data', (chunk) => {
      this.figures['clients: bytes'] += chunk.length
      if (chunk.includes(' HTTP/1.1\r\n')) this.figures['clients: requests']++
      later(() => to.write(chunk))
    })
    from.on('end', () => later(() => to.end()))
    from.on('error', () => later(() => to.destroy()))
    from.on('close', () => this.#sockets.delete(from))
  }
}
