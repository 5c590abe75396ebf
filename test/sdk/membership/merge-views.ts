/** The model of merging member lists, which `MemberList` must follow. */
import { compareMembers, type Member, type View } from '#sdk/membership/member.js'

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
