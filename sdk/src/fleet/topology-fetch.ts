/** Fetches the topology of the client's own fleet from the first of several addresses that answers. */

import { addressAdviceOf, errorTable, isOtherFleet, RingholdError } from '../protocol/index.ts'
import { onAbort } from '../time/aborts.ts'
import { type Runtime, Waiters } from '../time/timers.ts'
import type { Fleet } from './fleet.ts'
import { isSameFleet } from './identity.ts'

/** Maximum time to wait for one address before also requesting the topology from the next. */
const hedgeMsMax = 100

/** The address that the latest topology came from, and the ETag that it returned. */
export interface TopologySource {
  readonly url: string
  readonly etag: string | undefined
}

export interface FetchOptions {
  readonly runtime: Runtime
  readonly fleet: Fleet
  /** Aborts the fetch. The fetch also uses it to cancel its remaining requests once it has a topology. */
  readonly abort: AbortController
  readonly timeoutMs: number
  /**
   * The source of the current topology. A request to that address is conditional, so an unchanged topology is not sent
   * again.
   */
  readonly source: TopologySource | undefined
}

/** A successful fetch: the topology's source, and an error for each member that has no usable address. */
export interface FetchedTopology {
  readonly source: TopologySource
  readonly problems: readonly RingholdError[]
}

export interface FailedFetch {
  /**
   * `RINGHOLD_UNAUTHORIZED` if a node refused the access token, and otherwise `RINGHOLD_NO_NODES` with the failure of
   * each address.
   */
  readonly error: RingholdError
  /** The addresses that lead to another fleet. */
  readonly foreignUrls: readonly string[]
  /** Whether a node that may belong to the client's fleet has refused the request, for example for its access token. */
  readonly isRefused: boolean
  /** Whether an address has neither answered nor failed in time. */
  readonly hasSilentAddress: boolean
}

/**
 * Fetches the topology with hedged requests and makes the fleet adopt it. The addresses are tried in order. The next
 * one is tried as soon as one fails, or after a share of the timeout, so that all get a chance. The first acceptable
 * topology wins, and the other requests are aborted.
 */
export async function fetchTopology(
  urls: readonly string[],
  options: FetchOptions,
): Promise<FetchedTopology | FailedFetch> {
  const { abort, timeoutMs } = options
  const { signal } = abort
  const hedgeMs = Math.min(hedgeMsMax, timeoutMs / (urls.length + 1))
  const progress = new Waiters(options.runtime)
  onAbort(signal, () => progress.notify())
  const failures = new Map<string, RingholdError | string>()
  let fetched: FetchedTopology | undefined
  const tryAddress = async (url: string) => {
    const result = await fetchFrom(url, options)
    if (typeof result === 'string' || result instanceof RingholdError) failures.set(url, result)
    else fetched ??= result
    progress.notify()
  }
  for (const url of urls) {
    if (fetched || signal.aborted) break
    void tryAddress(url)
    await progress.wait(hedgeMs)
  }
  while (!fetched && !signal.aborted && failures.size < urls.length) await progress.wait()
  abort.abort()
  return fetched ?? failedFetch(urls, failures, options)
}

function failedFetch(
  urls: readonly string[],
  failures: ReadonlyMap<string, RingholdError | string>,
  { fleet, timeoutMs }: FetchOptions,
): FailedFetch {
  const labels = new Map([...fleet.urls].map(([name, url]) => [url, `${name} ${url}`]))
  const errors = [...failures].filter((entry): entry is [string, RingholdError] => typeof entry[1] !== 'string')
  const reports = urls.map((url) => {
    const failure = failures.get(url) ?? noResponse(timeoutMs)
    return `${labels.get(url) ?? url} (${typeof failure === 'string' ? failure : (failure.facts.detail ?? failure.code)})`
  })
  const advice = errors.map(([url, error]) => addressAdviceOf(error, url)).find((text) => text !== undefined)
  const cause = errors.find(([, error]) => isRefusal(error))?.[1]
  const unauthorized = errors.findLast(([, { code }]) => code === 'RINGHOLD_UNAUTHORIZED')?.[1]
  return {
    error:
      unauthorized ??
      new RingholdError('RINGHOLD_NO_NODES', {
        detail: `no node could be reached: ${reports.join(', ')}`,
        advice,
        cause,
      }),
    foreignUrls: errors.filter(([, error]) => isOtherFleet(error)).map(([url]) => url),
    isRefused: errors.some(([, error]) => isRefusal(error)),
    hasSilentAddress: urls.some((url) => !failures.has(url) || failures.get(url) === noResponse(timeoutMs)),
  }
}

function noResponse(timeoutMs: number): string {
  return `no response within ${timeoutMs} ms`
}

/** Returns whether an error comes from a running node that has not denied being part of the client's fleet. */
function isRefusal(error: RingholdError): boolean {
  return errorTable[error.code].status !== undefined && error.code !== 'RINGHOLD_NOT_READY' && !isOtherFleet(error)
}

/**
 * Requests the topology from one address, and returns the result or the reason for the failure. A topology that arrives
 * after the fetch has ended is ignored.
 */
async function fetchFrom(
  url: string,
  { abort: { signal }, fleet, source, timeoutMs }: FetchOptions,
): Promise<FetchedTopology | RingholdError | string> {
  const endpoint = fleet.endpoint(url)
  const etag = source?.url === url ? source.etag : undefined
  const answer = await endpoint.connection.topology(etag, signal, fleet.identity?.id)
  if (answer.type === 'aborted') return noResponse(timeoutMs)
  if (answer.type !== 'topology') {
    const { error } = answer
    // Every client port serves the topology. A missing route therefore means that the URL points to the node's peer
    // port, or has a path that no proxy removes.
    if (error.code === 'RINGHOLD_ROUTE_NOT_FOUND' && error.facts.node !== undefined) {
      return new URL(url).pathname === '/'
        ? `this is the peer port of ${error.facts.node}; use its client port, 7001 by default`
        : `${error.facts.node} has no such path; remove the path from the address, or make the proxy strip it`
    }
    return error
  }
  if (signal.aborted) return 'responded too late'
  if (answer.reply === undefined) {
    if (etag === undefined) return 'responded with 304 to an unconditional request'
    endpoint.responded()
    fleet.setForeign(url, false)
    return { source: { url, etag }, problems: [] }
  }
  const { topology } = answer.reply
  const { identity } = fleet
  if (identity !== undefined && !isSameFleet(identity, topology)) {
    fleet.setForeign(url, true)
    const own = identity.topology.fleet
    const other = topology.fleet === own ? `another fleet named ${own}` : `fleet ${topology.fleet}, not ${own}`
    return new RingholdError('RINGHOLD_OTHER_FLEET', { detail: `${topology.node} belongs to ${other}` })
  }
  endpoint.responded()
  try {
    const problems = fleet.adopt(topology)
    fleet.setForeign(url, false)
    endpoint.answeredAs(topology.node)
    return { source: { url, etag: answer.reply.etag }, problems }
  } catch (error) {
    if (error instanceof RingholdError) return error.facts.detail ?? error.code
    throw error
  }
}
