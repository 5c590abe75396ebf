import type { Cache as CacheClass } from './cache.ts'

/**
 * A named cache: a namespace of keys, like a Redis database. `Value` is the default type of its values. The type has
 * only the public members, so a cache with a schema fits it too.
 */
export interface Cache<Value = unknown> extends Omit<CacheClass<Value>, never> {}
