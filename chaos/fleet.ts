/** Runs a fleet of real node processes for a chaos scenario, and queries the nodes' statistics and topology. */
import type { Topology } from '@ringhold/sdk/internal/protocol'
import { type Balances, leaksOf, loansOf } from '#support/balances.ts'
import { freePorts } from '#support/free-ports.ts'
import { NodeProcess } from '#support/node-process.ts'
import { openTokensFile } from '#support/open-tokens.ts'
import { patienceMs, until } from '#support/until.ts'
import type { Network } from './network.ts'

export interface FleetOptions {
  readonly size: number
  /** Number of extra addresses to reserve for nodes that join later. Default: 1. */
  readonly spare?: number
  readonly copies?: number
  readonly memory?: string
  /** The virtual network in which the nodes run. By default they all listen on loopback. */
  readonly network?: Network | undefined
  readonly preload?: readonly string[]
  /** The path of the nodes' program. Default: the node built from this checkout. */
  readonly program?: string
  /** Returns extra environment variables for the node with the given index. */
  readonly envOf?: (index: number) => Readonly<Record<string, string>>
}

/** A node's name and listening addresses. */
interface NodeAddress {
  readonly name: string
  readonly host: string
  readonly port: number
  readonly peerPort: number
  /** The node's network namespace. By default the node shares the harness's namespace. */
  readonly namespace?: string | undefined
}

/** The fields of a node's /v1/stats response that the scenarios use. */
export interface Report extends Balances {
  readonly node: string
  readonly ring: string
  readonly entries: number
  readonly bytes: number
  readonly sets: number
  readonly evictions: number
  readonly gossip: { readonly deaths: number; readonly suspicions: number }
  readonly copies: {
    readonly tokens: { readonly held: number; readonly claiming: number; readonly provisional: number }
    readonly underReplicatedTokens: number
    readonly syncingTokens: number
    readonly strayTokens: number
    readonly entriesLeft: number
    readonly pulledEntries: number
    readonly entries: { readonly coordinated: number; readonly replicas: number; readonly strays: number }
    readonly hints: number
    readonly waiting: number
    readonly repairBytesSent: number
    readonly bytesReplicated: number
  }
}

const requestTimeoutMs = 3_000
/** Polling faster would take CPU time away from the nodes while they converge. */
const pollMs = 100
const secret = 'the-secret-of-a-fleet-in-trouble'

export class Fleet {
  readonly nodes: (NodeProcess | undefined)[] = []
  readonly #options: FleetOptions
  readonly #addresses: readonly NodeAddress[]
  /** Every process that was started, including those that have exited. */
  readonly #processes: NodeProcess[] = []

  private constructor(options: FleetOptions, addresses: readonly NodeAddress[]) {
    this.#options = options
    this.#addresses = addresses
  }

  /** Starts a fleet and waits until it has converged. */
  static async start(options: FleetOptions): Promise<Fleet> {
    const fleet = new Fleet(options, await reserveAddresses(options))
    try {
      for (let index = 0; index < options.size; index++) fleet.#spawn(index)
      await fleet.settle()
      const ended = fleet.#processes.find(({ isRunning }) => !isRunning)
      if (ended !== undefined) throw new Error(`${ended.name} exited during startup: ${ended.output}`)
    } catch (error) {
      await fleet.end()
      throw new Error(`${(error as Error).message}; node warnings: ${JSON.stringify(fleet.warnings)}`, {
        cause: (error as Error).cause,
      })
    }
    return fleet
  }

  get copies(): number {
    return this.#options.copies ?? 2
  }

  get running(): NodeProcess[] {
    return this.nodes.filter((node) => node?.isRunning) as NodeProcess[]
  }

  /** Every process that was started, including those that have ended. */
  get processes(): readonly NodeProcess[] {
    return this.#processes
  }

  get urls(): string[] {
    return this.running.map(({ url }) => url)
  }

  get pids(): number[] {
    return this.running.flatMap(({ child }) => child.pid ?? [])
  }

  node(index: number): NodeProcess {
    const node = this.nodes[index]
    if (node === undefined) throw new Error(`no node with index ${index} has been started`)
    return node
  }

  /** Starts or restarts the node with the given index, without waiting for it to join. */
  spawn(index: number): NodeProcess {
    return this.#spawn(index)
  }

  async kill(index: number): Promise<void> {
    await this.node(index).end('SIGKILL')
  }

  /** Fetches the statistics of all running nodes. Rejects if a node does not respond. */
  async reports(): Promise<Report[]> {
    return Promise.all(this.running.map((node) => getJson<Report>(node, '/v1/stats')))
  }

  /** Resolves with what the running nodes still have borrowed. Call it when their clients have gone. */
  leaks(): Promise<string[]> {
    const loans = (report: Report) => loansOf(report).map((loan) => `${report.node} ${loan}`)
    return leaksOf(async () => (await this.reports()).flatMap(loans))
  }

  /** Fetches the topology from every running node that passes the filter. */
  async topologies(wants: (node: NodeProcess) => boolean = () => true): Promise<Topology[]> {
    return Promise.all(this.running.filter(wants).map((node) => getJson<Topology>(node, '/v1/topology')))
  }

  /**
   * Waits until all running nodes have the same ring and it contains exactly those nodes. Returns the elapsed
   * milliseconds.
   */
  async agree(withinMs = patienceMs): Promise<number> {
    const since = performance.now()
    await this.#until('the nodes agree on one ring', withinMs, async () => (await this.#disagreements()) === undefined)
    return performance.now() - since
  }

  /**
   * Waits until the nodes agree on the ring, all tokens are fully replicated and rebalancing has finished. Returns the
   * elapsed milliseconds.
   */
  async settle(withinMs = patienceMs): Promise<number> {
    const since = performance.now()
    let last: string | undefined
    await this.#until('the fleet has converged', withinMs, async () => {
      last = (await this.#disagreements()) ?? (await this.#unsettled())
      if (last !== undefined) throw new Error(last)
      return true
    })
    return performance.now() - since
  }

  /** The nodes that exited unexpectedly, each with its last output. */
  get unexpectedExits(): string[] {
    return this.#processes.flatMap((node) => (node.endedByItself ? [`${node.name}: ${node.output}`] : []))
  }

  /** The number of logged warnings, by node and message. */
  get warnings(): Record<string, number> {
    const counts: Record<string, number> = {}
    for (const node of this.#processes) {
      for (const warning of warningsOf(node)) counts[warning] = (counts[warning] ?? 0) + 1
    }
    return counts
  }

  /** Kills all node processes. */
  async end(): Promise<void> {
    await Promise.all(this.#processes.map((node) => node.end('SIGKILL')))
  }

  #until(what: string, withinMs: number, condition: () => Promise<boolean>): Promise<unknown> {
    return until(condition, what, { withinMs, everyMs: pollMs })
  }

  async #disagreements(): Promise<string | undefined> {
    const topologies = await this.topologies()
    if (topologies.length === 0) return 'no node is running'
    const names = this.running.map(({ name }) => name).sort()
    for (const { node, ring, members } of topologies) {
      const alive = members.flatMap(({ name, status }) => (status === 'alive' ? [name] : []))
      const onRing = members.filter(({ status }) => status === 'alive' || status === 'suspect')
      if (alive.join() !== names.join() || onRing.length !== alive.length) return `${node} sees ${alive.join()} alive`
      if (ring !== topologies[0]?.ring) return `${node} and ${topologies[0]?.node} have different rings`
    }
    return undefined
  }

  async #unsettled(): Promise<string | undefined> {
    for (const { node, copies } of await this.reports()) {
      const { tokens, underReplicatedTokens, syncingTokens, entries } = copies
      const left = tokens.claiming + tokens.provisional + underReplicatedTokens + syncingTokens + entries.strays
      if (left > 0) return `${node}: ${JSON.stringify(copies)}`
    }
    return undefined
  }

  #spawn(index: number): NodeProcess {
    const { copies, memory, envOf, preload, program } = this.#options
    const address = this.#addresses[index]
    if (address === undefined)
      throw new Error(`no address is reserved for node index ${index}; increase the spare option`)
    const seeds = this.#addresses.slice(0, this.#options.size).map(({ host, peerPort }) => `${host}:${peerPort}`)
    const node = new NodeProcess({
      program,
      namespace: address.namespace,
      ...(preload !== undefined && { preload }),
      env: {
        RINGHOLD_LOG_LEVEL: 'warn',
        RINGHOLD_NAME: address.name,
        RINGHOLD_HOST: address.host,
        RINGHOLD_PORT: String(address.port),
        RINGHOLD_PEER_PORT: String(address.peerPort),
        RINGHOLD_SEEDS: seeds.join(','),
        RINGHOLD_SECRET: secret,
        ...(address.namespace !== undefined && { RINGHOLD_TOKENS: openTokensFile }),
        ...(copies !== undefined && { RINGHOLD_COPIES: String(copies) }),
        ...(memory !== undefined && { RINGHOLD_MEMORY: memory }),
        ...envOf?.(index),
      },
    })
    this.nodes[index] = node
    this.#processes.push(node)
    return node
  }
}

/** Returns the warnings that a node logged. Lines that are not JSON are returned verbatim. */
function warningsOf({ name, output }: NodeProcess): string[] {
  return output.split('\n').flatMap((line) => {
    if (line === '') return []
    try {
      const { msg, waitsFor, code } = JSON.parse(line) as Record<string, unknown>
      return [[name, msg, waitsFor, code].filter((part) => part !== undefined).join(' ')]
    } catch {
      return [`${name} ${line}`]
    }
  })
}

async function reserveAddresses({ size, spare = 1, network }: FleetOptions): Promise<NodeAddress[]> {
  const count = size + spare
  const name = (index: number) => `node-${index + 1}`
  if (network !== undefined) {
    return Array.from({ length: count }, (_, index) => {
      const [host, namespace] = [network.hostOf(index), network.namespaceOf(index)]
      return { name: name(index), host, namespace, port: 7001, peerPort: 7101 }
    })
  }
  const ports = await freePorts(count * 2)
  return Array.from({ length: count }, (_, index) => {
    const [port, peerPort] = [ports[index], ports[count + index]] as [number, number]
    return { name: name(index), host: '127.0.0.1', port, peerPort }
  })
}

async function getJson<T>(node: NodeProcess, path: string): Promise<T> {
  const reply = await fetch(node.url + path, { signal: AbortSignal.timeout(requestTimeoutMs) })
  if (!reply.ok) throw new Error(`${node.name} returned status ${reply.status} for ${path}: ${node.output}`)
  return (await reply.json()) as T
}
