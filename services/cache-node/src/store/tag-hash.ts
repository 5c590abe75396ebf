import { tagsIn } from '@ringhold/sdk/protocol'
import { hash32Bytes } from '@ringhold/sdk/ring'

/** The seed for tag hashes. It must be the same on all nodes, and must differ from the ring's seed. */
const seed = 0x7a65
/** Each packed tag begins with its length. */
const lengthBytes = 2

/**
 * Returns the 32-bit hash by which nodes identify a tag. Two tags of one cache that share a hash invalidate each
 * other's entries, which only causes extra misses.
 */
export function tagHash(tag: Uint8Array): number {
  return hash32Bytes(tag, seed) >>> 0
}

/** Returns the hashes of packed tags. */
export function tagHashes(packed: Uint8Array): number[] {
  return tagsIn(packed).map(tagHash)
}

/** Returns whether the hash of any of the packed tags passes a test. The tags must have been validated. */
export function someTagHash(packed: Uint8Array, test: (hash: number) => boolean): boolean {
  for (let to = 0; to < packed.length; ) {
    const from = to + lengthBytes
    to = Math.min(packed.length, from + ((packed[to] as number) | ((packed[to + 1] as number) << 8)))
    if (test(tagHash(packed.subarray(from, to)))) return true
  }
  return false
}
