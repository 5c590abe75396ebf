/**
 * Authenticates the bytes of a peer connection with the session keys from the handshake (keyring.ts). Each write is
 * sent as one or more segments, and each segment starts with its length and a message authentication code (MAC).
 *
 *       │ length u32 │ MAC, 16 bytes │ frames, up to 64 KiB │ length │ MAC │ frames …
 *
 *       up to 2 KiB    SHA-512/256 of the key, length, sequence number and frames. This hash reveals only part of its
 *                      state, so it resists length extension and a key prefix is enough.
 *       longer         GMAC (AES-256-GCM without encryption), with the sequence number as the nonce. It is ten times
 *                      faster per byte, but takes four times as long to set up.
 *
 * Each direction has its own keys and sequence numbers, so a forged, modified, dropped, replayed or reordered segment
 * fails verification. No data is processed before its MAC is verified. The data is not encrypted.
 */
import { createCipheriv, hash, type KeyObject } from 'node:crypto'
import { type ErrorCode, RingholdError } from '@ringhold/sdk/internal/protocol'
import { free } from '../runtime/tuning/free.ts'

/**
 * The maximum number of bytes that one MAC covers. This also limits how much unverified data is buffered for a peer.
 */
export const segmentBytesMax = 65_536
/** The largest payload, in bytes, whose MAC is computed with SHA-512/256. Larger payloads use GMAC. */
export const shortBytesMax = 2_048

const lengthBytes = 4
const macBytes = 16
const headBytes = lengthBytes + macBytes
const sequenceBytes = 6
const nonceBytes = 12
/**
 * If a socket read has at least this many bytes, its data is copied out. The read buffer can then be freed immediately.
 */
const largeRead = 16_384

/** The MAC keys for one direction of a connection. */
export interface MacKeys {
  /** The GMAC key, for segments longer than `shortBytesMax`. */
  readonly long: KeyObject
  /** The SHA-512/256 key, for payloads of up to `shortBytesMax` bytes. */
  readonly short: Uint8Array
}

/** Scratch buffer for the hash input, which must be contiguous. It contains the key, so it must never be sent. */
const hashInput = Buffer.alloc(128 + shortBytesMax)

/** Computes the MACs for one direction of a connection, and keeps its sequence number. */
class MacSequence {
  readonly #keys: MacKeys
  readonly #nonce = Buffer.alloc(nonceBytes)
  #writes = 0

  constructor(keys: MacKeys) {
    this.#keys = keys
  }

  /**
   * Returns the MAC of the next segment as a binary string with one character per byte, which avoids allocating a
   * Buffer.
   */
  next(bytes: Uint8Array): string {
    // The nonce is a 48-bit counter. `writeUIntBE` throws when it overflows, so a nonce is never reused.
    this.#nonce.writeUIntBE(this.#writes++, nonceBytes - sequenceBytes, sequenceBytes)
    const { short, long } = this.#keys
    if (bytes.length <= shortBytesMax) return this.#hash(short, bytes)
    const cipher = createCipheriv('aes-256-gcm', long, this.#nonce)
    cipher.setAAD(bytes)
    cipher.final()
    return cipher.getAuthTag().toString('binary')
  }

  #hash(key: Uint8Array, bytes: Uint8Array): string {
    hashInput.set(key)
    let at = hashInput.writeUInt32LE(bytes.length, key.length)
    hashInput.set(this.#nonce, at)
    at += nonceBytes
    hashInput.set(bytes, at)
    return hash('sha512-256', new Uint8Array(hashInput.buffer, hashInput.byteOffset, at + bytes.length), 'binary')
  }
}

/** Adds length and MAC headers to the data that this node writes to a peer. */
export class MacSigner {
  readonly #macs: MacSequence

  constructor(keys: MacKeys) {
    this.#macs = new MacSequence(keys)
  }

  /**
   * Returns the buffers to write for the given bytes, in order, including the MAC headers. A short write is copied into
   * one buffer with its header, and longer writes are not copied.
   */
  sign(bytes: Uint8Array): Uint8Array[] {
    if (bytes.length <= shortBytesMax) {
      const whole = this.#head(bytes, headBytes + bytes.length)
      whole.set(bytes, headBytes)
      return [whole]
    }
    const parts: Uint8Array[] = []
    for (let at = 0; at < bytes.length; at += segmentBytesMax) {
      const part = bytes.subarray(at, at + segmentBytesMax)
      parts.push(this.#head(part, headBytes), part)
    }
    return parts
  }

  /** Allocates a buffer of the given size, and writes the segment's length and MAC at its start. */
  #head(bytes: Uint8Array, size: number): Buffer {
    const head = Buffer.allocUnsafe(size)
    head.writeUInt32LE(bytes.length)
    const mac = this.#macs.next(bytes)
    for (let at = 0; at < macBytes; at++) head[lengthBytes + at] = mac.charCodeAt(at)
    return head
  }
}

/** Verifies the MACs of the data that a peer sends. */
export class MacVerifier {
  readonly #macs: MacSequence
  readonly #fault: ErrorCode
  /**
   * Buffers a segment that spans several reads. It is first sized for the header, and then for the whole segment once
   * the length is known.
   */
  #partial: Uint8Array | undefined
  #partialLength = 0

  constructor(keys: MacKeys, fault: ErrorCode) {
    this.#macs = new MacSequence(keys)
    this.#fault = fault
  }

  /**
   * Returns the payloads of the complete, verified segments, and buffers any remainder. Throws a RingholdError if
   * verification fails, after which nothing more may be read from the connection.
   */
  verify(chunk: Uint8Array): Uint8Array[] {
    const isLarge = chunk.length >= largeRead
    const whole: Uint8Array[] = []
    for (let at = 0; at < chunk.length;) {
      const end = isLarge || this.#partial !== undefined ? undefined : this.#endOf(chunk, at)
      if (end !== undefined && end <= chunk.length) {
        whole.push(this.#verifySegment(chunk, at, end))
        at = end
      } else at += this.#buffer(chunk.subarray(at), whole)
    }
    if (isLarge) free(chunk)
    return whole
  }

  /** Returns the end offset of the segment that starts at `at`, or undefined if its header is incomplete. */
  #endOf(bytes: Uint8Array, at: number): number | undefined {
    if (bytes.length - at < headBytes) return undefined
    const length = lengthAt(bytes, at)
    if (length === 0 || length > segmentBytesMax) throw this.#verificationError()
    return at + headBytes + length
  }

  /**
   * Buffers bytes of an incomplete segment, and returns how many it consumed. Once the segment is complete, it is
   * verified and added to the output list.
   */
  #buffer(bytes: Uint8Array, whole: Uint8Array[]): number {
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
      whole.push(this.#verifySegment(this.#partial, 0, end))
      this.#partial = undefined
      this.#partialLength = 0
    }
    return part.length
  }

  #verifySegment(bytes: Uint8Array, at: number, end: number): Uint8Array {
    const write = bytes.subarray(at + headBytes, end)
    const mac = this.#macs.next(write)
    // Compare in constant time, so that timing does not reveal how many bytes of a forged MAC were correct.
    let differences = 0
    for (let index = 0; index < macBytes; index++) {
      differences |= mac.charCodeAt(index) ^ (bytes[at + lengthBytes + index] as number)
    }
    if (differences !== 0) throw this.#verificationError()
    return write
  }

  #verificationError(): RingholdError {
    return new RingholdError(this.#fault, { detail: 'MAC verification failed on a peer connection' })
  }
}

function lengthAt(bytes: Uint8Array, at: number): number {
  let length = 0
  for (let index = lengthBytes - 1; index >= 0; index--) length = length * 256 + (bytes[at + index] as number)
  return length
}
