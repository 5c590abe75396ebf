import type { KeyReference, ReplicatedRecord } from './wire/messages.ts'

/** The approximate bytes that a record's version, TTL and length fields take in a peer message. */
const overheadBytes = 32

/** Estimates the bytes that a key and its metadata take in a peer message. */
export function keyReferenceBytes({ cache, key }: KeyReference): number {
  return overheadBytes + cache.length + key.length
}

export function recordBytes(record: ReplicatedRecord): number {
  return keyReferenceBytes(record) + (record.type === 'entry' ? record.value.length + record.contentType.length : 0)
}

export function isSameKey({ cache, key }: KeyReference, other: KeyReference): boolean {
  const { key: otherKey } = other
  return cache === other.cache && key.length === otherKey.length && key.every((byte, at) => byte === otherKey[at])
}

/** Returns a string that identifies a cache and key, for use as a Map key. */
export function keyReferenceText({ cache, key }: KeyReference): string {
  let text = `${cache}/`
  for (const byte of key) text += String.fromCharCode(byte)
  return text
}
