/** Combines the keys of the oversized writes that the nodes report, for `doctor` and the console. */

export interface OversizedKey {
  readonly cache: string
  /** Absent if the access token may not read the cache, or if a whole batch was too large. */
  readonly key?: string
  readonly count: number
}

export const oversizedAdvice =
  'A library may hide these errors, and then never cache those values. Make them smaller, or raise valueBytesMax in RINGHOLD_CACHES. To find the client, search the logs of the nodes for "refused a write as too large".'

/** Returns each key once with the sum of its counts, the most often refused first. */
export function oversizedKeysOf(
  nodes: readonly { readonly oversizedKeys?: readonly OversizedKey[] }[],
): OversizedKey[] {
  const sums = new Map<string, OversizedKey>()
  for (const each of nodes.flatMap(({ oversizedKeys = [] }) => oversizedKeys)) {
    const id = `${each.cache}/${each.key ?? ''}`
    sums.set(id, { ...each, count: each.count + (sums.get(id)?.count ?? 0) })
  }
  return [...sums.values()].sort((one, other) => other.count - one.count)
}
