/**
 * Names the entries that can hold a key, for `/v1/explain`, the CLI and the console. It is the entry point
 * `@ringhold/cache-node/internal/key-location`, which is unstable.
 */
import { databases } from './resp/commands/databases.ts'
import { groupKeyOf, listedGroupOf } from './resp/commands/group-keys.ts'
import { Key, redisKeyOf } from './resp/execution/key.ts'

export interface StoredNames {
  /** The key as it is stored outside a group. A long key is shortened. */
  readonly key: string
  /** The key of the group in which Redis clients store it. Absent unless it has a hash tag and its cache groups. */
  readonly group?: string
}

/** Returns the stored forms of a key. `hasSetting` says whether its cache has the setting `groupByHashTag`. */
export function locationOf(cache: string, key: string, hasSetting: boolean): StoredNames {
  const bytes = redisKeyOf(key)
  // The name of a group looks like a key with a hash tag, but is the entry itself.
  const mayBeGrouped = cacheGroups(cache, hasSetting) && listedGroupOf(cache, key) === undefined
  const group = mayBeGrouped ? groupNameOf(cache, bytes) : undefined
  return { key: storedNameOf(cache, bytes), ...(group && { group }) }
}

/** Returns the key under which a Redis key is stored outside a group. */
export function storedNameOf(cache: string, key: Uint8Array): string {
  return textOf(new Key(cache, key, 0, key.length))
}

/** Returns the key of the group that would hold a Redis key, or undefined if the key has no hash tag. */
export function groupNameOf(cache: string, key: Uint8Array): string | undefined {
  const group = groupKeyOf(cache, key)
  return group && textOf(group)
}

/** Returns whether a cache groups Redis keys by hash tag, as those of some numbered databases do without the setting. */
export function cacheGroups(cache: string, hasSetting: boolean): boolean {
  return hasSetting || databases.some((database) => database.cache === cache && database.alwaysGroups)
}

function textOf({ bytes, from, to }: Key): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset + from, to - from).toString()
}
