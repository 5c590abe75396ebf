/**
 * Collects the keys for the reply of `KEYS` or `SCAN`. A reply starts with the number of keys, so all of them are held
 * until the last one is known. They count against the memory budget of the port until they have been written.
 */
import { setImmediate as nextIteration } from 'node:timers/promises'
import { defaultLimits } from '@ringhold/sdk/protocol'
import { sliceMs } from '../../net/time-slice.ts'
import { countCopiedBytes } from '../../runtime/tuning/buffer-garbage.ts'
import { free } from '../../runtime/tuning/free.ts'
import { withRetries } from '../execution/attempts.ts'
import { redisKeyOf } from '../execution/key.ts'
import { Barrier, type Part, Sequence } from '../execution/steps.ts'
import { CommandError } from '../wire/errors.ts'
import { arrayOf, framingBytes, noReply, Raw, type Reply } from '../wire/reply.ts'
import { latin1Of } from '../wire/request.ts'
import type { Call } from './command.ts'
import type { Glob } from './glob.ts'
import { type KeyType, keysOfType } from './key-types.ts'

/** The largest reply of `KEYS` and `SCAN`. */
export const listingBytesMax = 16_777_216
/** The reply is kept and written in chunks of about this size. */
const chunkBytes = 16_384
/** The time slice is checked after this many keys. Matching one key takes less than a millisecond. */
const keysBetweenChecks = 8
/** The keys of a page are matched, and checked for their type, in batches of this many. */
const batchKeys = 128

export interface PageOptions {
  readonly cursor: string
  readonly limit: number
  /** Filters the keys of a page. `next` is the cursor of the following page. Default: keep all keys. */
  readonly select?: (keys: readonly string[], next: string | undefined) => readonly string[]
  /** The type that the keys must have. Default: any. */
  readonly type?: KeyType | undefined
}

export class Listing {
  readonly #call: Call
  readonly #glob: Glob
  /** The matching keys, encoded as bulk strings. They are kept outside the heap, which would not shrink soon afterwards. */
  readonly #chunks: Uint8Array[] = []
  #count = 0
  #heldBytes = 0
  /** The size that counts against `listingBytesMax`. */
  #replyBytes = 0

  constructor(call: Call, glob: Glob) {
    this.#call = call
    this.#glob = glob
  }

  /**
   * Returns the steps that collect the keys and then send them. `collect` calls `addPage`, and returns the start of the
   * reply, such as the cursor of `SCAN`.
   */
  reply(collect: (step: Barrier) => Promise<Reply>): Sequence {
    return new Sequence(this.#parts(collect))
  }

  /** Adds the matching keys of one page, and returns the cursor of the next. Throws if the reply becomes too large. */
  async addPage(step: Barrier, { cursor, limit, select, type }: PageOptions): Promise<string | undefined> {
    const { cache, client } = this.#call
    const { backend, listingMemory } = client
    await listingMemory.grow(this.#heldBytes + limit * (defaultLimits.keyBytesMax + framingBytes))
    const request = { cache, prefix: this.#glob.prefix, cursor, limit }
    const attempt = { caller: step.caller, acceptedAt: backend.now() }
    const page = await withRetries(backend, attempt, () => backend.scans.keys(request, step.caller))
    for await (const keys of this.#matching(select?.(page.keys, page.cursor) ?? page.keys))
      this.#add(type === undefined ? keys : await keysOfType(step, cache, keys, type))
    if (this.#replyBytes > listingBytesMax)
      throw new CommandError(`ERR the matching keys exceed the reply limit of ${listingBytesMax} bytes; use SCAN`)
    return page.cursor
  }

  *#parts(collect: (step: Barrier) => Promise<Reply>): Generator<Part> {
    const { listingMemory } = this.#call.client
    let head: Reply | undefined
    // This generator resumes only after the barrier has finished, so `head` is set by then unless `collect` failed.
    yield new Barrier(async (step) => {
      head = await collect(step)
      return noReply
    })
    if (head !== undefined) {
      yield head
      yield arrayOf(this.#count)
      for (let chunk = this.#chunks.shift(); chunk !== undefined; chunk = this.#chunks.shift()) {
        listingMemory.shrink(this.#heldBytes)
        this.#heldBytes -= chunk.length
        const text = latin1Of(chunk)
        free(chunk)
        yield new Raw(text)
      }
    }
    listingMemory.shrink(0)
  }

  /** Returns the Redis keys that match the pattern, in batches. */
  async *#matching(storedKeys: readonly string[]): AsyncGenerator<Uint8Array[]> {
    const { now } = this.#call.client.backend
    let sliceEndsAt = now() + sliceMs
    const batch: Uint8Array[] = []
    for (const [at, stored] of storedKeys.entries()) {
      if (at % keysBetweenChecks === 0 && now() > sliceEndsAt) {
        await nextIteration()
        sliceEndsAt = now() + sliceMs
      }
      const key = redisKeyOf(stored)
      if (this.#glob.matches(key) && batch.push(key) === batchKeys) yield batch.splice(0)
    }
    yield batch
  }

  #add(keys: readonly Uint8Array[]): void {
    let text = ''
    for (const key of keys) {
      this.#count++
      this.#replyBytes += key.length + framingBytes
      text += `$${key.length}\r\n${latin1Of(key)}\r\n`
      if (text.length < chunkBytes) continue
      this.#addChunk(text)
      text = ''
    }
    if (text !== '') this.#addChunk(text)
  }

  #addChunk(text: string): void {
    this.#chunks.push(Buffer.alloc(text.length, text, 'latin1'))
    countCopiedBytes(text.length)
    this.#heldBytes += text.length
  }
}
