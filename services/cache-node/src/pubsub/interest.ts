/**
 * Tells a publishing node which peers want a message. A node describes its subscriptions as a set of slots, which are
 * hashes of its channels and of the literal prefixes of its patterns. That is a Bloom filter with one hash function: it
 * has a fixed size, and a collision only sends a message to a node that then finds no subscriber. No node has to run
 * the patterns of another.
 */
import type { Kind, Publication } from './message.ts'

/** The lower half of the slots is for channels, and the upper half for prefixes. */
export const slotCount = 2 ** 20
const half = slotCount / 2
/** Only this many bytes of a pattern's prefix are hashed. */
const hashedPrefixBytes = 64

// The hash is FNV-1a, with the upper bits folded into the lower ones.
const basis = 0x811c9dc5
const mix = (hash: number, byte: number): number => Math.imul(hash ^ byte, 0x01000193)
const fold = (hash: number): number => (hash ^ (hash >>> 19)) & (half - 1)

/** Returns the slot of a channel, or of a pattern's literal prefix. */
export function interestSlotOf(kind: Kind, name: string): number {
  const length = kind === 'pattern' ? Math.min(name.length, hashedPrefixBytes) : name.length
  let hash = kind === 'shard' ? ~basis : basis
  for (let at = 0; at < length; at++) hash = mix(hash, name.charCodeAt(at))
  return fold(hash) + (kind === 'pattern' ? half : 0)
}

/** The slots that were added to and removed from version `base` of a node's set. Version 0 is the empty set. */
export interface InterestUpdate {
  readonly base: number
  readonly version: number
  readonly added: readonly number[]
  readonly removed: readonly number[]
}

/** A peer's set of slots, as far as this node knows it. While it is unknown, the peer wants every message. */
export class PeerInterest {
  /** The version of the set, or 0 while it is unknown. */
  version = 0
  #newestVersion = 0
  #bits: Uint8Array | undefined
  #prefixes = 0

  /** Applies an update, unless a newer one has arrived. The set becomes unknown if an earlier update is missing. */
  apply({ base, version, added, removed }: InterestUpdate): void {
    if (version <= this.#newestVersion) return
    this.#newestVersion = version
    if (base !== 0 && base !== this.version) {
      this.version = 0
      return
    }
    if (base === 0) {
      this.#bits = undefined
      this.#prefixes = 0
    }
    this.version = version
    for (const slot of added) if (!this.#has(slot)) this.#toggle(slot, 1)
    for (const slot of removed) if (this.#has(slot)) this.#toggle(slot, -1)
  }

  /** `slot` is the slot of the message's channel. */
  wants({ channel, isSharded }: Publication, slot: number): boolean {
    if (this.version === 0 || this.#has(slot)) return true
    if (this.#prefixes === 0 || isSharded) return false
    const length = Math.min(channel.length, hashedPrefixBytes)
    for (let at = 0, hash = basis; !this.#has(half + fold(hash)); at++) {
      if (at === length) return false
      hash = mix(hash, channel.charCodeAt(at))
    }
    return true
  }

  #has(slot: number): boolean {
    return this.#bits !== undefined && ((this.#bits[slot >>> 3] as number) & (1 << (slot & 7))) !== 0
  }

  #toggle(slot: number, change: number): void {
    this.#bits ??= new Uint8Array(slotCount / 8)
    this.#bits[slot >>> 3] = (this.#bits[slot >>> 3] as number) ^ (1 << (slot & 7))
    if (slot >= half) this.#prefixes += change
  }
}
