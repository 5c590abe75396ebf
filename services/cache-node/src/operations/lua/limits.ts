/** The limits of a script, and the errors that report them. */
import { CommandError } from '../wire/errors.ts'

/**
 * The CPU budget of one script, including its Redis commands, and of one atomic batch of commands. A unit takes about
 * half a nanosecond in Lua, and about one in a command.
 */
export const scriptWorkMax = 33_554_432
export const scriptBytesMax = 64 * 1024
/**
 * The size limit of Lua's heap, including garbage that has not been collected yet. It also applies to the reply and to
 * each command, which can name one string many times.
 */
export const scriptMemoryBytesMax = 8 * 1024 * 1024
/** The size limit of the interpreter's C stack, on which pattern matching, callbacks and the parser recurse. */
export const scriptStackBytesMax = 256 * 1024
/** The size that each nested C call adds, for its frame on V8's stack. A call between Lua functions does not count. */
export const callFrameBytes = 64
/** The most nested tables in a reply, in JSON or in MessagePack. It is the default of `cjson` in Redis. */
export const scriptTableDepthMax = 1000
/** The length at which a script's error message, status reply or log line is truncated. */
export const scriptMessageBytesMax = 4 * 1024
/** The memory limit of the cache of compiled scripts. */
export const compiledScriptsBytesMax = 4 * 1024 * 1024

/** An error that ends a script at once. Neither `pcall` nor `redis.pcall` catches it. */
export class ScriptAbort extends CommandError {}

function exceeded(limit: string, advice: string): ScriptAbort {
  return new ScriptAbort(`ERR Script exceeded the ${limit}, and changed nothing. ${advice}`, 'script:limit')
}

export function tooMuchWork(): ScriptAbort {
  return exceeded(
    `work limit (scriptWorkMax, ${scriptWorkMax} units)`,
    'Look for an endless loop, or do less per call.',
  )
}

export function tooMuchMemory(): ScriptAbort {
  return exceeded(
    `memory limit (scriptMemoryBytesMax, ${scriptMemoryBytesMax} bytes)`,
    'Use smaller strings, tables, commands and replies.',
  )
}

export function tooMuchRecursion(): ScriptAbort {
  return exceeded(
    `recursion limit (scriptStackBytesMax, ${scriptStackBytesMax} bytes)`,
    'Use a shorter pattern or fewer nested calls.',
  )
}

export function replyTooDeep(): ScriptAbort {
  return exceeded(
    `nesting limit of a reply (scriptTableDepthMax, ${scriptTableDepthMax} levels)`,
    'Look for a table that contains itself.',
  )
}
