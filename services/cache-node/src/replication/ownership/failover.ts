/**
 * Tracks the ring tokens for which this replica may fail over, that is, act as the coordinator while the real one is
 * unreachable.
 *
 * A replica may do so only after the coordinator has announced that it has acquired the token. The previous coordinator
 * has then released the token, and this replica has been sent all writes since. Without the announcement another node
 * may still be serving the token: the coordinator may not have taken ownership yet, or may have died before this node
 * became a replica.
 *
 * The peer requests 'compare' and 'verify' count as announcements too, because they name only tokens that their sender
 * currently coordinates.
 */
import type { Ring } from '@ringhold/sdk/ring'
import type { ReplicationContext } from '../context.ts'
import { tokensOf } from '../ring-tokens.ts'
import { TokenSet } from '../token-set.ts'

export class Failover {
  readonly #context: ReplicationContext
  /**
   * The ring tokens that this node replicates and whose coordinator has announced that it has taken ownership of them.
   */
  #announced = new TokenSet()
  #ring: Ring | undefined

  constructor(context: ReplicationContext) {
    this.#context = context
  }

  /**
   * Records a member's announcement that it coordinates the given ring tokens, which allows this replica to take them
   * over if that member becomes unreachable.
   */
  announced(tokens: TokenSet, member: string): void {
    const { ring, self } = this.#context
    this.#announced.addAll(tokens.within(tokensOf(ring, member).coordinated).within(tokensOf(ring, self).owned))
  }

  /**
   * Withdraws this node's permission to fail over for ring tokens that have a new coordinator or that this node no
   * longer replicates.
   */
  ringChanged(): void {
    const { ring, self } = this.#context
    const before = this.#ring ?? ring
    this.#ring = ring
    if (ring === before) return
    const unmoved = new TokenSet()
    for (const { name } of ring.members)
      unmoved.addAll(tokensOf(ring, name).coordinated.within(tokensOf(before, name).coordinated))
    this.#announced = this.#announced.within(unmoved).within(tokensOf(ring, self).owned)
  }

  /** Returns whether this node may take over a token from its unreachable coordinator. */
  mayFailOver(token: number): boolean {
    return this.#announced.has(token)
  }
}
