/** Explains a low hit ratio: adds up the nodes' recent misses by cache and cause, and says what would help. */
import { checkCacheName } from '@ringhold/sdk/internal/protocol'
import type { Finding } from '../doctor/finding.ts'
import { fetchJson, type RequestOptions } from '../fleet/node-api.ts'
import type { Seed, Survey } from '../fleet/survey.ts'
import type { Target } from '../fleet/target.ts'
import { countText, percentText, plural } from '../output/format.ts'
import { askFleet, askMembers, type FleetAnswers, type MissingNode } from './ask-fleet.ts'

/** 'deleted' includes invalidated keys, and 'never' means never written or no longer remembered. */
export const missCauses = ['evicted', 'expired', 'deleted', 'never'] as const
export type MissCause = (typeof missCauses)[number]
type ByCause = Readonly<Record<MissCause, number>>

/** The body of `GET /v1/misses`. */
export interface NodeMisses {
  readonly windowMs: number
  readonly caches: readonly NodeCacheMisses[]
  readonly truncated: boolean
  /** Nodes of the previous version do not send it. */
  readonly restricted?: boolean
}

interface NodeCacheMisses {
  readonly name: string
  readonly entries: number
  readonly hits: number
  readonly misses: ByCause
}

export interface CacheMisses {
  readonly name: string
  readonly keys: number
  readonly hits: number
  readonly misses: number
  readonly hitRatio: number
  /** The number of misses for each cause. */
  readonly causes: ByCause
  /** The fraction of the misses for each cause. */
  readonly shares: ByCause
  /** The cause of the most misses. Undefined if there are none. */
  readonly mainCause: MissCause | undefined
  /** One sentence that says what would help. Undefined if there are no misses. */
  readonly advice: string | undefined
  /** Whether evictions cause at least a third of the misses. */
  readonly isShortOfMemory: boolean
}

export interface FleetMisses {
  readonly fleet: string
  /** The longest time that a node's counts cover. */
  readonly windowMs: number
  /** The caches with recent reads, most misses first. */
  readonly caches: readonly CacheMisses[]
  /** Whether there are so many caches that some are missing or undercounted. */
  readonly truncated: boolean
  /** Whether the access token may read only some of the requested caches. */
  readonly restricted: boolean
  readonly missing: readonly MissingNode[]
}

/** The most caches in an answer, and in the notice of `doctor`. */
const explainedCachesMax = 1_000
const noticedCachesMax = 5

const adviceByCause: Readonly<Record<MissCause, string>> = {
  evicted: 'Entries are evicted before they are read, so add memory: raise RINGHOLD_MEMORY or add a node.',
  expired: 'Entries expire before they are read, so use a longer TTL if older values are acceptable.',
  deleted:
    'Entries are deleted or invalidated before they are read, so look for a job or client that removes too many.',
  never:
    'The keys were never written or left long ago, so unless the cache is still warming up, check that readers and writers use the same cache name and keys.',
}
const emptyCacheAdvice = 'The cache is read but has no entries, so check for a mistyped cache name or a missing writer.'

/** Returns the recent misses of all caches that the access token may read, or of one cache. Rejects like `askFleet`. */
export async function gatherMisses(
  seeds: readonly Seed[],
  options: RequestOptions,
  cache?: string,
): Promise<FleetMisses> {
  if (cache !== undefined) checkCacheName(cache)
  return mergeMisses(await askFleet(seeds, options, (target) => fetchMisses(target, options, cache)))
}

/** Returns the notice of `doctor` about caches that are short of memory, if there are any. It never rejects. */
export async function gatherEvictionNotices(survey: Survey, options: RequestOptions): Promise<Finding[]> {
  return askMembers(survey, (target) => fetchMisses(target, options)).then(evictionNoticesOf, () => [])
}

function fetchMisses(target: Target, options: RequestOptions, cache?: string): Promise<NodeMisses> {
  return fetchJson(target, `/v1/misses${cache === undefined ? '' : `?cache=${encodeURIComponent(cache)}`}`, options)
}

export function mergeMisses({ fleet, answers, missing }: FleetAnswers<NodeMisses>): FleetMisses {
  const byName = new Map<string, NodeCacheMisses[]>()
  for (const part of answers.flatMap(({ answer }) => answer.caches))
    byName.set(part.name, [...(byName.get(part.name) ?? []), part])
  const truncated = answers.some(({ answer }) => answer.truncated)
  const caches = [...byName]
    .map(([name, parts]) =>
      explain(name, parts, missing.length === 0 && (!truncated || parts.length === answers.length)),
    )
    .filter(({ hits, misses }) => hits + misses > 0)
    .sort((a, b) => b.misses - a.misses || (a.name < b.name ? -1 : 1))
  return {
    fleet,
    windowMs: Math.max(0, ...answers.map(({ answer }) => answer.windowMs)),
    caches: caches.slice(0, explainedCachesMax),
    truncated: truncated || caches.length > explainedCachesMax,
    restricted: answers.some(({ answer }) => answer.restricted),
    missing,
  }
}

/** Adds up the nodes' counts for one cache. Unless `isComplete`, the cache may have entries on other nodes. */
function explain(name: string, parts: readonly NodeCacheMisses[], isComplete: boolean): CacheMisses {
  const sumOf = (countOf: (part: NodeCacheMisses) => number) => parts.reduce((sum, part) => sum + countOf(part), 0)
  const keys = sumOf(({ entries }) => entries)
  const hits = sumOf((part) => part.hits)
  const causes = byCause((cause) => sumOf((part) => part.misses[cause]))
  const misses = missCauses.reduce((sum, cause) => sum + causes[cause], 0)
  const shares = byCause((cause) => causes[cause] / Math.max(1, misses))
  const mainCause = misses === 0 ? undefined : missCauses.reduce((a, b) => (causes[b] > causes[a] ? b : a))
  const isShortOfMemory = misses > 0 && 3 * causes.evicted >= misses
  const isUnwritten = isComplete && keys + hits === 0 && causes.never === misses
  const advice = mainCause && (isUnwritten ? emptyCacheAdvice : adviceByCause[isShortOfMemory ? 'evicted' : mainCause])
  const hitRatio = hits / (hits + misses)
  return { name, keys, hits, misses, hitRatio, causes, shares, mainCause, advice, isShortOfMemory }
}

function byCause(numberOf: (cause: MissCause) => number): ByCause {
  return Object.fromEntries(missCauses.map((cause) => [cause, numberOf(cause)])) as ByCause
}

export function evictionNoticesOf(replies: FleetAnswers<NodeMisses>): Finding[] {
  const caches = mergeMisses(replies).caches.filter(({ isShortOfMemory }) => isShortOfMemory)
  if (caches.length === 0) return []
  const names = new Set(caches.map(({ name }) => name))
  const nodes = replies.answers
    .filter(({ answer }) => answer.caches.some(({ name, misses }) => names.has(name) && misses.evicted > 0))
    .map(({ node }) => node)
  const parts = caches
    .slice(0, noticedCachesMax)
    .map(
      ({ name, shares, misses, hitRatio }) =>
        `${name} (${percentText(shares.evicted)} of ${plural(misses, 'miss', 'misses')}, hit ratio ${percentText(hitRatio)})`,
    )
  const more = caches.length > parts.length ? ` and ${countText(caches.length - parts.length)} more` : ''
  const text = `evictions cause recent misses in the ${caches.length === 1 ? 'cache' : 'caches'} ${parts.join(', ')}${more}`
  const advice = 'Increase RINGHOLD_MEMORY or add a node. "ringhold misses" shows all causes for each cache.'
  return [{ code: 'eviction-misses', level: 'notice', nodes, text, advice }]
}
