import { tokenCount } from './hash.ts'
import type { Ring } from './ring.ts'

/** A set of ring tokens whose coordinator changes from one member to another. */
export interface Move {
  /** The previous coordinator, or undefined if the old ring had no members. */
  readonly from: string | undefined
  /** The new coordinator, or undefined if the new ring has no members. */
  readonly to: string | undefined
  /** The tokens that move, in ascending order. Never empty. */
  readonly tokens: readonly number[]
}

/**
 * Returns the tokens whose coordinator differs between two rings, grouped by old and new coordinator. The groups are
 * sorted by their first token.
 *
 *       before:  0 A   1 B   2 A   3 C          moves:  A → D  [2]
 *       after:   0 A   1 B   2 D   3 C
 */
export function moves(before: Ring, after: Ring): Move[] {
  const found: Move[] = []
  const tokensTo = new Map<string | undefined, Map<string | undefined, number[]>>()
  for (let token = 0; token < tokenCount; token++) {
    const from = before.coordinator(token)
    const to = after.coordinator(token)
    if (from === to) continue
    const tokensFrom = tokensTo.get(to) ?? new Map<string | undefined, number[]>()
    if (tokensFrom.size === 0) tokensTo.set(to, tokensFrom)
    const tokens = tokensFrom.get(from)
    if (tokens) tokens.push(token)
    else {
      const first = [token]
      tokensFrom.set(from, first)
      found.push({ from, to, tokens: first })
    }
  }
  return found
}
