/**
 * `RENAME`. The two keys have different owners, so the node that has the client's connection moves the entry:
 *
 *      read the source ─► copy it to the destination ─► delete the source if it is unchanged, or else start again
 *
 * A source that keeps changing is in the end taken atomically, and the copy is then corrected. That is the last resort,
 * because it overwrites what other clients have done to the copy. If the source is gone, the copy is undone.
 *
 * Only one client can remove a value, so it goes to exactly one rename. The copy exists before the source is removed, so
 * a failure can leave both keys, but never neither. The copy is a compare-and-set, so that undoing it restores exactly
 * what it has replaced, which may be the copy of the rename that has won. A destination that keeps changing is in the
 * end overwritten, and that copy stays even if the source is gone.
 */
import {
  type Condition,
  freshOf,
  type Hit,
  type Miss,
  type Outcome,
  type Version,
} from '@ringhold/sdk/internal/protocol'
import { valueBytesMaxOf } from '../../config/caches.ts'
import { hitIn } from '../../operations/types/hit-frame.ts'
import { CommandError, noSuchKey } from '../../operations/wire/errors.ts'
import { decodeResult, encodeProgram } from '../../operations/wire/program.ts'
import { ok, type Reply } from '../../operations/wire/reply.ts'
import { Request } from '../../operations/wire/request.ts'
import { isConflict } from '../../replication/commands/routing.ts'
import type { NodeCommand } from '../../replication/node-command.ts'
import { messageBytesMax } from '../../replication/wire/layout.ts'
import type { Backend } from '../execution/backend.ts'
import type { Key } from '../execution/key.ts'
import { isOversized, withKey } from '../execution/oversized.ts'
import { Barrier, errorReplyOf } from '../execution/steps.ts'
import type { Call } from './command.ts'
import { outcomeOnKey } from './group-access.ts'

/** The most attempts while other clients keep changing one of the keys. The last attempt overrides their changes. */
export const renameAttemptsMax = 16

const takeRequest = new Request(new TextEncoder().encode('rename'), 0, [0, 'rename'.length])
const noBytes = new Uint8Array(0)
const queues = new WeakMap<Backend, RenameQueue>()

export function startRename(call: Call): Barrier {
  const [source, destination] = [call.key(1), call.key(2)]
  const { backend, workingMemory } = call.client
  const queue = queues.get(backend) ?? new RenameQueue()
  queues.set(backend, queue)
  return new Barrier(async (step) => {
    // The size of the source is unknown until it has been read. The memory is reserved before joining the queue,
    // because the connections behind this one in the queue may hold what it needs.
    await workingMemory.grow(valueBytesMaxOf(backend.caches, source.cache), 'request')
    const rename = () => new Rename(step, source, destination).run((bytes) => workingMemory.shrink(bytes))
    try {
      return await queue.run([source, destination], rename)
    } catch (error) {
      const reply = errorReplyOf(error, backend)
      throw isOversized(reply) ? withKey(reply, destination) : reply
    } finally {
      workingMemory.shrink(0)
    }
  })
}

/** A copy at the destination. */
interface Copy {
  readonly version: Version
  /** The monotonic time before which the copy cannot have expired. */
  readonly expiresAt: number
  /** The entry that undoing the copy restores, if any. */
  readonly replaced: Hit | undefined
}

/** One execution of `RENAME`. */
export class Rename {
  readonly #step: Barrier
  readonly #source: Key
  readonly #destination: Key
  readonly #attemptsMax: number
  #copy: Copy | undefined
  /** The sentence that tells the client what a failure may have left behind. */
  #damage: string | undefined

  constructor(step: Barrier, source: Key, destination: Key, attemptsMax = renameAttemptsMax) {
    this.#step = step
    this.#source = source
    this.#destination = destination
    this.#attemptsMax = attemptsMax
  }

  /** `holds` is called with the bytes of the values that the rename keeps in memory, once they are known. */
  async run(holds: (bytes: number) => void): Promise<Reply> {
    try {
      return await this.#move(holds)
    } catch (error) {
      if (this.#damage === undefined) throw error
      return new CommandError(`${errorReplyOf(error, this.#step.host.backend).message} ${this.#damage}`)
    }
  }

  async #move(holds: (bytes: number) => void): Promise<Reply> {
    const { backend, presence } = this.#step.host
    // The first attempt normally assumes that the destination is absent. A late rename reads it instead, because its
    // guard would take the conflict with an existing destination for a newer write, and refuse the rename.
    let replaced = presence.guard.lateAt <= backend.now() ? await this.#read(this.#destination) : undefined
    let expected = conditionFor(replaced)
    for (let attempts = 1; ; attempts++) {
      const entry = await this.#read(this.#source)
      if (entry === undefined) return this.#undo()
      if (this.#source.equals(this.#destination)) return ok
      const isLast = attempts === this.#attemptsMax
      const expiresAt = backend.now() + (entry.ttlMs ?? Number.POSITIVE_INFINITY)
      // Let another rename of this value end first. If both lost, this one would restore the other's copy.
      const yields = !isLast && this.#copy === undefined && replaced !== undefined && isCopyOf(replaced, entry)
      let version = yields ? undefined : await this.#write(entry, expected)
      if (version === undefined && isLast) {
        version = await this.#write(entry)
        // This write may have replaced the only copy of a rename that has won, so undoing it must keep the value.
        replaced = entry
      }
      if (version === undefined) {
        replaced = await this.#read(this.#destination)
        expected = conditionFor(replaced)
        continue
      }
      this.#copy = { version, expiresAt, replaced }
      this.#damage = 'Both keys may exist now.'
      expected = atVersion(version)
      holds(entry.value.length + (replaced?.value.length ?? 0))
      const removal = entryCommand(this.#source, undefined, atVersion(entry.version))
      if (!isConflict(await this.#execute(this.#source, removal))) return ok
      if (isLast) return this.#takeAndCorrect(entry)
    }
  }

  async #takeAndCorrect(copied: Hit): Promise<Reply> {
    this.#damage = 'The old key may be gone, and the new key may lack its last writes.'
    const taken = await this.#take(copied)
    if (taken === undefined) return this.#undo()
    // Write even an equal value again, because an opposite rename may have moved the copy back to the source.
    await outcomeOnKey(this.#step, this.#destination, entryCommand(this.#destination, taken), 'corrects')
    return ok
  }

  /** Ends a rename whose source is gone. */
  async #undo(): Promise<Reply> {
    if (this.#copy === undefined) return noSuchKey
    const { version, expiresAt, replaced } = this.#copy
    this.#damage = 'The old key was gone, but the new key may have a copy of it.'
    const restoring = entryCommand(this.#destination, replaced, atVersion(version))
    const undo = await outcomeOnKey(this.#step, this.#destination, restoring, 'corrects')
    // If the copy has expired like its source, the old destination is gone too, as after a rename just in time.
    const hasExpired = isConflict(undo) && this.#step.host.backend.now() >= expiresAt
    return hasExpired && replaced !== undefined ? ok : noSuchKey
  }

  async #read(key: Key): Promise<Hit | undefined> {
    const command = key.command('get')
    command.isWhole = true
    const found = freshOf((await this.#execute(key, command)) as Hit | Miss)
    return found.type === 'hit' ? found : undefined
  }

  /** Copies an entry to the destination. Returns the version of the copy, or undefined if the condition has failed. */
  async #write(entry: Hit, condition?: Condition): Promise<Version | undefined> {
    const written = await this.#execute(this.#destination, entryCommand(this.#destination, entry, condition))
    return written.type === 'created' || written.type === 'replaced' ? written.version : undefined
  }

  /** Deletes the source and returns its entry, or undefined if it does not exist. */
  async #take(copied: Hit): Promise<Hit | undefined> {
    const { cache, member } = this.#source
    if (member !== undefined) return this.#takeValue(copied)
    const command = this.#source.command('set')
    const valueBytesMax = valueBytesMaxOf(this.#step.host.backend.caches, cache)
    const settings = { replyBytesMax: messageBytesMax, valueBytesMax, defaultTtlMs: undefined, cache }
    command.operation = encodeProgram({ ...settings, protocol: 2 }, [{ request: takeRequest, from: 1, to: 1 }])
    command.contentType = 'application/octet-stream'
    command.valueBytesMax = messageBytesMax
    const [reply] = decodeResult(((await this.#execute(this.#source, command)) as Hit).value)
    if (reply instanceof CommandError) throw reply
    return reply === null ? undefined : hitIn(reply as Uint8Array)
  }

  /** Deletes a source that is a member of a group, and returns its value with the tags of the earlier copy. */
  async #takeValue(copied: Hit): Promise<Hit | undefined> {
    const found = (await this.#execute(this.#source, this.#source.command('take'))) as Hit | Miss
    return found.type === 'hit' ? { ...copied, ...found, ttlMs: found.ttlMs } : undefined
  }

  #execute(key: Key, command: NodeCommand): Promise<Outcome> {
    return outcomeOnKey(this.#step, key, command, this.#copy === undefined ? 'begins' : 'continues')
  }
}

/** Returns a command that stores an entry under a key, or deletes the key if there is no entry. */
function entryCommand(key: Key, entry: Hit | undefined, condition?: Condition): NodeCommand {
  const command = key.command(entry === undefined ? 'delete' : 'set')
  command.condition = condition
  if (entry === undefined) return command
  const { value, contentType, tags, ttlMs } = entry
  return Object.assign(command, { value, contentType, tags, ttlMs, neverExpires: ttlMs === undefined, isMove: true })
}

/** Returns the condition that a key still has this entry, or is still absent. */
function conditionFor(entry: Hit | undefined): Condition {
  return entry === undefined ? { type: 'absent' } : atVersion(entry.version)
}

function isCopyOf(copy: Hit, original: Hit): boolean {
  const isEqual = (a: Uint8Array = noBytes, b: Uint8Array = noBytes): boolean => Buffer.compare(a, b) === 0
  if (copy.version <= original.version || copy.contentType !== original.contentType) return false
  return isEqual(copy.tags, original.tags) && isEqual(copy.value, original.value)
}

function atVersion(version: Version): Condition {
  return { type: 'version', versions: [version] }
}

/**
 * Starts the renames of one node in the order of their arrival. A rename waits for the earlier ones that share a key
 * with it, so only renames on different nodes can race.
 */
class RenameQueue {
  /** The end of the last rename of each ring token. */
  readonly #lastOf = new Map<number, Promise<unknown>>()

  run(keys: readonly Key[], work: () => Promise<Reply>): Promise<Reply> {
    const result = Promise.all(keys.map(({ token }) => this.#lastOf.get(token))).then(work)
    const ended = result
      .catch(() => {})
      .then(() => {
        for (const { token } of keys) if (this.#lastOf.get(token) === ended) this.#lastOf.delete(token)
      })
    for (const { token } of keys) this.#lastOf.set(token, ended)
    return result
  }
}
