import { compareMembers, type Member } from './member.ts'

/** A map from each member's name to its winning record. Treat it as immutable; `mergeViews` returns a new map. */
export type View = ReadonlyMap<string, Member>

/** Returns whichever of two records of the same member takes precedence, or the first if they are equal. */
export function winner(a: Member, b: Member): Member {
  return compareMembers(a, b) >= 0 ? a : b
}

/** Returns a new view with the winning record of every member in either view. */
export function mergeViews(a: View, b: View): View {
  const merged = new Map(a)
  for (const record of b.values()) {
    const known = merged.get(record.name)
    merged.set(record.name, known ? winner(known, record) : record)
  }
  return merged
}
