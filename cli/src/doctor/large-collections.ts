/** Combines the large Redis hashes and sets that the nodes report, for `doctor` and the console. */

export interface LargeCollection {
  readonly cache: string
  readonly key: string
  readonly bytes: number
  /** The fraction of its limit that the collection uses. */
  readonly fullness: number
  readonly rewrittenBytesPerSecond: number
}

export const largeCollectionAdvice =
  'A write to a full key fails, which can silently break the tag invalidation of a cache library. A write also costs more on a large key, especially on a group. Spread the data over several keys or hash tags, remove old elements, or send many elements in one command. If the limit is the size, you can also raise valueBytesMax in RINGHOLD_CACHES.'

/** Returns each collection once, the fullest first. After a key has moved, its old coordinator may report it too. */
export function largeCollectionsOf(
  nodes: readonly { readonly largeCollections?: readonly LargeCollection[] }[],
): LargeCollection[] {
  const reported = nodes.flatMap(({ largeCollections = [] }) => largeCollections)
  reported.sort((one, other) => one.rewrittenBytesPerSecond - other.rewrittenBytesPerSecond)
  const distinct = new Map(reported.map((each) => [`${each.cache}/${each.key}`, each]))
  return [...distinct.values()].sort((one, other) => other.fullness - one.fullness)
}
