/**
 * Answers "Is my copy of this ring token complete?". No other file changes the answer.
 *
 *      partial        The copy may lack any entry. A new replica starts here.
 *      was-complete   The copy has missed no write up to some version, called its ceiling, but may lack later writes.
 *                     This is the normal state of a replica.
 *      complete       This node coordinates the token and has all of its entries, so the copy misses nothing.
 *
 *                 matches the coordinator's digest                 sync ends, or failover
 *      partial ───────────────────────────────────► was-complete ─────────────────────────► complete
 *         ▲ │                                         │      ▲─────── stops coordinating ─────┘ ▲
 *         └─┼───────────── entries dropped ───────────┘                                         │
 *           └──────────────────────────────── sync ends, or failover ───────────────────────────┘
 *
 * A token is also syncing from the moment this node claims it until its entries have been pulled (rebalance/sync.ts).
 * Meanwhile, a command must first fetch its key from the peers.
 *
 * The ceiling limits the token's version floor (store/version-floors.ts), so the store holds that number. It resets the
 * number when it drops the token.
 */
import type { Version } from '@ringhold/sdk/internal/protocol'
import type { Ring } from '@ringhold/sdk/ring'
import type { KeyFilter, VersionFloors } from '../store/version-floors.ts'
import type { ReplicationContext } from './context.ts'
import type { EmptyTakeovers } from './empty-takeovers.ts'
import type { PeerStates } from './peer-states.ts'
import { tokensOf } from './ring-tokens.ts'
import { TokenSet } from './token-set.ts'

export type CopyState = 'partial' | 'was-complete' | 'complete'

const unlimited = Number.POSITIVE_INFINITY

export interface CompletenessOptions {
  readonly context: ReplicationContext
  readonly peers: PeerStates
  readonly emptyTakeovers: EmptyTakeovers
}

export class Completeness {
  readonly #context: ReplicationContext
  readonly #peers: PeerStates
  readonly #floors: VersionFloors
  readonly #emptyTakeovers: EmptyTakeovers
  readonly #syncing = new TokenSet()
  /** The tokens that this node is about to take over with a partial copy, because their coordinator has crashed. */
  readonly #orphans = new TokenSet()
  /** The tokens whose ceiling comes from a match with the coordinator, which therefore knows all deletes below it. */
  readonly #matched = new TokenSet()

  constructor({ context, peers, emptyTakeovers }: CompletenessOptions) {
    this.#context = context
    this.#peers = peers
    this.#emptyTakeovers = emptyTakeovers
    this.#floors = context.store.floors
  }

  stateOf(token: number): CopyState {
    const ceiling = this.#floors.ceiling(token)
    return ceiling === 0 ? 'partial' : ceiling === unlimited ? 'complete' : 'was-complete'
  }

  /**
   * Returns whether this node has become a ring token's coordinator, but is still copying its entries from peers. Every
   * command calls this method.
   */
  isSyncing(token: number): boolean {
    return this.#syncing.size > 0 && this.#syncing.has(token)
  }

  get syncingTokens(): number {
    return this.#syncing.size
  }

  /** Records that this node has all entries of a ring token now, but may miss later writes. */
  markCompleteNow(token: number): void {
    this.#matched.delete(token)
    this.#floors.setCeiling(token, Math.max(1, this.#floors.lastDeletion(token)))
  }

  /** Records that this node's copy of a ring token has missed no write up to at least this version. */
  markCompleteUpTo(token: number, version: Version): void {
    this.#matched.delete(token)
    this.#floors.raiseCeiling(token, version)
  }

  /** Records that this replica has the same entries of a ring token as its coordinator. */
  matchedCoordinator(token: number): void {
    this.markCompleteNow(token)
    this.#matched.add(token)
  }

  /**
   * Records that this replica has evicted an entry on its own, and lowers the ceiling to that entry's version.
   * Otherwise the version floor would make the coordinator delete the entry too. The ceiling stays unchanged if the
   * floor may represent deletes that another node has missed.
   */
  replicaEvicted(token: number, version: Version): void {
    if (!this.#matched.has(token) || this.stateOf(token) !== 'was-complete') return
    if (version < this.#floors.ceiling(token) && !this.#peers.isMerging && !this.#peers.isAnyAbsent)
      this.#floors.setCeiling(token, version)
  }

  /** Records a failover to this node. Its copy then counts as complete, because no better copy is reachable. */
  failedOver(token: number): void {
    if (this.stateOf(token) === 'partial') this.#emptyTakeovers.add(token)
    this.startedWithoutPeers(token)
    this.#floors.setCeiling(token, unlimited)
  }

  /** Records that another node may execute the token's writes from now on. */
  mayMissWrites(token: number): void {
    if (this.stateOf(token) === 'complete') this.markCompleteNow(token)
  }

  /** Records that this node begins to coordinate a token without pulling its entries from any peer. */
  startedWithoutPeers(token: number): void {
    if (this.stateOf(token) !== 'partial') return
    this.#floors.startEmpty(token)
    if (this.#peers.isAnyAbsent) this.#emptyTakeovers.add(token)
  }

  syncStarted(token: number): void {
    this.#syncing.add(token)
  }

  /**
   * Records that the peer from which a ring token was being copied is gone. The remaining peers may have missed
   * deletes, so this node now rejects entries that it lacks and that are older than its last dropped tombstone. That
   * keeps deleted entries out, but also loses old live entries that have not been copied yet.
   */
  syncSourceLost(token: number): void {
    this.markCompleteUpTo(token, this.#floors.dropped(token))
  }

  syncFinished(token: number, isCoordinator: boolean): void {
    this.#syncing.delete(token)
    if (isCoordinator) this.#floors.setCeiling(token, unlimited)
  }

  /**
   * Records that this node has stopped copying a ring token before it had all entries. `startedAt` is the hybrid
   * logical clock when the copying began. If a tombstone written since then has already been dropped, the copy is
   * treated as complete, so that peers cannot bring the deleted entry back. That applies only to the keys that commands
   * have used since then, which `usedKeys` returns. Any other key may be absent because it was not yet copied.
   */
  syncAbandoned(token: number, startedAt: Version, usedKeys: () => KeyFilter): void {
    if (this.#floors.dropped(token) > startedAt) {
      const before = this.#floors.ceiling(token)
      this.markCompleteNow(token)
      this.#floors.narrowCeiling(token, usedKeys(), before)
    }
    this.#syncing.delete(token)
  }

  /** Records that this node has dropped some entries of a token that still exist on other nodes. */
  entriesDropped(token: number): void {
    this.#floors.keepDropped(token)
    this.#floors.setCeiling(token, 0)
  }

  storeCleared(): void {
    this.#syncing.clear()
  }

  /**
   * Marks this replica's copies of ring tokens as complete up to now, if their coordinator has crashed or a partition
   * has healed. The replica can then reject deleted entries that peers still hold, which is normally the coordinator's
   * job.
   */
  viewChanged(previousRing: Ring, hasMemberReturned: boolean): void {
    const { members, table, ownersPerToken } = previousRing
    const { ring, self } = this.#context
    this.#forgetFormerCopies(tokensOf(ring, self).owned.without(tokensOf(previousRing, self).owned))
    const own = members.findIndex(({ name }) => name === self)
    const hasCrashed = members.map(({ name }) => this.#peers.hasCrashed(name))
    if (own < 0 || (!hasMemberReturned && !hasCrashed.includes(true))) return
    for (let at = table.indexOf(own); at >= 0; at = table.indexOf(own, at + 1)) {
      const rank = at % ownersPerToken
      const token = (at - rank) / ownersPerToken
      const state = this.stateOf(token)
      if (rank === 0 || state === 'complete') continue
      const isOrphaned = hasCrashed[table[at - rank] as number] === true
      if (state === 'was-complete') {
        if (isOrphaned || hasMemberReturned) this.markCompleteNow(token)
      } else if (isOrphaned && ring.coordinator(token) === self) {
        this.startedWithoutPeers(token)
        this.markCompleteNow(token)
        this.#orphans.add(token)
      }
    }
  }

  /**
   * Marks newly owned ring tokens as partial if this node holds nothing of them. A former copy that was empty, as at
   * startup, has left no entries to drop, and would otherwise still count as complete.
   */
  #forgetFormerCopies(tokens: TokenSet): void {
    for (const token of tokens) {
      const isEmpty = this.#context.store.count(token) === 0 && this.#floors.dropped(token) === 0
      if (isEmpty && this.stateOf(token) === 'was-complete') this.#floors.setCeiling(token, 0)
    }
  }

  /**
   * Returns whether this node had only part of a ring token's entries when the token's coordinator crashed, and clears
   * that flag.
   */
  takeOrphan(token: number): boolean {
    return this.#orphans.delete(token)
  }
}
