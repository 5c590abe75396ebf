/**
 * Decides which node executes a command, and gets the command there.
 *
 *      decide ─┬─► here      after fetching the key, if its token is still syncing
 *              ├─► wait      until the token's ownership changes
 *              ├─► forward   to the coordinator; if it is unreachable, unresponsive, or suspect and silent, to the
 *              │             next owner; if that is this node, it fails over and coordinates the token provisionally
 *              └─► refuse
 *
 * A node fails over only if every earlier owner must have stopped serving (see `PeerStates.hasStopped`), and if it was a
 * replica when the coordinator disappeared (see `Failover`). Otherwise the command waits, and may time out.
 *
 * This is the only loop that retries a command, and the only code that changes a write's idempotency key. It retries
 * every command while its token changes owners. A command with `retryMs`, whose Redis client does not retry, is also
 * retried after any other retryable error. A write that may have been executed (is in doubt) keeps the key and the
 * reserved version of that attempt, so it takes effect at most once. Some such writes can run again only if
 * that attempt's receiver has crashed (in-doubt.ts), so this file checks that before it reports an unknown outcome.
 */
import {
  type ErrorCode,
  type Outcome,
  RingholdError,
  type Version,
  withUnknownOutcome,
} from '@ringhold/sdk/internal/protocol'
import { nowhere } from '../../store/store.ts'
import type { Completeness } from '../completeness.ts'
import type { ReplicationContext } from '../context.ts'
import type { HedgedForwards } from '../hedging/hedged-forwards.ts'
import type { Permits } from '../hedging/permits.ts'
import type { ReplicaReads } from '../hedging/replica-reads.ts'
import type { Claims } from '../ownership/claims.ts'
import type { DeadSearch } from '../ownership/dead-search.ts'
import { type Decision, decide, type Readiness } from '../ownership/decide.ts'
import type { Failover } from '../ownership/failover.ts'
import type { Ownership } from '../ownership/ownership.ts'
import type { PeerStates } from '../peer-states.ts'
import type { TokenSync } from '../rebalance/sync.ts'
import type { PeerRpc, RoundTrips } from '../rpc.ts'
import type { RpcResult } from '../wire/messages.ts'
import { areSectionsDeclined } from '../wire/program-head.ts'
import type { CommandCallback, CommandResult } from './command-result.ts'
import { isBlindWrite } from './derive.ts'
import type { Counters, LocalExecution } from './local-execution.ts'
import { attemptTimeoutMs, type PendingCommand, type WaitingCommands } from './waiting.ts'

const retryAfterMs = 1_000
/**
 * While this node takes over a ring token, it forwards commands to the previous coordinator, one at a time per client
 * and key. If more than this many are queued, it is faster to wait for the takeover.
 */
const behindMax = 8
/** While peers are replying late, the extra wait for the reply to a forwarded write grows by at most this factor. */
const replyMarginFactor = 8
/** How often a write checks whether its receiver has crashed. The crash itself can break the first check's connection. */
export const crashChecksMax = 2
/** The error codes of a node that is not yet ready to serve a token. A forwarded command that gets one is retried. */
const transientCodes = new Set<ErrorCode>(['RINGHOLD_WRONG_OWNER', 'RINGHOLD_NOT_READY', 'RINGHOLD_RING_UNSETTLED'])

export interface RoutingOptions {
  readonly context: ReplicationContext
  readonly rpc: PeerRpc
  readonly peers: PeerStates
  readonly completeness: Completeness
  readonly ownership: Ownership
  readonly claims: Pick<Claims, 'holderOf' | 'sendQueuedNow'>
  readonly sync: Pick<TokenSync, 'fetchKey'>
  readonly waiting: WaitingCommands
  readonly execution: LocalExecution
  readonly failovers: Failover
  readonly permits: Pick<Permits, 'isFenced'>
  readonly deadSearch: Pick<DeadSearch, 'isRunning'>
  readonly replicaReads: Pick<ReplicaReads, 'hasPermit'>
  readonly hedges: HedgedForwards
  /** Forwards a command to its coordinator in a batch (forward-batches.ts). Returns false if it must travel alone. */
  readonly batch: (pending: PendingCommand) => boolean
  readonly counters: Counters
  readonly readiness: (now: number) => Readiness
}

/** The receiver of a forwarded command, and when the command was sent. */
interface Forward {
  readonly owner: string
  readonly sentAt: number
}

export class Routing {
  readonly #options: RoutingOptions
  readonly #context: ReplicationContext
  readonly #peers: PeerStates

  constructor(options: RoutingOptions) {
    this.#options = options
    this.#context = options.context
    this.#peers = options.peers
  }

  /**
   * Starts routing a command. Returns its result if that is known immediately, or undefined if its callback will
   * receive it later. Throws if the command is refused. `refusal` is the error of an attempt that has just failed here.
   */
  start(pending: PendingCommand, refusal?: unknown): CommandResult | undefined {
    const { waiting } = this.#options
    if (waiting.order.blockingQueue(pending.command, pending.origin) !== undefined) {
      pending.done.waitsFor?.('earlier-command', pending.command)
      pending.waitReason = 'an earlier command from the same client on this key is still waiting'
      waiting.admit(pending)
      return undefined
    }
    try {
      if (refusal !== undefined) throw refusal
      const result = this.#route(pending)
      if (result !== undefined) waiting.dismiss(pending)
      return result
    } catch (error) {
      if (error instanceof RingholdError && this.#retryAfter(pending, error)) return undefined
      waiting.dismiss(pending)
      throw error instanceof RingholdError ? reportedError(pending, error) : error
    }
  }

  #route(pending: PendingCommand): CommandResult | undefined {
    const { ownership, readiness, execution } = this.#options
    const { self, ring, now } = this.#context
    const { token, origin } = pending
    const owners = ring.owners(token)
    const decision = decide({ self, readiness: readiness(now), origin, state: ownership.state(token), owners })
    if (decision.type === 'refuse') throw this.#refusal(decision)
    // Start again from the first owner, because a node that was unreachable may have restarted and taken the token.
    if (decision.type !== 'forward') pending.rank = 0
    if (decision.type === 'execute' && this.#options.permits.isFenced(token)) {
      pending.done.waitsFor?.('event-loop', pending.command)
      pending.waitReason = 'the node has stalled, and is asking its replicas whether they have taken over'
      this.#options.waiting.park(pending)
      return undefined
    }
    if (decision.type === 'execute' && this.#options.deadSearch.isRunning) {
      pending.done.waitsFor?.('ring-change', pending.command)
      pending.waitReason = 'the node is isolated, and is contacting the members that it has declared dead'
      this.#options.waiting.park(pending)
      return undefined
    }
    if (decision.type === 'execute')
      return this.#fetch(pending) ? execution.run(pending, this.#callbackOf(pending)) : undefined
    pending.isFetched = false
    if (decision.type === 'forward') return this.#forward(pending, owners)
    this.#awaitClaim(pending)
    return undefined
  }

  /**
   * Handles a command for a ring token that this node is still taking over. The command goes to the previous
   * coordinator, or waits until the takeover completes. A command that another node forwarded here always waits.
   */
  #awaitClaim(pending: PendingCommand): void {
    const { claims, waiting } = this.#options
    const { token, origin } = pending
    const isForwarded = origin === 'forwarded' || origin === 'failover'
    const isCrowded = (pending.queue?.behind.length ?? 0) > behindMax
    const holder = isForwarded || isCrowded || pending.isSentToPreviousHolder ? undefined : claims.holderOf(token)
    if (holder !== undefined && !this.#peers.cannotReach(holder)) {
      pending.isSentToPreviousHolder = true
      this.#sendTo(pending, holder)
      return
    }
    claims.sendQueuedNow(token)
    pending.done.waitsFor?.('ring-change', pending.command)
    pending.waitReason = "the node is still claiming the key's ring token"
    waiting.park(pending)
  }

  /** Routes a waiting command again, and delivers any result or error to its callback. */
  resume(pending: PendingCommand): void {
    const { waiting } = this.#options
    const { earlyResult } = pending
    if (earlyResult !== undefined) {
      pending.earlyResult = undefined
      this.forwardCompleted(pending, earlyResult, earlyResult.result)
      return
    }
    if (isAnsweredByHedge(pending)) return
    try {
      if (pending.dueAt <= this.#context.now || pending.command.caller?.destroyed) throw waiting.timeoutError(pending)
      releaseKey(pending)
      const result = this.#route(pending)
      if (result !== undefined) this.#succeed(pending, result)
    } catch (error) {
      if (!(error instanceof RingholdError)) throw error
      this.#fail(pending, error)
    }
  }

  /** Returns the callback for a local execution. A write in doubt can be retried even if it fails after replication. */
  #callbackOf(pending: PendingCommand): CommandCallback {
    if (pending.command.retryMs === 0 || pending.command.reserved === 0) return pending.done
    return { succeed: (result) => this.#succeed(pending, result), fail: (error) => this.#fail(pending, error) }
  }

  #succeed(pending: PendingCommand, result: CommandResult): void {
    const { condition, receiver } = pending.command
    const mayConflictWithItself = condition !== undefined && (receiver !== 'ended' || condition.type === 'lease')
    const isUnknown =
      pending.mayBeExecuted &&
      ((mayConflictWithItself && isConflict(result.outcome)) ||
        (receiver !== 'ended' && areSectionsDeclined(pending.command, result.outcome)))
    if (isUnknown && this.#checkForCrash(pending)) return
    this.#options.waiting.dismiss(pending)
    // The Redis port submits the same command again if it was late.
    releaseKey(pending)
    if (isUnknown) {
      const detail = 'the reply to a conditional write was lost, and the key has changed since'
      pending.done.fail(new RingholdError('RINGHOLD_OWNER_TIMEOUT', { detail }))
    } else pending.done.succeed(result)
  }

  /** Handles the error of an attempt, which the node `by` has reported. */
  #fail(pending: PendingCommand, error: RingholdError, by?: string): void {
    if (this.#retryAfter(pending, error, by)) return
    if (error.retryable) this.#options.waiting.failQueuedBehind(pending)
    this.#options.waiting.dismiss(pending)
    pending.done.fail(reportedError(pending, error))
  }

  /** Schedules another attempt after an error, if that is safe and `retryMs` has not passed. Returns whether it did. */
  #retryAfter(pending: PendingCommand, error: RingholdError, by = this.#context.self): boolean {
    const { command } = pending
    const isUndecided = error.code === 'RINGHOLD_OWNER_TIMEOUT' && error.facts.node === by
    if (isUndecided && this.#checkForCrash(pending)) return true
    if (!error.retryable || pending.retryUntil <= this.#context.now || command.caller?.destroyed) return false
    if (command.isWrite && error.executed === 'unknown' && command.reserved === 0) return false
    // A coordinator that cannot tell the outcome gets one more attempt, because it may only have been paused.
    if (isUndecided) {
      if (pending.wasOutcomeUnknown) return false
      pending.wasOutcomeUnknown = true
    }
    if (transientCodes.has(error.code)) pending.done.waitsFor?.('ring-change', command)
    pending.timeoutCode = error.code
    pending.waitReason = error.facts.detail ?? `${by} replied with ${error.code}`
    pending.isFetched = false
    pending.rank = 0
    this.#options.waiting.delay(pending)
    return true
  }

  /**
   * Checks whether the process that has received a write in doubt has ended, and then retries the write. Returns false,
   * and does neither, if that cannot help. Silence proves nothing, but a refused connection or a new process does.
   */
  #checkForCrash(pending: PendingCommand): boolean {
    const { command } = pending
    const { receiver } = command
    const timeoutMs = Math.min(this.#context.settings.suspectTimeoutMs, pending.dueAt - this.#context.now)
    if (typeof receiver !== 'object' || timeoutMs <= 0 || !this.#retriesFor(pending)) return false
    if (++receiver.checks > crashChecksMax) return false
    const { member, instance } = receiver
    const onResult = ({ type }: RpcResult) => {
      if (type === 'refused' || this.#peers.processOf(member) !== instance) command.receiver = 'ended'
      this.#retry(pending)
    }
    pending.isFetched = false
    this.#options.rpc.request(member, { type: 'apply', records: nowhere }, onResult, timeoutMs)
    return true
  }

  /** Returns whether a forwarded write may have no client that can retry it, as with Redis and plain HTTP. */
  #retriesFor({ command, origin }: PendingCommand): boolean {
    return command.type !== 'lease' && (origin === 'failover' || this.#context.isForwardingClient(command.client))
  }

  /**
   * Returns whether a write in doubt is left to its client to retry. A conditional write is, if the client can retry: a
   * node that has no record of the first attempt could report a conflict with that attempt.
   */
  #isUnsafeToRepeat(pending: PendingCommand): boolean {
    return pending.command.condition !== undefined && !this.#retriesFor(pending)
  }

  /**
   * Marks a forwarded command as possibly executed. Its retries then carry the version that was reserved for the first
   * attempt, so that a second execution cannot overwrite later writes.
   */
  #markInDoubt(pending: PendingCommand, { owner: member, sentAt }: Forward): void {
    const { command } = pending
    pending.mayBeExecuted = true
    if (!command.isWrite) return
    const { receiver, inDoubtSince } = command
    const instance = this.#peers.processOf(member)
    if (inDoubtSince === undefined || receiver === 'ended') command.receiver = { member, instance, checks: 0 }
    else if (receiver?.instance !== instance) command.receiver = undefined
    command.inDoubtSince ??= sentAt
    pending.command.reserved ||= pending.reserved
  }

  /**
   * Returns whether the local copy of the command's key is up to date. If not, fetches the key from peers and resumes
   * the command afterwards.
   */
  #fetch(pending: PendingCommand): boolean {
    const { sync, waiting } = this.#options
    if (pending.isFetched || !this.#options.completeness.isSyncing(pending.token)) return true
    waiting.admit(pending)
    const { token, command } = pending
    pending.done.waitsFor?.('ring-change', pending.command)
    let isReturned = false
    let isDone = false
    sync.fetchKey({ token, cache: command.cache, key: command.key }, (isFetched) => {
      isDone = true
      // An unconditional write can proceed even if the fetch failed, because its new version beats any existing one.
      // That does not hold for a retry, which reuses the version of its first attempt.
      pending.isFetched = isFetched || (isBlindWrite(command) && command.reserved === 0)
      if (isReturned && pending.isFetched) this.resume(pending)
      else if (isReturned) this.#retry(pending)
    })
    isReturned = true
    if (!pending.isFetched) pending.waitReason = "the entries of the key's ring token are still being transferred"
    if (isDone && !pending.isFetched) waiting.backOff(pending)
    return pending.isFetched
  }

  #forward(pending: PendingCommand, owners: readonly string[]): CommandResult | undefined {
    const { failovers, hedges } = this.#options
    const { self, ring, now } = this.#context
    if (pending.rankedUnder !== ring.checksum) {
      pending.rankedUnder = ring.checksum
      pending.rank = 0
    }
    const coordinator = owners[0] as string
    pending.done.waitsFor?.('node', pending.command, coordinator)
    if (pending.rank === 0) pending.firstTriedAt = now
    // Probe the coordinator if it seems to be down. A ring-aware client or a peer sends a command to this replica only
    // when it cannot reach the coordinator, which counts as a report.
    const isUnresponsive = this.#peers.stateOf(coordinator) === 'unresponsive'
    if (pending.origin !== 'plain' || isUnresponsive) this.#peers.probe(coordinator, !isUnresponsive)
    if (!pending.command.isWrite && hedges.tryFirst(pending, coordinator, () => this.resume(pending))) return undefined
    for (let rank = pending.rank; rank < owners.length; rank++) {
      const owner = owners[rank] as string
      if (owner === self) {
        const isGone = (before: string): boolean =>
          this.#peers.hasStopped(before) && !this.#peers.hasContactSince(before, pending.firstTriedAt)
        if (owners.slice(0, rank).every(isGone) && failovers.mayFailOver(pending.token)) return this.#failOver(pending)
        break
      }
      if (this.#peers.isAway(owner) || this.#peers.cannotReach(owner)) continue
      if (rank === 0 && this.#mayFailOverQuickly(pending.token, owners)) continue
      pending.rank = rank
      if (rank > 0 || !this.#options.batch(pending)) this.#sendTo(pending, owner)
      return undefined
    }
    pending.rank = 0
    pending.timeoutCode = 'RINGHOLD_OWNER_UNREACHABLE'
    pending.waitReason = 'no owner of the key is reachable'
    this.#options.waiting.backOff(pending)
    return undefined
  }

  /**
   * Returns whether a command may skip an unresponsive coordinator that gossip does not suspect yet. If this node is
   * the first replica, the coordinator must have confirmed earlier that it is in sync (see hedging/permits.ts).
   */
  #mayFailOverQuickly(token: number, [coordinator = '', replica]: readonly string[]): boolean {
    if (replica === undefined || this.#peers.stateOf(coordinator) !== 'unresponsive') return false
    return replica !== this.#context.self || this.#options.replicaReads.hasPermit(token)
  }

  /** Takes over a token provisionally, because all owners ranked before this node are unreachable. */
  #failOver(pending: PendingCommand): CommandResult | undefined {
    const { ownership } = this.#options
    const coordinator = this.#context.ring.coordinator(pending.token)
    if (ownership.count('provisional') === 0)
      this.#context.log('info', 'failing over ring tokens of an unreachable coordinator', { coordinator })
    ownership.set(pending.token, 'provisional')
    return this.#route(pending)
  }

  #sendTo(pending: PendingCommand, owner: string): void {
    const { waiting, counters } = this.#options
    const { now, settings } = this.#context
    waiting.admit(pending)
    pending.done.waitsFor?.('node', pending.command, owner)
    counters.forwarded++
    const { command, rank, origin } = pending
    const isSuspect = this.#peers.isSuspect(owner)
    const leftMs = Math.max(
      1,
      Math.min(pending.dueAt - now, attemptTimeoutMs(command, this.#context, this.#options.rpc.roundTrips)),
    )
    const timeoutMs = isSuspect ? Math.min(leftMs, settings.suspectTimeoutMs) : this.#replyTimeoutMs(pending, leftMs)
    // Set the failover flag when the command skips an unreachable coordinator. The flag allows the receiver to forward
    // the command once more, so a command that arrived with the flag must not get it again.
    const failover = rank > 0 && origin !== 'failover'
    if (command.isWrite) this.#prepareWrite(pending, leftMs)
    const guard = command.guard && { version: command.guard.version, leftMs: Math.max(0, command.guard.lateAt - now) }
    const doubt = command.inDoubtSince !== undefined && {
      inDoubtMs: Math.max(1, Math.ceil(now - command.inDoubtSince)),
      ...(command.receiver === 'ended' && { isOrphaned: true }),
    }
    const request = {
      type: 'command',
      command,
      ...(failover && { failover }),
      ...(guard && { guard }),
      ...doubt,
    } as const
    const onResult = (outcome: RpcResult) => this.forwardCompleted(pending, { owner, sentAt: now }, outcome)
    const onSlow = command.isWrite ? undefined : () => this.#options.hedges.slow(pending, owner)
    this.#options.rpc.send({ to: owner, request, onResult, timeoutMs, onSlow, sentAt: 0, dueAt: 0 })
  }

  /**
   * Returns the timeout of a forwarded command. `leftMs` is the time within which the owner may start it. For the write of
   * a client that does not know the ring, the timeout is longer than that, so that the reply can say whether the write was executed.
   */
  #replyTimeoutMs({ command, origin, dueAt }: PendingCommand, leftMs: number): number {
    if (origin !== 'plain' || !command.isWrite) return leftMs
    const marginMs = replyMarginMs(this.#context, this.#options.rpc.roundTrips)
    return Math.max(leftMs, Math.min(dueAt - this.#context.now, leftMs + marginMs))
  }

  /**
   * Prepares a write for forwarding: reserves a version for its retries, and attaches an idempotency key and a
   * deadline.
   */
  #prepareWrite(pending: PendingCommand, leftMs: number): void {
    const { command } = pending
    const { clock, wallMs } = this.#context
    pending.reserved = clock.next(wallMs)
    command.leftMs = leftMs
    if (command.sequence !== 0) return
    command.client = this.#context.forwardingClient
    command.sequence = this.#context.nextForwardedSequence()
  }

  /** Records the idempotency key and the reserved version with which a write was forwarded in a batch. */
  sentInBatch(pending: PendingCommand, client: number, sequence: number, reserved: Version): void {
    pending.command.client = client
    pending.command.sequence = sequence
    pending.reserved = reserved
  }

  /** Like `forwardCompleted`, for a write that is still queued behind an earlier one of the same batch. */
  completedEarly(pending: PendingCommand, { owner, sentAt }: Forward, result: RpcResult): void {
    if (result.type === 'reply') pending.earlyResult = { owner, sentAt, result }
    else if (result.type === 'failed') this.#markInDoubt(pending, { owner, sentAt })
  }

  /** Handles the reply to a command that was forwarded to `owner` at the time `sentAt`, or the failure of the request. */
  forwardCompleted(pending: PendingCommand, { owner, sentAt }: Forward, outcome: RpcResult): void {
    if (isAnsweredByHedge(pending)) return
    if (outcome.type !== 'reply') this.#unanswered(pending, { owner, sentAt }, outcome.type)
    else if (outcome.reply.type === 'outcome') this.#succeed(pending, { outcome: outcome.reply.outcome, by: owner })
    else {
      const { reply } = outcome
      const error = reply.type === 'refused' ? reply.error : new RingholdError('RINGHOLD_INTERNAL', { node: owner })
      this.#refused(pending, { owner, sentAt }, error)
    }
  }

  #refused(pending: PendingCommand, { owner, sentAt }: Forward, error: RingholdError): void {
    const mayBeExecuted = error.executed === 'unknown'
    if (error.code === 'RINGHOLD_WRONG_OWNER') this.#context.effects.push({ type: 'suspect-ring', member: owner })
    // Retry a command that reached the owner after its deadline, if this node set that deadline on the client's behalf.
    // The next attempt gets a new one.
    const wasTooLate = error.code === 'RINGHOLD_TIMEOUT' && pending.origin === 'plain' && !mayBeExecuted
    if (!(wasTooLate || transientCodes.has(error.code)) || (mayBeExecuted && this.#isUnsafeToRepeat(pending)))
      this.#fail(pending, error, owner)
    else {
      if (mayBeExecuted) this.#markInDoubt(pending, { owner, sentAt })
      if (!wasTooLate) pending.done.waitsFor?.('ring-change', pending.command)
      pending.waitReason = `${owner} replied with ${error.code}`
      this.#retry(pending)
    }
  }

  #unanswered(pending: PendingCommand, { owner, sentAt }: Forward, type: 'refused' | 'failed'): void {
    const { now } = this.#context
    // If a message from the owner arrived after the request was sent, the owner has restarted. Only the owner's
    // previous process failed to reply.
    const isBack = this.#peers.hasContactSince(owner, sentAt)
    const isLost = type === 'failed' && (this.#isUnsafeToRepeat(pending) || pending.dueAt <= now)
    if (type === 'failed') this.#markInDoubt(pending, { owner, sentAt })
    pending.waitReason = `${owner} did not reply`
    if (isLost) {
      const detail = `${owner} did not reply to the forwarded command in time`
      this.#fail(pending, new RingholdError('RINGHOLD_OWNER_TIMEOUT', { detail, node: owner }))
    } else if (isBack || (type === 'failed' && !this.#peers.isSuspect(owner))) this.#retry(pending)
    else {
      this.#peers.forwardFailed(owner)
      if (type === 'refused' && this.#options.ownership.isOwner(pending.token)) this.#peers.probeRefusing(owner)
      pending.rank++
      this.resume(pending)
    }
  }

  #retry(pending: PendingCommand): void {
    if (isAnsweredByHedge(pending)) return
    pending.rank = 0
    try {
      this.#options.waiting.backOff(pending)
    } catch (error) {
      this.#fail(pending, error as RingholdError)
    }
  }

  #refusal({ code, detail, owner }: Decision & { type: 'refuse' }): RingholdError {
    if (owner === undefined) return new RingholdError(code, { detail, retryAfterMs })
    this.#options.counters.wrongOwner++
    return new RingholdError(code, { detail, owner, ring: this.#context.ring.checksum })
  }
}

/**
 * Returns the extra time to wait for the reply to a forwarded write, so that a write that starts just before its
 * deadline can still be replicated.
 */
export function replyMarginMs({ now, settings }: ReplicationContext, roundTrips: RoundTrips): number {
  return roundTrips.stretched(settings.replicaTimeoutMs, replyMarginFactor, now)
}

function isAnsweredByHedge({ isHedged, isAdmitted }: PendingCommand): boolean {
  return isHedged && !isAdmitted
}

/**
 * Removes the idempotency key of a Redis client's write that no attempt has executed. The next attempt gets a new one,
 * because nodes might refuse the old one as too old.
 */
function releaseKey({ command, mayBeExecuted }: PendingCommand): void {
  if (command.retryMs > 0 && !mayBeExecuted) command.client = command.sequence = 0
}

/** Returns the error for the client, which must learn if any attempt of its write may have been executed. */
function reportedError({ command, mayBeExecuted }: PendingCommand, error: RingholdError): RingholdError {
  return mayBeExecuted && command.isWrite ? withUnknownOutcome(error) : error
}

/** Returns whether a conditional write found the key in another state than it expected, and changed nothing. */
export function isConflict({ type }: Outcome): boolean {
  return type === 'condition-failed' || type === 'miss' || type === 'absent'
}
