/**
 * `RENAME`. The two keys have different owners, so the node that has the client's connection moves the entry:
 *
 *      copy the source to the destination ─► remove the source atomically ─┬─ it was unchanged: done
 *                                                                          ├─ it was newer: correct the copy
 *                                                                          └─ it was gone: undo the copy
 *
 * Only one client can remove a value, so it goes to exactly one rename. The copy exists before the source is removed, so
 * a failure can leave both keys, but never neither. The copy is a compare-and-set, so that undoing it restores exactly
 * what it has replaced, which may be the copy of the rename that has won.
 */
import { setTimeout as pause } from 'node:timers/promises'
import {
  type CommandView,
  type Condition,
  FrameReader,
  FrameWriter,
  freshOf,
  type Hit,
  type Miss,
  RingholdError,
  readAnswer,
  type Version,
  writeOutcome,
} from '@ringhold/sdk/protocol'
import { valueBytesMaxOf } from '../../config/caches.ts'
import { messageBytesMax } from '../../replication/wire/layout.ts'
import { isConflict, retryMsMax } from '../execution/attempts.ts'
import { outcomeOf } from '../execution/awaited.ts'
import type { Key } from '../execution/key.ts'
import type { LargeReplies } from '../execution/large-replies.ts'
import { Barrier, errorReplyOf } from '../execution/steps.ts'
import { CommandError } from '../wire/errors.ts'
import { decodeResult, encodeProgram } from '../wire/program.ts'
import { ok, type Reply } from '../wire/reply.ts'
import { Request } from '../wire/request.ts'
import type { Command } from './command.ts'
import type { KeyState } from './key-state.ts'

/** The most attempts to copy an entry while other clients keep changing the destination. The last is unconditional. */
export const renameAttemptsMax = 8

const summary = 'Copies an entry to another key, and then deletes it.'
const noSuchKey = new CommandError('ERR no such key')
const takeRequest = new Request(new TextEncoder().encode('rename'), 0, [0, 'rename'.length])
const queues = new WeakMap<LargeReplies, RenameQueue>()

export const renameCommand: Command = {
  name: 'rename',
  arity: 3,
  access: 'take',
  keys: 'all',
  summary,
  run: (call) => {
    const [source, destination] = [call.key(1), call.key(2)]
    return new Barrier((step) => {
      const { largeReplies } = step.host
      const queue = queues.get(largeReplies) ?? new RenameQueue()
      queues.set(largeReplies, queue)
      return queue.run(step, [source, destination], (holds) => rename(step, source, destination, holds))
    })
  },
}

/**
 * The part of `RENAME` that runs at the coordinator of the source. It deletes the entry and returns it as a hit frame,
 * because the reply to Ringhold's own `take` has no tags.
 */
export const takeOperation: Command = { name: 'rename', arity: 2, summary, apply: takeWhole }

/** A copy at the destination. */
interface Copy {
  /** The entry that was read from the source. */
  readonly entry: Hit
  /** The version of the copy. */
  readonly version: Version
  /** The entry that the copy has replaced, if any. */
  readonly replaced: Hit | undefined
}

async function rename(step: Barrier, source: Key, destination: Key, holds: (bytes: number) => void): Promise<Reply> {
  if (source.equals(destination)) return (await read(step, source)) === undefined ? noSuchKey : ok
  const copy = await makeCopy(step, source, destination)
  if (copy === undefined) return noSuchKey
  holds(copy.entry.value.length + (copy.replaced?.value.length ?? 0))
  let state = 'Both keys may exist now.'
  try {
    const removal = entryCommand(source, undefined, atVersion(copy.entry.version))
    if (!isConflict(await outcomeOf(step, removal, 'continues'))) return ok
    const taken = await take(step, source, copy.entry)
    if (taken === undefined) {
      state = 'The old key was gone, but the new key may have a copy of it.'
      await outcomeOf(step, entryCommand(destination, copy.replaced, atVersion(copy.version)), 'corrects')
      return noSuchKey
    }
    state = 'The old key is gone, and the new key may lack its last writes.'
    await outcomeOf(step, entryCommand(destination, taken), 'corrects')
    return ok
  } catch (error) {
    return new CommandError(`${errorReplyOf(error, step.host.backend).message} ${state}`)
  }
}

/** Copies an entry with its TTL and tags. Returns undefined, and changes nothing, if the source does not exist. */
async function makeCopy(step: Barrier, source: Key, destination: Key): Promise<Copy | undefined> {
  let replaced: Hit | undefined
  for (let attempts = 1; ; attempts++) {
    const entry = await read(step, source)
    if (entry === undefined) return undefined
    const expected: Condition = replaced === undefined ? { type: 'absent' } : atVersion(replaced.version)
    const write = entryCommand(destination, entry, attempts < renameAttemptsMax ? expected : undefined)
    const outcome = await outcomeOf(step, write)
    if (outcome.type === 'created' || outcome.type === 'replaced') return { entry, version: outcome.version, replaced }
    replaced = await read(step, destination)
  }
}

async function read(step: Barrier, key: Key): Promise<Hit | undefined> {
  const command = key.command('get')
  command.isWhole = true
  const found = freshOf((await outcomeOf(step, command)) as Hit | Miss)
  return found.type === 'hit' ? found : undefined
}

/** Deletes a key and returns its entry, or undefined if it does not exist. `earlier` is an earlier read of the key. */
async function take(step: Barrier, key: Key, earlier: Hit): Promise<Hit | undefined> {
  const command = key.command('set')
  const { cache } = key
  const valueBytesMax = valueBytesMaxOf(step.host.backend.caches, cache)
  const settings = { replyBytesMax: messageBytesMax, valueBytesMax, defaultTtlMs: undefined, cache }
  command.operation = encodeProgram({ ...settings, protocol: 2 }, [{ request: takeRequest, from: 1, to: 1 }])
  command.contentType = 'application/octet-stream'
  command.valueBytesMax = messageBytesMax
  const [reply] = decodeResult(((await outcomeOf(step, command, 'continues')) as Hit).value) as Reply[]
  if (reply === null) return undefined
  if (reply instanceof Uint8Array) {
    const reader = new FrameReader({ frameBytesMax: messageBytesMax, fault: 'RINGHOLD_INTERNAL' })
    reader.feed(reply)
    reader.next()
    return readAnswer(reader) as Hit
  }
  // The coordinator is of version 0.3.0, and has refused the operation. Assume that the tags have not changed.
  const found = (await outcomeOf(step, key.command('take'), 'continues')) as Hit | Miss
  return found.type === 'hit' ? { ...earlier, ...found, ttlMs: found.ttlMs } : undefined
}

function takeWhole(key: KeyState): Uint8Array | null {
  const { entry, ttlMs } = key
  if (entry === undefined) return null
  const { value, contentType, tags } = entry
  const writer = new FrameWriter(0)
  writeOutcome(writer, 0, { type: 'hit', value, contentType, version: 0, ttlMs, ...(tags && { tags }) })
  key.delete()
  return writer.bytes
}

/** Returns a command that stores an entry under a key, or deletes the key if there is no entry. */
function entryCommand(key: Key, entry: Hit | undefined, condition?: Condition): CommandView {
  const command = key.command(entry === undefined ? 'delete' : 'set')
  command.condition = condition
  if (entry === undefined) return command
  const { value, contentType, tags, ttlMs } = entry
  return Object.assign(command, { value, contentType, tags, ttlMs, neverExpires: ttlMs === undefined, isMove: true })
}

function atVersion(version: Version): Condition {
  return { type: 'version', versions: [version] }
}

/**
 * Starts the renames of one node in the order of their arrival. A rename waits for the earlier ones that share a key
 * with it, so only renames on different nodes can race, and then for the memory that its values may need.
 */
class RenameQueue {
  /** The end of the last rename of each ring token. */
  readonly #lastOf = new Map<number, Promise<unknown>>()
  /** The last wait for memory. */
  #lastWait: Promise<unknown> = Promise.resolve()

  /** Runs `work`, which can call `holds` to release the memory that it does not need. */
  run(
    step: Barrier,
    keys: readonly [Key, Key],
    work: (holds: (bytes: number) => void) => Promise<Reply>,
  ): Promise<Reply> {
    const { backend, largeReplies } = step.host
    const result = Promise.all(keys.map(({ token }) => this.#lastOf.get(token))).then(async () => {
      // The sizes of the source and the destination are unknown until they have been read.
      let reservedBytes = 2 * valueBytesMaxOf(backend.caches, keys[0].cache)
      const holds = (bytes: number): void => {
        largeReplies.release(Math.max(0, reservedBytes - bytes))
        reservedBytes = Math.min(reservedBytes, bytes)
      }
      await this.#reserve(step, reservedBytes)
      return work(holds).finally(() => holds(0))
    })
    const ended = result
      .catch(() => {})
      .then(() => {
        for (const { token } of keys) if (this.#lastOf.get(token) === ended) this.#lastOf.delete(token)
      })
    for (const { token } of keys) this.#lastOf.set(token, ended)
    return result
  }

  /** Waits until the node's memory for large replies has this many bytes free, and reserves them. */
  #reserve({ host: { backend, largeReplies, output }, caller, acceptedAt }: Barrier, bytes: number): Promise<void> {
    const poll = async (): Promise<void> => {
      while (!largeReplies.reserve(bytes, output)) {
        if (caller.destroyed || backend.now() - acceptedAt > retryMsMax)
          throw new RingholdError('RINGHOLD_OVERLOADED', { detail: 'the node has no free memory to copy the value' })
        await pause(1)
      }
    }
    const reserved = this.#lastWait.then(poll, poll)
    this.#lastWait = reserved
    return reserved
  }
}
