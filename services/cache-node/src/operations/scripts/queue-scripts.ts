/**
 * Recognizes the scripts of job queues. Such a script is usually refused for its several keys before it reaches a list
 * or a stream, and the advice for that refusal would not make it work.
 */
import { queueAdvice, queueNames } from '../types/unsupported.ts'
import { CommandError } from '../wire/errors.ts'
import { latin1Of } from '../wire/request.ts'

/** Matches Lua's long and short comments, in order to skip them, and words in quotes. */
const commentOrWord = /--\[(=*)\[.*?(?:\]\1\]|$)|--[^\n]*|["'](\w+)["']/gs
const errorClass = 'ERR '

/** Returns a script's error. If it is a refusal and the script names a list or stream command, it says that first. */
export function withQueueAdvice(error: CommandError, source: Uint8Array): CommandError {
  const { message, refusal } = error
  if (refusal === undefined || !message.startsWith(errorClass)) return error
  const name = queueNames.has(refusal) ? refusal : queueCommandIn(source)
  if (name === undefined) return error
  const cause = `the script uses ${name.toUpperCase()}. ${queueAdvice}`
  const reason = message.slice(errorClass.length)
  if (name === refusal) return new CommandError(`${errorClass}${cause} ${reason}`, refusal)
  // `ringhold doctor` would advise another database for a refusal that is counted as one of several keys.
  const code = refusal === 'script:keys' || refusal === 'script:hash-tag' ? name : refusal
  return new CommandError(
    `${errorClass}${cause} The rest matters only if you never reach that command: ${reason}`,
    code,
  )
}

/** Returns the first list or stream command that a script has as a string, in lowercase. */
function queueCommandIn(source: Uint8Array): string | undefined {
  return latin1Of(source)
    .matchAll(commentOrWord)
    .map(([, , word = '']) => word.toLowerCase())
    .find((word) => queueNames.has(word))
}
