/**
 * Finds what fills a fleet's memory: the largest keys, and the sums by key prefix.
 *
 * Every node is asked for the ring tokens that are not counted yet, and replies with a page for some that it
 * coordinates. A page is discarded if another node's page has covered one of its tokens meanwhile. Each key therefore
 * counts once, even if the ring changes or the nodes disagree about it.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import {
  addUsage,
  BiggestKeys,
  biggestKeysMax,
  type KeySize,
  type KeySizesPage,
  type KeyUsage,
  noUsage,
  PrefixTable,
  type PrefixUsage,
  prefixesMax,
  TokenSet,
} from '@ringhold/cache-node/internal/key-sizes'
import { checkCacheName, checkKey, RingholdError } from '@ringhold/sdk/internal/protocol'
import { tokenCount } from '@ringhold/sdk/ring'
import { fetchJson, type RequestOptions } from '../fleet/node-api.ts'
import { type Seed, surveyFleet, targetsOf } from '../fleet/survey.ts'
import type { Target } from '../fleet/target.ts'
import { bytesText, countText, percentText } from '../output/format.ts'
import { askMembers, type MissingNode } from './ask-fleet.ts'
import { missingNotes } from './missing-nodes.ts'

export interface KeySizesQuery {
  /** Default: all caches that the access token may read. */
  readonly cache?: string | undefined
  /** Selects the keys with this prefix, and groups them by the next level. */
  readonly prefix?: string | undefined
  /** The number of largest keys to list. */
  readonly biggest: number
  /** The number of prefixes to list. */
  readonly prefixes: number
}

/** All sizes are those of one copy of each entry. */
export interface KeySizes {
  readonly total: KeyUsage
  readonly biggest: readonly KeySize[]
  /** The prefixes with the most bytes. A row whose prefix is that of the query has the keys without a further level. */
  readonly prefixes: readonly PrefixUsage[]
  /** The difference between `total` and the listed prefixes. */
  readonly otherPrefixes: KeyUsage
  /** The most bytes by which any prefix is understated. It is 0 if the sums are exact. */
  readonly prefixErrorBytes: number
  /** The fraction of the ring tokens that were measured. */
  readonly coverage: number
  /** Whether the access token may read only some of the requested caches. */
  readonly restricted: boolean
}

export interface FleetKeySizes extends KeySizes {
  readonly fleet: string
  readonly missing: readonly MissingNode[]
}

const retryDelayMs = 100

/**
 * Measures all selected keys of a fleet. Ring tokens that no node serves, as during a failover or rebalancing, are
 * requested again until there has been no progress for `options.timeoutMs`. Rejects like `askFleet`.
 */
export async function gatherKeySizes(
  seeds: readonly Seed[],
  options: RequestOptions,
  query: KeySizesQuery,
): Promise<FleetKeySizes> {
  checkQuery(query)
  const sums = new KeySizeSums(query)
  let known = seeds
  const askNode = async (target: Target): Promise<void> => {
    let hasMore = true
    while (hasMore && sums.remaining.size > 0)
      hasMore = sums.add(await fetchPage(target, options, query, sums.remaining))
  }
  for (let progressAt = performance.now(); ; await sleep(retryDelayMs)) {
    const before = sums.remaining.size
    const survey = await surveyFleet(known, options)
    known = targetsOf(survey, seeds)
    const { fleet, missing } = await askMembers(survey, askNode)
    options.signal?.throwIfAborted()
    if (sums.remaining.size < before) progressAt = performance.now()
    // A node that is too old or refuses the request keeps its ring tokens, so waiting would not complete the answer.
    const mayComplete = missing.every(({ cause }) => cause === 'unreachable')
    if (sums.remaining.size === 0 || !mayComplete || performance.now() - progressAt >= options.timeoutMs)
      return { fleet, ...sums.result(), missing }
  }
}

/** Returns one sentence for each way in which an answer is incomplete. */
export function keySizesNotes({ missing, coverage, restricted, prefixes, prefixErrorBytes }: FleetKeySizes): string[] {
  const notes = missingNotes(missing)
  if (coverage < 1) {
    const advice = missing.length === 0 ? ' The rest is moving between nodes; try again after `ringhold wait`.' : ''
    notes.push(`Only ${percentText(Math.min(coverage, 0.999))} of the ring was measured.${advice}`)
  } else if (missing.length > 0) notes.push('The other nodes answered for the whole ring.')
  if (restricted) notes.push('The answer covers only the caches that the access token may read.')
  if (prefixErrorBytes > 0 && prefixes.length > 0)
    notes.push(
      `There are more than ${countText(prefixesMax)} prefixes, so each may have up to ${bytesText(prefixErrorBytes)} more than is shown. Select a cache or a prefix to narrow the breakdown.`,
    )
  return notes
}

/** Merges the pages of all nodes, and counts each ring token at most once. */
export class KeySizeSums {
  /** The ring tokens that are not counted yet. */
  readonly remaining = new TokenSet(new Uint8Array(tokenCount / 8).fill(0xff))
  readonly #query: KeySizesQuery
  readonly #biggest: BiggestKeys
  readonly #prefixes = new PrefixTable()
  readonly #total = noUsage()
  #pageErrorBytes = 0
  #isRestricted = false

  constructor(query: KeySizesQuery) {
    this.#query = query
    this.#biggest = new BiggestKeys(query.biggest)
  }

  /** Counts a page and returns true, unless it covers no ring token or one that is already counted. */
  add(page: KeySizesPage): boolean {
    const tokens = [...new TokenSet(Buffer.from(page.tokens, 'base64url'))]
    if (tokens.length === 0 || !tokens.every((token) => this.remaining.has(token))) return false
    for (const token of tokens) this.remaining.delete(token)
    for (const key of page.biggest) this.#biggest.add(key)
    for (const row of page.prefixes) this.#prefixes.add(row.cache, (this.#query.prefix ?? '') + row.prefix, row)
    addUsage(this.#total, page.total)
    this.#pageErrorBytes += page.prefixErrorBytes
    this.#isRestricted ||= page.restricted
    return true
  }

  result(): KeySizes {
    const prefixes = this.#prefixes.list().slice(0, this.#query.prefixes)
    const otherPrefixes = { ...this.#total }
    for (const row of prefixes) addUsage(otherPrefixes, row, -1)
    return {
      total: this.#total,
      biggest: this.#biggest.list(),
      prefixes,
      otherPrefixes,
      prefixErrorBytes: this.#pageErrorBytes + this.#prefixes.errorBytes,
      coverage: 1 - this.remaining.size / tokenCount,
      restricted: this.#isRestricted,
    }
  }
}

/** Requests one page. While the node is busy or the rate limit is used up, it retries until the timeout. */
async function fetchPage(
  target: Target,
  options: RequestOptions,
  { cache, prefix, biggest }: KeySizesQuery,
  tokens: TokenSet,
): Promise<KeySizesPage> {
  const query = new URLSearchParams({
    ...(cache !== undefined && { cache }),
    ...(prefix && { prefix }),
    biggest: String(biggest),
    tokens: Buffer.from(tokens.bits).toString('base64url'),
  })
  for (const endsAt = performance.now() + options.timeoutMs; ;) {
    try {
      return await fetchJson<KeySizesPage>(target, `/v1/key-sizes?${query}`, options)
    } catch (error) {
      if (!isBusy(error) || performance.now() >= endsAt) throw error
      await sleep(error.facts.retryAfterMs ?? retryDelayMs)
    }
  }
}

function isBusy(error: unknown): error is RingholdError {
  return error instanceof RingholdError && ['RINGHOLD_OVERLOADED', 'RINGHOLD_QUOTA_EXCEEDED'].includes(error.code)
}

function checkQuery({ cache, prefix, biggest, prefixes }: KeySizesQuery): void {
  if (cache !== undefined) checkCacheName(cache)
  if (prefix) checkKey(prefix)
  checkCount('largest keys', biggest, biggestKeysMax)
  checkCount('prefixes', prefixes, prefixesMax)
}

function checkCount(name: string, count: number, max: number): void {
  if (Number.isInteger(count) && count >= 0 && count <= max) return
  const detail = `the number of ${name} must be an integer from 0 to ${max}, not ${count}`
  throw new RingholdError('RINGHOLD_BAD_OPTION', { detail })
}
