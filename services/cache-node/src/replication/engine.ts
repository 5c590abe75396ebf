/**
 * The replication engine executes commands and keeps this node's entries consistent with those of its peers.
 *
 *      execute ─┬─► store                                   reads of tokens that this node coordinates
 *               ├─► Writes ─► ReplicaLogs ─► peers          writes: replicate, apply, acknowledge
 *               ├─► ForwardBatches ─► peers                 commands for a healthy coordinator
 *               └─► Routing ─► peers, WaitingCommands       commands that must wait, or be forwarded on their own
 *      receive ─► RequestDispatcher                         requests from peers
 *      requestCompleted ─► PeerRpc                          replies from peers
 *      viewChanged ─► Claims ─► TokenSync ─► Repair, Strays token ownership and rebalancing
 *      fill ─► Fill ─► Followers on the peers                copying to a node before it enters the ring
 *
 * The engine is a state machine without timers or sockets. Each input carries the current time and returns effects for
 * the I/O layer to perform.
 */

import type { View } from '@ringhold/sdk/membership'
import { type ByteCommand, CommandView, type Limits, RingholdError, type Version } from '@ringhold/sdk/protocol'
import type { Ring } from '@ringhold/sdk/ring'
import type { Leases } from '../leases/leases.ts'
import type { SlowLog } from '../observability/slow-log.ts'
import { type LocalScanRequest, Scan, type ScanPage, type ScanRequest } from '../scans/scan.ts'
import type { ByteStore } from '../store/byte-store.ts'
import type { HybridClock } from '../store/hybrid-clock.ts'
import type { Watches } from '../watches/watches.ts'
import type { BackgroundWork } from './background-work.ts'
import { BatchExecution } from './commands/batch-execution.ts'
import { type CommandCallback, type CommandResult, declined, type HIT_IN_SINK } from './commands/command-result.ts'
import { ForwardBatches } from './commands/forward-batches.ts'
import { HintedHandoff } from './commands/hinted-handoff.ts'
import type { Counters } from './commands/local-execution.ts'
import { CommandCheck, LocalExecution } from './commands/local-execution.ts'
import { type Operate, Operations } from './commands/operation.ts'
import { heapMemory, type RecordMemory, ReplicaLogs } from './commands/replica-logs.ts'
import { ReplicaWrites } from './commands/replica-writes.ts'
import { Retries } from './commands/retries.ts'
import { Routing } from './commands/routing.ts'
import type { PendingCommand } from './commands/waiting.ts'
import { newPendingCommand, WaitingCommands } from './commands/waiting.ts'
import { Writes } from './commands/writes.ts'
import type { Completeness } from './completeness.ts'
import type { ReplicationContext, ReplicationEffect } from './context.ts'
import { type DataParts, dataParts, type PartsFactory } from './data-parts.ts'
import type { DedupTable } from './dedup/dedup-table.ts'
import { HedgedForwards } from './hedging/hedged-forwards.ts'
import { Permits } from './hedging/permits.ts'
import { ReplicaReads } from './hedging/replica-reads.ts'
import type { HitSink } from './hit-sink.ts'
import { type InvalidationRequest, Invalidator } from './invalidation/invalidations.ts'
import { Claims } from './ownership/claims.ts'
import type { Origin, Readiness } from './ownership/decide.ts'
import { Failover } from './ownership/failover.ts'
import { Ownership, type TokenState } from './ownership/ownership.ts'
import type { PeerStates } from './peer-states.ts'
import { ReplicaProgress } from './replica-progress.ts'
import { RequestDispatcher } from './request-dispatcher.ts'
import type { PeerRpc } from './rpc.ts'
import { defaultReplicationSettings, type ReplicationSettings } from './settings.ts'
import { sharedParts } from './shared-parts.ts'
import { type ReplicationStatus, replicationStatus } from './status.ts'
import type { TokenSet } from './token-set.ts'
import { Urgency } from './urgency.ts'
import type { PeerEnvelope, PeerRequest, RpcResult } from './wire/messages.ts'

/**
 * The time at which the replication engine handles a command, message or tick. `now` is monotonic, and `wallMs` is Unix
 * time in milliseconds.
 */
export interface Moment {
  readonly now: number
  readonly wallMs: number
}

export interface ReplicationEngineOptions {
  readonly self: string
  readonly fleet: { readonly seed: number; readonly copies: number }
  readonly store: ByteStore
  readonly clock: HybridClock
  readonly limits: Limits
  readonly counters: Counters
  readonly settings?: Partial<ReplicationSettings>
  /** Returns a random number in [0, 1). */
  readonly random: () => number
  readonly readiness: (now: number) => Readiness
  /** Allocates buffers for large writes that are waiting for replicas. Default: garbage-collected memory. */
  readonly memory?: RecordMemory
  /** Runs encoded Redis commands on one key's entry (see commands/operation.ts). */
  readonly operate: Operate
  /** Receives the commands that were slow. Default: none are recorded. */
  readonly slowLog?: SlowLog
}

/** A new membership view and the ring computed from it. */
export interface ViewChange {
  readonly view: View
  readonly ring: Ring
  /** This node's incarnation number. */
  readonly incarnation: number
}

/** Once this many records are buffered for replicas, they are sent without waiting for more. */
const bufferedRecordsMax = 64

export class ReplicationEngine {
  readonly #context: ReplicationContext
  readonly #rpc: PeerRpc
  readonly #background: BackgroundWork
  readonly #urgency: Urgency
  readonly #peers: PeerStates
  readonly #completeness: Completeness
  readonly #progress: ReplicaProgress
  readonly #dedup: DedupTable
  readonly #leases: Leases
  readonly #watches: Watches
  readonly #readiness: (now: number) => Readiness
  readonly #check: CommandCheck
  readonly #ownership: Ownership
  readonly #copies: number
  readonly #data: DataParts
  readonly #claims: Claims
  readonly #invalidator: Invalidator
  readonly #hints: HintedHandoff
  readonly #replicas: ReplicaLogs
  readonly #waiting: WaitingCommands
  readonly #execution: LocalExecution
  readonly #failovers: Failover
  readonly #routing: Routing
  readonly #batches: ForwardBatches
  readonly #requests: RequestDispatcher
  readonly #scan: Scan
  readonly #writes: Writes
  readonly #permits: Permits
  readonly #replicaReads: ReplicaReads
  /** The time of the last tick. A long gap since then means that the process has stalled. */
  #tickedAt = Number.POSITIVE_INFINITY
  #areRolesStale = false
  /** This node's coordinated ring tokens, as last reported to the store. */
  #roles: TokenSet | undefined
  /** Whether to retry all waiting commands after the current event, for example because the membership has changed. */
  #resumesAll = false
  /** The number of records that were buffered for replicas before the current command, message or tick. */
  #bufferedBefore = 0

  /** `parts` creates the rebalancing and anti-entropy components. Only tests override it. */
  constructor(options: ReplicationEngineOptions, parts: PartsFactory = dataParts) {
    const { self, fleet, store, clock, counters, random, readiness, limits, memory = heapMemory } = options
    const settings = { ...defaultReplicationSettings, ...options.settings }
    const base = sharedParts({ self, seed: fleet.seed, store, clock, settings, random, slowLog: options.slowLog })
    const { context } = base
    const ownership = new Ownership(base)
    const shared = { ...base, ownership, progress: new ReplicaProgress({ context, ownership }), counters, readiness }
    const data = parts(shared, memory)
    const { sync, repair, evictions, followers } = data
    const waiting = new WaitingCommands(shared)
    const invalidator = new Invalidator(shared)
    const claims = new Claims({ ...shared, sync, invalidator })
    const hints = new HintedHandoff({ ...shared, repair, onMissed: (replica) => this.#permits.missed(replica) })
    const permits = new Permits({ ...shared, onFenceLifted: (takenOver) => this.#fenceLifted(takenOver) })
    const replicas = new ReplicaLogs({ ...shared, hints, memory })
    const resume = (pending: PendingCommand) => this.#routing.resume(pending)
    const operations = new Operations({ ...shared, operate: options.operate })
    const writes = new Writes({ ...shared, replicas, operations, evictions, sync, followers, permits, resume })
    const retries = new Retries({ ...shared, replicas, permits })
    const execution = new LocalExecution({ ...shared, writes, operations, retries, waiting })
    const replicaReads = new ReplicaReads({ ...shared, execution, evictions })
    const hedges = new HedgedForwards({ ...shared, waiting, replicaReads })
    this.#context = context
    this.#rpc = shared.rpc
    this.#background = shared.background
    this.#urgency = new Urgency(context, sync)
    this.#peers = shared.peers
    this.#completeness = shared.completeness
    this.#progress = shared.progress
    this.#dedup = shared.dedup
    this.#leases = shared.leases
    this.#watches = shared.watches
    this.#writes = writes
    this.#permits = permits
    this.#replicaReads = replicaReads
    this.#readiness = readiness
    this.#check = new CommandCheck(limits)
    this.#ownership = ownership
    this.#copies = fleet.copies
    this.#data = data
    this.#claims = claims
    this.#invalidator = invalidator
    this.#hints = hints
    this.#replicas = replicas
    this.#waiting = waiting
    this.#execution = execution
    this.#failovers = new Failover(context)
    this.#scan = new Scan({ ...shared, isReady: (token) => this.#isReady(token) })
    this.#routing = new Routing({
      ...shared,
      claims,
      sync,
      waiting,
      execution,
      failovers: this.#failovers,
      permits,
      replicaReads,
      hedges,
    })
    this.#batches = new ForwardBatches({ ...shared, replicas, waiting, hedges, routing: this.#routing })
    const batchExecution = new BatchExecution({
      context,
      tryExecute: (command, done, sink) => {
        this.#prepare(command)
        return this.#isReady(command.token) ? execution.tryExecute(command, done, sink) : 'must-wait'
      },
    })
    this.#requests = new RequestDispatcher({
      context,
      data,
      claims,
      permits,
      invalidator,
      replicaReads,
      batchExecution,
      scan: this.#scan,
      failovers: this.#failovers,
      replicaWrites: new ReplicaWrites({ ...shared, claims, fill: data.fill, limits }),
      execute: (command, origin, done) => this.execute(command, origin, context, done),
    })
  }

  /** The size of the writes that wait for replicas, counted once per replica. */
  get unreplicatedBytes(): number {
    return this.#replicas.unreplicatedBytes
  }

  /** The subscriptions to changes of the keys that this node coordinates. */
  get watches(): Watches {
    return this.#watches
  }

  /** The number of tokens that the ring assigns to this node as their coordinator. */
  get assignedTokens(): number {
    return this.#ownership.coordinated.size
  }

  /** Whether coordinators have begun to fill this node ahead of its entry into the ring. */
  get hasFollowed(): boolean {
    return this.#data.fill.hasFollowed
  }

  /** Whether the ring tokens that this node was assigned when it entered the ring have had all their copies. */
  get hasFirstCopies(): boolean {
    return this.#data.firstCopies.areComplete
  }

  /** The ring by which commands are currently routed. */
  get ring(): Ring {
    return this.#context.ring
  }

  /**
   * Executes a command. Returns its result if that is known immediately, or HIT_IN_SINK if the value of a cache hit was
   * copied to `sink`, the caller's output buffer. Otherwise returns undefined and calls `done` once, during a later
   * call to the engine. Throws if the command is refused.
   *
   * Call `takeEffects()` afterwards to collect the messages to send; once per event-loop iteration is enough. The
   * bytes of a command with `isBorrowed` only need to stay valid until this method returns.
   */
  execute(
    input: ByteCommand,
    origin: Origin,
    moment: Moment,
    done: CommandCallback,
    sink?: HitSink,
  ): CommandResult | typeof HIT_IN_SINK | undefined {
    this.#begin(moment)
    const command = CommandView.of(input)
    this.#prepare(command)
    const { token } = command
    const isNext = this.#waiting.order.blockingQueue(command, origin) === undefined
    let refusal: unknown
    // A write in doubt always goes through routing, which may have to retry it again.
    if (isNext && command.reserved === 0 && this.#isReady(token)) {
      try {
        const executed = this.#execution.tryExecute(command, done, sink)
        if (executed !== 'must-wait') return executed
      } catch (error) {
        if (command.retryMs === 0) throw error
        refusal = error
      }
    }
    if (origin === 'hedge' && !this.#ownership.holds(token)) return this.#readAsReplica(command, done)
    if (origin === 'plain' && this.#batches.add(command, done)) return undefined
    // Send the commands that are batched for forwarding first, so that this later command cannot get ahead of them.
    this.#batches.flush()
    const kept = command.isBorrowed ? command.kept() : command
    const { dueAt } = command
    return this.#routing.start(
      newPendingCommand({ command: kept, token, origin, done, dueAt }, this.#context, this.#rpc.roundTrips),
      refusal,
    )
  }

  /**
   * Fetches the next page of a cache's keys from the whole fleet. `done` is called once, possibly synchronously. Call
   * `takeEffects()` afterwards.
   */
  scan(request: ScanRequest, moment: Moment, done: (page: ScanPage | RingholdError) => void): void {
    this.#begin(moment)
    this.#scan.page(request, done)
  }

  /** Returns whether this node coordinates a ring token and has all of its entries. */
  canScan(token: number, moment: Moment): boolean {
    this.#begin(moment)
    return this.#isReady(token)
  }

  /** Returns the next page of the keys that this node coordinates. */
  scanLocally(request: LocalScanRequest, moment: Moment): ScanPage {
    this.#begin(moment)
    return this.#scan.localPage(request)
  }

  /**
   * Invalidates a whole cache, or all entries with a tag, on every node. `done` is called once. Call `takeEffects()`
   * afterwards.
   */
  invalidate(request: InvalidationRequest, moment: Moment, done: (error?: RingholdError) => void): void {
    this.#begin(moment)
    if (this.#readiness(moment.now) === 'yes') this.#invalidator.invalidate(request, done)
    else done(new RingholdError('RINGHOLD_NOT_READY', { node: this.#context.self, retryAfterMs: 1_000 }))
  }

  /**
   * Handles a request from a peer, and returns the actions (effects) for the I/O layer to perform. The reply to the
   * peer is among the effects of this call or of a later call to the engine.
   */
  receive(requestId: number, envelope: PeerEnvelope, request: PeerRequest, moment: Moment): ReplicationEffect[] {
    this.#begin(moment)
    this.#context.observeVersion(envelope.clock)
    this.#peers.received(envelope.from, 'request')
    this.#requests.serve(requestId, envelope, request)
    return this.#end()
  }

  /**
   * Answers the hedged reads that were waiting for the I/O layer to deliver the peer requests already in its sockets.
   * If some requests are still undelivered, `isComplete` is false and the reads are declined.
   */
  drained(isComplete: boolean, moment: Moment): ReplicationEffect[] {
    this.#begin(moment)
    this.#replicaReads.drained(isComplete)
    return this.#end()
  }

  /**
   * Starts to fill this joining node. `futureRing` returns the current ring with this node added. A 'filled' effect
   * follows.
   */
  fill(futureRing: () => Ring, moment: Moment): ReplicationEffect[] {
    this.#begin(moment)
    this.#data.fill.start(futureRing, this.#copies)
    return this.#end()
  }

  /** Continues the background work after a 'rest' effect. */
  rested(step: number, moment: Moment): ReplicationEffect[] {
    this.#begin(moment)
    this.#background.rested(step)
    return this.#end()
  }

  /** Handles a client's report that a member does not respond. */
  reportSilent(member: string, moment: Moment): ReplicationEffect[] {
    this.#begin(moment)
    this.#peers.probe(member)
    return this.#end()
  }

  /**
   * Marks a member as unresponsive, because the probes sent at the time `since` got no reply. Commands for its keys
   * then fail over to replicas.
   */
  unresponsive(member: string, since: number, moment: Moment): ReplicationEffect[] {
    this.#begin(moment)
    if (this.#peers.probesFailed(member, since)) {
      this.#rpc.abandonCommands(member)
      this.#resumesAll = true
    }
    return this.#end()
  }

  /**
   * Handles the reply to a request that this node sent, or its failure. Unknown and timed-out request ids are ignored.
   */
  requestCompleted(id: number, outcome: RpcResult & { envelope?: PeerEnvelope }, moment: Moment): ReplicationEffect[] {
    this.#begin(moment)
    if (outcome.envelope !== undefined) {
      this.#context.observeVersion(outcome.envelope.clock)
      this.#peers.received(outcome.envelope.from, 'reply')
      if (outcome.envelope.isBusy) this.#background.notePeerBusy()
      this.#hints.replay(outcome.envelope.from)
    }
    this.#rpc.complete(id, outcome, outcome.envelope?.incarnation)
    return this.#end()
  }

  /** Whether the engine has no work in progress. While it is idle, one tick per `idleTickIntervalMs` is enough. */
  get isIdle(): boolean {
    const { evictions, fill } = this.#data
    if (fill.isRunning || !this.#background.isQuiet) return false
    const hasNoRequests = this.#rpc.size === 0 && this.#waiting.isEmpty && this.#hints.size === 0
    const hasNoLeases = this.#leases.size === 0
    const isStable = !this.#areRolesStale && !this.#ownership.isClaiming && this.#completeness.syncingTokens === 0
    return hasNoRequests && hasNoLeases && isStable && evictions.isQuiet && this.#invalidator.isQuiet
  }

  /**
   * Runs timeouts and background work. Call it every `tickIntervalMs`, or every `idleTickIntervalMs` while the engine
   * is idle.
   */
  tick(moment: Moment): ReplicationEffect[] {
    this.#begin(moment)
    this.#tickedAt = moment.now
    this.#context.clock.advance(moment.now, moment.wallMs)
    const { sync, repair, strays, evictions, followers, fill, firstCopies } = this.#data
    this.#background.isUrgent = this.#urgency.update(this.#ownership.isClaiming)
    for (const part of [this.#rpc, this.#background, this.#claims, this.#hints, this.#invalidator]) part.tick()
    this.#replicas.flush()
    this.#leases.tick(moment.now)
    this.#dedup.tick(moment.now)
    if (this.#areRolesStale) this.#updateStoreRoles()
    for (const part of [followers, fill, sync, repair, strays, evictions, this.#permits, firstCopies]) part.tick()
    return this.#end()
  }

  /** Applies a membership change. The caller computes the ring from the new view. */
  viewChanged({ view, ring, incarnation }: ViewChange, moment: Moment): ReplicationEffect[] {
    this.#begin(moment)
    const context = this.#context
    const before = context.ring
    const hasRingChanged = ring.checksum !== before.checksum
    const isRefuted = context.incarnation > 0 && incarnation > context.incarnation
    const viewBefore = context.view
    context.view = view
    context.ring = ring
    context.incarnation = incarnation
    this.#resumesAll = true
    // Update the peers' states first, because the components below need to know which peers have crashed or returned.
    const hasMemberReturned = this.#peers.viewChanged(viewBefore)
    this.#completeness.viewChanged(before, hasMemberReturned)
    this.#invalidator.viewChanged()
    this.#urgency.viewChanged()
    this.#data.followers.viewChanged()
    this.#data.fill.viewChanged()
    this.#replicas.ringChanged()
    this.#failovers.ringChanged()
    this.#replicaReads.viewChanged()
    // The order matters: first stop replicas from answering hedged reads, then give up ring tokens, and only then take
    // over new ones.
    if (hasRingChanged) this.#permits.ringChanged()
    // A higher incarnation means that peers may have declared this node dead and taken over its tokens.
    if (isRefuted) this.#releaseAll()
    if (hasRingChanged) this.#releaseProvisional(before)
    if (hasRingChanged || isRefuted) this.#claims.restart()
    else this.#claims.peersChanged()
    // Rebalancing and repair come last, because they work on the tokens that this node holds now.
    this.#data.sync.ringChanged()
    if (hasRingChanged) this.#data.repair.ringChanged()
    return this.#end()
  }

  /**
   * Handles the end of a process pause, during which other nodes may have taken over this node's tokens. The node
   * claims its tokens again, and does not acknowledge the writes that were in flight.
   */
  woke(moment: Moment): ReplicationEffect[] {
    this.#begin(moment)
    this.#ownership.epoch++
    this.#claims.restart()
    this.#claims.claimAgain(this.#held(), 'owners')
    return this.#end()
  }

  /** Empties the store. Called when the node was away for so long that it may have missed deletes. */
  dropEverything(moment: Moment): ReplicationEffect[] {
    this.#begin(moment)
    this.#ownership.epoch++
    this.#hints.clear()
    this.#replicaReads.suspend()
    this.#data.sync.dropped()
    this.#data.repair.dropped()
    this.#releaseAll()
    this.#context.store.clear()
    this.#claims.restart()
    return this.#end()
  }

  get slowLog(): SlowLog {
    return this.#context.slowLog
  }

  /** Whether `takeEffects()` has anything to return. */
  get hasEffects(): boolean {
    return this.#context.effects.length > 0 || this.#replicas.buffered > 0 || this.#batches.hasUnsent
  }

  /**
   * Whether the engine's only pending output is a few written records for replicas. If those writes are already
   * acknowledged to their clients, the caller may delay sending the records to form a larger batch.
   */
  get canDeferFlush(): boolean {
    return (
      this.#context.effects.length === 0 && !this.#batches.hasUnsent && this.#replicas.buffered < bufferedRecordsMax
    )
  }

  /**
   * Returns the pending actions for the I/O layer, such as messages to replicas, from the commands executed so far.
   * Calling this method once per event-loop iteration batches that iteration's writes.
   */
  takeEffects(): ReplicationEffect[] {
    this.#replicas.flush()
    this.#batches.flush()
    return this.#rpc.takeEffects()
  }

  /** Returns the reading of this node's hybrid logical clock at a Unix time, without issuing a version. */
  versionAt(wallMs: number): Version {
    return this.#context.clock.readAt(wallMs)
  }

  /** Returns this node's ownership state for a ring token. */
  ownershipOf(token: number): TokenState {
    return this.#ownership.state(token)
  }

  /**
   * The current replication statistics. Fields that require a pass over all tokens are computed on access, so read the
   * result immediately.
   */
  get status(): ReplicationStatus {
    return replicationStatus({
      context: this.#context,
      ownership: this.#ownership,
      completeness: this.#completeness,
      progress: this.#progress,
      data: this.#data,
      hints: this.#hints,
      waiting: this.#waiting,
      replicas: this.#replicas,
    })
  }

  /** Validates a command and computes its ring token. Throws if it is invalid, or if its client no longer waits. */
  #prepare(command: CommandView): void {
    const { now, self, ring } = this.#context
    this.#background.noteCommand()
    this.#check.check(command)
    if (command.dueAt <= now || command.caller?.destroyed) throw expiredError(self)
    if (command.token < 0) command.token = ring.tokenOfRange(command)
  }

  /**
   * Returns whether this node can execute commands for a token right now: it is serving, coordinates the token and has
   * all of its entries.
   */
  #isReady(token: number): boolean {
    const isCoordinator = this.#ownership.holds(token) && !this.#permits.isFenced(token)
    return isCoordinator && !this.#completeness.isSyncing(token) && this.#readiness(this.#context.now) === 'yes'
  }

  #begin({ now, wallMs }: Moment): void {
    const context = this.#context
    const { stallMs, tickIntervalMs } = context.settings
    const gapMs = now - context.now
    context.now = now
    context.wallMs = wallMs
    context.slowLog.now = now
    this.#bufferedBefore = this.#replicas.buffered
    if (gapMs > 2 * tickIntervalMs) this.#writes.stalled()
    if (now - this.#tickedAt <= stallMs) return
    this.#tickedAt = now
    this.#permits.stalled()
    this.#replicaReads.suspend()
  }

  /**
   * Resumes commands once a replica has reported which ring tokens it took over while this node was stalled, and takes
   * those tokens back.
   */
  #fenceLifted(takenOver: TokenSet | undefined): void {
    this.#resumesAll = true
    if (takenOver === undefined || takenOver.size === 0) return
    this.#ownership.epoch++
    this.#claims.claimAgain(takenOver, 'owners')
  }

  /** Answers a hedged read from this replica's copy, or declines it. */
  #readAsReplica(command: CommandView, done: CommandCallback): CommandResult | undefined {
    const unanswered = { outcome: declined, by: this.#context.self }
    if (command.type !== 'get' || !this.#replicaReads.mayAnswer(command.token)) return unanswered
    this.#replicaReads.read(command.isBorrowed ? command.kept() : command, (result) =>
      done.succeed(result ?? unanswered),
    )
    return undefined
  }

  /**
   * Finishes handling an event by resuming the commands that the event unblocked. Returns the resulting actions for the
   * I/O layer.
   */
  #end(): ReplicationEffect[] {
    const ownership = this.#ownership
    for (;;) {
      const hasChanged = this.#resumesAll || ownership.changed.size > 0
      if (hasChanged) {
        this.#areRolesStale = true
        this.#data.followers.ownershipChanged(ownership.changed)
        this.#leases.retainTokens((token) => ownership.holds(token))
        if (ownership.changed.without(ownership.holding).size > 0) this.#watches.lost()
      }
      const resumable = this.#waiting.take(this.#resumesAll ? 'everything' : ownership.changed)
      this.#resumesAll = false
      if (hasChanged) ownership.changed.clear()
      if (resumable.length === 0) break
      for (const pending of resumable) this.#routing.resume(pending)
    }
    return this.#replicas.buffered > this.#bufferedBefore ? this.takeEffects() : this.#rpc.takeEffects()
  }

  #held(): TokenSet {
    return this.#ownership.tokensInState('held', 'provisional')
  }

  /**
   * After a ring change, stops coordinating the tokens that this node took over in a failover and no longer owns.
   * Otherwise a remaining replica could fail over too, and the token would have two coordinators. A token whose
   * replicas are all new is kept, because they cannot fail over.
   */
  #releaseProvisional(before: Ring): void {
    const { ring, self } = this.#context
    for (const token of this.#ownership.tokensInState('provisional')) {
      const [, ...others] = ring.owners(token)
      const ownersBefore = before.owners(token)
      if (!ring.owners(token).includes(self) && others.some((other) => ownersBefore.includes(other))) {
        this.#ownership.set(token, 'none')
      }
    }
  }

  #releaseAll(): void {
    for (const token of this.#held()) this.#ownership.set(token, 'none')
  }

  /** Tells the store which tokens this node coordinates, because the coordinator decides what to evict. */
  #updateStoreRoles(): void {
    this.#areRolesStale = false
    if (this.#context.isJoining) return
    const tokens = this.#held()
    tokens.addAll(this.#ownership.coordinated)
    if (this.#roles?.size === tokens.size && tokens.without(this.#roles).size === 0) return
    this.#roles = tokens
    this.#context.store.setCoordinatedTokens((token) => tokens.has(token))
  }
}

/**
 * Returns the error for a command whose deadline has passed. It must not run, because the client may have written a
 * newer value since.
 */
function expiredError(node: string): RingholdError {
  return new RingholdError('RINGHOLD_TIMEOUT', {
    detail: `the command reached ${node} after its deadline`,
    node,
    executed: 'no',
  })
}
