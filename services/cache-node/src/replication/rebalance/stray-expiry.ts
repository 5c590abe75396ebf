/**
 * Expires the strays that the cleanup (strays.ts) has not dropped in time. A former owner misses deletes, and the other
 * nodes remember a delete only for `tombstoneGraceMs`. An older stray could bring a deleted entry back.
 *
 *      stray ── half the grace period ──► expired: no longer offered to the owners ── coordinator has synced ──► dropped
 *
 * The other half allows for a node that learns of the ring change late, after a partition or a pause. An expired stray
 * is kept for as long as its coordinator is syncing the ring token, because it may be the only copy. That is safe,
 * because a syncing coordinator does not pull the keys that it has written or deleted.
 *
 * To ask a coordinator, this node sends it a comparison of empty digests, which leaves nothing to pull. The reply lists
 * the tokens that must be kept as `known`.
 */
import type { ReplicationContext } from '../context.ts'
import type { PeerRpc } from '../rpc.ts'
import type { TokenDigest } from '../wire/messages.ts'

/** The fraction of the tombstone grace period after which a stray expires. */
const strayAgeShare = 1 / 2
/** How often strays are checked for expiry during one tombstone grace period. */
const checksPerGrace = 60

export interface StrayExpiryOptions {
  readonly context: ReplicationContext
  readonly rpc: PeerRpc
  /** Returns the ring tokens that this node has data of, but neither owns nor coordinates. */
  readonly strayTokens: () => number[]
}

export class StrayExpiry {
  readonly #options: StrayExpiryOptions
  readonly #context: ReplicationContext
  /** For each stray ring token, the time at which it expires. */
  #expiresAt = new Map<number, number>()
  #checkAt = 0

  constructor(options: StrayExpiryOptions) {
    this.#options = options
    this.#context = options.context
  }

  isExpired(token: number): boolean {
    return (this.#expiresAt.get(token) ?? Number.POSITIVE_INFINITY) <= this.#context.now
  }

  tick(): void {
    const { now, settings, ring, isJoining } = this.#context
    if (now < this.#checkAt) return
    this.#checkAt = now + settings.tombstoneGraceMs / checksPerGrace
    const before = this.#expiresAt
    this.#expiresAt = new Map()
    const byCoordinator = new Map<string, TokenDigest[]>()
    for (const token of isJoining ? [] : this.#options.strayTokens()) {
      this.#expiresAt.set(token, before.get(token) ?? now + settings.tombstoneGraceMs * strayAgeShare)
      const coordinator = ring.coordinator(token)
      if (coordinator === undefined || !this.isExpired(token)) continue
      const digests = byCoordinator.get(coordinator) ?? []
      byCoordinator.set(coordinator, digests)
      digests.push({ token, entries: 0, low: 0, high: 0 })
    }
    for (const [coordinator, digests] of byCoordinator) this.#dropIfSynced(coordinator, digests)
  }

  #dropIfSynced(coordinator: string, digests: readonly TokenDigest[]): void {
    const context = this.#context
    const { ringChanges } = context
    this.#options.rpc.request(coordinator, { type: 'compare', digests }, (result) => {
      if (result.type !== 'reply' || result.reply.type !== 'compared' || ringChanges !== context.ringChanges) return
      const synced = new Set(digests.map(({ token }) => token))
      for (const { token } of result.reply.known) synced.delete(token)
      const tokens = this.#options.strayTokens().filter((token) => synced.has(token))
      if (tokens.length === 0) return
      context.store.drop(tokens)
      for (const token of tokens) this.#expiresAt.delete(token)
      context.log('warn', 'dropped expired entries of ring tokens that this node no longer owns', {
        tokens: tokens.length,
        coordinator,
      })
    })
  }
}

/** Returns whether a former owner's digests only ask which ring tokens it must keep. */
export function isExpiryCheck(digests: readonly TokenDigest[]): boolean {
  return digests.every(({ entries, floor }) => entries === 0 && floor === undefined)
}
