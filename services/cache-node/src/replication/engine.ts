/**
 * The replication engine executes commands and keeps this node's entries consistent with those of its peers. This class
 * is its entry point: it sets the time of each event, passes the event to the parts (engine-parts.ts), and collects
 * their effects.
 *
 *      execute ─┬─► store                                   reads of tokens that this node coordinates
 *               ├─► Writes ─► ReplicaLogs ─► peers          writes: replicate, apply, acknowledge
 *               ├─► ForwardBatches ─► peers                 commands for a healthy coordinator
 *               └─► Routing ─► peers, WaitingCommands       commands that must wait, or be forwarded on their own
 *      receive ─► RequestDispatcher                         requests from peers
 *      requestCompleted ─► PeerRpc                          replies from peers
 *      viewChanged ─► Roles ─► Claims ─► TokenSync, Repair  token ownership and rebalancing
 *      fill ─► Fill ─► Followers on the peers                copying to a node before it enters the ring
 *
 * The engine is a state machine without timers or sockets. Each input carries the current time and returns effects for
 * the I/O layer to perform.
 */

import { type ByteCommand, RingholdError, type Version } from '@ringhold/sdk/internal/protocol'
import type { Ring } from '@ringhold/sdk/ring'
import type { SlowLog } from '../observability/slow-log.ts'
import type { LocalScanRequest, ScanPage, ScanRequest } from '../scans/scan.ts'
import type { Watches } from '../watches/watches.ts'
import { type CommandCallback, type CommandResult, declined, type HIT_IN_SINK } from './commands/command-result.ts'
import { CommandCheck } from './commands/local-execution.ts'
import { isOrdered, newPendingCommand } from './commands/waiting.ts'
import type { ReplicationContext, ReplicationEffect } from './context.ts'
import { dataParts, type PartsFactory } from './data-parts.ts'
import { type EngineParts, engineParts, type ReplicationEngineOptions } from './engine-parts.ts'
import type { HitSink } from './hit-sink.ts'
import type { InvalidationRequest } from './invalidation/invalidations.ts'
import { NodeCommand } from './node-command.ts'
import type { Origin } from './ownership/decide.ts'
import type { TokenState } from './ownership/ownership.ts'
import type { PeerStates } from './peer-states.ts'
import { Roles, type ViewChange } from './roles.ts'
import { mayBeHeld } from './rpc.ts'
import { type ReplicationStatus, replicationStatus } from './status.ts'
import type { PeerEnvelope, PeerRequest, RpcResult } from './wire/messages.ts'

/**
 * The time at which the replication engine handles a command, message or tick. `now` is monotonic, and `wallMs` is Unix
 * time in milliseconds.
 */
export interface Moment {
  readonly now: number
  readonly wallMs: number
}

/** Once this many records are buffered for replicas, they are sent without waiting for more. */
const bufferedRecordsMax = 64
/** How long ticks may be skipped while no event arrives and no part has asked for one (`ReplicationContext.tickBy`). */
const skippedMs = 1_000

export class ReplicationEngine {
  readonly #context: ReplicationContext
  readonly #parts: EngineParts
  readonly #roles: Roles
  readonly #check: CommandCheck
  readonly #options: ReplicationEngineOptions
  /** The time of the last tick. A long gap since then means that the process has stalled. */
  #tickedAt = Number.POSITIVE_INFINITY
  /**
   * The number of records that were buffered for replicas, and of commands that were batched for forwarding, before the
   * current command, message or tick.
   */
  #bufferedBefore = 0
  #batchedBefore = 0

  /** `parts` creates the rebalancing and anti-entropy components. Only tests override it. */
  constructor(options: ReplicationEngineOptions, parts: PartsFactory = dataParts) {
    this.#options = options
    this.#check = new CommandCheck(options.limits)
    this.#parts = engineParts(options, parts, {
      isReady: (token) => this.#isReady(token),
      execute: (command, origin, done) => this.execute(command, origin, this.#context, done),
      tryExecute: (command, done, sink) => {
        this.#prepare(command)
        return this.#isReady(command.token) ? this.#parts.execution.tryExecute(command, done, sink) : 'must-wait'
      },
      onFenceLifted: (takenOver) => this.#roles.fenceLifted(takenOver),
    })
    this.#context = this.#parts.context
    this.#roles = new Roles(this.#parts)
  }

  /** The size of the commands that wait for other nodes, and of the writes that wait for replicas. */
  get awaitedBytes(): number {
    const { replicas, largeValues, waiting } = this.#parts
    return replicas.unreplicatedBytes + largeValues.heldBytes + waiting.bytes
  }

  /** The bytes in the retained account. */
  get retainedBytes(): number {
    return Object.values(this.#parts.retained.bytes).reduce((sum, bytes) => sum + bytes)
  }

  /** What the commands and writes in flight have borrowed. Every count returns to 0 when they have ended. */
  get borrowed(): Readonly<Record<string, number>> {
    const { queues, waiting, retained, heldReplies } = this.#parts
    const commands = { writes: queues.writes, keyQueues: queues.size, largeModifies: queues.budget.inFlight }
    const bytes = {
      awaitedBytes: this.awaitedBytes,
      streamBytes: retained.bytes.streams,
      heldReplyBytes: heldReplies.bytes,
    }
    return { ...commands, waiting: waiting.size, ...bytes }
  }

  /** The subscriptions to changes of the keys that this node coordinates. */
  get watches(): Watches {
    return this.#parts.watches
  }

  /** The number of tokens that the ring assigns to this node as their coordinator. */
  get assignedTokens(): number {
    return this.#parts.ownership.coordinated.size
  }

  /** Whether coordinators have begun to fill this node ahead of its entry into the ring. */
  get hasFollowed(): boolean {
    return this.#parts.data.fill.hasFollowed
  }

  /** Whether the ring tokens that this node was assigned when it entered the ring have had all their copies. */
  get hasFirstCopies(): boolean {
    return this.#parts.data.firstCopies.areComplete
  }

  /** Whether this node is copying the entries of ring tokens that it has begun to coordinate. */
  get isSyncing(): boolean {
    return this.#parts.completeness.syncingTokens > 0
  }

  /** The number of entries that this node has pulled from peers since it started. */
  get pulledEntries(): number {
    return this.#parts.data.sync.pulledEntries
  }

  /** A counter that rises while the successors of this leaving node are copying entries. */
  get handoverSteps(): number {
    return this.#parts.data.handoverSteps.count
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
    const { waiting, execution, ownership, batches, routing, rpc } = this.#parts
    const command = NodeCommand.of(input)
    this.#prepare(command)
    const { token } = command
    const isNext = waiting.order.blockingQueue(command, origin) === undefined
    let refusal: unknown
    // A write in doubt always goes through routing, which may have to retry it again.
    if (isNext && command.reserved === 0 && this.#isReady(token)) {
      try {
        const executed = execution.tryExecute(command, done, sink)
        if (executed !== 'must-wait') return executed
      } catch (error) {
        if (command.retryMs === 0) throw error
        refusal = error
      }
    }
    if (origin === 'hedge' && !ownership.holds(token)) return this.#readAsReplica(command, done)
    if (origin === 'plain' && batches.add(command, done)) return undefined
    // Send the commands that are batched for forwarding first, so that this later command cannot get ahead of them.
    if (!isOrdered(command, origin)) batches.flush()
    const kept = command.isBorrowed ? command.kept() : command
    const { dueAt } = command
    return routing.start(
      newPendingCommand({ command: kept, token, origin, done, dueAt }, this.#context, rpc.roundTrips),
      refusal,
    )
  }

  /**
   * Fetches the next page of a cache's keys from the whole fleet. `done` is called once, possibly synchronously. Call
   * `takeEffects()` afterwards.
   */
  scan(request: ScanRequest, moment: Moment, done: (page: ScanPage | RingholdError) => void): void {
    this.#begin(moment)
    this.#parts.scan.page(request, done)
  }

  /** Returns whether this node coordinates a ring token and has all of its entries. */
  canScan(token: number, moment: Moment): boolean {
    this.#begin(moment)
    return this.#isReady(token)
  }

  /** Returns the next page of the keys that this node coordinates. */
  scanLocally(request: LocalScanRequest, moment: Moment): ScanPage {
    this.#begin(moment)
    return this.#parts.scan.localPage(request)
  }

  /**
   * Invalidates a whole cache, or all entries with a tag, on every node. `done` is called once. Call `takeEffects()`
   * afterwards.
   */
  invalidate(request: InvalidationRequest, moment: Moment, done: (error?: RingholdError) => void): void {
    this.#begin(moment)
    if (this.#options.readiness(moment.now) === 'yes') this.#parts.invalidator.invalidate(request, done)
    else done(new RingholdError('RINGHOLD_NOT_READY', { node: this.#context.self, retryAfterMs: 1_000 }))
  }

  /**
   * Handles a request from a peer, and returns the actions (effects) for the I/O layer to perform. The reply to the
   * peer is among the effects of this call or of a later call to the engine.
   */
  receive(requestId: number, envelope: PeerEnvelope, request: PeerRequest, moment: Moment): ReplicationEffect[] {
    this.#begin(moment)
    this.#context.observeVersion(envelope.clock)
    this.#parts.peers.received(envelope.from, 'request')
    this.#parts.requests.serve(requestId, envelope, request)
    return this.#end()
  }

  /**
   * Answers the hedged reads that were waiting for the I/O layer to deliver the peer requests already in its sockets.
   * If some requests are still undelivered, `isComplete` is false and the reads are declined.
   */
  drained(isComplete: boolean, moment: Moment): ReplicationEffect[] {
    this.#begin(moment)
    this.#parts.replicaReads.drained(isComplete)
    return this.#end()
  }

  /**
   * Starts to fill this joining node. `futureRing` returns the current ring with this node added. A 'filled' effect
   * follows.
   */
  fill(futureRing: () => Ring, moment: Moment): ReplicationEffect[] {
    this.#begin(moment)
    this.#parts.data.fill.start(futureRing, this.#options.fleet.copies)
    return this.#end()
  }

  /** Lets the peers prepare for this node's leave. `done` is called at most once, so the caller needs a timeout. */
  prepareLeave(moment: Moment, done: () => void): ReplicationEffect[] {
    this.#begin(moment)
    this.#parts.claims.announceLeave(done)
    return this.#end()
  }

  /** Continues the background work after a 'rest' effect. */
  rested(step: number, moment: Moment): ReplicationEffect[] {
    this.#begin(moment)
    this.#parts.background.rested(step)
    return this.#end()
  }

  /** Handles a client's report that a member does not respond. */
  reportSilent(member: string, moment: Moment): ReplicationEffect[] {
    this.#begin(moment)
    this.#parts.peers.probe(member, true)
    return this.#end()
  }

  /**
   * Marks a member as unresponsive, because the probes sent at the time `since` got no reply. Commands for its keys
   * then fail over to replicas.
   */
  unresponsive(member: string, since: number, moment: Moment): ReplicationEffect[] {
    this.#begin(moment)
    this.#roles.unresponsive(member, since)
    return this.#end()
  }

  /** Lets this node take over from a member that refused a connection at the time `since`, and that no peer reaches. */
  crashed(member: string, since: number, moment: Moment): ReplicationEffect[] {
    this.#begin(moment)
    this.#roles.crashed(member, since)
    return this.#end()
  }

  /** Handles the report that a member gets no reply from this node. */
  missedWritesNotice(member: string, moment: Moment): ReplicationEffect[] {
    this.#begin(moment)
    this.#parts.peers.inboundFailed(member)
    return this.#end()
  }

  /** Handles the report that no peer's requests reach this node. */
  inboundSilence(moment: Moment): ReplicationEffect[] {
    this.#begin(moment)
    this.#roles.inboundSilence()
    return this.#end()
  }

  /** Resumes the commands that have waited since a 'seek-dead' effect. */
  soughtDead(moment: Moment): ReplicationEffect[] {
    this.#begin(moment)
    this.#roles.endDeadSearch()
    return this.#end()
  }

  /** What replication has observed of each peer. */
  get peers(): Pick<PeerStates, 'hasContactSince' | 'hasRoundTripSince' | 'isMissingWrites'> {
    return this.#parts.peers
  }

  /**
   * Handles the reply to a request that this node sent, or its failure. Unknown and timed-out request ids are ignored.
   */
  requestCompleted(id: number, outcome: RpcResult & { envelope?: PeerEnvelope }, moment: Moment): ReplicationEffect[] {
    this.#begin(moment)
    const { peers, background, hints, rpc } = this.#parts
    if (outcome.envelope !== undefined) {
      this.#context.observeVersion(outcome.envelope.clock)
      peers.received(
        outcome.envelope.from,
        outcome.type === 'reply' && mayBeHeld(outcome.reply) ? 'held reply' : 'reply',
      )
      if (outcome.envelope.missesWrites) peers.inboundFailed(outcome.envelope.from)
      if (outcome.envelope.isBusy) background.notePeerBusy()
      hints.replay(outcome.envelope.from)
    }
    rpc.complete(id, outcome, outcome.envelope?.incarnation)
    return this.#end()
  }

  /** Whether the engine has no work in progress. While it is idle, one tick per `idleTickIntervalMs` is enough. */
  get isIdle(): boolean {
    const { data, background, rpc, waiting, hints, leases, ownership, completeness, invalidator } = this.#parts
    const { evictions, fill } = data
    if (fill.isRunning || this.#parts.deadSearch.isRunning || !background.isQuiet) return false
    const hasNoRequests = rpc.size === 0 && waiting.isEmpty && hints.size === 0
    const hasNoLeases = leases.size === 0
    const isStable = !this.#roles.areStale && !ownership.isClaiming && completeness.syncingTokens === 0
    return hasNoRequests && hasNoLeases && isStable && evictions.isQuiet && invalidator.isQuiet
  }

  /**
   * Takes the place of a tick that would have nothing to do, and only notes that the process is running. Returns false,
   * and does nothing, if the caller must call `tick` instead.
   */
  skipTick({ now, wallMs }: Moment): boolean {
    const { tickDueAt, settings, clock } = this.#context
    if (now >= tickDueAt || now - this.#tickedAt > settings.stallMs) return false
    this.#tickedAt = now
    clock.advance(now, wallMs)
    return true
  }

  /**
   * Runs timeouts and background work. Call it every `tickIntervalMs`, or every `idleTickIntervalMs` while the engine
   * is idle.
   */
  tick(moment: Moment): ReplicationEffect[] {
    this.#begin(moment)
    const { data, background, urgency, ownership, rpc, claims } = this.#parts
    const { hints, invalidator, replicas, leases, dedup, gaps, unconfirmed, permits } = this.#parts
    this.#tickedAt = moment.now
    this.#context.clock.advance(moment.now, moment.wallMs)
    this.#context.tickDueAt = moment.now + skippedMs
    const { sync, repair, strays, evictions, followers, fill, firstCopies } = data
    background.isUrgent = urgency.update(ownership.isClaiming)
    for (const part of [rpc, background, claims, hints, invalidator, gaps, unconfirmed]) part.tick()
    replicas.flush()
    leases.tick(moment.now)
    dedup.tick(moment.now)
    this.#roles.tick()
    for (const part of [followers, fill, sync, repair, strays, evictions, permits, firstCopies]) part.tick()
    data.incompleteHandovers.tick()
    const effects = this.#end()
    if (!this.isIdle || !firstCopies.areComplete) this.#context.tickBy(moment.now)
    return effects
  }

  /** Applies a membership change. The caller computes the ring from the new view. */
  viewChanged(change: ViewChange, moment: Moment): ReplicationEffect[] {
    this.#begin(moment)
    this.#roles.viewChanged(change)
    return this.#end()
  }

  /**
   * Handles the end of a process pause, during which other nodes may have taken over this node's tokens. The node
   * claims its tokens again, and does not acknowledge the writes that were in flight.
   */
  woke(moment: Moment): ReplicationEffect[] {
    this.#begin(moment)
    this.#parts.emptyTakeovers.woke()
    this.#roles.woke()
    return this.#end()
  }

  /** Handles the loss of this node's network like the end of a pause, because its peers cannot tell the two apart. */
  cutOff(moment: Moment): ReplicationEffect[] {
    this.#begin(moment)
    this.#roles.cutOff()
    return this.#end()
  }

  /** Empties the store. Called when the node was away for so long that it may have missed deletes. */
  dropEverything(moment: Moment): ReplicationEffect[] {
    this.#begin(moment)
    this.#roles.dropEverything()
    return this.#end()
  }

  get slowLog(): SlowLog {
    return this.#context.slowLog
  }

  /** Whether `takeEffects()` has anything to return. */
  get hasEffects(): boolean {
    return this.#context.effects.length > 0 || this.#parts.replicas.buffered > 0 || this.#parts.batches.hasUnsent
  }

  /**
   * Whether the engine's only pending output is a few written records for replicas. If those writes are already
   * acknowledged to their clients, the caller may delay sending the records to form a larger batch.
   */
  get canDeferFlush(): boolean {
    return (
      this.#context.effects.length === 0 &&
      !this.#parts.batches.hasUnsent &&
      this.#parts.replicas.buffered < bufferedRecordsMax
    )
  }

  /**
   * Returns the pending actions for the I/O layer, such as messages to replicas, from the commands executed so far.
   * Calling this method once per event-loop iteration batches that iteration's writes.
   */
  takeEffects(): ReplicationEffect[] {
    const { replicas, batches, rpc } = this.#parts
    replicas.flush()
    batches.flush()
    return rpc.takeEffects()
  }

  /** Returns the reading of this node's hybrid logical clock at a Unix time, without issuing a version. */
  versionAt(wallMs: number): Version {
    return this.#context.clock.readAt(wallMs)
  }

  /** Returns this node's ownership state for a ring token. */
  ownershipOf(token: number): TokenState {
    return this.#parts.ownership.state(token)
  }

  /**
   * The current replication statistics. Fields that require a pass over all tokens are computed on access, so read the
   * result immediately.
   */
  get status(): ReplicationStatus {
    return replicationStatus(this.#parts)
  }

  /** Validates a command and computes its ring token. Throws if it is invalid, or if its client no longer waits. */
  #prepare(command: NodeCommand): void {
    const { now, self, ring } = this.#context
    this.#parts.background.noteCommand()
    this.#parts.deadSearch.noteCommand()
    this.#check.check(command)
    if (command.dueAt <= now || command.caller?.destroyed) throw expiredError(self)
    if (command.token < 0) command.token = ring.tokenOfRange(command)
  }

  /**
   * Returns whether this node can execute commands for a token right now: it is serving, coordinates the token and has
   * all of its entries.
   */
  #isReady(token: number): boolean {
    const { ownership, permits, completeness, deadSearch } = this.#parts
    const isCoordinator = ownership.holds(token) && !permits.isFenced(token) && !deadSearch.isRunning
    return isCoordinator && !completeness.isSyncing(token) && this.#options.readiness(this.#context.now) === 'yes'
  }

  #begin({ now, wallMs }: Moment): void {
    const { replicas, batches, queues, permits, replicaReads } = this.#parts
    const context = this.#context
    const { stallMs, tickIntervalMs } = context.settings
    const gapMs = now - context.now
    context.now = now
    context.wallMs = wallMs
    context.slowLog.now = now
    context.tickDueAt = now
    this.#bufferedBefore = replicas.buffered
    this.#batchedBefore = batches.added
    if (gapMs > 2 * tickIntervalMs) queues.stalled()
    if (now - this.#tickedAt <= stallMs) return
    this.#tickedAt = now
    permits.stalled()
    replicaReads.suspend()
  }

  /** Answers a hedged read from this replica's copy, or declines it. */
  #readAsReplica(command: NodeCommand, done: CommandCallback): CommandResult | undefined {
    const unanswered = { outcome: declined, by: this.#context.self }
    if (command.type !== 'get' || !this.#parts.replicaReads.mayAnswer(command.token)) return unanswered
    this.#parts.replicaReads.read(command.isBorrowed ? command.kept() : command, (result) =>
      done.succeed(result ?? unanswered),
    )
    return undefined
  }

  /**
   * Finishes handling an event by resuming the commands that the event unblocked. Returns the resulting actions for the
   * I/O layer.
   */
  #end(): ReplicationEffect[] {
    this.#roles.resumeCommands()
    const { replicas, batches, rpc } = this.#parts
    const hasAdded = replicas.buffered > this.#bufferedBefore || batches.added > this.#batchedBefore
    return hasAdded ? this.takeEffects() : rpc.takeEffects()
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
