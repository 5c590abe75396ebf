/**
 * `SINTER`, `SUNION` and `SDIFF`. The keys have different owners, so the client's node reads them one after another, and
 * merges each set into the result. Like `MGET`, these commands are atomic for each key, but not as a whole.
 */
import { setImmediate as nextIteration } from 'node:timers/promises'
import {
  collectionTypes,
  countElements,
  FrameWriter,
  freshOf,
  type Hit,
  hashFieldsMax,
  hashItemEnd,
  hashItemHeadBytes as headBytes,
  highestLimits,
  type Miss,
} from '@ringhold/sdk/protocol'
import { valueBytesMaxOf } from '../../config/caches.ts'
import { sliceMs } from '../../net/time-slice.ts'
import type { Key } from '../execution/key.ts'
import type { Barrier, Sequence } from '../execution/steps.ts'
import { copy } from '../wire/copy.ts'
import { CommandError, wrongType } from '../wire/errors.ts'
import { Raw } from '../wire/reply.ts'
import { latin1Of, type Request } from '../wire/request.ts'
import { Slices } from '../wire/slices.ts'
import { BuiltReply, chunkBytes } from './built-reply.ts'
import type { Call, Command } from './command.ts'
import { withMember } from './group.ts'
import { outcomeOnKey } from './group-access.ts'
import type { KeyState } from './key-state.ts'
import { corrupt, namedWork } from './stored-collection.ts'
import { compareRanges } from './stored-members.ts'

/** Which members a merge keeps: those only in the result so far, those only in the next set, and those in both. */
interface Kept {
  readonly first: boolean
  readonly next: boolean
  readonly both: boolean
}

const type = collectionTypes.set
const empty = new Uint8Array(0)
const advice = 'combine fewer sets'

const keptBy: Readonly<Record<string, Kept>> = {
  sinter: { first: false, next: false, both: true },
  sunion: { first: true, next: true, both: true },
  sdiff: { first: true, next: false, both: false },
}
/** The estimated CPU cost of merging one byte, in nanoseconds. */
const byteWork = 4

export const setAlgebraCommands: readonly Command[] = [
  commandOf('sinter', 'Lists the members that all sets have.'),
  commandOf('sunion', 'Lists the members of all sets.'),
  commandOf('sdiff', 'Lists the members that only the first set has.'),
]

function commandOf(name: string, summary: string): Command {
  return { name, arity: -2, access: 'get', keys: 'all', summary, run: (call) => combine(call, keptBy[name] as Kept) }
}

/** Runs one of the commands atomically at the coordinator, if all of its keys are in the group that `state` holds. */
export function combineInGroup(state: KeyState, request: Request): Slices {
  const kept = keptBy[request.text(0).toLowerCase()] as Kept
  let result: Uint8Array = empty
  for (let index = 1; index < request.count; index++) {
    const next = withMember(state, request.borrow(index), () => setIn(state.read()))
    state.work += byteWork * (result.length + next.length)
    result = index === 1 ? next : merged(result, next, kept)
  }
  const reply = new Slices(result, countElements(type, result) ?? 0, 'set')
  for (let at = 0; at < result.length; at = hashItemEnd(result, at)) reply.add(at + headBytes, hashItemEnd(result, at))
  state.work += namedWork * reply.length
  return reply
}

function combine(call: Call, kept: Kept): Sequence {
  const { client, request } = call
  const { backend, protocol } = client
  const reply = new BuiltReply(client, advice)
  return reply.steps(async (step) => {
    let result: Uint8Array = empty
    let sliceEndsAt = backend.now() + sliceMs
    for (let index = 1; index < request.count; index++) {
      // The size of the next set is unknown until it has been read. The merge copies both.
      await reply.reserve(2 * (result.length + valueBytesMaxOf(backend.caches, call.cache)))
      const next = await read(step, call.key(index))
      result = index === 1 ? next : merged(result, next, kept)
      if (backend.now() < sliceEndsAt) continue
      await nextIteration()
      sliceEndsAt = backend.now() + sliceMs
    }
    return new Raw(`${protocol === 3 ? '~' : '*'}${addMembers(reply, result)}\r\n`)
  })
}

/** Returns the stored bytes of a set, which are empty for a missing key. */
async function read(step: Barrier, key: Key): Promise<Uint8Array> {
  const found = freshOf((await outcomeOnKey(step, key, key.command('get'))) as Hit | Miss)
  return setIn(found.type === 'miss' ? undefined : found)
}

function setIn(found: Pick<Hit, 'value' | 'contentType'> | undefined): Uint8Array {
  if (found === undefined) return empty
  if (found.contentType !== type.contentType) throw wrongType
  if (countElements(type, found.value) === undefined) throw corrupt(type)
  return found.value
}

/** Merges two stored sets. Throws if the result is larger than any set can be. */
function merged(first: Uint8Array, next: Uint8Array, kept: Kept): Uint8Array {
  const writer = new FrameWriter(first.length + (kept.next ? next.length : 0))
  let count = 0
  for (let [at, nextAt] = [0, 0]; at < first.length || nextAt < next.length; ) {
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
  }
  if (count <= hashFieldsMax && writer.length <= highestLimits.valueBytesMax) return writer.bytes
  throw new CommandError(
    `ERR RINGHOLD_VALUE_TOO_LARGE: the result has more than ${hashFieldsMax} members or ${highestLimits.valueBytesMax} bytes; ${advice}`,
  )
}

/** Adds the members of a stored set to a reply, and returns their number. */
function addMembers(reply: BuiltReply, set: Uint8Array): number {
  let [count, text] = [0, '']
  for (let at = 0; at < set.length; count++) {
    const member = set.subarray(at + headBytes, hashItemEnd(set, at))
    at += headBytes + member.length
    text += `$${member.length}\r\n${latin1Of(member)}\r\n`
    if (text.length < chunkBytes && at < set.length) continue
    reply.add(text)
    text = ''
  }
  return count
}
