/** Finds the hash tag of a Redis key. All keys with one tag can share an entry, their group. */
import type { Request } from '../wire/request.ts'

const [open, close] = [0x7b, 0x7d]

/** Returns the bytes between the first `{` and the next `}`, or undefined if there are none, as Redis Cluster does. */
export function hashTagOf(key: Uint8Array): Uint8Array | undefined {
  const from = key.indexOf(open) + 1
  const to = from === 0 ? -1 : key.indexOf(close, from)
  return to > from ? key.subarray(from, to) : undefined
}

/** Returns whether an argument has the given hash tag. */
export function hasTag(request: Request, index: number, tag: Uint8Array | undefined): boolean {
  const own = tag && hashTagOf(request.borrow(index))
  return own !== undefined && Buffer.compare(own, tag as Uint8Array) === 0
}
