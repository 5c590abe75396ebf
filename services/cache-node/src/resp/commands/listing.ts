/** Collects the keys for the reply of `KEYS` or `SCAN`. */
import { setImmediate as nextIteration } from 'node:timers/promises'
import { defaultLimits } from '@ringhold/sdk/internal/protocol'
import { sliceMs } from '../../net/time-slice.ts'
import { arrayOf, framingBytes, Replies } from '../../operations/wire/reply.ts'
import { latin1Of } from '../../operations/wire/request.ts'
import type { Glob } from '../../scans/glob.ts'
import { withRetries } from '../execution/attempts.ts'
import { redisKeyOf } from '../execution/key.ts'
import type { Barrier, Sequence } from '../execution/steps.ts'
import { type Build, BuiltReply, chunkBytes } from './built-reply.ts'
import type { Call } from './command.ts'
import { memberNames, splitKeys } from './group-listing.ts'
import { type KeyType, keysOfType } from './key-types.ts'

/** The time slice is checked after this many keys. Matching one key takes less than a millisecond. */
const keysBetweenChecks = 8
/** The keys of a page are matched, and checked for their type, in batches of this many. */
const batchKeys = 128
/** The comparisons that suffice for any stored key. A longer name in a group gets two more per byte. */
const matchSteps = 4 * defaultLimits.keyBytesMax ** 2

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
  readonly #reply: BuiltReply
  #count = 0

  constructor(call: Call, glob: Glob) {
    this.#call = call
    this.#glob = glob
    this.#reply = new BuiltReply(call.client, 'use SCAN')
  }

  /**
   * Returns the steps that collect the keys and then send them. `collect` calls `addPage`, and returns the start of the
   * reply, such as the cursor of `SCAN`.
   */
  reply(collect: Build): Sequence {
    return this.#reply.steps(async (step) => new Replies([await collect(step), arrayOf(this.#count)]))
  }

  /** Adds the matching keys of one page, and returns the cursor of the next. Throws if the reply becomes too large. */
  async addPage(step: Barrier, { cursor, limit, select, type }: PageOptions): Promise<string | undefined> {
    const { cache, client, hasGroups } = this.#call
    const { backend } = client
    await this.#reply.reserve(limit * (defaultLimits.keyBytesMax + framingBytes))
    // The keys in a group can have any prefix.
    const request = { cache, prefix: hasGroups ? '' : this.#glob.prefix, cursor, limit }
    const attempt = { caller: step.caller, acceptedAt: backend.now() }
    const page = await withRetries(backend, attempt, () => backend.scans.keys(request, step.caller))
    const selected = select?.(page.keys, page.cursor) ?? page.keys
    const { plain, groups } = hasGroups ? splitKeys(this.#call, selected) : { plain: selected, groups: [] }
    for await (const keys of this.#matching(plain))
      this.#add(type === undefined ? keys : await keysOfType(step, cache, keys, type))
    for await (const names of memberNames(step, groups, type, (bytes) => this.#reply.reserve(bytes)))
      for await (const keys of this.#matching(names)) this.#add(keys)
    return page.cursor
  }

  /** Returns the Redis keys that match the pattern, in batches. It takes stored keys, or the names in a group. */
  async *#matching(storedKeys: readonly (string | Uint8Array)[]): AsyncGenerator<Uint8Array[]> {
    const { now } = this.#call.client.backend
    let sliceEndsAt = now() + sliceMs
    const batch: Uint8Array[] = []
    for (const [at, stored] of storedKeys.entries()) {
      if (at % keysBetweenChecks === 0 && now() > sliceEndsAt) {
        await nextIteration()
        sliceEndsAt = now() + sliceMs
      }
      const key = typeof stored === 'string' ? redisKeyOf(stored) : stored
      const stepsMax = this.#glob.steps + matchSteps + 2 * key.length
      if (this.#glob.matches(key, stepsMax) && batch.push(key) === batchKeys) yield batch.splice(0)
    }
    yield batch
  }

  #add(keys: readonly Uint8Array[]): void {
    let text = ''
    for (const key of keys) {
      this.#count++
      text += `$${key.length}\r\n${latin1Of(key)}\r\n`
      if (text.length < chunkBytes) continue
      this.#reply.add(text)
      text = ''
    }
    if (text !== '') this.#reply.add(text)
  }
}
