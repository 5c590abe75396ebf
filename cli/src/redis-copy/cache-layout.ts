/** Says where a cache stores a Redis key, and what it accepts. It uses the code of the nodes' Redis port. */
import { cacheGroups, groupNameOf, storedNameOf } from '@ringhold/cache-node/internal/key-location'
import { checkSize } from '@ringhold/cache-node/internal/redis-keys'
import { defaultLimits } from '@ringhold/sdk/internal/protocol'
import type { CacheSettings } from '../fleet/node-api.ts'

export class CacheLayout {
  readonly cache: string
  readonly valueBytesMax: number
  /** Whether the keys with one hash tag share an entry. */
  readonly groups: boolean

  constructor(cache: string, settings: CacheSettings | undefined) {
    this.cache = cache
    this.valueBytesMax = settings?.valueBytesMax ?? defaultLimits.valueBytesMax
    this.groups = cacheGroups(cache, settings?.groupByHashTag === true)
  }

  /** Returns the key of the entry of a Redis key outside a group. */
  keyOf(name: Buffer): string {
    return storedNameOf(this.cache, name)
  }

  /** Returns the key of the group that holds a Redis key, or undefined if it has an entry of its own. */
  groupOf(name: Buffer): string | undefined {
    return this.groups ? groupNameOf(this.cache, name) : undefined
  }

  /** Throws RINGHOLD_VALUE_TOO_LARGE for a value above the cache's limit. */
  checkSize(bytes: number): void {
    checkSize(this, bytes)
  }
}
