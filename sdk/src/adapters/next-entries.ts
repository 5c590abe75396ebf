/**
 * Reads and writes the entries of the Next.js handlers, and keeps the recently used ones decoded.
 *
 * An entry is stored in V8's serialization format. Only one that the fleet would refuse is compressed, because that
 * costs CPU time on every write and read.
 */
import { promisify, types } from 'node:util'
import { DefaultDeserializer, serialize } from 'node:v8'
import { brotliCompress, brotliDecompress, constants } from 'node:zlib'
import type { Cache } from '../cache-type.ts'
import { readIfChanged } from '../near-cache/conditional-read.ts'
import type { ValueOrigin } from '../near-cache/version-check.ts'
import type { RingholdError } from '../protocol/errors.ts'
import { tagsMax } from '../protocol/limits.ts'
import type { LocalCopies } from './next-copies.ts'
import { foreverMs, isStorableTag } from './next-tags.ts'

/** The largest entry that is compressed. A larger one is refused for its size. */
export const compressibleBytesMax = 33_554_432

/** The first byte of a compressed entry. V8's format starts with 0xff. */
const compressedMark = 1
const failOpen = true

/** A decoded entry, with its origin or else its bytes, which show whether the fleet still has the same one. */
interface DecodedEntry<T> {
  readonly entry: T
  readonly origin: ValueOrigin | undefined
  readonly bytes: Uint8Array | undefined
}

export class FleetEntries<T extends { readonly version?: number | undefined }> {
  readonly #cache: Cache
  readonly #copies: LocalCopies

  constructor(cache: Cache, copies: LocalCopies) {
    this.#cache = cache
    this.#copies = copies
  }

  /** Returns the entry that was last read. It may be outdated, so it serves only to predict the entry's tags. */
  lastRead(key: string): T | undefined {
    return this.#copies.get<DecodedEntry<T>>(key)?.entry
  }

  /** Returns the fleet's entry, which callers share and must not modify. It never rejects. */
  async read(key: string, isCounted = true): Promise<T | undefined> {
    const known = this.#copies.get<DecodedEntry<T>>(key)
    try {
      const result = await this.#cache[readIfChanged](key, known?.origin, isCounted)
      if (result === 'unchanged') return known?.entry
      if (result === undefined) return void this.#copies.delete(key)
      const { origin, bytes } = result
      if (origin === undefined && known?.bytes && Buffer.compare(known.bytes, bytes) === 0) return known.entry
      const entry = decode(bytes[0] === compressedMark ? await decompress(bytes) : bytes) as T
      const decoded: DecodedEntry<T> = { entry, origin, bytes: origin ? undefined : bytes }
      this.#copies.set(key, decoded, [entry, decoded.bytes])
      return entry
    } catch {
      // Treat the failure as a miss. A newer Node.js version may have written a serialization format that this one
      // cannot read.
      return undefined
    }
  }

  /**
   * Stores an entry for `expire` seconds. If the entry has expired already or is refused, for example for its size, the
   * previous entry is deleted, because it is outdated.
   */
  async write(
    key: string,
    entry: T,
    { tags, expire }: { readonly tags: readonly string[]; readonly expire: number | undefined },
  ): Promise<void> {
    const cache = this.#cache
    // An entry has no version if the fleet was unreachable a moment ago. Do not store it, because readers could not
    // tell whether it is older or newer than a tag invalidation.
    if (entry.version === undefined) return
    if (typeof expire === 'number' && expire <= 0) return void (await cache.delete(key, { failOpen }))
    const ttlMs = typeof expire === 'number' ? Math.min(Math.ceil(expire * 1000) || foreverMs, foreverMs) : undefined
    // Store only as many tags as an entry allows. The remaining tags still work, because every read also checks the
    // recorded invalidations of its tags.
    const options = { tags: [...new Set(tags)].filter(isStorableTag).slice(0, tagsMax), ttlMs, failOpen }
    try {
      const bytes = serialize(entry)
      await cache.set(key, bytes, options).catch(async (error: RingholdError) => {
        if (error.code !== 'RINGHOLD_VALUE_TOO_LARGE' || bytes.length > compressibleBytesMax) throw error
        await cache.set(key, await compress(bytes), options)
      })
    } catch (error) {
      await cache.delete(key, { failOpen })
      throw error
    }
  }
}

/** Compresses with Brotli, whose window spans the several copies of its content that a page holds. */
async function compress(bytes: Uint8Array): Promise<Buffer> {
  const params = {
    [constants.BROTLI_PARAM_QUALITY]: 5,
    [constants.BROTLI_PARAM_LGWIN]: 23,
    [constants.BROTLI_PARAM_SIZE_HINT]: bytes.length,
  }
  return Buffer.concat([Buffer.of(compressedMark), await promisify(brotliCompress)(bytes, { params })])
}

function decompress(bytes: Uint8Array): Promise<Buffer> {
  return promisify(brotliDecompress)(bytes.subarray(1), { maxOutputLength: compressibleBytesMax })
}

/** The documented hook of Node.js for reading a buffer, which its type declarations lack. */
const HookedDeserializer = DefaultDeserializer as new (
  bytes: Uint8Array,
) => DefaultDeserializer & { _readHostObject(): unknown }

/** Copies the buffers inside an entry. As views, they would keep all of its serialized form in memory too. */
class CopyingDeserializer extends HookedDeserializer {
  override _readHostObject(): unknown {
    const view = super._readHostObject()
    return types.isUint8Array(view) ? Uint8Array.prototype.slice.call(view) : view
  }
}

function decode(bytes: Uint8Array): unknown {
  const deserializer = new CopyingDeserializer(bytes)
  deserializer.readHeader()
  return deserializer.readValue()
}
