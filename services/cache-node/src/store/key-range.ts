import type { ByteRange } from '@ringhold/sdk/ring'

/**
 * A UTF-8 key given as the range from `from` to `to` of a larger buffer, such as a received frame. This saves
 * allocating a view for each key.
 */
export interface KeyRange extends ByteRange {
  readonly cache: string
  /** The key's position in a prefetch batch, set by `Store.queuePrefetch`, or -1 if it was not prefetched. */
  ticket: number
}

/** Returns a key range that spans the whole of a key's own byte array. */
export function rangeOf({ cache, key }: { readonly cache: string; readonly key: Uint8Array }): KeyRange {
  return { cache, bytes: key, from: 0, to: key.length, ticket: -1 }
}
