/** Builds the operations that the Redis port would send, and decodes batches of forwarded commands. */
import { FrameReader, type Outcome, type RingholdError, readAnswer } from '@ringhold/sdk/internal/protocol'
import { encodeProgram, groupFlag, type KeyArguments } from '#node/operations/wire/program.js'
import { Request } from '#node/operations/wire/request.js'
import { NodeCommand } from '#node/replication/node-command.js'
import { ForwardedReader } from '#node/replication/wire/forwarded.js'
import { messageBytesMax } from '#node/replication/wire/layout.js'
import type { PeerRequest } from '#node/replication/wire/messages.js'

/** The name of a Redis command, and its arguments after the key. */
export type RedisCommand = readonly [name: string, ...rest: (string | Uint8Array)[]]

const bytesMax = 16_777_216

interface Place {
  readonly cache: string
  readonly key: Uint8Array
}

export function operationOf(place: Place, commands: readonly RedisCommand[], isWrite = true): NodeCommand {
  return groupOperationOf(place, undefined, commands, isWrite)
}

/** Returns an operation on one member of the group at `place`, or on the entry itself if no member is named. */
export function groupOperationOf(
  { cache, key }: Place,
  member: string | undefined,
  commands: readonly RedisCommand[],
  isWrite = true,
): NodeCommand {
  const command = NodeCommand.of({ type: 'get', cache, key })
  const settings = {
    replyBytesMax: bytesMax,
    valueBytesMax: bytesMax,
    defaultTtlMs: undefined,
    protocol: 2,
    cache,
  } as const
  if (isWrite) command.type = 'set'
  command.contentType = 'application/octet-stream'
  const calls = commands.map((each) => argumentsOf(each, member ?? ''))
  command.operation = encodeProgram(settings, calls, member === undefined ? 0 : groupFlag)
  return command
}

/** Returns the commands that a request forwards. In a batch, their position is their id. */
export function commandsIn(request: PeerRequest): NodeCommand[] {
  if (request.type === 'command') return [NodeCommand.of(request.command)]
  if (request.type !== 'commands') return []
  const reader = new ForwardedReader()
  const commands: NodeCommand[] = []
  reader.feed(request.frames)
  for (let view = new NodeCommand(); reader.nextCommand(view); view = new NodeCommand()) commands.push(view)
  return commands
}

/** Returns the answers in the reply to a batch, by the ids of their commands. */
export function answersIn(frames: Uint8Array): Map<number, Outcome | RingholdError> {
  const reader = new FrameReader({ frameBytesMax: messageBytesMax, fault: 'RINGHOLD_BAD_REPLY' })
  const answers = new Map<number, Outcome | RingholdError>()
  reader.feed(frames)
  while (reader.next()) answers.set(reader.id, readAnswer(reader))
  return answers
}

function argumentsOf([name, ...rest]: RedisCommand, key: string): KeyArguments {
  const parts = [name, key, ...rest].map((part) => Buffer.from(part))
  let at = 0
  const offsets = parts.flatMap(({ length }) => {
    at += length
    return [at - length, at]
  })
  return { request: new Request(Buffer.concat(parts), 0, offsets), from: 2, to: parts.length }
}
