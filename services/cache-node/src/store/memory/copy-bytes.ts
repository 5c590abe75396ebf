/** Copies a range of bytes between arrays, without allocating a view of the range where Node.js allows that. */

const { copy } = Buffer.prototype as Buffer

/** Copies `source` from `start` up to `end` into `target`, from offset `at` on. Throws if the bytes do not fit. */
export function copyBytes(source: Uint8Array, start: number, end: number, target: Uint8Array, at: number): void {
  if (end - start === source.length) target.set(source, at)
  else if (copy.call(source, target, at, start, end) !== end - start)
    throw new RangeError(`cannot copy ${end - start} bytes to offset ${at} of ${target.length} bytes`)
}
