/** Runs Redis commands on the members of a group. A command whose keys are all in one group is atomic as a whole. */
import { highestLimits } from '@ringhold/sdk/protocol'
import { groupsByHashTag } from '../../config/caches.ts'
import { mergedCommandsMax, operationBytes } from '../execution/operating.ts'
import { CommandError, wrongArity } from '../wire/errors.ts'
import { ok, type Reply } from '../wire/reply.ts'
import type { Request } from '../wire/request.ts'
import { applyToEachKey } from './apply-to-each-key.ts'
import { Call, type Command } from './command.ts'
import { withMember } from './group.ts'
import { memberOperations } from './group-operations.ts'
import { hashTagOf, hasTag } from './hash-tag.ts'
import type { KeyState } from './key-state.ts'
import { noSuchKey } from './rename.ts'
import { combineInGroup } from './set-algebra.ts'

/** The commands that relate several keys to each other, and so cannot run key by key. */
const acrossKeys: ReadonlyMap<string, (state: KeyState, request: Request) => Reply> = new Map([
  ['rename', rename],
  ['msetnx', setIfAllAbsent],
  ['sinter', combineInGroup],
  ['sunion', combineInGroup],
  ['sdiff', combineInGroup],
])
const wholeCommands = new Map<Command, Command>()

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

/**
 * Turns a call whose keys are all in one group into a call on its first key, so that it travels to the coordinator in one
 * piece. Returns any other call as it is, and also one that is too large for that.
 */
export function asOneCall(call: Call): Call {
  const { command, request, client, cache } = call
  if (command.keys === undefined || !groupsByHashTag(client.backend.caches, cache)) return call
  const keys = (request.count - 1) / keyStepOf(command, request)
  if (!Number.isInteger(keys) || keys > mergedCommandsMax || request.memoryBytes > operationBytes) return call
  if (keys === 1 && command.apply !== undefined) return call
  if (keyOutside(command, request, hashTagOf(request.borrow(1))) !== undefined) return call
  return new Call(wholeOf(command), request, client, cache)
}

function wholeOf(command: Command): Command {
  const { name, arity, summary } = command
  // The client's permission has been checked. From here on, `access` only tells that `RENAME` overwrites a key.
  const access = name === 'rename' ? 'set' : (command.access as NonNullable<Command['access']>)
  const whole = wholeCommands.get(command) ?? {
    ...({ name, arity, summary, access, keys: 'first' } as const),
    apply: (state, { request }) => applyInGroup(state, command, request),
  }
  wholeCommands.set(command, whole)
  return whole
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
  if (applyAcross !== undefined) return applyAcross(state, request)
  if (apply === undefined) throw new CommandError(`ERR '${command.name}' is not a command on one key`)
  return applyToEachKey(command, request, step, state, (_, call) =>
    withMember(state, call.request.borrow(1), () => apply(state, call)),
  )
}

function keyStepOf({ name, keys }: Command, { count }: Request): number {
  return keys === 'all' ? 1 : keys === 'pairs' || name === 'msetnx' ? 2 : count - 1
}

function rename(state: KeyState, request: Request): Reply {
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

function setIfAllAbsent(state: KeyState, request: Request): number {
  for (let at = 1; at < request.count; at += 2)
    if (withMember(state, request.borrow(at), () => state.entry !== undefined)) return 0
  for (let at = 1; at < request.count; at += 2)
    withMember(state, request.borrow(at), () => state.replace(request.view(at + 1), undefined))
  return 1
}
