/** Names the entry (the group) that holds all Redis keys of one hash tag. */
import { hashTagOf } from '../../operations/groups/hash-tag.ts'
import { Key, redisKeyOf } from '../execution/key.ts'

/** The start of a group's key. It is a hash tag itself, so no key of a database that groups can name such an entry. */
const groupPrefix = '{ringhold:group}'
const prefixBytes = Buffer.from(groupPrefix)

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
