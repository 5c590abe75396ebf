/**
 * What makes the bytes of a connection those of the node that proved itself (keyring.ts): before each write go its length
 * and a code over it.
 *
 *      │ length u32 │ code, 16 bytes │ frames, up to 64 KiB │ length │ code │ frames …
 *
 *      up to 2 KiB    SHA-512/256 of key, length, number and frames. It shows a part of its state only, so that nobody can
 *                     go on from a code to that of a longer write: a key in front is enough.
 *      longer         GMAC: AES-256-GCM over bytes which it leaves as they are, with the number as its nonce. It takes a tenth of
 *                     the time for each byte, and four times as long to begin.
 *
 * The number is that of the write, and each direction has keys of its own: what is forged, changed, left out, sent twice or in
 * another order gives another code. Nothing is taken before its code is right. It hides nothing.
 */
import { createCipheriv, hash, type KeyObject } from 'node:crypto'
import { type ErrorCode, RingholdError } from '@ringhold/sdk/protocol'
import { free } from '../runtime/tuning/free.ts'

/** sealedBytesMax bounds what one code is for, and so what is kept of a peer before it is checked. */
export const sealedBytesMax = 65_536
/** shortBytesMax is the longest write that is hashed. */
export const shortBytesMax = 2_048

const lengthBytes = 4
const codeBytes = 16
const headBytes = lengthBytes + codeBytes
const numberBytes = 6
const nonceBytes = 12
/** What came in one large read is copied out of it, so that its memory can be given back. */
const largeRead = 16_384

/** SealKeys are those of one direction. */
export interface SealKeys {
  readonly long: KeyObject
  /** Undefined: the other side is of a release that has GMAC for all writes. */
  readonly short?: Uint8Array | undefined
}

/** What is hashed has to lie in one piece. It is never sent, for the key is in it. */
const hashed = Buffer.alloc(128 + shortBytesMax)

/** Counts the writes of one direction. */
class Codes {
  readonly #keys: SealKeys
  readonly #nonce = Buffer.alloc(nonceBytes)
  #writes = 0

  constructor(keys: SealKeys) {
    this.#keys = keys
  }

  isShort({ length }: Uint8Array): boolean {
    return this.#keys.short !== undefined && length <= shortBytesMax
  }

  /** next returns the code of the next write, with a character for each byte: no object is made for it. */
  next(bytes: Uint8Array): string {
    // Throws beyond 2^48 writes: no number ever comes again.
    this.#nonce.writeUIntBE(this.#writes++, nonceBytes - numberBytes, numberBytes)
    const { short, long } = this.#keys
    if (short !== undefined && bytes.length <= shortBytesMax) return this.#hash(short, bytes)
    const cipher = createCipheriv('aes-256-gcm', long, this.#nonce)
    cipher.setAAD(bytes)
    cipher.final()
    return cipher.getAuthTag().toString('binary')
  }

  #hash(key: Uint8Array, bytes: Uint8Array): string {
    hashed.set(key)
    let at = hashed.writeUInt32LE(bytes.length, key.length)
    hashed.set(this.#nonce, at)
    at += nonceBytes
    hashed.set(bytes, at)
    return hash('sha512-256', new Uint8Array(hashed.buffer, hashed.byteOffset, at + bytes.length), 'binary')
  }
}

/** Sealer makes the heads of what this side writes. */
export class Sealer {
  readonly #codes: Codes

  constructor(keys: SealKeys) {
    this.#codes = new Codes(keys)
  }

  /** seal returns what is to be written for these bytes, in order. Only short ones are copied, to leave in one piece. */
  seal(bytes: Uint8Array): Uint8Array[] {
    if (this.#codes.isShort(bytes)) {
      const whole = this.#head(bytes, headBytes + bytes.length)
      whole.set(bytes, headBytes)
      return [whole]
    }
    const parts: Uint8Array[] = []
    for (let at = 0; at < bytes.length; at += sealedBytesMax) {
      const part = bytes.subarray(at, at + sealedBytesMax)
      parts.push(this.#head(part, headBytes), part)
    }
    return parts
  }

  /** The head of a write, in a new buffer of that size. */
  #head(bytes: Uint8Array, size: number): Buffer {
    const head = Buffer.allocUnsafe(size)
    head.writeUInt32LE(bytes.length)
    const code = this.#codes.next(bytes)
    for (let at = 0; at < codeBytes; at++) head[lengthBytes + at] = code.charCodeAt(at)
    return head
  }
}

/** Unsealer checks what the other side has written. */
export class Unsealer {
  readonly #codes: Codes
  readonly #fault: ErrorCode
  /** What is there of a write that came in several reads: room for its head, and, when that is there, for all of it. */
  #partial: Uint8Array | undefined
  #partialLength = 0

  constructor(keys: SealKeys, fault: ErrorCode) {
    this.#codes = new Codes(keys)
    this.#fault = fault
  }

  /** unseal returns what is whole and right, without heads. Throws a RingholdError for anything else; then nothing more may be read. */
  unseal(chunk: Uint8Array): Uint8Array[] {
    const isLarge = chunk.length >= largeRead
    const whole: Uint8Array[] = []
    for (let at = 0; at < chunk.length; ) {
      const end = isLarge || this.#partial !== undefined ? undefined : this.#endOf(chunk, at)
      if (end !== undefined && end <= chunk.length) {
        whole.push(this.#checked(chunk, at, end))
        at = end
      } else at += this.#keep(chunk.subarray(at), whole)
    }
    if (isLarge) free(chunk)
    return whole
  }

  /** Where the write that begins there ends; undefined: its head is not whole. */
  #endOf(bytes: Uint8Array, at: number): number | undefined {
    if (bytes.length - at < headBytes) return undefined
    const length = lengthAt(bytes, at)
    if (length === 0 || length > sealedBytesMax) throw this.#wrong()
    return at + headBytes + length
  }

  /** Keeps what belongs to a write that is not whole yet, and returns how much that was. */
  #keep(bytes: Uint8Array, whole: Uint8Array[]): number {
    this.#partial ??= new Uint8Array(headBytes)
    const part = bytes.subarray(0, this.#partial.length - this.#partialLength)
    this.#partial.set(part, this.#partialLength)
    this.#partialLength += part.length
    if (this.#partialLength < this.#partial.length) return part.length
    const end = this.#endOf(this.#partial, 0) as number
    if (end > this.#partialLength) {
      const head = this.#partial
      this.#partial = new Uint8Array(end)
      this.#partial.set(head)
    } else {
      whole.push(this.#checked(this.#partial, 0, end))
      this.#partial = undefined
      this.#partialLength = 0
    }
    return part.length
  }

  #checked(bytes: Uint8Array, at: number, end: number): Uint8Array {
    const write = bytes.subarray(at + headBytes, end)
    const code = this.#codes.next(write)
    // All of them, whichever is wrong: the time that it takes tells nobody how much of a code was right.
    let differences = 0
    for (let index = 0; index < codeBytes; index++) {
      differences |= code.charCodeAt(index) ^ (bytes[at + lengthBytes + index] as number)
    }
    if (differences !== 0) throw this.#wrong()
    return write
  }

  #wrong(): RingholdError {
    return new RingholdError(this.#fault, { detail: 'what came does not have the code of the node that proved itself' })
  }
}

function lengthAt(bytes: Uint8Array, at: number): number {
  let length = 0
  for (let index = lengthBytes - 1; index >= 0; index--) length = length * 256 + (bytes[at + index] as number)
  return length
}
