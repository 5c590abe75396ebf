/**
 * `RENAME`. The two keys have different owners, so the node that has the client's connection moves the entry:
 *
 *      read the source ─► write the destination ─► delete the source if it is unchanged, or else start again
 *
 * Only a version that has been copied is deleted, so a failure can leave both keys, but never neither.
 */
import { setTimeout as pause } from 'node:timers/promises'
import { type CommandView, freshOf, type Hit, type Miss, RingholdError, type Version } from '@ringhold/sdk/protocol'
import { valueBytesMaxOf } from '../../config/caches.ts'
import { isConflict, retryMsMax } from '../execution/attempts.ts'
import { outcomeOf } from '../execution/awaited.ts'
import type { Key } from '../execution/key.ts'
import type { LargeReplies } from '../execution/large-replies.ts'
import { Barrier, errorReplyOf } from '../execution/steps.ts'
import { CommandError } from '../wire/errors.ts'
import { ok, type Reply } from '../wire/reply.ts'
import type { Command } from './command.ts'

/** The most attempts of `RENAME` while other clients keep changing the source key. */
export const renameAttemptsMax = 16
/** The promise of the last `RENAME` that waits for memory, per node. Each new one chains onto it, for FIFO order. */
const lastInQueue = new WeakMap<LargeReplies, Promise<unknown>>()

export const renameCommand: Command = {
  name: 'rename',
  arity: 3,
  access: 'take',
  keys: 'all',
  summary: 'Copies an entry to another key, and then deletes it.',
  run: (call) => {
    const [source, destination] = [call.key(1), call.key(2)]
    return new Barrier((step) => rename(step, source, destination))
  },
}

async function rename(step: Barrier, source: Key, destination: Key): Promise<Reply> {
  let version = await copy(step, source, destination)
  if (version === undefined) return new CommandError('ERR no such key')
  if (source.equals(destination)) return ok
  try {
    for (let attempts = 1; version !== undefined; attempts++) {
      const removal = source.command('delete')
      removal.condition = { type: 'version', versions: [version] }
      if (!isConflict(await outcomeOf(step, removal))) break
      if (attempts === renameAttemptsMax)
        throw new CommandError(`ERR other clients changed the key during each of ${attempts} attempts to rename it.`)
      version = await copy(step, source, destination)
    }
    return ok
  } catch (error) {
    return new CommandError(`${errorReplyOf(error, step.host.backend).message} Both keys may exist now.`)
  }
}

/** Copies an entry with its TTL and tags, and returns its version, or undefined if the source does not exist. */
async function copy(step: Barrier, source: Key, destination: Key): Promise<Version | undefined> {
  const { backend, largeReplies, presence } = step.host
  // Reserve memory for the largest allowed value, because the actual size is unknown until it has been read.
  let reservedBytes = valueBytesMaxOf(backend.caches, source.cache)
  await reserve(step, reservedBytes)
  try {
    const read = source.command('get')
    read.isWhole = true
    const found = freshOf((await outcomeOf(step, read)) as Hit | Miss)
    if (found.type === 'miss') return undefined
    if (source.equals(destination)) return found.version
    const { value, contentType, tags, ttlMs } = found
    const unusedBytes = Math.max(0, reservedBytes - value.length)
    largeReplies.release(unusedBytes)
    reservedBytes -= unusedBytes
    const entry: Partial<CommandView> = { value, contentType, tags, ttlMs, neverExpires: ttlMs === undefined }
    await outcomeOf(step, Object.assign(destination.command('set'), entry, { guard: presence.guard }))
    return found.version
  } finally {
    largeReplies.release(reservedBytes)
  }
}

/** Waits until the node's memory for large replies has this many bytes free, and reserves them. */
function reserve({ host: { backend, largeReplies }, caller, acceptedAt }: Barrier, bytes: number): Promise<void> {
  const poll = async (): Promise<void> => {
    while (!largeReplies.reserve(bytes)) {
      if (caller.destroyed || backend.now() - acceptedAt > retryMsMax)
        throw new RingholdError('RINGHOLD_OVERLOADED', { detail: 'the node has no free memory to copy the value' })
      await pause(1)
    }
  }
  const reserved = lastInQueue.get(largeReplies)?.then(poll, poll) ?? poll()
  lastInQueue.set(largeReplies, reserved)
  return reserved
}
