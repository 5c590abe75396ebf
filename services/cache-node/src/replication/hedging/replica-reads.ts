/**
 * The replica's side of hedged reads. It answers a read from its own copy if the token's coordinator has permitted that
 * (permits.ts), and declines the read otherwise.
 *
 * The withdrawal of a permit may be waiting in a socket when a read arrives through another one. The replica therefore
 * handles the requests that it has already received before it answers, and answers nothing for a while after a stall.
 * A withdrawal cannot cross a broken link, so the replica also declines if it learns of such a link in another way
 * (../../membership/reachability/missed-writes.ts).
 */

import { ReadTarget } from '../../store/store.ts'
import type { CommandResult } from '../commands/command-result.ts'
import type { Counters, LocalExecution } from '../commands/local-execution.ts'
import type { ReplicationContext } from '../context.ts'
import type { NodeCommand } from '../node-command.ts'
import type { Readiness } from '../ownership/decide.ts'
import type { Ownership } from '../ownership/ownership.ts'
import type { PeerStates } from '../peer-states.ts'
import type { EvictionNotices } from '../rebalance/evictions.ts'
import { TokenSet } from '../token-set.ts'
import type { PeerEnvelope, PeerReply, PeerRequest } from '../wire/messages.ts'

/**
 * The largest value that a replica returns to a hedged read. A larger value is slow to send from any node, so hedging
 * would gain nothing.
 */
export const hedgedValueBytesMax = 262_144
/**
 * How long a replica declines hedged reads after it has stalled. It may have missed writes, and the coordinator needs
 * time to reconnect and report that.
 */
const suspensionMs = 2_000

interface Permit {
  readonly tokens: TokenSet
  readonly number: number
  /**
   * The incarnations of the coordinator and of this node, and the count of ring changes, when this permit for hedged
   * reads arrived. The permit is invalid once one of them changes.
   */
  readonly incarnation: number
  readonly ownIncarnation: number
  readonly ringChanges: number
  readonly until: number
}

interface WaitingRead {
  readonly command: NodeCommand
  /** Called with the result, or with undefined if the replica declines. */
  readonly done: (result: CommandResult | undefined) => void
}

export interface ReplicaReadsOptions {
  readonly context: ReplicationContext
  readonly peers: PeerStates
  readonly ownership: Ownership
  readonly execution: Pick<LocalExecution, 'readCopy'>
  readonly evictions: Pick<EvictionNotices, 'hasEvictedAsReplica'>
  readonly counters: Counters
  readonly readiness: (now: number) => Readiness
}

export class ReplicaReads {
  readonly #options: ReplicaReadsOptions
  readonly #context: ReplicationContext
  readonly #permits = new Map<string, Permit>()
  /** A read target without a buffer, which finds a value's length without copying the value. */
  readonly #lengthOnly = new ReadTarget()
  /**
   * The hedged reads that wait until the peer requests already received have been handled (the 'drain' effect). `#next`
   * holds the reads that arrived later and need another such pass.
   */
  #draining: WaitingRead[] = []
  #next: WaitingRead[] = []
  #suspendedUntil = Number.NEGATIVE_INFINITY

  constructor(options: ReplicaReadsOptions) {
    this.#options = options
    this.#context = options.context
  }

  /**
   * Stores a coordinator's permit, which lists the ring tokens whose hedged reads this replica may answer, and replaces
   * the earlier one. The reply says which tokens this replica has taken over from that coordinator.
   */
  handlePermit(request: PeerRequest & { type: 'permit' }, { from, incarnation }: PeerEnvelope): PeerReply {
    const { ring, ringChanges, incarnation: ownIncarnation, now, settings } = this.#context
    const last = this.#permits.get(from)
    const isOutdated = last !== undefined && (incarnation - last.incarnation || request.number - last.number) < 0
    const isAccepted = !isOutdated && request.ring === ring.checksum && request.incarnation === ownIncarnation
    if (!isOutdated) {
      const tokens = isAccepted ? request.tokens : new TokenSet()
      const { number } = request
      this.#permits.set(from, {
        tokens,
        number,
        incarnation,
        ownIncarnation,
        ringChanges,
        until: now + settings.permitMs,
      })
    }
    const takenOver = this.#options.ownership.tokensInState('provisional')
    for (const token of [...takenOver]) if (ring.coordinator(token) !== from) takenOver.delete(token)
    return { type: 'permitted', isAccepted, takenOver }
  }

  /** Returns whether the token's coordinator currently permits this replica to answer hedged reads for it. */
  hasPermit(token: number): boolean {
    const { ring, ringChanges, incarnation, now, settings } = this.#context
    const coordinator = ring.coordinator(token) ?? ''
    const permit = this.#permits.get(coordinator)
    if (permit === undefined || settings.hedgeAfterMs === 0 || !permit.tokens.has(token)) return false
    const isSameFleet =
      permit.ringChanges === ringChanges &&
      permit.ownIncarnation === incarnation &&
      !this.#options.peers.hasRestarted(coordinator, permit.incarnation)
    return isSameFleet && now < permit.until && now >= this.#suspendedUntil
  }

  /**
   * Returns whether this node can currently answer hedged reads of a token. It cannot while it is taking ownership of
   * any tokens, because it may have been disconnected and missed invalidations.
   */
  mayAnswer(token: number): boolean {
    const { ownership, readiness, peers } = this.#options
    if (peers.cannotBeReachedBy(this.#context.ring.coordinator(token) ?? '')) return false
    return this.hasPermit(token) && !ownership.isClaiming && readiness(this.#context.now) === 'yes'
  }

  /** Starts a hedged read. `done` is called during a later call to the engine. */
  read(command: NodeCommand, done: WaitingRead['done']): void {
    this.#next.push({ command, done })
    if (this.#draining.length === 0) this.#drain()
  }

  /**
   * Answers the hedged reads that waited for earlier peer requests to be handled. If some of those requests are still
   * unhandled, `isComplete` is false and the reads are declined.
   */
  drained(isComplete: boolean): void {
    for (const { command, done } of this.#draining) done(isComplete ? this.#answer(command) : undefined)
    this.#draining = []
    if (this.#next.length > 0) this.#drain()
  }

  /** Declines all hedged reads for `suspensionMs`, because this node has stalled or has dropped its entries. */
  suspend(): void {
    this.#suspendedUntil = this.#context.now + suspensionMs
  }

  /**
   * Forgets the permits for hedged reads from coordinators that are no longer in the member list. A new node could
   * reuse such a name, and its permits would then look older than the stored one.
   */
  viewChanged(): void {
    for (const name of this.#permits.keys()) if (!this.#context.view.has(name)) this.#permits.delete(name)
  }

  #drain(): void {
    this.#draining = this.#next
    this.#next = []
    this.#context.effects.push({ type: 'drain' })
  }

  #answer(command: NodeCommand): CommandResult | undefined {
    const { store, now } = this.#context
    const { execution, evictions, counters } = this.#options
    if (!this.mayAnswer(command.token)) return undefined
    this.#lengthOnly.isWhole = command.isWhole
    const found = store.readInto(command.token, command, now, this.#lengthOnly)
    if (found === 'hit' && !command.omitsValue && this.#lengthOnly.length > hedgedValueBytesMax) return undefined
    // Decline the read instead of reporting a miss if this replica may have evicted the key, because the coordinator
    // may still hold it.
    const mayBeEvicted = found === 'evicted' || evictions.hasEvictedAsReplica
    if (found !== 'hit' && mayBeEvicted && store.version(command, now) === undefined) return undefined
    counters.replicaReads++
    return { ...execution.readCopy(command), isHedged: true }
  }
}
