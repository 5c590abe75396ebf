import type { FrameWriter } from '@ringhold/sdk/protocol'

/** Appends a range of a buffer. The caller must have reserved the bytes. */
export function copy(writer: FrameWriter, bytes: Uint8Array, from: number, to: number): void {
  // Copying a few bytes one by one is faster than allocating a view to copy from.
  if (to - from > 32) writer.raw(bytes.subarray(from, to))
  else for (let at = from; at < to; at++) writer.u8(bytes[at] as number)
}
