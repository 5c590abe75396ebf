/**
 * A test harness that runs the replication engines of a few nodes on a network in virtual time. A message takes 1 ms
 * unless the test overrides that. There is no gossip: the test sets each node's membership view.
 */
import type { Member, Status, View } from '@ringhold/sdk/internal/membership'
import { type ByteCommand, highestLimits, type Outcome, RingholdError } from '@ringhold/sdk/internal/protocol'
import { RingOfView } from '#node/membership/ring-of-view.js'
import { operate } from '#node/operations/operate.js'
import { type CommandResult, HIT_IN_SINK } from '#node/replication/commands/command-result.js'
import { newCounters } from '#node/replication/commands/local-execution.js'
import type { RecordMemory } from '#node/replication/commands/replica-logs.js'
import type { ReplicationEffect } from '#node/replication/context.js'
import type { PartsFactory } from '#node/replication/data-parts.js'
import { ReplicationEngine } from '#node/replication/engine.js'
import { NodeCommand } from '#node/replication/node-command.js'
import type { Origin, Readiness } from '#node/replication/ownership/decide.js'
import type { ReplicationSettings } from '#node/replication/settings.js'
import type { PeerEnvelope, PeerRequest, RpcResult } from '#node/replication/wire/messages.js'
import { ByteStore, type ByteStoreOptions, bytesMaxMin } from '#node/store/byte-store.js'
import { HybridClock } from '#node/store/hybrid-clock.js'
import type { DeletionBudgets } from '#node/store/version-floors.js'
import { ringOf } from '../../sim/replication/rings.ts'
import { stubParts } from './stub-parts.ts'

/**
 * What the test network does with a message: delivers it after this many milliseconds, loses it, or refuses the
 * connection (requests only).
 */
export type Fate = number | 'lost' | 'refused'

export interface Sent {
  readonly id: number
  readonly from: string
  readonly to: string
  readonly request: PeerRequest
  /** True if this message is the reply to `request`, and false if it is the request itself. */
  readonly isReply: boolean
}

export type Answer = { readonly by: string; readonly outcome: Outcome } | RingholdError

export interface SmallNetOptions {
  readonly copies?: number
  /** The zone of each node. Default: none. */
  readonly zones?: Readonly<Record<string, string>>
  readonly settings?: Partial<ReplicationSettings>
  readonly parts?: PartsFactory
  readonly memory?: RecordMemory
  readonly budgets?: Partial<DeletionBudgets>
}

type StoreMemory = Pick<ByteStoreOptions, 'bytesMax' | 'segmentBytes'>

const seed = 7
const wallMs = 1_700_000_000_000

export class SmallNet {
  now = 0
  /** Decides whether each message is delayed, lost or refused. Tests replace this function to inject faults. */
  fate: (sent: Sent) => Fate = () => 1
  readonly sent: Sent[] = []
  readonly nodes = new Map<string, SmallNode>()
  readonly options: SmallNetOptions
  #queue: { readonly at: number; readonly run: () => void }[] = []

  constructor(names: readonly string[], options: SmallNetOptions = {}) {
    this.options = options
    for (const name of names) this.add(name)
  }

  add(name: string, memory: StoreMemory = { bytesMax: bytesMaxMin }): SmallNode {
    const node = new SmallNode(this, name, memory)
    this.nodes.set(name, node)
    return node
  }

  node(name: string): SmallNode {
    return this.nodes.get(name) as SmallNode
  }

  /** Sets the same membership view on the named nodes, or on all nodes by default. */
  setView(statuses: Record<string, Status>, to: Iterable<string> = this.nodes.keys()): void {
    for (const name of to) this.node(name).view(statuses)
  }

  /** A membership view in which every node is alive. */
  get all(): Record<string, Status> {
    return Object.fromEntries([...this.nodes.keys()].map((name) => [name, 'alive']))
  }

  later(delayMs: number, run: () => void): void {
    this.#queue.push({ at: this.now + delayMs, run })
  }

  /** Advances virtual time by `ms`, delivering messages and ticking each node every 20 ms. */
  run(ms: number): void {
    const end = this.now + ms
    while (this.now < end) {
      this.now++
      for (;;) {
        const due = this.#queue.filter(({ at }) => at <= this.now)
        if (due.length === 0) break
        this.#queue = this.#queue.filter(({ at }) => at > this.now)
        for (const { run } of due.sort((a, b) => a.at - b.at)) run()
      }
      if (this.now % 20 === 0) for (const node of this.nodes.values()) node.tick()
    }
  }

  /** Returns the nth key whose owner list starts with the given nodes, according to the ring of node `at`. */
  keyOf(at: string, owners: readonly string[], nth = 0): string {
    const { ring } = this.node(at).engine
    for (let number = 0; number < 100_000; number++) {
      const key = `key-${number}`
      const has = ring.owners(ring.token(key))
      if (owners.every((owner, rank) => has[rank] === owner) && nth-- === 0) return key
    }
    throw new Error(`No key has the owners ${owners}`)
  }
}

export class SmallNode {
  readonly name: string
  readonly store: ByteStore
  readonly engine: ReplicationEngine
  readonly counters = newCounters()
  readiness: Readiness = 'yes'
  /** Whether membership reports that the node has heard no peer lately. */
  mayBeCutOff = false
  /** Whether membership reports that a replica cannot be notified of missed writes, and may answer hedged reads. */
  hasUnawareReplica = false
  /** How often the engine has asked to contact the dead members. */
  deadSearches = 0
  incarnation = 1
  /** How far this node's wall clock is ahead of the correct time. */
  aheadMs = 0
  /** While true, the node refuses connections and does not tick. */
  isDown = false
  /** While true, the node does not tick. */
  isPaused = false
  /** Whether the node reports unhandled requests from peers when its engine asks it to drain them. */
  hasBacklog = false
  /** Whether the node's fill has ended. */
  isFilled = false
  /** The members for whose leave this node was asked to compute the ring. */
  readonly preparedWithout: string[] = []
  /** The members that the engine has asked to probe. */
  readonly probed: string[] = []
  /** The versions of the invalidations that the engine has reported. */
  readonly invalidated: number[] = []
  readonly #net: SmallNet
  readonly #rings: RingOfView
  readonly #replies = new Map<number, (effect: ReplicationEffect & { type: 'reply' }) => void>()
  #requests = 0
  #view: View = new Map()

  constructor(net: SmallNet, name: string, storeMemory: StoreMemory) {
    this.#net = net
    this.name = name
    const { copies = 2, settings, memory, budgets, parts = stubParts } = net.options
    this.store = new ByteStore({ ...storeMemory, secret: [0x5ec1e7, 0x0f1e1d], now: 0, budgets })
    this.#rings = new RingOfView({ seed, copies }, ringOf)
    const options = {
      self: name,
      fleet: { seed, copies },
      store: this.store,
      clock: new HybridClock(name),
      limits: highestLimits,
      counters: this.counters,
      operate,
      random: () => 0.5,
      readiness: () => this.readiness,
      mayBeCutOffSince: () => this.mayBeCutOff,
      mayAnswerUnawares: () => this.hasUnawareReplica,
      ...(memory && { memory }),
    }
    this.engine = new ReplicationEngine(settings === undefined ? options : { ...options, settings }, parts)
  }

  get moment() {
    return { now: this.#net.now, wallMs: wallMs + this.#net.now + this.aheadMs }
  }

  view(statuses: Record<string, Status>): void {
    const view: View = new Map(Object.entries(statuses).map(([name, status]) => [name, this.#memberOf(name, status)]))
    this.#view = view
    this.#rings.update(view)
    const { ring } = this.#rings
    this.perform(this.engine.viewChanged({ view, ring, incarnation: this.incarnation }, this.moment))
  }

  fill(): void {
    this.perform(this.engine.fill(() => this.#rings.including(this.#view, this.name), this.moment))
  }

  tick(): void {
    if (this.isDown || this.isPaused || this.engine.skipTick(this.moment)) return
    this.perform(this.engine.tick(this.moment))
  }

  /** Starts a command and returns an object whose `answer` field is set when the command completes. */
  execute(command: ByteCommand, origin: Origin = 'plain'): { answer: Answer | undefined } {
    const box = this.#start(command, origin)
    this.perform(this.engine.takeEffects())
    return box
  }

  /** Starts several commands in one event-loop iteration. */
  pipeline(commands: readonly ByteCommand[]): { answer: Answer | undefined }[] {
    const boxes = commands.map((command) => this.#start(command, 'plain'))
    this.perform(this.engine.takeEffects())
    return boxes
  }

  #start(command: ByteCommand, origin: Origin): { answer: Answer | undefined } {
    const box: { answer: Answer | undefined } = { answer: undefined }
    const set = (answer: Answer) => {
      if (box.answer !== undefined) throw new Error('a command was answered twice')
      box.answer = answer
    }
    const done = { succeed: (executed: CommandResult) => set(executed), fail: (error: RingholdError) => set(error) }
    try {
      const executed = this.engine.execute(command, origin, this.moment, done)
      if (executed !== undefined && executed !== HIT_IN_SINK) set(executed)
    } catch (error) {
      if (!(error instanceof RingholdError)) throw error
      set(error)
    }
    return box
  }

  set(key: string, value: string, more: Partial<ByteCommand & { type: 'set' }> = {}, origin: Origin = 'plain') {
    const content = { value: Buffer.from(value), contentType: 'text/plain' }
    return this.execute({ type: 'set', cache: 'default', key: Buffer.from(key), ...content, ...more }, origin)
  }

  get(key: string, origin: Origin = 'plain') {
    return this.execute({ type: 'get', cache: 'default', key: Buffer.from(key) }, origin)
  }

  remove(key: string, more: Partial<ByteCommand & { type: 'delete' }> = {}) {
    return this.execute({ type: 'delete', cache: 'default', key: Buffer.from(key), ...more })
  }

  /** Returns the value of a key in this node's local store, without routing. */
  storedValue(key: string): string | undefined {
    const place = { token: this.engine.ring.token(key), cache: 'default', key: Buffer.from(key) }
    const entry = this.store.read(place, this.#net.now)
    return entry && Buffer.from(entry.value).toString()
  }

  perform(effects: readonly ReplicationEffect[]): void {
    for (const effect of effects) {
      if (effect.type === 'reply') this.#replies.get(effect.requestId)?.(effect)
      else if (effect.type === 'request') this.#ask(effect)
      else if (effect.type === 'filled') this.isFilled = true
      else if (effect.type === 'prepare-ring') this.preparedWithout.push(effect.without)
      else if (effect.type === 'probe') this.probed.push(effect.member)
      else if (effect.type === 'invalidated') this.invalidated.push(effect.version)
      else if (effect.type === 'seek-dead') this.#seekDead()
      else if (effect.type === 'probe-refusing') this.#checkRefusal(effect.member)
      else if (effect.type === 'drain')
        this.#net.later(0, () => this.perform(this.engine.drained(!this.hasBacklog, this.moment)))
    }
  }

  /** Plays the search of the dead members, which refuse if they are down, and are silent otherwise. */
  #seekDead(): void {
    this.deadSearches++
    const dead = [...this.#view.values()].filter(({ status }) => status === 'dead')
    if (dead.every(({ name }) => this.#net.nodes.get(name)?.isDown !== false))
      this.#net.later(0, () => this.perform(this.engine.soughtDead(this.moment)))
  }

  /** Plays the witnesses, which reach a member unless it is down. */
  #checkRefusal(member: string): void {
    const since = this.#net.now
    if (this.#net.nodes.get(member)?.isDown !== false)
      this.#net.later(0, () => this.perform(this.engine.crashed(member, since, this.moment)))
  }

  #ask({ id, to, envelope, request: given }: ReplicationEffect & { type: 'request' }): void {
    const net = this.#net
    const request = withoutRetries(given)
    const settle = (outcome: RpcResult & { envelope?: PeerEnvelope }) => {
      if (!this.isDown) this.perform(this.engine.requestCompleted(id, outcome, this.moment))
    }
    const sent = { id, from: this.name, to, request, isReply: false }
    net.sent.push(sent)
    const fate = net.fate(sent)
    const peer = net.nodes.get(to)
    if (fate === 'lost') return
    if (fate === 'refused' || peer === undefined || peer.isDown) {
      net.later(1, () => settle({ type: 'refused' }))
      return
    }
    net.later(fate, () => {
      if (peer.isDown) return settle({ type: 'failed' })
      peer.#serve(envelope, request, (reply) => {
        const back = net.fate({ id, from: to, to: this.name, request, isReply: true })
        if (typeof back === 'number') net.later(back, () => settle({ type: 'reply', ...reply }))
      })
    })
  }

  #serve(
    envelope: PeerEnvelope,
    request: PeerRequest,
    answered: (reply: Pick<ReplicationEffect & { type: 'reply' }, 'envelope' | 'reply'>) => void,
  ): void {
    const requestId = ++this.#requests
    this.#replies.set(requestId, (reply) => {
      this.#replies.delete(requestId)
      answered({ envelope: reply.envelope, reply: reply.reply })
    })
    this.perform(this.engine.receive(requestId, envelope, request, this.moment))
  }

  #memberOf(name: string, status: Status): Member {
    const urls = { client: `http://${name}`, peer: `http://${name}` }
    const incarnation = this.#net.nodes.get(name)?.incarnation ?? 1
    return { name, urls, incarnation, status, zone: this.#net.options.zones?.[name] ?? '', weight: 1, instance: name }
  }
}

/** Copies a forwarded Redis command as the wire would: its sender changes it for retries, and its receiver never retries. */
function withoutRetries(request: PeerRequest): PeerRequest {
  if (request.type !== 'command' || !(request.command instanceof NodeCommand) || request.command.retryMs === 0)
    return request
  return { ...request, command: Object.assign(new NodeCommand(), request.command, { retryMs: 0, caller: undefined }) }
}
