/**
 * Tracks in-flight requests to peers and times them out on each tick. A reply that arrives after the timeout is
 * dropped.
 *
 * A request never times out before it has been sent, even if the process was paused. A timeout would free the request's
 * buffer for reuse while the request is still queued.
 *
 * A replicated write does not time out while this node may be cut off. It would be acknowledged with one copy, its reply
 * would arrive when the network returns, and the replica may have taken over without it by then.
 *
 * Nor does the first write that a replica misses fail while that replica may be answering hedged reads, if no third
 * node can tell it. The replica stops by itself within a second.
 *
 * A read of a peer's data fails if the incarnation in the reply differs from the membership view. The peer may
 * have restarted and be empty.
 */

import type { ReplicationContext, ReplicationEffect } from './context.ts'
import { OpenRequests } from './open-requests.ts'
import type { PeerStates } from './peer-states.ts'
import type { PeerReply, PeerRequest, RpcResult } from './wire/messages.ts'

/** The request types that only read a peer's data, and are therefore safe to retry. */
const dataReads: ReadonlySet<PeerRequest['type']> = new Set(['fetch', 'list', 'pull', 'missed-invalidations'])

export interface RpcCall {
  readonly to: string
  readonly request: PeerRequest
  readonly onResult: (outcome: RpcResult) => void
  readonly timeoutMs: number
  /** Called on each tick once the request has waited for `hedgeAfterMs`. */
  readonly onSlow?: (() => void) | undefined
  /** When the request was sent, and when it times out. `PeerRpc.send` sets both. */
  sentAt: number
  dueAt: number
}

/**
 * Returns the factor by which a request's timeout may grow while peers are replying late. The factor is small
 * for replicated writes, because clients wait for them. It is 1 for forwarded commands, whose callers adapt the timeout
 * themselves, and for ownership transfers ('claim'), whose timeout is already long.
 */
function timeoutFactorOf({ type }: PeerRequest): number {
  if (type === 'apply' || type === 'permit') return 2
  return type === 'command' || type === 'commands' || type === 'claim' ? 1 : 8
}

/** How many timed-out requests are remembered, so that their late replies can still be measured. */
const overdueKept = 256

/** Messages that were already on their way can arrive this long after a node has lost its network. */
const lastArrivalMs = 100

export const failed: RpcResult = { type: 'failed' }

/** What membership knows about this node's links. */
export interface LinkDoubts {
  /** Returns whether this node has heard no peer since a time, and may soon count as cut off. Default: always false. */
  readonly mayBeCutOffSince?: ((since: number) => boolean) | undefined
  /**
   * Returns whether a replica may answer hedged reads without a write of the time `since`, and cannot be told. Default:
   * always false.
   */
  readonly mayAnswerUnawares?: ((replica: string, since: number, now: number) => boolean) | undefined
}

export interface PeerRpcOptions extends LinkDoubts {
  readonly context: ReplicationContext
  readonly peers: PeerStates
}

export class PeerRpc {
  readonly roundTrips = new RoundTrips()
  readonly #context: ReplicationContext
  readonly #peers: PeerStates
  readonly #mayBeCutOffSince: (since: number) => boolean
  readonly #mayAnswerUnawares: NonNullable<LinkDoubts['mayAnswerUnawares']>
  readonly #open = new OpenRequests<RpcCall>()
  /** The send times of the most recent timed-out requests, by request id. */
  readonly #overdue = new Map<number, number>()
  #lastId = 0
  #lastSentId = 0

  constructor({ context, peers, mayBeCutOffSince = () => false, mayAnswerUnawares = () => false }: PeerRpcOptions) {
    this.#mayAnswerUnawares = mayAnswerUnawares
    this.#mayBeCutOffSince = mayBeCutOffSince
    this.#context = context
    this.#peers = peers
  }

  get size(): number {
    return this.#open.size
  }

  /** Sends a request to a peer. `onResult` is called exactly once, with 'failed' if the request times out. */
  request(to: string, request: PeerRequest, onResult: (outcome: RpcResult) => void, timeoutMs?: number): void {
    this.send({
      to,
      request,
      onResult,
      timeoutMs: timeoutMs ?? this.#context.settings.requestTimeoutMs,
      sentAt: 0,
      dueAt: 0,
    })
  }

  send(call: RpcCall): void {
    const id = ++this.#lastId
    const { now, envelope, effects } = this.#context
    const factor = timeoutFactorOf(call.request)
    call.sentAt = now
    call.dueAt = now + this.roundTrips.stretched(call.timeoutMs, factor, now)
    this.#open.add(id, call)
    effects.push({ type: 'request', id, to: call.to, envelope, request: call.request })
  }

  /**
   * Passes a request's result to its callback, unless the request is no longer in flight. `incarnation` is that of the
   * peer that replied.
   */
  complete(id: number, outcome: RpcResult, incarnation?: number): void {
    if (outcome.type !== 'reply' && this.#defersFailure(id)) return
    const call = this.#open.take(id)
    const { now } = this.#context
    if (call === undefined) {
      const sentAt = this.#overdue.get(id)
      if (sentAt !== undefined && outcome.type === 'reply') this.roundTrips.noteLate(now - sentAt, now)
      this.#overdue.delete(id)
      return
    }
    if (outcome.type === 'reply') {
      const tookMs = now - call.sentAt
      if (tookMs > call.timeoutMs) this.roundTrips.noteLate(tookMs, now)
    }
    const known = this.#peers.incarnationOf(call.to)
    const isOtherIncarnation = incarnation !== undefined && known !== undefined && incarnation !== known
    const isOutdated = outcome.type === 'reply' && outcome.reply.type === 'records' && this.#hasDroppedSince(call)
    call.onResult((isOtherIncarnation || isOutdated) && dataReads.has(call.request.type) ? failed : outcome)
  }

  /** Leaves a failed request to the timeout if its write must wait for the replica, and returns whether it did. */
  #defersFailure(id: number): boolean {
    const call = this.#open.get(id)
    if (call === undefined || !this.#awaitsReplica(call)) return false
    call.dueAt = this.#context.now
    return true
  }

  /**
   * Returns whether a replicated write must not fail yet, because its replica has yet to stop answering hedged reads.
   */
  #awaitsReplica({ to, request, sentAt }: RpcCall): boolean {
    const { now, settings } = this.#context
    if (request.type !== 'apply' || request.records.length === 0 || settings.hedgeAfterMs === 0) return false
    const since = sentAt + lastArrivalMs
    const isFirstMiss = !this.#peers.isMissingWrites(to) && !this.#peers.hasRoundTripSince(to, since)
    return isFirstMiss && this.#mayAnswerUnawares(to, since, now)
  }

  /**
   * Returns whether the reply to this request could resurrect a deleted entry. It could if an entry was deleted after
   * the request was sent, and the store has already dropped the tombstone or other record of that deletion.
   */
  #hasDroppedSince({ sentAt }: RpcCall): boolean {
    const { store, settings } = this.#context
    return store.floors.droppedUntil - settings.tombstoneGraceMs > sentAt
  }

  /** Removes and returns the queued effects. The requests among them count as sent, and may time out from now on. */
  takeEffects(): ReplicationEffect[] {
    this.#lastSentId = this.#lastId
    const { effects } = this.#context
    // After `splice`, V8 allocates the queue's memory again, so the common cases avoid it.
    if (effects.length === 0) return []
    return effects.length === 1 ? [effects.pop() as ReplicationEffect] : effects.splice(0)
  }

  /** Fails the commands that were forwarded to a member, without waiting for their timeouts. */
  abandonCommands(member: string): void {
    const isForwarded = (call: RpcCall) => call.to === member && isForward(call.request)
    for (const id of this.#open.numbers((call, id) => id <= this.#lastSentId && isForwarded(call)))
      this.#open.take(id)?.onResult(failed)
  }

  /** Fails the requests whose timeout has passed, and reports those that are slow. */
  tick(): void {
    this.#failOverdue()
    this.#reportSlow()
  }

  #reportSlow(): void {
    const { now, settings } = this.#context
    this.#peers.clearSilent()
    if (settings.hedgeAfterMs === 0) return
    const ids = this.#open.numbers(({ sentAt }) => sentAt <= now - settings.hedgeAfterMs)
    for (const call of ids.map((id) => this.#open.get(id) as RpcCall)) {
      call.onSlow?.()
      if (expectsPromptReply(call.request)) this.#peers.requestIsSlow(call.to, call.sentAt)
    }
  }

  #failOverdue(): void {
    const isDue = ({ dueAt, request, sentAt }: RpcCall): boolean =>
      dueAt <= this.#context.now && !(request.type === 'apply' && this.#mayBeCutOffSince(sentAt + lastArrivalMs))
    const due = this.#open.numbers((call, id) => id <= this.#lastSentId && isDue(call) && !this.#awaitsReplica(call))
    for (const id of due) {
      const call = this.#open.take(id)
      if (call === undefined) continue
      if (!isForward(call.request)) this.#overdue.set(id, call.sentAt)
      for (const oldest of this.#overdue.keys()) {
        if (this.#overdue.size <= overdueKept) break
        this.#overdue.delete(oldest)
      }
      call.onResult(failed)
    }
  }
}

/** Returns whether a healthy peer replies to a request at once. A lease request can wait for another client. */
function expectsPromptReply(request: PeerRequest): boolean {
  return request.type === 'command' ? request.command.type !== 'lease' : request.type === 'apply' || isForward(request)
}

/** Returns whether a peer may have held the request that has this reply, for example until a lease was free. */
export function mayBeHeld({ type }: PeerReply): boolean {
  return type === 'outcome' || type === 'answers' || type === 'refused' || type === 'released' || type === 'other-ring'
}

function isForward({ type }: PeerRequest): boolean {
  return type === 'command' || type === 'commands'
}

/** A late reply from a peer lengthens request timeouts. That increase decays exponentially with this half-life. */
const halfLifeMs = 5_000

/**
 * Estimates how long peers take to reply, so that timeouts adapt to load. With fixed timeouts, a
 * busy fleet would discard replies that are merely late and repeat the requests, which makes it busier (congestion
 * collapse).
 */
export class RoundTrips {
  #slowest = { ms: 0, at: 0 }

  /** Records a reply that arrived after its request's regular timeout. */
  noteLate(tookMs: number, now: number): void {
    if (tookMs > this.#slowestMs(now)) this.#slowest = { ms: tookMs, at: now }
  }

  /**
   * Returns the timeout to use for a peer request: `timeoutMs`, raised to at most `factor` times that value if peers
   * have recently replied late.
   */
  stretched(timeoutMs: number, factor: number, now: number): number {
    return Math.min(factor * timeoutMs, Math.max(timeoutMs, 2 * this.#slowestMs(now)))
  }

  #slowestMs(now: number): number {
    const { ms, at } = this.#slowest
    return ms === 0 ? 0 : ms * 2 ** ((at - now) / halfLifeMs)
  }
}
