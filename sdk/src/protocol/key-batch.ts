/**
 * A key batch carries one client's commands on one key as a single write, with one idempotency key, one resulting entry
 * and one saved reply. The coordinator runs the commands in order, and each gets its own outcome or error.
 *
 *      request    commands u16 · has conditions u8 · command frame …     without a cache, a key or an identity
 *      result     present u8 · response frame …                          with the ids of the command frames
 *
 * The coordinator may stop early, and the commands without a response have then not been executed. The number of copies
 * in a response is a placeholder for that of the batch. A hit with the `version` flag has the value of the hit before it.
 */
import { ReceivedHit, receiveAnswer } from './answer-frame.ts'
import { type Command, conditionOf, keepsExpiry, listsTurn, type Outcome } from './command.ts'
import { writeCommand } from './command-frame.ts'
import { RingholdError } from './errors.ts'
import { FrameReader } from './frame-reader.ts'
import { FrameWriter } from './frame-writer.ts'
import { keyBatchBytesMax, keyBatchCommandsMax } from './limits.ts'
import { lockType } from './lock.ts'

/** The size of a request before its first command. */
export const keyBatchHeadBytes = 3

/** Returns whether a command needs only its key's entry, and neither a lease nor a turn, so that a batch can run it. */
export function needsOnlyEntry(command: Command<string | Uint8Array>): boolean {
  if (command.type === 'set' && command.contentType === lockType) return false
  const condition = conditionOf(command)
  return command.type !== 'lease' && condition?.type !== 'lease' && !listsTurn(condition) && !keepsExpiry(condition)
}

/** Encodes a request. A command's id is its index, and the list may have gaps. */
export function encodeKeyBatch(commands: readonly (Command | undefined)[]): Uint8Array {
  const present = commands.filter((command) => command !== undefined)
  const writer = new FrameWriter(keyBatchHeadBytes + 128 * present.length)
  writer.u16(present.length)
  writer.u8(present.some((command) => conditionOf(command) !== undefined) ? 1 : 0)
  for (const [id, command] of commands.entries())
    if (command !== undefined) writeCommand(writer, { ...command, cache: '', key: '' }, { id, isDirect: false })
  return writer.bytes
}

/** Decodes a result into the response to each command, by its id. Throws RINGHOLD_BAD_REPLY if it is malformed. */
export function readKeyBatchResult(result: Outcome): (Outcome | RingholdError | undefined)[] {
  if (result.type !== 'hit')
    throw new RingholdError('RINGHOLD_BAD_REPLY', { detail: `a node answered a batch with "${result.type}"` })
  const reader = new FrameReader({ frameBytesMax: keyBatchBytesMax, fault: 'RINGHOLD_BAD_REPLY' })
  const { copies = 1 } = result
  const answers: (Outcome | RingholdError | undefined)[] = []
  let previous = new ReceivedHit()
  reader.feed(result.value.subarray(1))
  while (reader.next()) {
    if (reader.id >= keyBatchCommandsMax) throw reader.bad(`a batch has no command with the id ${reader.id}`)
    const hit = new ReceivedHit()
    const answer = receiveAnswer(reader, hit)
    if (hit.isKnown) Object.assign(hit, { isKnown: false, bytes: previous.bytes, at: previous.at, end: previous.end })
    if (answer === hit) previous = hit
    answers[reader.id] = 'copies' in answer && answer.copies !== undefined ? Object.assign(answer, { copies }) : answer
  }
  reader.finish()
  return answers
}
