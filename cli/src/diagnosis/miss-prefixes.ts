/**
 * Finds the key prefixes that miss most in a cache, from the estimates of all nodes. A prefix can be a credential, as
 * in `<session>:data`, so it is shown only if it misses far more often than one visitor's keys do.
 */
import {
  adviceByCause,
  type ByCause,
  byCause,
  type MissCause,
  mainCauseOf,
  missCountOf,
  sumByCause,
} from './miss-causes.ts'

/** The body of `GET /v1/misses/:cache/prefixes`. */
export interface NodeMissPrefixes {
  readonly misses: ByCause
  readonly sampled: number
  readonly prefixes: readonly { readonly prefix: string; readonly parent: string; readonly misses: ByCause }[]
}

export interface MissGroup {
  /** The estimated number of misses. */
  readonly misses: number
  /** The fraction of the cache's misses. */
  readonly share: number
  /** The estimated number of misses for each cause. */
  readonly causes: ByCause
  readonly mainCause: MissCause
}

export interface PrefixMisses extends MissGroup {
  /** The row leaves out the keys of any longer prefix that is listed too. */
  readonly prefix: string
  /** What would help. Undefined if the cache is healthy, or was never written. */
  readonly advice: string | undefined
}

export interface MissPrefixes {
  /** The prefixes, most misses first. */
  readonly prefixes: readonly PrefixMisses[]
  /** The misses of all other keys. Undefined if there are none. */
  readonly otherPrefixes: MissGroup | undefined
  /** Whether a node has kept too few of the cache's misses for a close estimate. */
  readonly isSampleSmall: boolean
}

/** A prefix is shown if it has this share of the cache's misses, and this many. */
const shareMin = 0.02
const missesMin = 100
/** A prefix with this share of the misses is split at its next level. */
const splitShareMin = 0.9
/** With this many samples, a share of 2 % has ten, and the standard error of any share is about two points. */
const closeSamplesMin = 500

export const noPrefixText = `No key prefix has both ${missesMin} misses and ${100 * shareMin} % of all misses.`

interface Row {
  readonly prefix: string
  readonly causes: ByCause
}

export function mergeMissPrefixes(nodes: readonly NodeMissPrefixes[], needsAdvice: boolean): MissPrefixes {
  const all = sumByCause(nodes.map(({ misses }) => misses))
  const total = missCountOf(all)
  const byParent = Map.groupBy(
    nodes.flatMap(({ prefixes }) => prefixes),
    ({ parent }) => parent,
  )
  const isShown = ({ causes }: Row) => missCountOf(causes) >= Math.max(missesMin, shareMin * total)
  const rowsBelow = (parent: string): Row[] =>
    [...Map.groupBy(byParent.get(parent) ?? [], ({ prefix }) => prefix)]
      .map(([prefix, parts]) => ({ prefix, causes: sumByCause(parts.map(({ misses }) => misses)) }))
      .filter(isShown)
      .flatMap((row) => (missCountOf(row.causes) >= splitShareMin * total ? split(row) : row))
  // The prefix keeps a row for the rest if that is most of it, as when its next level is an ID.
  const split = ({ prefix, causes }: Row): Row[] => {
    const rows = rowsBelow(prefix)
    const rest = { prefix, causes: without(causes, rows) }
    return isShown(rest) && 2 * missCountOf(rest.causes) > missCountOf(causes) ? [...rows, rest] : rows
  }
  const groupOf = (causes: ByCause): MissGroup => {
    const misses = missCountOf(causes)
    return { misses, share: misses / total, causes, mainCause: mainCauseOf(causes) }
  }
  const rows = rowsBelow('')
  const other = without(all, rows)
  return {
    prefixes: rows
      .map(({ prefix, causes }) => {
        const group = groupOf(causes)
        return { prefix, ...group, advice: needsAdvice ? adviceByCause[group.mainCause] : undefined }
      })
      .sort((a, b) => b.misses - a.misses || (a.prefix < b.prefix ? -1 : 1)),
    otherPrefixes: missCountOf(other) > 0 ? groupOf(other) : undefined,
    isSampleSmall: nodes.some(({ misses, sampled }) => sampled < Math.min(closeSamplesMin, missCountOf(misses))),
  }
}

/** Subtracts the misses of some rows. Their rounded estimates can exceed the whole. */
function without(causes: ByCause, rows: readonly Row[]): ByCause {
  const listed = sumByCause(rows.map((row) => row.causes))
  return byCause((cause) => Math.max(0, causes[cause] - listed[cause]))
}
