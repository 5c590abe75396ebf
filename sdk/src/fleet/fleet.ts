/**
 * The nodes that a client knows: its seed addresses, which it never forgets, and the members of the latest topology,
 * each with a connection and a circuit breaker. Connections are keyed by address. A node that returns under a different
 * URL gets a new connection, and a connection whose address is neither a seed nor a member is closed.
 */

import { isOnRing, RingholdError, type Topology, type TopologyMember } from '../protocol/index.ts'
import { now } from '../time/timers.ts'
import { type AddressMap, baseUrlOf } from '../transport/address.ts'
import type { Connection } from '../transport/connection.ts'
import { Availability, Breaker, type BreakerState } from './health.ts'
import { type Routes, routesOf } from './router.ts'

/** A node address together with its connection, circuit breaker and counters. */
export interface Endpoint {
  readonly url: string
  /** Name of the ring member that currently has this address, or undefined if none has. */
  name: string | undefined
  readonly connection: Connection
  readonly breaker: Breaker
  requests: number
  failures: number
  lastError: RingholdError | undefined
}

/** The client's statistics for one node. */
export interface NodeStats {
  readonly url: string
  readonly requests: number
  /** Number of attempts that got no response, because the connection was refused or lost or the call timed out. */
  readonly failures: number
  readonly breaker: BreakerState
}

export interface FleetOptions {
  readonly seeds: readonly string[]
  readonly addressMap: AddressMap
  open(url: string): Connection
  /** Called when the whole fleet becomes unavailable, and when it recovers. */
  onAway(isAway: boolean): void
}

export class Fleet {
  readonly #options: FleetOptions
  readonly #endpoints = new Map<string, Endpoint>()
  /** Connections to addresses that have left the topology, kept until their in-flight commands have ended. */
  readonly #departing = new Set<Connection>()
  #urls = new Map<string, string>()
  /** The latest topology and its ring. Undefined until the first topology has been fetched. */
  routes: Routes | undefined = undefined
  readonly availability: Availability
  /** The endpoint of each ring member, in the ring's order, or undefined if that node has no usable address. */
  #members: readonly (Endpoint | undefined)[] = []

  constructor(options: FleetOptions) {
    this.#options = options
    this.availability = new Availability(options.onAway)
  }

  /** The URLs at which this client reaches the ring's members, by node name. */
  get urls(): ReadonlyMap<string, string> {
    return this.#urls
  }

  /**
   * Returns the node that coordinates a key. Returns undefined if there is no topology yet or that node has no usable
   * address.
   */
  coordinatorOf(key: string): Endpoint | undefined {
    return this.coordinatorAt(this.tokenOf(key))
  }

  /** Returns a key's ring token, or -1 if there is no topology yet. */
  tokenOf(key: string): number {
    return this.routes?.ring.token(key) ?? -1
  }

  /** Returns the node that coordinates a ring token, like `coordinatorOf`. */
  coordinatorAt(token: number): Endpoint | undefined {
    return token < 0 ? undefined : this.#members[(this.routes as Routes).ring.coordinatorIndex(token)]
  }

  /** Returns the name of a key's coordinator, or undefined if there is no topology yet. */
  ownerOf(key: string): string | undefined {
    const ring = this.routes?.ring
    return ring?.coordinator(ring.token(key))
  }

  /** Returns the endpoint for a ring member's name, or undefined if the member is unknown or has no usable address. */
  node(name: string): Endpoint | undefined {
    const url = this.#urls.get(name)
    return url === undefined ? undefined : this.endpoint(url)
  }

  /** Returns whether every ring member has announced the given capability (see protocol/capabilities.ts). */
  supports(capability: number): boolean {
    return [...this.#urls.values()].every((url) => (this.endpoint(url).connection.capabilities & capability) !== 0)
  }

  /** Resolves when the handshake with every ring member has completed or timed out. */
  async handshakeAll(): Promise<void> {
    await Promise.all([...this.#urls.values()].map((url) => this.endpoint(url).connection.handshake()))
  }

  /** Returns the endpoint for an address, creating it if necessary. */
  endpoint(url: string): Endpoint {
    let endpoint = this.#endpoints.get(url)
    if (!endpoint) {
      const connection = this.#options.open(url)
      endpoint = {
        url,
        name: undefined,
        connection,
        breaker: new Breaker(),
        requests: 0,
        failures: 0,
        lastError: undefined,
      }
      this.#endpoints.set(url, endpoint)
    }
    return endpoint
  }

  /**
   * Switches to a new topology. Returns an error for each member that has no usable address; commands for such a member
   * go through other nodes. Throws `RINGHOLD_BAD_REPLY` if the topology cannot be used for routing.
   */
  adopt(topology: Topology): RingholdError[] {
    const fleet = this.routes?.topology.fleet ?? topology.fleet
    if (topology.fleet !== fleet) throw badReply(`${topology.node} belongs to fleet ${topology.fleet}, not ${fleet}`)
    const isSameRing = this.routes?.ring.checksum === topology.ring
    const routes = isSameRing ? { ring: (this.routes as Routes).ring, topology } : routesOf(topology)
    if (routes.ring.members.length === 0) throw badReply(`${topology.node} has no ring yet`)
    if (routes.ring.checksum !== topology.ring) {
      throw badReply(
        `the ring checksum of ${topology.node} does not match its member list: its version is incompatible with this client`,
      )
    }
    this.routes = routes
    const problems = this.#readAddresses(topology)
    for (const endpoint of this.#endpoints.values()) endpoint.name = undefined
    this.#members = routes.ring.members.map(({ name }) => {
      const endpoint = this.node(name)
      if (endpoint) endpoint.name = name
      return endpoint
    })
    this.#closeDeparted()
    return problems
  }

  stats(): Record<string, NodeStats> {
    const nowMs = now()
    const stats: [string, NodeStats][] = []
    for (const [name, address] of this.#urls) {
      const { url, requests, failures, breaker } = this.endpoint(address)
      stats.push([name, { url, requests, failures, breaker: breaker.state(nowMs) }])
    }
    return Object.fromEntries(stats)
  }

  async destroy(): Promise<void> {
    const connections = [...this.#endpoints.values()].map(({ connection }) => connection)
    await Promise.all([...connections, ...this.#departing].map((connection) => connection.destroy()))
  }

  #readAddresses({ members }: Topology): RingholdError[] {
    const problems: RingholdError[] = []
    this.#urls = new Map()
    for (const member of members) {
      if (!isOnRing(member.status)) continue
      try {
        this.#urls.set(member.name, this.#addressOf(member))
      } catch (cause) {
        problems.push(
          new RingholdError('RINGHOLD_BAD_OPTION', { detail: `${member.name} has no usable address`, cause }),
        )
      }
    }
    return problems
  }

  #addressOf({ name, url }: TopologyMember): string {
    const { addressMap } = this.#options
    if (typeof addressMap === 'function') return baseUrlOf(addressMap({ name, url }) ?? url, 'addressMap')
    const from = [name, url].find((known) => Object.hasOwn(addressMap, known) && addressMap[known])
    return baseUrlOf(from === undefined ? url : addressMap[from], from === undefined ? `url of ${name}` : 'addressMap')
  }

  #closeDeparted(): void {
    const wanted = new Set([...this.#options.seeds, ...this.#urls.values()])
    for (const [url, { connection }] of this.#endpoints) {
      if (wanted.has(url)) continue
      this.#endpoints.delete(url)
      // Close gracefully: commands in flight on this connection still end with their response or their deadline.
      this.#departing.add(connection)
      const forget = () => this.#departing.delete(connection)
      connection.close().then(forget, forget)
    }
  }
}

function badReply(detail: string): RingholdError {
  return new RingholdError('RINGHOLD_BAD_REPLY', { detail })
}
