/** What a key is called in a Map, and about how many bytes it and what hangs on it take in a message. */
import type { KeyReference, ReplicatedRecord } from './wire/messages.ts'

/** What version, times and lengths take. */
const overheadBytes = 32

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

export function keyReferenceText({ cache, key }: KeyReference): string {
  let text = `${cache}/`
  for (const byte of key) text += String.fromCharCode(byte)
  return text
}
