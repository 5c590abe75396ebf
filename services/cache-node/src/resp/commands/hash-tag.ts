/** Finds the hash tag of a Redis key, and names the entry (the group) that holds all keys of one tag. */
import { Key, redisKeyOf } from '../execution/key.ts'
import type { Request } from '../wire/request.ts'

const [open, close] = [0x7b, 0x7d]
/** The start of a group's key. It is a hash tag itself, so no Redis key can name such an entry. */
const groupPrefix = '{ringhold:group}'
const prefixBytes = Buffer.from(groupPrefix)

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

/** Returns the key of the group that holds a Redis key, or undefined if the key has no hash tag. */
export function groupKeyOf(cache: string, member: Uint8Array): Key | undefined {
  const tag = hashTagOf(member)
  if (tag === undefined) return undefined
  const bytes = Buffer.concat([prefixBytes, tag])
  const key = new Key(cache, bytes, 0, bytes.length)
  key.member = member
  return key
}

/** Returns the key of a group that a scan has found, or undefined if the stored key is not that of a group. */
export function listedGroupOf(cache: string, stored: string): Key | undefined {
  if (!stored.startsWith(groupPrefix)) return undefined
  const bytes = redisKeyOf(stored)
  return new Key(cache, bytes, 0, bytes.length)
}
