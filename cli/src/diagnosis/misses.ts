/** Explains a low hit ratio: adds up the nodes' recent misses by cache and cause, and says what would help. */
import { checkCacheName } from '@ringhold/sdk/internal/protocol'
import type { Finding } from '../doctor/finding.ts'
import { fetchJson, type RequestOptions } from '../fleet/node-api.ts'
import type { Seed, Survey } from '../fleet/survey.ts'
import type { Target } from '../fleet/target.ts'
import { countText, percentText, plural } from '../output/format.ts'
import { askFleet, askMembers, type FleetAnswers, type MissingNode } from './ask-fleet.ts'
import {
  adviceByCause,
  type ByCause,
  byCause,
  type MissCause,
  mainCauseOf,
  missCountOf,
  sumByCause,
} from './miss-causes.ts'
import { type MissPrefixes, mergeMissPrefixes, type NodeMissPrefixes } from './miss-prefixes.ts'

/** The body of `GET /v1/misses`. */
export interface NodeMisses {
  readonly windowMs: number
  readonly caches: readonly NodeCacheMisses[]
  readonly truncated: boolean
  readonly restricted: boolean
}

interface NodeReply extends NodeMisses {
  /** The node's prefixes, if one cache was requested. */
  readonly byPrefix?: NodeMissPrefixes
}

interface NodeCacheMisses {
  readonly name: string
  readonly entries: number
  readonly hits: number
  readonly stale: number
  readonly misses: ByCause
}

/** The reads of one cache. It has the prefixes if only this cache was requested. */
export interface CacheMisses extends Partial<MissPrefixes> {
  readonly name: string
  readonly keys: number
  readonly hits: number
  /** The number of hits that found a stale value. */
  readonly stale: number
  readonly misses: number
  readonly hitRatio: number
  /** The fraction of the reads that found a stale value. It is a part of `hitRatio`. */
  readonly staleRatio: number
  /** The number of misses for each cause. */
  readonly causes: ByCause
  /** The fraction of the misses for each cause. */
  readonly shares: ByCause
  /** The cause of the most misses. Undefined if there are none. */
  readonly mainCause: MissCause | undefined
  /** What would help. Undefined if the cache is healthy. */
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

/** A cache is healthy if this share of its reads finds a fresh value, unless it is short of memory. */
const healthyRatioMin = 0.85

const emptyCacheAdvice =
  'The cache is read but has no entries, so check for a mistyped cache name, a missing writer, or reads of rows that do not exist (cache those with missingTtlMs).'
const staleAdvice =
  'Many hits are stale values. With staleIfErrorMs, these calls wait for the database, so the TTL is too short. With staleMs, they are expected.'

/** Returns the recent misses of all caches that the access token may read, or of one cache. Rejects like `askFleet`. */
export async function gatherMisses(
  seeds: readonly Seed[],
  options: RequestOptions,
  cache?: string,
): Promise<FleetMisses> {
  if (cache !== undefined) checkCacheName(cache)
  const ask = async (target: Target): Promise<NodeReply> => ({
    ...(await fetchMisses(target, options, cache)),
    ...(cache !== undefined && { byPrefix: await fetchPrefixes(target, options, cache) }),
  })
  return mergeMisses(await askFleet(seeds, options, ask))
}

/** Returns the notice of `doctor` about caches that are short of memory, if there are any. It never rejects. */
export async function gatherEvictionNotices(survey: Survey, options: RequestOptions): Promise<Finding[]> {
  return askMembers(survey, (target) => fetchMisses(target, options)).then(evictionNoticesOf, () => [])
}

function fetchMisses(target: Target, options: RequestOptions, cache?: string): Promise<NodeMisses> {
  return fetchJson(target, `/v1/misses${cache === undefined ? '' : `?cache=${encodeURIComponent(cache)}`}`, options)
}

function fetchPrefixes(target: Target, options: RequestOptions, cache: string): Promise<NodeMissPrefixes> {
  return fetchJson(target, `/v1/misses/${encodeURIComponent(cache)}/prefixes`, options)
}

export function mergeMisses({ fleet, answers, missing }: FleetAnswers<NodeReply>): FleetMisses {
  const byName = new Map<string, NodeCacheMisses[]>()
  for (const part of answers.flatMap(({ answer }) => answer.caches))
    byName.set(part.name, [...(byName.get(part.name) ?? []), part])
  const truncated = answers.some(({ answer }) => answer.truncated)
  const samples = answers.flatMap(({ answer }) => answer.byPrefix ?? [])
  const caches = [...byName]
    .map(([name, parts]) =>
      explain(name, parts, missing.length === 0 && (!truncated || parts.length === answers.length)),
    )
    .filter(({ hits, misses }) => hits + misses > 0)
    .map((cache) =>
      samples.length === 0 ? cache : { ...cache, ...mergeMissPrefixes(samples, needsPrefixAdvice(cache)) },
    )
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

function needsPrefixAdvice({ advice }: CacheMisses): boolean {
  return advice !== undefined && advice !== emptyCacheAdvice
}

/** Adds up the nodes' counts for one cache. Unless `isComplete`, the cache may have entries on other nodes. */
function explain(name: string, parts: readonly NodeCacheMisses[], isComplete: boolean): CacheMisses {
  const sumOf = (countOf: (part: NodeCacheMisses) => number) => parts.reduce((sum, part) => sum + countOf(part), 0)
  const keys = sumOf(({ entries }) => entries)
  const hits = sumOf((part) => part.hits)
  const stale = sumOf((part) => part.stale)
  const causes = sumByCause(parts.map((part) => part.misses))
  const misses = missCountOf(causes)
  const reads = hits + misses
  const shares = byCause((cause) => causes[cause] / Math.max(1, misses))
  const mainCause = misses === 0 ? undefined : mainCauseOf(causes)
  const isShortOfMemory = misses > 0 && 3 * causes.evicted >= misses
  const ratios = { hitRatio: hits / reads, staleRatio: stale / reads }
  const counted = { name, keys, hits, stale, misses, ...ratios, causes, shares, mainCause, isShortOfMemory }
  return { ...counted, advice: adviceOf(counted, isComplete) }
}

/**
 * Advises an unhealthy cache on its misses and on its stale values: on each if it makes the cache unhealthy by itself,
 * or has a third of the reads that found no fresh value.
 */
function adviceOf(cache: Omit<CacheMisses, 'advice'>, isComplete: boolean): string | undefined {
  const { keys, hits, stale, misses, causes, isShortOfMemory } = cache
  if (isComplete && keys + hits === 0 && causes.never === misses) return emptyCacheAdvice
  const reads = hits + misses
  const isTooMany = (count: number) => reads - count < healthyRatioMin * reads
  const matters = (count: number) => isTooMany(count) || (isTooMany(misses + stale) && 3 * count >= misses + stale)
  const sentences = matters(stale) ? [staleAdvice] : []
  if (isShortOfMemory) sentences.unshift(adviceByCause.evicted)
  else if (matters(misses)) sentences.unshift(adviceByCause[mainCauseOf(causes)])
  return sentences.join(' ') || undefined
}

/** Returns a sentence that says so if the shares of the prefixes are imprecise. */
export function missDetailNotes({ caches }: FleetMisses): string[] {
  if (!caches.some(({ isSampleSmall }) => isSampleSmall)) return []
  return ['So many caches have misses that the shares of the prefixes are rough, and small ones count as other.']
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
