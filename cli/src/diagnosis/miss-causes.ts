/** The causes of misses, and what helps against each. */

/** 'deleted' includes invalidated keys, and 'never' means never written or no longer remembered. */
export const missCauses = ['evicted', 'expired', 'deleted', 'never'] as const
export type MissCause = (typeof missCauses)[number]
export type ByCause = Readonly<Record<MissCause, number>>

export const causeTitles: Readonly<Record<MissCause, string>> = {
  evicted: 'Evicted',
  expired: 'Expired',
  deleted: 'Deleted',
  never: 'Unknown',
}

export const adviceByCause: Readonly<Record<MissCause, string>> = {
  evicted: 'Entries are evicted before they are read, so add memory: raise RINGHOLD_MEMORY or add a node.',
  expired: 'Entries expire before they are read, so use a longer TTL if older values are acceptable.',
  deleted:
    'Entries are deleted or invalidated before they are read, so look for a job or client that removes too many.',
  never:
    'The keys were never written or left long ago. Unless the cache is still warming up, look for reads of rows that do not exist (cache those with missingTtlMs), for keys that contain a timestamp, and for writers that use other keys.',
}

export function byCause(numberOf: (cause: MissCause) => number): ByCause {
  return Object.fromEntries(missCauses.map((cause) => [cause, numberOf(cause)])) as ByCause
}

export function sumByCause(parts: readonly ByCause[]): ByCause {
  return byCause((cause) => parts.reduce((sum, part) => sum + part[cause], 0))
}

export function missCountOf(causes: ByCause): number {
  return missCauses.reduce((sum, cause) => sum + causes[cause], 0)
}

export function mainCauseOf(causes: ByCause): MissCause {
  return missCauses.reduce((a, b) => (causes[b] > causes[a] ? b : a))
}
