/** Copies a range of bytes between arrays, without allocating a view of the range where Node.js allows that. */

const { copy } = Buffer.prototype as Buffer

/** Copies the bytes of `source` between `start` and `end` (exclusive) into `target`, from offset `at` on. */
export function copyBytes(source: Uint8Array, start: number, end: number, target: Uint8Array, at: number): void {
  if (end - start === source.length) target.set(source, at)
  else copy.call(source, target, at, start, end)
}
