/** A whole entry as the reply of an operation. It is a hit frame of the binary protocol, so it has the TTL and tags. */
import { FrameReader, FrameWriter, type Hit, readAnswer, writeOutcome } from '@ringhold/sdk/internal/protocol'
import { messageBytesMax } from '../../replication/wire/layout.ts'
import type { KeyState } from '../key-state.ts'

/** Returns a key's entry as a hit frame, or null if the key does not exist. */
export function hitFrameOf({ entry, ttlMs }: KeyState): Uint8Array | null {
  if (entry === undefined) return null
  const { value, contentType, tags } = entry
  const writer = new FrameWriter(0)
  writeOutcome(writer, 0, { type: 'hit', value, contentType, version: 0, ttlMs, ...(tags && { tags }) })
  return writer.bytes
}

/** Returns a key's entry like `hitFrameOf`, and deletes it. */
export function takeAsHitFrame(key: KeyState): Uint8Array | null {
  const frame = hitFrameOf(key)
  if (frame !== null) key.delete()
  return frame
}

export function hitIn(frame: Uint8Array): Hit {
  const reader = new FrameReader({ frameBytesMax: messageBytesMax, fault: 'RINGHOLD_INTERNAL' })
  reader.feed(frame)
  reader.next()
  return readAnswer(reader) as Hit
}
