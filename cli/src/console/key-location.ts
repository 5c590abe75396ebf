/** Finds the entry that holds a key. It uses the nodes' own code, so that the console cannot name another entry. */
import { checkCacheName, RingholdError } from '@ringhold/sdk/internal/protocol'

export interface KeyLocation {
  /** The key as it is stored outside a group. A long key is shortened. */
  readonly key: string
  /** The key of the group that holds it in a cache that groups by hash tag. Absent for a key without a hash tag. */
  readonly group?: string
  /** Whether the cache is a Redis database that groups keys without the setting `groupByHashTag`. */
  readonly alwaysGroups: boolean
}

/** Returns the stored forms of a key. It sends no request, and so reveals nothing about the fleet. */
export async function locateKey(cache: unknown, key: unknown): Promise<KeyLocation> {
  checkCacheName(cache)
  if (typeof key !== 'string') throw new RingholdError('RINGHOLD_BAD_KEY', { detail: '"key" must be a string' })
  // The import is lazy, because it would slow down the start of every command.
  const { databases, groupKeyOf, Key, redisKeyOf } = await import('@ringhold/cache-node/internal/redis-keys')
  const textOf = ({ bytes, from, to }: InstanceType<typeof Key>) => Buffer.from(bytes.subarray(from, to)).toString()
  const bytes = redisKeyOf(key)
  const group = groupKeyOf(cache, bytes)
  return {
    key: key === '' ? '' : textOf(new Key(cache, bytes, 0, bytes.length)),
    ...(group && { group: textOf(group) }),
    alwaysGroups: databases.some((database) => database.cache === cache && database.alwaysGroups),
  }
}
