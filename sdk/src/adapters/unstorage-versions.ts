/**
 * The stored form of the items of an unstorage driver that has a `version`. All versions use the same keys, so that a
 * delete reaches them all, and a header says which version has written the value:
 *
 *      a string           ringhold-version "VERSION" \n the string                      stored as text
 *      any other value    ringhold-version "VERSION" \n content type \n encoded value    stored as bytes
 */
import { Buffer } from 'node:buffer'
import { type Codec, decode, encode, encodingOf } from '../codecs/codec.ts'
import { defaultLimits } from '../protocol/index.ts'

/** The cache's own write checks the size, with the header. */
const limits = { ...defaultLimits, valueBytesMax: Number.POSITIVE_INFINITY }

export class VersionHeader {
  readonly #text: string
  readonly #bytes: Buffer
  readonly #codec: () => Codec | undefined

  /** `codec` returns the codec of the driver's cache, which may not exist before its first use. */
  constructor(version: string, codec: () => Codec | undefined) {
    this.#text = `ringhold-version ${JSON.stringify(version)}\n`
    this.#bytes = Buffer.from(this.#text)
    this.#codec = codec
  }

  /** Returns the value to store. Throws RINGHOLD_BAD_VALUE if the value cannot be serialized. */
  add(value: unknown): string | Buffer {
    if (typeof value === 'string') return this.#text + value
    const { value: body, contentType } = encode(value, { ...encodingOf(this.#codec()), limits })
    return Buffer.concat([
      this.#bytes,
      Buffer.from(`${contentType}\n`),
      typeof body === 'string' ? Buffer.from(body) : body,
    ])
  }

  /** Returns the value that `add` got, or undefined if the stored value has another version or none. */
  remove(stored: unknown): unknown {
    if (typeof stored === 'string') return stored.startsWith(this.#text) ? stored.slice(this.#text.length) : undefined
    const typeAt = this.#bytes.length
    if (!Buffer.isBuffer(stored) || !this.#bytes.equals(stored.subarray(0, typeAt))) return undefined
    const typeEnd = stored.indexOf('\n', typeAt)
    return decode(
      stored.subarray(typeEnd + 1),
      stored.toString('utf8', typeAt, typeEnd),
      encodingOf(this.#codec()).codec,
    )
  }
}
