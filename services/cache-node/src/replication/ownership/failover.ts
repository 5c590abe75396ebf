/**
 * Tracks the ring tokens for which this replica may fail over, that is, act as the coordinator while the real one is
 * unreachable.
 *
 * A replica may do so only after the coordinator has announced that it has acquired the token. The previous coordinator
 * has then released the token, and this replica has been sent all writes since. Without the announcement another node
 * may still be serving the token: the coordinator may not have taken ownership yet, or may have died before this node
 * became a replica.
 *
 * The peer request 'compare' counts as an announcement too, because it names only tokens that its sender currently
 * coordinates.
 */
import type { Ring } from '@ringhold/sdk/ring'
import type { ReplicationContext } from '../context.ts'
import { TokenSet } from '../token-set.ts'

export class Failover {
  readonly #context: ReplicationContext
  /**
   * The ring tokens that this node replicates and whose coordinator has announced that it has taken ownership of them.
   */
  readonly #announced = new TokenSet()
  #ring: Ring | undefined

  constructor(context: ReplicationContext) {
    this.#context = context
  }

  /**
   * Records a member's announcement that it coordinates the given ring tokens, which allows this replica to take them
   * over if that member becomes unreachable.
   */
  announced(tokens: Iterable<number>, member: string): void {
    const { ring, self } = this.#context
    const { table, ownersPerToken } = ring
    const [index, own] = [indexIn(ring, member), indexIn(ring, self)]
    if (index < 0 || own < 0) return
    for (const token of tokens) {
      const at = token * ownersPerToken
      if (table[at] !== index) continue
      for (let rank = 1; rank < ownersPerToken; rank++) if (table[at + rank] === own) this.#announced.add(token)
    }
  }

  /**
   * Withdraws this node's permission to fail over for ring tokens that have a new coordinator or that this node no
   * longer replicates.
   */
  ringChanged(): void {
    const { ring, self } = this.#context
    const before = this.#ring
    if (ring === before) return
    this.#ring = ring
    const own = indexIn(ring, self)
    const { table, ownersPerToken } = ring
    const indexNow = before?.members.map(({ name }) => indexIn(ring, name)) ?? []
    for (const token of this.#announced) {
      const at = token * ownersPerToken
      let isOwner = false
      for (let rank = 0; rank < ownersPerToken; rank++) isOwner ||= table[at + rank] === own
      if (!isOwner || table[at] !== indexNow[before?.coordinatorIndex(token) ?? -1]) this.#announced.delete(token)
    }
  }

  /** Returns whether this node may take over a token from its unreachable coordinator. */
  mayFailOver(token: number): boolean {
    return this.#announced.has(token)
  }
}

function indexIn({ members }: Ring, member: string): number {
  return members.findIndex(({ name }) => name === member)
}
