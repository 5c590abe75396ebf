/**
 * One simulated node process. It drives the production `NodeCore`, as services/cache-node/src/node.ts does, but on the
 * simulated network and clocks.
 *
 *       gossip, commands, peer requests, timers ─► membership, replication ─► effects ─► network
 *                                                           │ store and clock events ─► oracle
 */

import { isGone, type Member } from '@ringhold/sdk/internal/membership'
import { assert, type ByteCommand, defaultLimits, type Outcome, RingholdError } from '@ringhold/sdk/internal/protocol'
import { type Ring, seedOfFleet } from '@ringhold/sdk/ring'
import type { Membership, MembershipEffect, PeerMessage } from '#node/membership/membership.js'
import { announceMsMax, defaultSettings } from '#node/membership/settings.js'
import {
  coreTickMs,
  type EffectOnMembership,
  type EffectOnReplication,
  type LeaveStep,
  NodeCore,
  type NodeCoreOptions,
} from '#node/node-core.js'
import { operate } from '#node/operations/operate.js'
import { type CommandResult, HIT_IN_SINK } from '#node/replication/commands/command-result.js'
import { newCounters } from '#node/replication/commands/local-execution.js'
import type { ReplicationEffect } from '#node/replication/context.js'
import { dataParts, type PartsFactory } from '#node/replication/data-parts.js'
import type { ReplicationEngine } from '#node/replication/engine.js'
import type { InvalidationRequest } from '#node/replication/invalidation/invalidations.js'
import { NodeCommand } from '#node/replication/node-command.js'
import type { Origin } from '#node/replication/ownership/decide.js'
import { defaultReplicationSettings } from '#node/replication/settings.js'
import type { PeerEnvelope, PeerReply, PeerRequest, ReplicatedRecord } from '#node/replication/wire/messages.js'
import type { ScanPage, ScanRequest } from '#node/scans/scan.js'
import { bytesMaxMin } from '#node/store/byte-store.js'
import { HybridClock, nodeIdsMax } from '#node/store/hybrid-clock.js'
import { answersIn, commandsIn } from '../../node/replication/operations.ts'
import { recordsIn } from '../../node/replication/wire/apply.ts'
import { collectionsCache } from './commands/collecting.ts'
import { cacheName, fleetName, keysOf } from './keys.ts'
import type { LocalClock } from './local-clock.ts'
import { copyOfReply, copyOfRequest, PoisoningMemory, withBorrowedBuffers, withBorrowedCommand } from './messages.ts'
import type { Condition, Server } from './network.ts'
import { zoneOf } from './one-fault.ts'
import type { Oracle } from './oracle.ts'
import { sizeOf } from './plan.ts'
import { ringOf } from './rings.ts'
import { membershipSettings, replicationSettings } from './sim-settings.ts'
import { streamOf } from './streams.ts'
import { nameOf, WatchedStore } from './watched-store.ts'
import type { World } from './world.ts'

/** A node's reply to a client's command. */
export type Answer =
  | {
      readonly type: 'outcome'
      readonly outcome: Outcome
      readonly by: string
      readonly ring: string
      readonly isHedged: boolean
    }
  | { readonly type: 'error'; readonly error: RingholdError; readonly ring: string }

/** A command as a client sends it, with the idempotency key and deadline that stay the same across retries. */
export interface SentCommand {
  readonly command: ByteCommand
  readonly client: number
  readonly sequence: number
  readonly until: number
  /** When the first attempt that may have been executed was sent, if there was one. */
  readonly inDoubtSince?: number | undefined
  /** The connection state of a plain HTTP client. Absent for SDK clients. */
  readonly caller?: { readonly destroyed: boolean }
}

/** The settings that an operator gives a process. By default, it has the right address, and the world's seeds. */
export interface Deployment {
  readonly seeds?: readonly string[]
  readonly peerUrl?: string
  readonly joinTimeoutMs?: number
}

const gossipTickMs = 100
const { tickIntervalMs: busyTickMs, idleTickIntervalMs: idleTickMs } = defaultReplicationSettings
const sweepMs = 100
/** The duration of an event-loop iteration of a busy node. */
const iterationMs = 5
/** How long a leaving node waits for its peers to take over its tokens. The value is the same as in production. */
const leaveTimeoutMs = 10_000

export class SimNode implements Server {
  readonly name: string
  readonly url: string
  readonly instance: string
  readonly core: NodeCore
  readonly membership: Membership
  readonly store: WatchedStore
  readonly engine: ReplicationEngine
  readonly versions: HybridClock
  readonly broken = new Set<() => void>()
  /** The engine's parts, for the checks that look at one ring token. */
  shared!: Parameters<PartsFactory>[0]
  condition: Condition = 'up'
  isDroppingAll = false
  isLeaving = false
  /** How many times this process has been paused. */
  pauses = 0
  ringChangedAt = Number.NEGATIVE_INFINITY
  readonly #world: World
  readonly #clock: LocalClock
  readonly #nodeId: number
  readonly #formerRings: { readonly ring: Ring; readonly until: number }[] = []
  readonly #waiting: (() => void)[] = []
  readonly #gossipAnswers = new Map<number, (message: PeerMessage) => void>()
  readonly #answers = new Map<number, { commands: NodeCommand[]; reply: (answered: Replied) => void }>()
  /** The instance IDs of the processes that have a connection to this one. */
  readonly #connections = new Set<string>()
  readonly #effects: ReplicationEffect[] = []
  readonly #memory = new PoisoningMemory()
  /** The number of clients' commands that the engine has yet to complete. */
  #openCommands = 0
  #onExchangeEnded: ((id: number) => void) | undefined
  #isPerforming = false
  #isZombie = false
  #frozenAt = 0
  /**
   * The time at which the node last resumed from a long pause. After a long pause, the node stops serving until a peer
   * answers a request sent after this time. Short pauses do not stop the node from serving and do not update this
   * field.
   */
  #wokeAt = 0
  #requests = 0
  /** The sequence number of the most recently scheduled replication tick. Ticks scheduled earlier are ignored. */
  #ticks = 0
  #isIdle = false

  constructor(
    world: World,
    { name, clock, run, ...deployment }: { name: string; clock: LocalClock; run: number } & Deployment,
  ) {
    const { plan } = world
    this.#world = world
    this.#clock = clock
    this.name = name
    this.url = urlOf(name)
    const { memory: memoryShare, weight } = sizeOf(plan, name, run)
    const random = streamOf(plan.seed, `${name}/${run}`)
    this.instance = `${name}-${run}`
    const { oracle } = world
    const versions = new MonotonicityCheckingClock(name, oracle)
    this.versions = versions
    this.#nodeId = versions.after(0) % nodeIdsMax
    const index = new Map(keysOf(plan.keys).map((key) => [key.name, key]))
    this.store = new WatchedStore(
      {
        changed: (key, change, cause) => {
          if (!index.has(key)) return
          oracle.changed(this, key, change, cause)
          world.joins.changed(this, oracle.history(key), change, cause)
        },
        stored: (place) => {
          if (place.cache === collectionsCache) world.collecting.stored(this, place)
        },
        visitHeld: (visit) => world.visitHeld(this, index, visit),
        isForgetful: plan.limits !== undefined,
        isSmall: plan.faults.some(({ type }) => type === 'squeeze'),
      },
      {
        secret: [1, 2],
        now: this.localNow,
        budgets: { ...plan.limits?.budgets, graceMs: plan.tombstoneGraceMs },
        ...(plan.valueBytes && { bytesMax: Math.max(bytesMaxMin, 2 * plan.keys * plan.valueBytes) }),
        ...(plan.limits && { bytesMax: memoryShare * plan.limits.bytesMax, segmentBytes: 4_096 }),
      },
    )
    const parts: PartsFactory = (shared, memory) => {
      this.shared = shared
      const data = dataParts(shared, memory)
      const { written } = data.followers
      data.followers.written = (write) => {
        world.oracle.applied(this, write.location.key, write.change)
        written.call(data.followers, write)
      }
      return data
    }
    const engine: NodeCoreOptions['engine'] = {
      operate: (program, entry, context) => {
        const result = operate(program, entry, context)
        world.collecting.operated(program, result)
        return result
      },
      self: name,
      fleet: { seed: seedOfFleet(fleetName), copies: plan.copies },
      store: this.store,
      clock: versions,
      limits: defaultLimits,
      counters: newCounters(),
      settings: replicationSettings(plan),
      random,
      memory: this.#memory,
    }
    const onRingChanged = (before: Ring) => this.#ringChanged(before)
    this.core = new NodeCore({ engine, clock: { suspectedPauseMs: 0 }, parts, ringOf, onRingChanged })
    this.engine = this.core.engine
    const seeds = deployment.seeds ?? world.seeds.filter((url) => url !== this.url)
    // The first node of a new fleet skips the wait for members that list it.
    const isFirst = world.now === 0 && seeds.length === 0
    this.membership = this.core.createMembership({
      self: {
        name,
        urls: { client: clientUrlOf(name), peer: deployment.peerUrl ?? this.url },
        zone: zoneOf(plan, name),
        weight,
        instance: this.instance,
      },
      fleet: { name: fleetName, copies: plan.copies },
      seeds,
      joinTimeoutMs: isFirst ? 0 : (deployment.joinTimeoutMs ?? 60_000),
      settings: membershipSettings(plan),
      isConnected: (instance) => this.#connections.has(instance),
      random,
    })
  }

  get localNow(): number {
    return this.#clock.now(this.#world.now)
  }

  get wallMs(): number {
    return this.#clock.wallMs(this.#world.now)
  }

  get ring(): Ring {
    return this.core.rings.ring
  }

  /**
   * True if the node was paused long enough for peers to take over its tokens, and no peer has replied since. Always
   * false for a node that knows no peers.
   */
  get isZombie(): boolean {
    return this.#isZombie && this.#hasPeers
  }

  get isRunning(): boolean {
    return this.condition === 'up' || this.condition === 'frozen'
  }

  /**
   * True if the node still takes part in the fleet. A node that has announced its departure runs a little longer, but
   * peers no longer request its data.
   */
  get isParticipating(): boolean {
    return this.isRunning && this.membership.self.status !== 'left'
  }

  /** Describes each kind of thing that the node has borrowed or queued for the commands and requests in flight. */
  get borrowed(): string[] {
    const counts = {
      ...this.engine.borrowed,
      buffers: this.#memory.borrowed.size,
      openCommands: this.#openCommands,
      openRequests: this.#answers.size,
    }
    return Object.entries(counts).flatMap(([what, count]) => (count === 0 ? [] : `${count} ${what}`))
  }

  get transferMs(): number {
    return this.#world.transferMs
  }

  trueMs(localMs: number): number {
    return this.#clock.trueMs(localMs)
  }

  /**
   * Returns true if this node issued the version. The node ID in a version is unique here, because simulated node names
   * differ in their last character.
   */
  hasIssued(version: number): boolean {
    return version % nodeIdsMax === this.#nodeId
  }

  /** Returns true if the node has not owned a ring token for half of the tombstone grace period. */
  mayExpireStrays(token: number): boolean {
    const since = this.localNow - this.#world.plan.tombstoneGraceMs / 2
    const rings = [this.ring, ...this.#formerRings.flatMap(({ ring, until }) => (until > since ? ring : []))]
    return this.membership.self.status !== 'joining' && !rings.some((ring) => ring.owners(token).includes(this.name))
  }

  member(name: string): Member | undefined {
    return this.membership.view.get(name)
  }

  // The node's lifecycle.

  start(): void {
    this.#input(() => this.#gossip(this.membership.start(this.localNow)))
    this.#every(gossipTickMs, () => {
      const effects = this.membership.tick(this.localNow)
      this.#isZombie = this.isZombie
      this.#gossip(effects)
    })
    this.#tickLater()
    this.#every(coreTickMs, () => this.core.tick())
    this.#every(sweepMs, () => {
      this.store.sweep(this.localNow, 2_000)
      while (this.store.cleanUp());
      if (this.store.isFragmented) this.store.compact()
    })
  }

  /**
   * Stops the node's process. With 'down', the host stays up and refuses connections; with 'silent', the host stops
   * responding too.
   */
  end(condition: 'down' | 'silent'): void {
    this.condition = condition
    this.#world.ended(this)
    const broken = [...this.broken]
    this.broken.clear()
    if (condition === 'down') for (const broke of broken) broke()
  }

  freeze(): void {
    if (this.condition !== 'up') return
    this.condition = 'frozen'
    this.pauses++
    this.#frozenAt = this.localNow
  }

  thaw(): void {
    if (this.condition !== 'frozen') return
    this.condition = 'up'
    if (this.localNow - this.#frozenAt > defaultSettings.fenceAfterMs) {
      this.#wokeAt = this.#world.now
      this.#isZombie = this.#hasPeers
    }
    for (const run of this.#waiting.splice(0)) this.#input(run)
  }

  /** Leaves the fleet gracefully: gives up the node's tokens, waits until peers hold its entries, and then exits. */
  leave(): void {
    if (this.isLeaving || this.condition !== 'up') return
    this.isLeaving = true
    const steps = this.core.leave({ leaveTimeoutMs, extendsLeave: true }, () => this.localNow)
    const next = (): void => this.#performLeaveStep(steps.next().value as LeaveStep, next)
    this.#input(next)
  }

  #performLeaveStep(step: LeaveStep, next: () => void): void {
    switch (step.type) {
      case 'prepare':
        return void this.#perform(this.engine.prepareLeave(this.#moment, this.#atLatest(step.timeoutMs, next)))
      case 'announce':
        return void this.#announce(this.membership.leave(this.localNow), next)
      case 'hand-over':
        return void next()
      case 'seek-successor':
        this.#world.count('search for a successor')
        this.#gossip(this.membership.seekSuccessor(this.localNow))
        return void next()
      case 'wait':
        return void this.#later(step.ms, next)
      default:
        this.#world.count(`handover ${step.end}`)
        this.#gossip(this.membership.departed(this.localNow))
        this.#world.departed(this)
        this.#later(50, () => this.end('down'))
    }
  }

  /** Performs the effects of an announcement, and calls `done` when its exchanges have ended or taken too long. */
  #announce(effects: readonly MembershipEffect[], done: () => void): void {
    const ids = new Set(effects.flatMap((effect) => (effect.type === 'exchange' ? effect.id : [])))
    const finish = this.#atLatest(ids.size === 0 ? 0 : announceMsMax, done)
    this.#onExchangeEnded = (id) => {
      if (ids.delete(id) && ids.size === 0) finish()
    }
    this.#gossip(effects)
  }

  /** Calls `run` once, as an input of its own: after `localMs`, or earlier if the returned function is called. */
  #atLatest(localMs: number, run: () => void): () => void {
    let hasRun = false
    const once = () => {
      if (hasRun) return
      hasRun = true
      run()
    }
    this.#later(localMs, once)
    return () => this.#later(0, once)
  }

  // Inputs from clients and peers.

  /**
   * Handles a client's command. A write carries an idempotency key and a deadline. The messages for an SDK client that
   * does not route its commands leave at the end of an event-loop iteration, so batches can form.
   */
  command(
    { command, client, sequence, until, inDoubtSince, caller }: SentCommand,
    origin: Origin,
    reply: (answer: Answer) => void,
  ): void {
    this.#input(() => {
      const view = NodeCommand.of(command)
      const isBatched = origin === 'plain' && client !== 0 && this.#world.plan.hasOneAddress
      if (view.isWrite || isBatched) view.client = client
      if (view.isWrite) {
        view.sequence = sequence
        view.caller = caller
        view.dueAt = this.localNow + until - this.#world.now
        if (inDoubtSince !== undefined) view.inDoubtSince = this.localNow + inDoubtSince - this.#world.now
      }
      this.#execute(view, origin, reply)
      if (isBatched) this.#later(iterationMs, () => this.#perform(this.engine.takeEffects()))
      else this.#perform(this.engine.takeEffects())
    })
  }

  /** Handles a Redis client's command. Its messages leave at the end of an event-loop iteration, so batches can form. */
  pipelined(view: NodeCommand, reply: (answer: Answer) => void): void {
    this.#input(() => {
      this.#execute(view, 'plain', reply)
      this.#later(iterationMs, () => this.#perform(this.engine.takeEffects()))
    })
  }

  #execute(view: NodeCommand, origin: Origin, reply: (answer: Answer) => void): void {
    let isCompleted = false
    this.#openCommands++
    const complete = (answer: Answer) => {
      assert(!isCompleted, 'a command completes once')
      isCompleted = true
      this.#openCommands--
      reply(answer)
    }
    const succeed = ({ outcome, by, isHedged }: CommandResult) => {
      if (by === this.name) this.#world.oracle.executed(this, view, outcome)
      complete({ type: 'outcome', outcome, by, ring: this.ring.checksum, isHedged: isHedged === true })
    }
    const fail = (error: RingholdError) => complete({ type: 'error', error, ring: this.ring.checksum })
    const execute = (command: NodeCommand) => this.engine.execute(command, origin, this.#moment, { succeed, fail })
    try {
      // A Redis connection keeps its commands, and submits them again if they were late.
      const executed = view.retryMs > 0 ? execute(view) : withBorrowedCommand(view, execute)
      if (executed !== undefined && executed !== HIT_IN_SINK) succeed(executed)
    } catch (error) {
      if (!(error instanceof RingholdError)) throw error
      fail(error)
    }
  }

  /** Runs code of this process's client port (../sdk/client-port.ts), once the process is not paused. */
  serve(run: () => void): void {
    this.#input(run)
  }

  /** Works like `serve` after `localMs`, and then sends the engine's pending messages. */
  serveLater(localMs: number, run: () => void): void {
    this.#later(localMs, () => {
      run()
      this.#perform(this.engine.takeEffects())
    })
  }

  /** Handles a request to clear a cache or to invalidate tags. */
  cut(what: InvalidationRequest, reply: (isDone: boolean) => void): void {
    this.#input(() => {
      this.#world.joins.countByPhase(what.tags === undefined ? 'clear' : 'tag invalidation')
      this.engine.invalidate(what, this.#moment, (error) => reply(error === undefined))
      this.#perform(this.engine.takeEffects())
    })
  }

  /** Handles a request for one page of a key scan. */
  scan(request: ScanRequest, reply: (page: ScanPage | RingholdError) => void): void {
    this.#input(() => {
      this.engine.scan(request, this.#moment, reply)
      this.#perform(this.engine.takeEffects())
    })
  }

  /** Handles a client's topology request by returning this node's ring. */
  topology(reply: (ring: Ring) => void): void {
    this.#input(() => reply(this.ring))
  }

  gossip(message: PeerMessage, reply: (message: PeerMessage) => void): void {
    this.#input(() => {
      const id = ++this.#requests
      this.#gossipAnswers.set(id, reply)
      this.#gossip(this.membership.receive(id, message, this.localNow))
    })
  }

  request(envelope: PeerEnvelope, request: PeerRequest, reply: (answered: Replied) => void): void {
    this.#input(() => {
      if (request.type === 'follow' && this.#world.plan.stallsFills) return reply(this.#refusal())
      const id = ++this.#requests
      this.#answers.set(id, { commands: commandsIn(request), reply })
      withBorrowedBuffers(request, (read) => this.#perform(this.engine.receive(id, envelope, read, this.#moment)))
    })
  }

  #refusal(): Replied {
    return {
      envelope: { from: this.name, incarnation: this.membership.self.incarnation, clock: this.versions.last },
      reply: { type: 'refused', error: new RingholdError('RINGHOLD_OVERLOADED') },
    }
  }

  reportSilent(member: string): void {
    this.#input(() => this.#perform(this.engine.reportSilent(member, this.#moment)))
  }

  /** Handles the close of a process's connections to this node. */
  connectionsClosed({ instance }: SimNode): void {
    this.#input(() => {
      if (this.#connections.delete(instance)) this.#gossip(this.membership.connectionsClosed(instance, this.localNow))
    })
  }

  disconnected(url: string): void {
    this.#input(() => this.#gossip(this.membership.disconnected(url, this.localNow)))
  }

  get #hasPeers(): boolean {
    for (const { name, status } of this.membership.view.values()) {
      if (name !== this.name && !isGone(status)) return true
    }
    return false
  }

  get #moment(): { now: number; wallMs: number } {
    return { now: this.localNow, wallMs: this.wallMs }
  }

  /** Processes an input now, or queues it if the node is paused. Afterwards the simulation checks the node's state. */
  #input(run: () => void): void {
    if (this.condition === 'frozen') this.#waiting.push(run)
    if (this.condition !== 'up') return
    run()
    this.#world.checkNode(this)
  }

  #every(localMs: number, run: () => void): void {
    const again = () => {
      run()
      this.#later(localMs, again)
    }
    this.#later(localMs, again)
  }

  /**
   * Schedules the next replication tick. As in production, ticks are infrequent while replication is idle and frequent
   * otherwise.
   */
  #tickLater(): void {
    const tick = ++this.#ticks
    this.#isIdle = this.engine.isIdle
    this.#later(this.#isIdle ? idleTickMs : busyTickMs, () => {
      if (tick !== this.#ticks) return
      if (!this.engine.skipTick(this.#moment)) this.#perform(this.engine.tick(this.#moment))
      this.#tickLater()
    })
  }

  #later(localMs: number, run: () => void): void {
    this.#world.schedule.after(this.trueMs(localMs), () => this.#input(run))
  }

  // Execution of the effects that the state machines return.

  #gossip(effects: readonly MembershipEffect[]): void {
    for (const effect of effects) this.#gossipOne(effect)
  }

  #gossipOne(effect: MembershipEffect): void {
    switch (effect.type) {
      case 'exchange':
        return void this.#exchange(effect)
      case 'look-up':
        return void this.#gossip(this.membership.lookedUp(effect.host, [effect.host], this.localNow))
      case 'reply':
        this.#gossipAnswers.get(effect.requestId)?.(effect.message)
        return void this.#gossipAnswers.delete(effect.requestId)
      case 'stop':
        return void this.end('down')
      // These machines are never suspended, and the other effects only notify operators and clients.
      case 'missed':
      case 'fleet-ids':
      case 'joined':
      case 'ready-off-ring':
      case 'declared-dead':
      case 'log':
        return
      default:
        this.#toReplication(effect)
    }
  }

  #exchange({ id, to, message, deadlineMs }: Extract<MembershipEffect, { type: 'exchange' }>): void {
    const world = this.#world
    let isOpen = true
    const sentAt = world.now
    const settle = (sent: Parameters<Membership['completeExchange']>[1]) => {
      if (!isOpen) return
      isOpen = false
      if (sent.type === 'reply' && sentAt >= this.#wokeAt) this.#isZombie = false
      this.#input(() => this.#gossip(this.membership.completeExchange(id, sent, this.localNow)))
      this.#onExchangeEnded?.(id)
    }
    world.schedule.after(4 * deadlineMs, () => settle({ type: 'failed' }))
    const target = world.at(to)
    world.recordGossip(to, message)
    world.network.exchange<PeerMessage>({
      from: this,
      to: target,
      serve: (reply) => {
        if (target === undefined) return
        if (this.condition !== 'down') target.#connections.add(this.instance)
        target.gossip(message, reply)
      },
      settled: (sent) => settle(sent.type === 'reply' ? { type: 'reply', message: sent.reply } : sent),
    })
  }

  #ringChanged(before: Ring): void {
    this.#formerRings.push({ ring: before, until: this.localNow })
    this.ringChangedAt = this.#world.now
    this.#world.joins.ringChanged(this)
  }

  #toReplication(effect: EffectOnReplication): void {
    if (effect.type === 'unresponsive') this.#world.count('unresponsive')
    if (effect.type === 'view') this.#world.viewIsChanging(this)
    this.isDroppingAll = effect.type === 'drop-entries'
    if (this.isDroppingAll) this.#world.deleting.rejoinedEmpty()
    this.#perform(this.core.toReplication(effect, this.#moment))
    this.isDroppingAll = false
    if (effect.type === 'view') this.#world.viewChanged(this)
  }

  #toMembership(effect: EffectOnMembership): void {
    this.#gossip(this.core.toMembership(effect, () => this.localNow))
  }

  #perform(effects: readonly ReplicationEffect[]): void {
    this.#effects.push(...effects)
    if (this.#isPerforming) return
    this.#isPerforming = true
    for (let effect = this.#effects.shift(); effect; effect = this.#effects.shift()) {
      if (effect.type === 'request') this.#ask(effect)
      else if (effect.type === 'reply') this.#answer(effect)
      else if (effect.type === 'log') this.#world.joins.logged(effect)
      else if (effect.type === 'rest') this.#rest(effect)
      else if (effect.type === 'drain') this.#later(0.01, () => this.#perform(this.engine.drained(true, this.#moment)))
      else if (effect.type !== 'free' && effect.type !== 'invalidated') this.#toMembership(effect)
    }
    this.#isPerforming = false
    if (this.#isIdle && !this.engine.isIdle) this.#tickLater()
  }

  #rest({ ms, step }: Extract<ReplicationEffect, { type: 'rest' }>): void {
    this.#world.count('rest')
    this.#later(ms, () => this.#perform(this.engine.rested(step, this.#moment)))
  }

  #ask({ id, to, envelope, request }: Extract<ReplicationEffect, { type: 'request' }>): void {
    const world = this.#world
    const target = world.at(this.member(to)?.urls.peer ?? '')
    const sent = copyOfRequest(request)
    // Report only the tombstones that this node generated for keys that it does not hold. Records with an idempotency
    // key are client writes in flight, which the store does not hold yet either, so skip them.
    this.#noteSyntheticTombstones(recordsIn(request).filter(({ idempotencyKey }) => idempotencyKey === undefined))
    world.asked(this, to, request)
    world.network.exchange<Replied>({
      from: this,
      to: target,
      serve: (reply) => {
        if (target === undefined) return
        if (this.condition !== 'down') target.#connections.add(this.instance)
        target.request(envelope, sent, reply)
      },
      settled: (settled) =>
        this.#input(() => {
          if (settled.type !== 'reply') {
            this.#toMembership({ type: 'request-failed', member: to })
            return this.#perform(this.engine.requestCompleted(id, settled, this.#moment))
          }
          const { envelope, reply } = settled.reply
          withBorrowedBuffers(reply, (read) =>
            this.#perform(this.engine.requestCompleted(id, { type: 'reply', envelope, reply: read }, this.#moment)),
          )
        }),
      mayRepeat: request.type !== 'command' && request.type !== 'commands',
      sharesConnection: true,
    })
  }

  /**
   * Tells the invariant checker about outgoing tombstones for keys that this node's store does not hold. The node
   * generated these tombstones itself; no client's delete wrote them.
   */
  #noteSyntheticTombstones(copies: readonly ReplicatedRecord[]): void {
    for (const { type, cache, key, version } of copies) {
      if (type !== 'tombstone' || cache !== cacheName) continue
      const { store } = this
      const location = { token: this.ring.tokenOfBytes(key), cache, key }
      if (store.version(location, this.localNow) !== undefined) continue
      // A Redis client's delete on the coordinator itself has no idempotency key, but it is newer than all of these.
      const gone = [
        store.floors.floorOfKey(location),
        store.expiredVersion(location),
        store.evictionThreshold(location),
      ]
      if (gone.some((upTo = 0) => version <= upTo)) this.#world.oracle.sentSyntheticTombstone(nameOf(key), version)
    }
  }

  #answer({ requestId, envelope, reply }: Extract<ReplicationEffect, { type: 'reply' }>): void {
    const waiting = this.#answers.get(requestId)
    this.#answers.delete(requestId)
    if (waiting !== undefined) this.#noteExecuted(waiting.commands, reply)
    this.#noteSyntheticTombstones(recordsIn(reply))
    this.#world.replied(this, reply)
    waiting?.reply({ envelope, reply: copyOfReply(reply) })
  }

  /** Tells the invariant checker about the outcomes in the reply to forwarded commands. */
  #noteExecuted(commands: readonly NodeCommand[], reply: PeerReply): void {
    const { oracle } = this.#world
    if (reply.type === 'outcome') oracle.executed(this, commands[0] as NodeCommand, reply.outcome)
    if (reply.type !== 'answers') return
    const answers = answersIn(reply.frames)
    if (answers.size !== commands.length) oracle.breach(`${this.name} left a command of a batch without an answer`)
    for (const [id, answer] of answers) {
      const command = commands[id] as NodeCommand
      if (answer instanceof RingholdError) continue
      if (answer.type === 'held') this.#world.count('declined in a batch')
      else oracle.executed(this, command, answer, command.isWrite && commands.length > 1)
    }
  }
}

/** A peer's reply together with its envelope. */
export interface Replied {
  readonly envelope: PeerEnvelope
  readonly reply: PeerReply
}

/** A hybrid logical clock that reports a violation if the versions it issues do not strictly increase. */
class MonotonicityCheckingClock extends HybridClock {
  readonly #name: string
  readonly #oracle: Oracle
  #issued = 0

  constructor(name: string, oracle: Oracle) {
    super(name)
    this.#name = name
    this.#oracle = oracle
  }

  override next(wallMs: number): number {
    const version = super.next(wallMs)
    if (version <= this.#issued) {
      this.#oracle.breach(`${this.#name}: version ${version} was issued after ${this.#issued}`)
    }
    this.#issued = version
    this.#oracle.versionIssued(version)
    return version
  }
}

export function urlOf(name: string): string {
  return `http://${name}:7101`
}

export function clientUrlOf(name: string): string {
  return `http://${name}:7001`
}
