/**
 * Sorts the members that a command names, by score and then by their bytes.
 *
 * Members such as URLs share long prefixes, which an ordinary sort would read again in every comparison. This LCP merge
 * sort remembers each member's longest common prefix with its predecessor, and so reads a prefix once per member.
 */
import { type IntegerArray, integerArray } from '../wire/integer-array.ts'

/** A member that a request names, as a range of the request's bytes. */
export interface NamedMember {
  readonly from: number
  readonly to: number
  readonly score: number
}

/** Returns the members in the order in which a collection stores them. */
export function inStoredOrder(bytes: Uint8Array, members: readonly NamedMember[]): readonly NamedMember[] {
  const count = members.length
  if (count < 2) return members
  let runs = integerArray(2 * count)
  let merged = integerArray(2 * count)
  for (let at = 0; at < count; at++) {
    runs[2 * at] = at
    runs[2 * at + 1] = 0
  }
  for (let width = 1; width < count; width *= 2) {
    for (let at = 0; at < count; at += 2 * width)
      merge(bytes, members, runs, merged, 2 * at, 2 * Math.min(at + width, count), 2 * Math.min(at + 2 * width, count))
    ;[runs, merged] = [merged, runs]
  }
  return members.map((_, at) => members[runs[2 * at] as number] as NamedMember)
}

/**
 * Merges two neighbouring runs. A run has two numbers for each member: its index, and the length of the prefix that it
 * shares with the member before it. The score counts as the first symbol of that prefix.
 */
function merge(
  bytes: Uint8Array,
  members: readonly NamedMember[],
  runs: IntegerArray,
  merged: IntegerArray,
  from: number,
  middle: number,
  end: number,
): void {
  for (let at = from, left = from, right = middle; at < end; at += 2) {
    let takesLeft = left < middle
    if (takesLeft && right < end) {
      // The member that shares more with the last merged one comes first. Only a tie needs their bytes.
      const known = runs[left + 1] as number
      takesLeft = known > (runs[right + 1] as number)
      if (known === runs[right + 1]) {
        const one = members[runs[left] as number] as NamedMember
        const other = members[runs[right] as number] as NamedMember
        const shared = one.score === other.score ? 1 + sharedBytes(bytes, one, other, Math.max(0, known - 1)) : 0
        takesLeft = symbolAt(bytes, one, shared) <= symbolAt(bytes, other, shared)
        runs[(takesLeft ? right : left) + 1] = shared
      }
    }
    const taken = takesLeft ? left : right
    merged[at] = runs[taken] as number
    merged[at + 1] = runs[taken + 1] as number
    if (takesLeft) left += 2
    else right += 2
  }
}

/** Returns the length of the common prefix of two members, which is at least `known`. */
function sharedBytes(bytes: Uint8Array, one: NamedMember, other: NamedMember, known: number): number {
  const shift = other.from - one.from
  const end = Math.min(one.to, other.to - shift)
  let at = one.from + known
  while (at < end && bytes[at] === bytes[at + shift]) at++
  return at - one.from
}

/** Returns a member's score for position 0, and then its bytes, followed by -1. */
function symbolAt(bytes: Uint8Array, { from, to, score }: NamedMember, position: number): number {
  if (position === 0) return score
  return from + position > to ? -1 : (bytes[from + position - 1] as number)
}
