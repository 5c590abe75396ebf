/** Runs Redis commands on the members of a group. A command whose keys are all in one group is atomic as a whole. */
import {
  collectionTypes,
  countElements,
  hashItemEnd,
  hashItemHeadBytes as headBytes,
  highestLimits,
} from '@ringhold/sdk/internal/protocol'
import type { Arguments, Command } from '../command.ts'
import type { KeyState } from '../key-state.ts'
import { applyToEachKey } from '../types/apply-to-each-key.ts'
import { merged, setIn } from '../types/set-algebra.ts'
import { namedWork } from '../types/stored-collection.ts'
import { CommandError, noSuchKey, wrongArity } from '../wire/errors.ts'
import { ok, type Reply } from '../wire/reply.ts'
import type { Request } from '../wire/request.ts'
import { Slices } from '../wire/slices.ts'
import { withMember } from './group.ts'
import { memberOperations } from './group-operations.ts'
import { hasTag } from './hash-tag.ts'

/** The commands that relate several keys to each other, and so cannot run key by key. */
const acrossKeys: ReadonlyMap<string, (state: KeyState, call: Arguments) => Reply> = new Map([
  ['rename', rename],
  ['msetnx', setIfAllAbsent],
  ['sinter', combineSets],
  ['sunion', combineSets],
  ['sdiff', combineSets],
])
/** The estimated CPU cost of merging one byte of two sets, in nanoseconds. */
const mergeWork = 4

/** Returns whether a command that needs several entries elsewhere can run on a group. */
export function runsInGroup({ name }: Command): boolean {
  return acrossKeys.has(name)
}

/** Returns the index of the first key of a command that lacks the given hash tag, or undefined if all have it. */
export function keyOutside(command: Command, request: Request, tag: Uint8Array | undefined): number | undefined {
  const step = keyStepOf(command, request)
  for (let at = 1; at < request.count; at += step) if (!hasTag(request, at, tag)) return at
  return undefined
}

/** Returns the internal operation that a request of a group's program names, if any. */
export function memberOperationOf(request: Request): Command | undefined {
  return memberOperations.find(({ name }) => request.is(0, name))
}

/** Runs one command of a group's program. An `MGET` of one key is a part of a longer one, and returns its element. */
export function applyFromProgram(state: KeyState, command: Command, request: Request): Reply {
  if (memberOperations.includes(command)) return command.apply?.(state, { command, request }) as Reply
  const reply = applyInGroup(state, command, request)
  if (!command.isList) return reply
  const values = reply as (Uint8Array | null)[]
  const bytes = values.reduce((sum, value) => sum + (value?.length ?? 0), 0)
  if (bytes <= highestLimits.valueBytesMax) return values.length === 1 ? (values[0] as Reply) : values
  throw new CommandError(
    `ERR RINGHOLD_VALUE_TOO_LARGE: the values have ${bytes} bytes, but the limit is ${highestLimits.valueBytesMax}; read fewer keys`,
  )
}

/** Runs a command whose keys are all in the group that `state` holds. */
export function applyInGroup(state: KeyState, command: Command, request: Request): Reply {
  const step = keyStepOf(command, request)
  if ((request.count - 1) % step !== 0) throw wrongArity(command.name)
  const { apply } = command
  const applyAcross = acrossKeys.get(command.name)
  if (applyAcross !== undefined) return applyAcross(state, { command, request })
  if (apply === undefined) throw new CommandError(`ERR '${command.name}' is not a command on one key`)
  return applyToEachKey(command, request, step, state, (_, call) =>
    withMember(state, call.request.borrow(1), () => apply(state, call)),
  )
}

/** Returns the distance between two keys in the arguments of a command on a group. */
export function keyStepOf({ name, keys }: Command, { count }: Request): number {
  return keys === 'all' ? 1 : keys === 'pairs' || name === 'msetnx' ? 2 : count - 1
}

function rename(state: KeyState, { request }: Arguments): Reply {
  const entry = withMember(state, request.borrow(1), () => {
    const found = state.entry
    state.delete()
    return found
  })
  if (entry === undefined) throw noSuchKey
  const { value, valueBytes, contentType, expiresAt, defaultedIn } = entry
  withMember(state, request.borrow(2), () => {
    state.entry = { value, valueBytes, contentType, expiresAt, defaultedIn, effect: 'overwrite' }
  })
  return ok
}

function setIfAllAbsent(state: KeyState, { request }: Arguments): number {
  for (let at = 1; at < request.count; at += 2)
    if (withMember(state, request.borrow(at), () => state.entry !== undefined)) return 0
  for (let at = 1; at < request.count; at += 2)
    withMember(state, request.borrow(at), () => state.replace(request.view(at + 1), undefined))
  return 1
}

function combineSets(state: KeyState, { command, request }: Arguments): Slices {
  let result: Uint8Array = new Uint8Array(0)
  for (let index = 1; index < request.count; index++) {
    const next = withMember(state, request.borrow(index), () => setIn(state.read()))
    state.work += mergeWork * (result.length + next.length)
    result = index === 1 ? next : merged(command, result, next)
  }
  const reply = new Slices(result, countElements(collectionTypes.set, result) ?? 0, 'set')
  for (let at = 0; at < result.length; at = hashItemEnd(result, at)) reply.add(at + headBytes, hashItemEnd(result, at))
  state.work += namedWork * reply.length
  return reply
}
