/**
 * Deletes a key, and returns the Map to use from now on, which is a new one if no key is left.
 *
 * A Map whose keys keep changing often rebuilds its hash table. Once a table is in V8's old generation, all later ones
 * are too, and each keeps its values alive until a full garbage collection. A new Map starts in the young generation.
 */
export function mapWithout<Key, Value>(map: Map<Key, Value>, key: Key): Map<Key, Value> {
  if (map.size === 1 && map.has(key)) return new Map()
  map.delete(key)
  return map
}
