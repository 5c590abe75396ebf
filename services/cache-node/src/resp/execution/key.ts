/**
 * Maps Redis keys, which are any bytes, to stored keys, which are 1 to 512 bytes of UTF-8.
 *
 *      text        is stored as it is
 *      binary      each byte from 0x80 up becomes the private-use character U+F700 + byte
 *      empty       is stored as U+F700
 *      too long    is shortened with a hash, as the SDK does
 *
 * Text that looks like an escaped key is escaped too, so that two Redis keys never share an entry.
 */
import { createHash, hash } from 'node:crypto'
import { defaultLimits, digestChars, isUtf8, shortenedStartOf } from '@ringhold/sdk/internal/protocol'
import { latin1Of } from '../../operations/wire/request.ts'
import { NodeCommand } from '../../replication/node-command.ts'

const escapeBase = 0xf700
const emptyKey = Buffer.from(String.fromCharCode(escapeBase))
/** A lookup table for escaping bytes. Each entry packs the UTF-8 output (little-endian) and, on top, its length. */
const escapes = Uint32Array.from({ length: 256 }, (_, byte) => {
  const utf8 = Buffer.from(String.fromCharCode(byte < 0x80 ? byte : escapeBase + byte))
  return utf8.readUIntLE(0, utf8.length) | (utf8.length << 24)
})
/** Keys are escaped in pieces of this size, so that one scratch buffer serves keys of any length. */
const pieceBytes = 8_192
const scratch = new Uint8Array(3 * pieceBytes + 1)
const scratchView = new DataView(scratch.buffer)

/** A stored key in a cache: the range of `bytes` from `from` up to `to`. */
export class Key {
  readonly cache: string
  readonly bytes: Uint8Array
  readonly from: number
  readonly to: number
  /** The key's ring token, which the creator of the key sets. */
  token = -1
  /** If this is the key of a group: the Redis key in it that a command names (see commands/group-keys.ts). */
  member: Uint8Array | undefined = undefined

  /** Creates the stored key for the Redis key in the given range. */
  constructor(cache: string, bytes: Uint8Array, from: number, to: number) {
    const isStoredAsIs = from < to && to - from <= defaultLimits.keyBytesMax && isAscii(bytes, from, to)
    this.cache = cache
    this.bytes = isStoredAsIs ? bytes : storedKeyOf(bytes.subarray(from, to))
    this.from = isStoredAsIs ? from : 0
    this.to = isStoredAsIs ? to : this.bytes.length
  }

  /** A string that identifies the key among the keys of all caches. */
  get id(): string {
    return `${this.cache}/${latin1Of(this.bytes.subarray(this.from, this.to))}`
  }

  /**
   * Returns whether commands on both keys can run in one operation. A group differs from its own entry, which a
   * connection that does not group can name as an ordinary key.
   */
  equals(other: Key): boolean {
    const { bytes, from, to } = this
    if ((other.member === undefined) !== (this.member === undefined)) return false
    if (other.token !== this.token || other.cache !== this.cache || other.to - other.from !== to - from) return false
    for (let at = from; at < to; at++) if (bytes[at] !== other.bytes[other.from + at - from]) return false
    return true
  }

  /** Creates a command on this key. */
  command(type: NodeCommand['type']): NodeCommand {
    const command = new NodeCommand()
    command.type = type
    command.cache = this.cache
    command.bytes = this.bytes
    command.from = this.from
    command.to = this.to
    command.token = this.token
    return command
  }
}

/**
 * Converts a stored key back to a Redis key. A long key that was shortened with a hash cannot be restored, but its
 * short form addresses the same entry.
 */
export function redisKeyOf(stored: string): Uint8Array {
  const bytes = Buffer.from(stored)
  return unescaped(bytes) ?? bytes
}

function storedKeyOf(key: Uint8Array): Uint8Array {
  if (key.length === 0) return emptyKey
  const isEscaped = needsEscape(key)
  const start = isEscaped ? escapedPiece(key, 0) : key
  if (start.length <= defaultLimits.keyBytesMax) return isEscaped ? Buffer.from(start) : key
  if (!isEscaped) return Buffer.from(shortenedStartOf(key, defaultLimits) + hash('sha256', key))
  // Truncate at a character boundary and append a hash. This matches `shortenedStartOf`, but avoids decoding UTF-8.
  let end = defaultLimits.keyBytesMax - digestChars
  while (((start[end] as number) & 0xc0) === 0x80) end--
  const stored = Buffer.allocUnsafe(end + digestChars)
  stored.set(start.subarray(0, end))
  stored.write(`#${key.length <= pieceBytes ? hash('sha256', start) : digestOfEscaped(key)}`, end, 'latin1')
  return stored
}

function digestOfEscaped(key: Uint8Array): string {
  const digest = createHash('sha256')
  for (let from = 0; from < key.length; from += pieceBytes) digest.update(escapedPiece(key, from))
  return digest.digest('hex')
}

function needsEscape(key: Uint8Array): boolean {
  return !isUtf8(key) || unescaped(key) !== undefined
}

/** Returns the escaped form of the piece of a key that starts at `from`. The result is valid until the next call. */
function escapedPiece(key: Uint8Array, from: number): Uint8Array {
  const to = Math.min(key.length, from + pieceBytes)
  let length = 0
  for (let at = from; at < to; at++) {
    const escaped = escapes[key[at] as number] as number
    scratchView.setUint32(length, escaped, true)
    length += escaped >>> 24
  }
  return scratch.subarray(0, length)
}

/** Reverses the escaping of a stored key. Returns undefined if `text` is not an escaped key. */
function unescaped(text: Uint8Array): Uint8Array | undefined {
  // All escape characters begin with the byte 0xef.
  if (!text.includes(0xef)) return undefined
  if (text.length === emptyKey.length && emptyKey.equals(text)) return new Uint8Array(0)
  const key = Buffer.allocUnsafe(text.length)
  let length = 0
  for (let at = 0; at < text.length; at++) {
    const byte = text[at] as number
    if (byte < 0x80) key[length++] = byte
    else if (byte !== 0xef || ((text[at + 1] as number) & 0xfe) !== 0x9e) return undefined
    else key[length++] = ((text[++at] as number) << 6) | ((text[++at] as number) & 0x3f)
  }
  const original = key.subarray(0, length)
  return needsEscape(original) ? original : undefined
}

function isAscii(bytes: Uint8Array, from: number, to: number): boolean {
  let bits = 0
  for (let at = from; at < to; at++) bits |= bytes[at] as number
  return bits < 0x80
}
