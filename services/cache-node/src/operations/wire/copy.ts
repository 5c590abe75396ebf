import type { FrameWriter } from '@ringhold/sdk/internal/protocol'

/** Appends a range of a buffer. The caller must have reserved the bytes. */
export function copy(writer: FrameWriter, bytes: Uint8Array, from: number, to: number): void {
  // Copying a few bytes one by one is faster than allocating a view to copy from.
  if (to - from > 32) writer.raw(bytes.subarray(from, to))
  else for (let at = from; at < to; at++) writer.u8(bytes[at] as number)
}

/** Copies a range of a buffer to the offset `at` of another one. */
export function copyRange(source: Uint8Array, from: number, to: number, target: Uint8Array, at: number): void {
  if (to - from > 64) target.set(source.subarray(from, to), at)
  else for (let index = from; index < to; index++) target[at + index - from] = source[index] as number
}
