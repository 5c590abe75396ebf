/**
 * Reads and writes members of groups for the commands that the client's node composes, such as a `RENAME` across entries.
 * operations/groups/group-operations.ts is the coordinator's half.
 */
import type { Hit, Outcome } from '@ringhold/sdk/internal/protocol'
import { valueBytesMaxOf } from '../../config/caches.ts'
import { typeNumberOf } from '../../operations/groups/stored-group.ts'
import { hitIn } from '../../operations/types/hit-frame.ts'
import { CommandError } from '../../operations/wire/errors.ts'
import {
  decodeResult,
  encodeProgram,
  groupFlag,
  type KeyArguments,
  unexecutedIn,
} from '../../operations/wire/program.ts'
import type { Reply } from '../../operations/wire/reply.ts'
import { Request } from '../../operations/wire/request.ts'
import type { NodeCommand } from '../../replication/node-command.ts'
import { messageBytesMax } from '../../replication/wire/layout.ts'
import { type BarrierRole, outcomeOf } from '../execution/awaited.ts'
import type { Key } from '../execution/key.ts'
import type { Barrier } from '../execution/steps.ts'

type Word = string | Uint8Array

/** Returns a command for a program. The first word is its name, and the second that of a member, or else empty. */
export function memberCommandOf(words: readonly Word[]): KeyArguments {
  const parts = words.map((word) => (typeof word === 'string' ? Buffer.from(word, 'latin1') : word))
  const offsets: number[] = []
  for (const { length } of parts) offsets.push(offsets.at(-1) ?? 0, (offsets.at(-1) ?? 0) + length)
  return { request: new Request(Buffer.concat(parts), 0, offsets), from: 2, to: words.length }
}

interface Options {
  readonly type?: 'get' | 'set'
  readonly role?: BarrierRole
  readonly replyBytesMax?: number
}

/** Runs one internal operation on a group. The reply is undefined if it is larger than `replyBytesMax`. */
export async function operateOnGroup(
  step: Barrier,
  key: Key,
  words: readonly Word[],
  { type = 'get', role = 'begins', replyBytesMax = messageBytesMax }: Options = {},
): Promise<{ readonly reply: Reply | undefined; readonly version: Hit['version'] }> {
  const { backend } = step.host
  const { cache } = key
  const valueBytesMax = valueBytesMaxOf(backend.caches, cache)
  const settings = { replyBytesMax, valueBytesMax, defaultTtlMs: undefined, protocol: 2, cache } as const
  const command = key.command(type)
  command.operation = encodeProgram(settings, [memberCommandOf(words)], groupFlag)
  command.contentType = 'application/octet-stream'
  command.valueBytesMax = replyBytesMax
  const { value, version } = (await outcomeOf(step, command, role)) as Hit
  const [reply] = unexecutedIn(value) === undefined ? decodeResult(value) : []
  if (reply instanceof CommandError) throw reply
  return { reply, version }
}

/**
 * Executes a get, set, delete or take on a Redis key, which may be a member of a group. A member has the version of its
 * group, so a condition on that version also fails after a write of another member.
 */
export async function outcomeOnKey(
  step: Barrier,
  key: Key,
  command: NodeCommand,
  role: BarrierRole = 'begins',
): Promise<Outcome> {
  const { member } = key
  if (member === undefined) return outcomeOf(step, command, role)
  const { type, condition, contentType, ttlMs, value } = command
  if (type === 'get' || type === 'take') {
    const options = { type: type === 'get' ? 'get' : 'set', role } as const
    const { reply, version } = await operateOnGroup(
      step,
      key,
      [`group:${type === 'get' ? 'read' : type}`, member],
      options,
    )
    return reply instanceof Uint8Array ? { ...hitIn(reply), version } : { type: 'miss' }
  }
  const expected = condition?.type === 'version' ? String(condition.versions[0]) : (condition?.type ?? '')
  const entry = type === 'set' ? [String(typeNumberOf(contentType)), String(ttlMs ?? ''), value] : []
  const words = ['group:write', member, expected, ...entry]
  const { reply, version } = await operateOnGroup(step, key, words, { type: 'set', role })
  return reply === 0 ? { type: 'condition-failed', version } : { type: 'replaced', version, copies: 1 }
}
