/** `SINTER`, `SUNION` and `SDIFF`, and how they merge two sets. The caller reads the keys, which may be anywhere. */
import {
  collectionTypes,
  countElements,
  FrameWriter,
  type Hit,
  hashFieldsMax,
  hashItemEnd,
  hashItemHeadBytes as headBytes,
  highestLimits,
} from '@ringhold/sdk/internal/protocol'
import type { Command } from '../command.ts'
import { CorruptCollectionError } from '../wire/collection-errors.ts'
import { copy } from '../wire/copy.ts'
import { CommandError, commandErrorOf, wrongType } from '../wire/errors.ts'
import { compareRanges } from './stored-members.ts'

/** Which members a merge keeps: those only in the result so far, those only in the next set, and those in both. */
interface Kept {
  readonly first: boolean
  readonly next: boolean
  readonly both: boolean
}

const type = collectionTypes.set
const empty = new Uint8Array(0)

const keptBy: Readonly<Record<string, Kept>> = {
  sinter: { first: false, next: false, both: true },
  sunion: { first: true, next: true, both: true },
  sdiff: { first: true, next: false, both: false },
}

export const setAlgebraCommands: readonly Command[] = [
  commandOf('sinter', 'Lists the members that all sets have.'),
  commandOf('sunion', 'Lists the members of all sets.'),
  commandOf('sdiff', 'Lists the members that only the first set has.'),
]

function commandOf(name: string, summary: string): Command {
  return { name, arity: -2, access: 'get', keys: 'all', summary }
}

/** Returns the stored bytes of a set, which are empty for a missing key. Throws for any other value. */
export function setIn(found: Pick<Hit, 'value' | 'contentType'> | undefined): Uint8Array {
  if (found === undefined) return empty
  if (found.contentType !== type.contentType) throw wrongType
  if (countElements(type, found.value) === undefined) throw commandErrorOf(new CorruptCollectionError(type))
  return found.value
}

/** Merges two stored sets as a command requires. Throws if the result is larger than any set can be. */
export function merged({ name }: Command, first: Uint8Array, next: Uint8Array): Uint8Array {
  const kept = keptBy[name] as Kept
  const writer = new FrameWriter(first.length + (kept.next ? next.length : 0))
  let count = 0
  for (let [at, nextAt] = [0, 0]; at < first.length || nextAt < next.length;) {
    const end = at < first.length ? hashItemEnd(first, at) : at
    const nextEnd = nextAt < next.length ? hashItemEnd(next, nextAt) : nextAt
    const hasBoth = end > at && nextEnd > nextAt
    const order = hasBoth
      ? compareRanges(first, at + headBytes, end, next, nextAt + headBytes, nextEnd)
      : end > at
        ? -1
        : 1
    if (order < 0 ? kept.first : order > 0 ? kept.next : kept.both) {
      count++
      if (order > 0) copy(writer, next, nextAt, nextEnd)
      else copy(writer, first, at, end)
    }
    if (order <= 0) at = end
    if (order >= 0) nextAt = nextEnd
    if (count > hashFieldsMax || writer.length > highestLimits.valueBytesMax) throw resultTooLarge()
  }
  return writer.bytes
}

function resultTooLarge(): CommandError {
  return new CommandError(
    `ERR RINGHOLD_VALUE_TOO_LARGE: the result has more than ${hashFieldsMax} members or ${highestLimits.valueBytesMax} bytes; combine fewer sets`,
  )
}
