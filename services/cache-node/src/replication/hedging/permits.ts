/**
 * The coordinator's side of hedged reads and quick failover. A permit lists the ring tokens of which a replica has
 * missed no write. With it, the replica may answer hedged reads of those tokens (replica-reads.ts), and may take them
 * over as soon as the coordinator is unresponsive (../peer-states.ts).
 *
 * The coordinator withdraws a permit by sending an empty one, and grants a new one later:
 *
 *      event                          until the replica replies or the request times out
 *      the replica misses a write     nothing waits, because the write is acknowledged with fewer copies
 *      the ring changes               writes that bypass the former replica are not acknowledged, and their tokens
 *                                     are not handed over
 *      the coordinator has stalled    all commands for the permit's tokens wait (fencing), because the replica may have
 *                                     taken them over; its reply says so
 */

import type { ReplicationContext } from '../context.ts'
import type { PeerStates } from '../peer-states.ts'
import type { ReplicaProgress } from '../replica-progress.ts'
import { tokensOf } from '../ring-tokens.ts'
import type { PeerRpc } from '../rpc.ts'
import { TokenSet } from '../token-set.ts'
import type { RpcResult } from '../wire/messages.ts'

/**
 * The shortest time between two permits to one replica. A permit lets the replica answer hedged reads of some ring
 * tokens. Withdrawing a permit is never delayed.
 */
const grantGapMs = 200

/**
 * The coordinator's record of one replica's permit, which lists the ring tokens whose hedged reads the replica may
 * answer.
 */
class Grant {
  /**
   * The ring tokens for which the replica may believe that it can answer hedged reads. A withdrawn token stays in this
   * set until the replica confirms the withdrawal.
   */
  readonly permitted = new TokenSet()
  /**
   * The ring tokens in the last permit for hedged reads that was sent to the replica, or undefined if that request
   * failed.
   */
  sent: TokenSet | undefined = new TokenSet()
  /** The sequence number of the last permit for hedged reads that was sent to the replica. */
  number = 0
  isInFlight = false
  /**
   * The earliest time at which the replica may be sent another permit for hedged reads, and (`renewAt`) the time at
   * which its current permit must be renewed.
   */
  nextAt = 0
  renewAt = 0
  /**
   * The value of the change counter `ReplicaProgress.permitChanges` when the replica's permit for hedged reads was last
   * computed, or -1 if the permit must be computed again.
   */
  changes = -1
}

/**
 * Ring tokens whose write acknowledgements and handovers must wait until a replica confirms that it has stopped
 * answering hedged reads for them.
 */
interface Barrier {
  readonly tokens: TokenSet
  /** Whether all commands for the tokens wait too (fencing), because the replica may have taken the tokens over. */
  readonly isFence: boolean
}

export interface PermitsOptions {
  readonly context: ReplicationContext
  readonly rpc: PeerRpc
  readonly peers: PeerStates
  readonly progress: ReplicaProgress
  /**
   * Called when this node may execute commands again after a stall, with the ring tokens that a replica took over in
   * the meantime.
   */
  readonly onFenceLifted: (takenOver: TokenSet | undefined) => void
}

export class Permits {
  readonly #options: PermitsOptions
  readonly #context: ReplicationContext
  readonly #grants = new Map<string, Grant>()
  readonly #barriers = new Set<Barrier>()
  #waiting: (() => void)[] = []
  #lastNumber = 0

  constructor(options: PermitsOptions) {
    this.#options = options
    this.#context = options.context
  }

  /** Returns whether commands for a token must wait, because a replica may have taken it over during a stall. */
  isFenced(token: number): boolean {
    if (this.#barriers.size === 0) return false
    for (const { tokens, isFence } of this.#barriers) if (isFence && tokens.has(token)) return true
    return false
  }

  /**
   * Returns whether acknowledging a write of a token, or handing the token over, must wait until a replica confirms
   * that it has stopped answering hedged reads for it.
   */
  isBlocked(token: number): boolean {
    if (this.#barriers.size === 0) return false
    for (const { tokens } of this.#barriers) if (tokens.has(token)) return true
    return false
  }

  isAnyBlocked(tokens: TokenSet): boolean {
    for (const barrier of this.#barriers) if (tokens.without(barrier.tokens).size < tokens.size) return true
    return false
  }

  /**
   * Calls `retry` when a replica next confirms the withdrawal of its permit for hedged reads, or that request fails.
   * The caller must then check again whether its token is blocked.
   */
  afterReply(retry: () => void): void {
    this.#waiting.push(retry)
  }

  /** Stops a replica from answering hedged reads, by withdrawing its permit, because it has missed a write. */
  missed(replica: string): void {
    const grant = this.#grants.get(replica)
    if (grant === undefined) return
    grant.changes = -1
    if (grant.sent !== undefined && grant.sent.size > 0) this.#withdraw(replica, grant)
  }

  /** Withdraws every replica's permit to answer hedged reads, because a permit is valid only for one ring. */
  ringChanged(): void {
    const { ring, view } = this.#context
    for (const [replica, grant] of this.#grants) {
      // Forget the permit of a replica that is leaving or was declared dead, instead of waiting for it to confirm a
      // withdrawal.
      if (this.#options.peers.isAway(replica) || view.get(replica)?.status === 'leaving') this.#grants.delete(replica)
      else if (grant.permitted.size > 0) {
        const lost = grant.permitted.without(tokensOf(ring, replica).owned)
        this.#withdraw(replica, grant, lost.size > 0 ? { tokens: lost, isFence: false } : undefined)
      } else grant.changes = -1
    }
  }

  /**
   * Blocks commands for the ring tokens that replicas may have taken over while this node was stalled, until those
   * replicas reply (fencing).
   */
  stalled(): void {
    for (const [replica, grant] of this.#grants) {
      if (grant.permitted.size > 0) this.#withdraw(replica, grant, { tokens: grant.permitted.copy(), isFence: true })
    }
  }

  /**
   * Sends at most one replica a new or renewed permit to answer hedged reads. The limit exists because computing a
   * permit takes a pass over all ring tokens.
   */
  tick(): void {
    const { now, ring, self, settings } = this.#context
    if (settings.hedgeAfterMs === 0 || ring.ownersPerToken < 2) return
    for (const { name } of ring.members) {
      if (name === self) continue
      const grant = this.#grants.get(name) ?? this.#newGrant(name)
      const isDue = grant.changes !== this.#options.progress.permitChanges || now >= grant.renewAt
      this.#context.tickBy(isDue ? grant.nextAt : grant.renewAt)
      if (!isDue || grant.isInFlight || now < grant.nextAt) continue
      const permitted = this.#options.progress.permittedTokens(name)
      const tokens = permitted ?? new TokenSet()
      const isUnchanged =
        tokens.size === 0 ? grant.permitted.size === 0 : now < grant.renewAt && isEqual(tokens, grant.sent)
      grant.changes = permitted === undefined ? -1 : this.#options.progress.permitChanges
      grant.nextAt = now + grantGapMs
      if (tokens.size === 0 || !isUnchanged) grant.renewAt = now + settings.permitMs / 2
      if (!isUnchanged) this.#send(name, grant, tokens)
      return
    }
  }

  #newGrant(replica: string): Grant {
    const grant = new Grant()
    this.#grants.set(replica, grant)
    return grant
  }

  #withdraw(replica: string, grant: Grant, barrier?: Barrier): void {
    grant.changes = -1
    if (barrier !== undefined) this.#barriers.add(barrier)
    this.#send(replica, grant, new TokenSet(), barrier)
  }

  #send(replica: string, grant: Grant, tokens: TokenSet, barrier?: Barrier): void {
    const { ring, settings } = this.#context
    const number = ++this.#lastNumber
    grant.permitted.addAll(tokens)
    grant.sent = tokens
    grant.number = number
    grant.isInFlight = true
    const incarnation = this.#options.peers.incarnationOf(replica) ?? 0
    const onResult = (result: RpcResult) => {
      if (grant.number === number) this.#completed(grant, tokens, result)
      if (barrier !== undefined) this.#lift(barrier, result)
    }
    const request = { type: 'permit', ring: ring.checksum, incarnation, number, tokens } as const
    this.#options.rpc.request(replica, request, onResult, settings.replicaTimeoutMs)
  }

  #completed(grant: Grant, tokens: TokenSet, result: RpcResult): void {
    const { now } = this.#context
    const reply = result.type === 'reply' ? result.reply : undefined
    grant.isInFlight = false
    // Only a reply shows which permit for hedged reads the replica holds. After a timeout, it may hold this permit or
    // an earlier one, so `permitted` keeps the tokens of both.
    if (reply !== undefined) grant.permitted.clear()
    if (reply?.type === 'permitted' && reply.isAccepted) grant.permitted.addAll(tokens)
    else {
      grant.changes = -1
      grant.sent = reply === undefined && tokens.size > 0 ? tokens : undefined
      grant.renewAt = now
      grant.nextAt = now + grantGapMs
    }
  }

  #lift(barrier: Barrier, result: RpcResult): void {
    this.#barriers.delete(barrier)
    const reply = result.type === 'reply' && result.reply.type === 'permitted' ? result.reply : undefined
    if (barrier.isFence) this.#options.onFenceLifted(reply?.takenOver)
    const waiting = this.#waiting
    this.#waiting = []
    for (const retry of waiting) retry()
  }
}

function isEqual(tokens: TokenSet, others: TokenSet | undefined): boolean {
  return tokens.size === others?.size && tokens.without(others).size === 0
}
