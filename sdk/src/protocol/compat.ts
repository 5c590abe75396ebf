/**
 * Deprecated exports of `@ringhold/sdk/protocol`. Ringhold no longer uses them, but version 0.1.0 released them. The
 * deprecated `StreamLane` is in transport/index.ts, because the protocol must not depend on the network code.
 */
import { CommandView } from './command-view.ts'
import { frameFlags, frameTypes, knownContentTypes } from './frame-layout.ts'
import type { FrameReader } from './frame-reader.ts'

/** @deprecated Use `CommandView` instead. */
export const FrameKey: typeof CommandView = CommandView
/** @deprecated Use `CommandView` instead. */
export type FrameKey = CommandView

const plainFlags = frameFlags.direct | frameFlags.ttl
/** Offset of the content type code within the body of a command frame. */
const contentTypeAt = 1

/**
 * The fields of a set other than its key. The value is a view of the receive buffer, and `ttlMs` is not validated.
 *
 * @deprecated Use `CommandView` instead.
 */
export interface PlainSet {
  readonly value: Uint8Array
  readonly contentType: string
  readonly ttlMs: number | undefined
}

/**
 * Decodes the reader's current frame if it is a set for `key` with no condition, a common content type and the default
 * acknowledgement level. Otherwise returns undefined without advancing the reader. Throws if the frame is too short.
 *
 * @deprecated Use `CommandView.read` or `readCommand` instead.
 */
export function readPlainSet(reader: FrameReader, key: CommandView): PlainSet | undefined {
  const { type, flags, bytes, at } = reader
  if (type !== frameTypes.set || (flags & ~plainFlags) !== 0 || !key.isIn(reader)) return undefined
  const number = bytes[at + contentTypeAt] as number
  if (number >= knownContentTypes.length) return undefined
  reader.at = key.to
  const ttlMs = (flags & frameFlags.ttl) === 0 ? undefined : reader.u53()
  return { value: reader.rest(), contentType: knownContentTypes[number] as string, ttlMs }
}
