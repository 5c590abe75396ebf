/** Names the type of a key for `ringhold keys` and the console. */

/**
 * Returns `hash`, `set` or `zset` for a collection, as Redis' `TYPE` does, `group` for the entry that holds the keys of
 * one hash tag, `limiter` for a rate limiter's bucket, and `string` for any other value.
 */
export function keyTypeOf(contentType: string): string {
  return /^application\/vnd\.ringhold\.(hash|set|zset|group|limiter)$/.exec(contentType)?.[1] ?? 'string'
}

/** The start of the key of a group, which is the entry that holds all Redis keys of one hash tag. The tag follows. */
export const groupPrefix = '{ringhold:group}'
