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
import { createHash } from 'node:crypto'
import { CommandView, defaultLimits, isUtf8, shortenedStartOf } from '@ringhold/sdk/protocol'
import { latin1Of } from '../wire/request.ts'

const escapeBase = 0xf700
const emptyKey = String.fromCharCode(escapeBase)
const escapedKey = /^[^\x80-\uf77f\uf800-\uffff]*$/
const escapedByte = /[\uf780-\uf7ff]/g

/** A stored key in a cache: the range of `bytes` from `from` up to `to`. */
export class Key {
  readonly cache: string
  readonly bytes: Uint8Array
  readonly from: number
  readonly to: number
  /** The key's ring token, which the creator of the key sets. */
  token = -1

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

  /** Creates a command on this key. */
  command(type: CommandView['type']): CommandView {
    const command = new CommandView()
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
  return unescaped(stored) ?? Buffer.from(stored)
}

function storedKeyOf(key: Uint8Array): Uint8Array {
  const text = needsEscape(key) ? Buffer.from(escaped(key)) : key
  if (text.length <= defaultLimits.keyBytesMax) return text
  return Buffer.from(shortenedStartOf(text, defaultLimits) + createHash('sha256').update(text).digest('hex'))
}

function needsEscape(key: Uint8Array): boolean {
  if (key.length === 0 || !isUtf8(key)) return true
  // Only a key with the byte 0xef can look like an escaped key, because all escape characters begin with it in UTF-8.
  return key.includes(0xef) && unescaped(Buffer.from(key).toString()) !== undefined
}

function escaped(key: Uint8Array): string {
  if (key.length === 0) return emptyKey
  return latin1Of(key).replace(/[\x80-\xff]/g, (byte) => String.fromCharCode(escapeBase + byte.charCodeAt(0)))
}

/** Returns the key whose escaped form is `text`, or undefined if there is none. */
function unescaped(text: string): Uint8Array | undefined {
  if (text === emptyKey) return new Uint8Array(0)
  if (text.search(escapedByte) < 0 || !escapedKey.test(text)) return undefined
  // Latin-1 encoding keeps the low byte of each character.
  const key = Buffer.from(text, 'latin1')
  return needsEscape(key) ? key : undefined
}

function isAscii(bytes: Uint8Array, from: number, to: number): boolean {
  let bits = 0
  for (let at = from; at < to; at++) bits |= bytes[at] as number
  return bits < 0x80
}
