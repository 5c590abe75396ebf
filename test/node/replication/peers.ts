/**
 * A test harness for rebalancing and anti-entropy repair. It runs a few nodes without sockets, on a network in virtual
 * time. The test assigns token ownership directly. A message takes 1 ms unless the test overrides that.
 */
import type { Member, Status, View } from '@ringhold/sdk/internal/membership'
import type { DataRequest } from '#node/replication/anti-entropy/peer-request-handler.js'
import type { ReplicationContext } from '#node/replication/context.js'
import { type DataParts, dataParts } from '#node/replication/data-parts.js'
import { Ownership, type TokenState } from '#node/replication/ownership/ownership.js'
import { ReplicaProgress } from '#node/replication/replica-progress.js'
import { defaultReplicationSettings, type ReplicationSettings } from '#node/replication/settings.js'
import { sharedParts } from '#node/replication/shared-parts.js'
import { TokenSet } from '#node/replication/token-set.js'
import type { PeerReply, PeerRequest, TokenDigest } from '#node/replication/wire/messages.js'
import { ByteStore } from '#node/store/byte-store.js'
import { HybridClock } from '#node/store/hybrid-clock.js'
import type { Change, KeyLocation } from '#node/store/store.js'
import { withBorrowedBuffers } from '../../sim/replication/messages.ts'
import { ringOf } from '../../sim/replication/rings.ts'
import { recordsIn } from './wire/apply.ts'

export const seed = 7
const tickMs = 20

export class Holder extends Ownership {
  readonly tokens = new TokenSet()

  override get holding(): TokenSet {
    return this.tokens
  }

  override holds(token: number): boolean {
    return this.tokens.has(token)
  }

  override state(token: number): TokenState {
    return this.tokens.has(token) ? 'held' : 'none'
  }
}

export interface Node {
  readonly name: string
  readonly core: ReplicationContext
  readonly holder: Holder
  readonly store: ByteStore
  readonly parts: DataParts & Parameters<typeof dataParts>[0]
  /** While true, the node is partitioned from all others and neither sends nor receives messages. */
  isCutOff: boolean
}

export interface PeersOptions {
  /** The one-way latency of requests for pages of entries. A high value keeps a sync in progress. */
  readonly pageLatencyMs?: number
  readonly names: readonly string[]
  readonly copies?: number
  readonly settings?: Partial<ReplicationSettings>
  readonly bytesMax?: number
}

/** A request that reached a node, with that node's reply. */
export interface Sent {
  readonly from: string
  readonly to: string
  readonly request: PeerRequest
  readonly reply: PeerReply
}

export class Peers {
  now = 1_000
  /** Returns the one-way latency of a request and of its reply. */
  latencyMsOf: (request: PeerRequest) => number = ({ type }) =>
    type === 'pull' ? (this.#options.pageLatencyMs ?? 1) : 1
  /** Every request delivered so far, with its reply. */
  readonly sent: Sent[] = []
  readonly nodes = new Map<string, Node>()
  readonly #members = new Map<string, Member>()
  readonly #due: { readonly at: number; readonly run: () => void }[] = []
  readonly #options: PeersOptions
  #ringNames: readonly string[] = []

  constructor(options: PeersOptions) {
    this.#options = options
    for (const name of options.names) this.start(name)
    this.ring(options.names)
    this.#tick()
  }

  /** Starts a node with an empty store, replacing any existing node of the same name. */
  start(name: string): Node {
    const settings = { ...defaultReplicationSettings, ...this.#options.settings }
    const bytesMax = this.#options.bytesMax ?? 16 * 1_048_576
    const store = new ByteStore({ bytesMax, secret: [this.nodes.size + 1, this.now], now: this.now })
    const base = sharedParts({
      self: name,
      seed,
      store,
      clock: new HybridClock(name),
      settings,
      random: () => 0.5,
    })
    const core = base.context
    core.now = this.now
    const holder = new Holder(base)
    const shared = { ...base, ownership: holder, progress: new ReplicaProgress({ context: core, ownership: holder }) }
    const node: Node = {
      name,
      core,
      holder,
      store,
      parts: { ...shared, ...dataParts(shared) },
      isCutOff: false,
    }
    this.nodes.set(name, node)
    const incarnation = (this.#members.get(name)?.incarnation ?? 0) + 1
    const urls = { client: `http://${name}`, peer: `http://${name}` }
    this.#members.set(name, {
      name,
      urls,
      incarnation,
      status: 'alive',
      zone: '',
      weight: 1,
      instance: `${incarnation}`,
    })
    return node
  }

  node(name: string): Node {
    return this.nodes.get(name) as Node
  }

  /** Gives every node a ring made of the named members. */
  ring(names: readonly string[]): void {
    this.#ringNames = names
    this.#setViews()
  }

  status(name: string, status: Status): void {
    this.#members.set(name, { ...(this.#members.get(name) as Member), status })
    this.#setViews()
  }

  /**
   * Assigns each ring token to its coordinator in the current ring, as a completed ownership transfer would. Each new
   * coordinator receives the other nodes' digests of its tokens, so that it can pull the entries that it lacks.
   */
  claim(): void {
    for (const node of this.nodes.values()) {
      for (const token of node.holder.tokens) {
        if (node.core.ring.coordinator(token) === node.name) continue
        node.holder.tokens.delete(token)
      }
    }
    for (const node of this.nodes.values()) {
      if (node.isCutOff) continue
      const tokens = new TokenSet()
      for (let token = 0; token < 16_384; token++) {
        if (node.core.ring.coordinator(token) === node.name && node.holder.tokens.add(token)) tokens.add(token)
      }
      if (tokens.size > 0) this.claimed(node.name, tokens)
    }
    this.#flush()
  }

  /**
   * Tells a node that it has taken over these ring tokens, and passes it the digests that all reachable nodes have for
   * them, so that it starts pulling their entries.
   */
  claimed(name: string, tokens: TokenSet): void {
    const digests = new Map<string, TokenDigest[]>()
    for (const other of this.nodes.values()) {
      if (other.name === name || other.isCutOff) continue
      const held = [...tokens].map((token) => ({ token, ...other.store.digest(token) }))
      digests.set(
        other.name,
        held.filter(({ entries }) => entries > 0),
      )
    }
    const { core, parts } = this.node(name)
    core.now = this.now
    parts.sync.claimed(tokens, digests)
  }

  place(key: string): KeyLocation {
    const bytes = new Uint8Array(Buffer.from(key))
    return {
      token: this.node([...this.nodes.keys()][0] as string).core.ring.tokenOfBytes(bytes),
      cache: 'default',
      key: bytes,
    }
  }

  put(name: string, key: string, change: { version: number; value?: string; ttlMs?: number }): void {
    const { version, value = `${key}@${version}`, ttlMs } = change
    const expiresAt = ttlMs === undefined ? undefined : this.now + ttlMs
    const entry = {
      type: 'entry',
      value: Buffer.from(value),
      contentType: 'text/plain',
      version,
      expiresAt,
    } as const
    this.node(name).store.apply(this.place(key), entry, this.now)
  }

  putTombstone(name: string, key: string, version: number, keptMs = 600_000): void {
    this.node(name).store.apply(this.place(key), { type: 'tombstone', version, keptUntil: this.now + keptMs }, this.now)
  }

  change(name: string, key: string): Change | undefined {
    return this.node(name).store.change(this.place(key), this.now)
  }

  /**
   * Returns the version of a key on a node: positive for an entry, negated for a tombstone, and undefined if there is
   * neither.
   */
  version(name: string, key: string): number | undefined {
    const change = this.change(name, key)
    return change === undefined ? undefined : change.type === 'entry' ? change.version : -change.version
  }

  /** Stores a version of a key on all its owners, as a fully replicated write would. */
  write(name: string, key: string, version: number): void {
    const place = this.place(key)
    const { ring } = this.node(name).core
    for (const owner of ring.owners(place.token)) this.put(owner, key, { version })
  }

  /** Advances virtual time by `ms` and runs the events that become due. */
  run(ms: number): void {
    const until = this.now + ms
    for (;;) {
      const next = this.#due[0]
      if (next === undefined || next.at > until) break
      this.#due.shift()
      this.now = next.at
      next.run()
      this.#flush()
    }
    this.now = until
  }

  /** Advances virtual time until the condition holds. Returns false if it does not hold within `msMax`. */
  runUntil(condition: () => boolean, msMax: number): boolean {
    for (const end = this.now + msMax; this.now < end;) {
      if (condition()) return true
      this.run(tickMs)
    }
    return condition()
  }

  #tick(): void {
    for (const node of this.nodes.values()) {
      this.#enter(node)
      node.parts.rpc.tick()
      for (const part of [node.parts.sync, node.parts.repair, node.parts.strays, node.parts.evictions]) part.tick()
    }
    this.#at(this.now + tickMs, () => this.#tick())
  }

  /** The total number of replicated records that the nodes have sent in replies. */
  get recordsSent(): number {
    let count = 0
    for (const { reply } of this.sent) count += recordsIn(reply).length
    return count
  }

  #setViews(): void {
    const members = [...this.#members.values()]
    const view: View = new Map(members.map((member) => [member.name, member]))
    const { copies = 2 } = this.#options
    const ring = ringOf({ members: this.#ringNames.map((name) => ({ name })), seed, copies })
    for (const node of this.nodes.values()) {
      node.core.view = view
      if (ring.checksum !== node.core.ring.checksum || node.core.ring.members.length === 0) node.core.ring = ring
      this.#enter(node)
      node.parts.sync.ringChanged()
      node.parts.repair.ringChanged()
      const { core, holder } = node
      node.store.setCoordinatedTokens((token) => holder.holds(token) || core.ring.coordinator(token) === core.self)
    }
    this.#flush()
  }

  #enter({ core }: Node): void {
    core.now = this.now
    core.wallMs = 1_800_000_000_000 + this.now
  }

  #flush(): void {
    for (const node of this.nodes.values()) {
      for (const effect of node.parts.rpc.takeEffects()) {
        if (effect.type === 'request') this.#deliver(node, effect.id, effect.to, effect.request)
      }
    }
  }

  #deliver(from: Node, id: number, name: string, request: PeerRequest): void {
    if (from.isCutOff) return
    const latencyMs = this.latencyMsOf(request)
    this.#at(this.now + latencyMs, () => {
      const to = this.nodes.get(name)
      if (to === undefined || to.isCutOff) return
      this.#enter(to)
      const reply = to.parts.peerRequests.serve(request as DataRequest, from.name)
      this.sent.push({ from: from.name, to: name, request, reply })
      this.#at(this.now + latencyMs, () => {
        if (to.isCutOff || from.isCutOff || this.nodes.get(from.name) !== from) return
        this.#enter(from)
        withBorrowedBuffers(reply, (read) => from.parts.rpc.complete(id, { type: 'reply', reply: read }))
      })
    })
  }

  #at(at: number, run: () => void): void {
    let index = this.#due.length
    while (index > 0 && (this.#due[index - 1] as { at: number }).at > at) index--
    this.#due.splice(index, 0, { at, run })
  }
}
