/** The commands that a script runs with `redis.call`. They are the ordinary commands on one key, and a few without keys. */
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import type { Command } from '../command.ts'
import { Group } from '../groups/group.ts'
import { applyInGroup, keyOutside, runsInGroup } from '../groups/group-commands.ts'
import { hashTagOf, hasTag } from '../groups/hash-tag.ts'
import type { KeyState } from '../key-state.ts'
import { ScriptAbort } from '../lua/limits.ts'
import { applyToEachKey } from '../types/apply-to-each-key.ts'
import { unsupportedNames } from '../types/unsupported.ts'
import { CommandError, commandErrorOf, wrongArity } from '../wire/errors.ts'
import { type Reply, status } from '../wire/reply.ts'
import type { Request } from '../wire/request.ts'
import type { ScriptCall } from '../wire/script-call.ts'
import type { ScriptMessages } from './script-messages.ts'

const keyless: Readonly<Record<string, (request: Request, time: () => Reply) => Reply>> = {
  // The number of receivers is unknown, because messages are sent only after the script has taken effect.
  publish: () => 0,
  spublish: () => 0,
  time: (_, time) => time(),
  echo: (request) => request.view(1),
  ping: (request) => (request.count > 2 ? wrongArity('ping') : request.count === 2 ? request.view(1) : status('PONG')),
}

/** Returns the Redis command that a request names, including those that scripts cannot use. Throws if there is none. */
export type CommandOf = (request: Request) => Command

/** Returns the command that a script calls. Throws if there is none, or if scripts cannot use it. */
export function innerCommandOf(request: Request, commandOf: CommandOf, isInGroup = false): Command {
  let command: Command
  try {
    command = commandOf(request)
  } catch {
    const name = request.text(0)
    const refusal = unsupportedNames.has(name.toLowerCase()) ? name.toLowerCase() : 'script:command'
    throw new CommandError(`ERR Unknown Redis command called from script: '${name}'`, refusal)
  }
  const { name, arity, apply } = command
  if (arity > 0 ? request.count !== arity : request.count < -arity)
    throw new CommandError('ERR Wrong number of args calling Redis command from script')
  if (apply === undefined && keyless[name] === undefined && !(isInGroup && runsInGroup(command)))
    throw new CommandError(`ERR This Redis command is not allowed from script: '${name}'`, 'script:command')
  return command
}

/** Returns the reply of a keyless command, such as `TIME`, or undefined for any other command. */
export function keylessReplyOf({ name, apply }: Command, request: Request, time: () => Reply): Reply | undefined {
  return apply === undefined ? keyless[name]?.(request, time) : undefined
}

/** Returns whether two arguments have the same bytes. */
export function isSameArgument(one: Request, oneAt: number, other: Request, otherAt: number): boolean {
  const length = one.lengthOf(oneAt)
  if (length !== other.lengthOf(otherAt)) return false
  const [from, otherFrom] = [one.from(oneAt), other.from(otherAt)]
  for (let at = 0; at < length; at++) if (one.bytes[from + at] !== other.bytes[otherFrom + at]) return false
  return true
}

/** One run of a script. */
export interface ScriptRun {
  /** The `EVAL` request. */
  readonly outer: Request
  readonly call: ScriptCall
  /** Returns the reply of `TIME`. */
  readonly time: () => Reply
  readonly messages: ScriptMessages
  readonly commandOf: CommandOf
}

/** Runs one `redis.call` of a script. A command that throws changes nothing. */
export function callInner(request: Request, state: KeyState, run: ScriptRun): Reply {
  const { outer, call, time, messages, commandOf } = run
  const { keyAt, writes } = call
  const isInGroup = state.entry instanceof Group
  const command = innerCommandOf(request, commandOf, isInGroup)
  if (command.name === 'publish' || command.name === 'spublish') {
    if (writes === 'read-only') throw writeError(writes, state.settings.cache)
    state.work += request.lengthOf(2)
    messages.add(request, command.name === 'spublish')
  }
  const reply = keylessReplyOf(command, request, time)
  if (reply !== undefined) return reply
  const keyStep = command.keys === 'all' ? 1 : command.keys === 'pairs' ? 2 : request.count - 1
  if ((request.count - 1) % keyStep !== 0) throw wrongArity(command.name)
  if (isInGroup) checkGroup(command, request, outer, keyAt)
  else
    for (let at = 1; at < request.count; at += keyStep)
      if (keyAt === 0 || !isSameArgument(request, at, outer, keyAt)) throw otherKeyError(request, at, outer, keyAt)
  if (command.access !== 'get' && writes !== 'allowed') throw writeError(writes, state.settings.cache)
  const { entry, isWritten } = state
  try {
    return isInGroup ? applyInGroup(state, command, request) : applyToEachKey(command, request, keyStep, state)
  } catch (error) {
    state.entry = entry
    state.isWritten = isWritten
    throw error instanceof RingholdError ? commandErrorOf(error) : error
  }
}

/** Ends the script unless all keys of a command are in the group on which it runs. */
function checkGroup(command: Command, request: Request, outer: Request, keyAt: number): void {
  const at = keyOutside(command, request, keyAt === 0 ? undefined : hashTagOf(outer.borrow(keyAt)))
  if (at === undefined) return
  if (keyAt === 0) throw otherKeyError(request, at, outer, keyAt)
  throw new ScriptAbort(
    'ERR a script may access only keys with one hash tag, because other keys are stored on different nodes. ' +
      `This call runs on '${outer.text(keyAt)}' and tried to access '${request.text(at)}', so it has changed nothing.`,
    'script:keys',
  )
}

function otherKeyError(request: Request, at: number, outer: Request, keyAt: number): ScriptAbort {
  const own = keyAt === 0 ? 'has no keys' : `runs on '${outer.text(keyAt)}'`
  const message =
    'ERR a script may access only one key, which must be passed in KEYS, because keys are stored on different nodes. ' +
    `This call ${own} and tried to access '${request.text(at)}', so it has changed nothing.`
  if (keyAt === 0) return new ScriptAbort(message, 'script:keys')
  if (!hasTag(request, at, hashTagOf(outer.borrow(keyAt))))
    return new ScriptAbort(
      `${message} To use several keys, give them a common hash tag, as in {ada}:hits and {ada}:blocked.`,
      'script:keys',
    )
  const advice =
    'Both keys have one hash tag: to allow this, use one of the databases 16 to 31, for example with /16 at the end of the Redis URL.'
  return new ScriptAbort(`${message} ${advice}`, 'script:hash-tag')
}

function writeError(writes: ScriptCall['writes'], cache: string): CommandError {
  if (writes === 'read-only') return new CommandError('ERR Write commands are not allowed from read-only scripts.')
  const detail = `the caller of the script does not have write permission for the cache "${cache}"`
  return commandErrorOf(new RingholdError('RINGHOLD_FORBIDDEN', { detail }))
}
