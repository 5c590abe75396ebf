/**
 * Generates test values whose bytes are derived from the key, version and length, so that a test can verify any value
 * it reads.
 */
import type { KeyLocation } from '#node/store/store.js'

export function bytesFor({ key }: KeyLocation, version: number, length: number): Uint8Array {
  const value = new Uint8Array(length)
  let state = (version * 2_654_435_761) >>> 0
  for (const byte of key) state = Math.imul(state ^ byte, 0x01000193) >>> 0
  for (let at = 0; at < length; at++) {
    // Advance the generator every 64 bytes, so that a block copied to the wrong offset is detected.
    if ((at & 63) === 0) state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0
    value[at] = (state >>> ((at & 3) * 8)) + at
  }
  return value
}
