/**
 * The key hash: MurmurHash3 x86_32 over the UTF-8 bytes of a string.
 *
 * It uses only 32-bit integer arithmetic (no Buffer, TextEncoder or BigInt), so that the same file gives the same
 * results in Node, k6 and browsers. Strings are encoded on the fly and hashed four bytes at a time, without a temporary
 * buffer.
 *
 * The hash of a given string and seed never changes between versions, which the golden test vectors enforce. It does
 * not resist hash flooding: an attacker who knows the seed can construct colliding keys. Hash tables that must not
 * degrade use a separate, secret seed.
 *
 * Source: Austin Appleby, MurmurHash3, public domain (github.com/aappleby/smhasher).
 */

const c1 = 0xcc9e2d51
const c2 = 0x1b873593
const replacementCharacter = 0xfffd

/**
 * Returns the unsigned 32-bit hash of the UTF-8 bytes of `text`. A lone surrogate is hashed as U+FFFD, as TextEncoder
 * would encode it.
 */
export function hash32(text: string, seed: number): number {
  let hash = seed | 0
  let block = 0
  let shift = 0
  let bytes = 0
  const length = text.length
  for (let index = 0; index < length; index++) {
    let code = text.charCodeAt(index)
    if (code < 0x80) {
      block |= code << shift
      bytes++
      if (shift === 24) {
        hash = mixBlock(hash, block)
        block = 0
        shift = 0
      } else shift += 8
      continue
    }
    if (code >= 0xd800 && code <= 0xdfff) {
      const next = index + 1 < length ? text.charCodeAt(index + 1) : 0
      if (code < 0xdc00 && next >= 0xdc00 && next <= 0xdfff) {
        code = 0x10000 + ((code - 0xd800) << 10) + (next - 0xdc00)
        index++
      } else code = replacementCharacter
    }
    // `encoded` holds the character's `size` UTF-8 bytes as a little-endian integer.
    const size = code < 0x800 ? 2 : code < 0x10000 ? 3 : 4
    const encoded = utf8LittleEndian(code)
    block |= encoded << shift
    const room = 32 - shift
    bytes += size
    if (size * 8 >= room) {
      hash = mixBlock(hash, block)
      block = room === 32 ? 0 : encoded >>> room
      shift = size * 8 - room
    } else shift += size * 8
  }
  if (shift > 0) hash ^= scramble(block)
  return finalMix(hash ^ bytes)
}

/** A slice of a byte array, from offset `from` up to but not including `to`. */
export interface ByteRange {
  readonly bytes: Uint8Array
  readonly from: number
  readonly to: number
}

/**
 * Returns the unsigned 32-bit hash of a byte array. For the UTF-8 bytes of a string, it equals `hash32` of that string.
 */
export function hash32Bytes(bytes: Uint8Array, seed: number): number {
  return hash32Range({ bytes, from: 0, to: bytes.length }, seed)
}

/** Returns the unsigned 32-bit hash of a slice of a byte array. */
export function hash32Range({ bytes, from, to }: ByteRange, seed: number): number {
  let hash = seed | 0
  const length = to - from
  const tail = from + (length & ~3)
  let at = from
  for (; at < tail; at += 4) {
    const low = (bytes[at] as number) | ((bytes[at + 1] as number) << 8)
    const high = (bytes[at + 2] as number) | ((bytes[at + 3] as number) << 8)
    hash = mixBlock(hash, low | (high << 16))
  }
  if (at < to) {
    let block = 0
    for (let shift = 0; at < to; at++, shift += 8) block |= (bytes[at] as number) << shift
    hash ^= scramble(block)
  }
  return finalMix(hash ^ length)
}

/** Applies MurmurHash3's finalizer, which spreads every input bit over all 32 output bits. The result is unsigned. */
export function finalMix(value: number): number {
  let mixed = value
  mixed ^= mixed >>> 16
  mixed = Math.imul(mixed, 0x85ebca6b)
  mixed ^= mixed >>> 13
  mixed = Math.imul(mixed, 0xc2b2ae35)
  mixed ^= mixed >>> 16
  return mixed >>> 0
}

function utf8LittleEndian(code: number): number {
  if (code < 0x800) return 0xc0 | (code >>> 6) | ((0x80 | (code & 0x3f)) << 8)
  if (code < 0x10000) {
    return 0xe0 | (code >>> 12) | ((0x80 | ((code >>> 6) & 0x3f)) << 8) | ((0x80 | (code & 0x3f)) << 16)
  }
  return (
    0xf0 |
    (code >>> 18) |
    ((0x80 | ((code >>> 12) & 0x3f)) << 8) |
    ((0x80 | ((code >>> 6) & 0x3f)) << 16) |
    ((0x80 | (code & 0x3f)) << 24)
  )
}

function scramble(block: number): number {
  const mixed = Math.imul(block, c1)
  return Math.imul((mixed << 15) | (mixed >>> 17), c2)
}

function mixBlock(hash: number, block: number): number {
  const mixed = hash ^ scramble(block)
  return (Math.imul((mixed << 13) | (mixed >>> 19), 5) + 0xe6546b64) | 0
}

/** Number of tokens (hash slots) in every ring. */
export const tokenCount = 16_384

/** Number of bits in a ring token. */
export const tokenBits = 14

/** Returns the ring token of a key: an integer from 0 to 16,383. */
export function tokenOf(key: string, seed: number): number {
  return hash32(key, seed) >>> (32 - tokenBits)
}

/** Returns the ring token of a key given as UTF-8 bytes. */
export function tokenOfBytes(key: Uint8Array, seed: number): number {
  return hash32Bytes(key, seed) >>> (32 - tokenBits)
}

/** Returns the ring token of a key given as a slice of a byte array. */
export function tokenOfRange(key: ByteRange, seed: number): number {
  return hash32Range(key, seed) >>> (32 - tokenBits)
}
