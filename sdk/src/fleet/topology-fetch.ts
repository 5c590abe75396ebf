import { RingholdError } from '../protocol/index.ts'
import { onAbort } from '../time/aborts.ts'
import { Waiters } from '../time/timers.ts'
import type { Fleet } from './fleet.ts'

/** Maximum time to wait for one address before also requesting the topology from the next. */
const hedgeMsMax = 100

/** The address that the latest topology came from, and the ETag that it returned. */
export interface TopologySource {
  readonly url: string
  readonly etag: string | undefined
}

export interface FetchOptions {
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

/** The result of a topology fetch: its source, and an error for each member that has no usable address. */
export interface FetchedTopology {
  readonly source: TopologySource
  readonly problems: readonly RingholdError[]
}

/**
 * Fetches the topology with hedged requests and makes the fleet adopt it. The addresses are tried in order. The next
 * one is tried as soon as one fails, or after a share of the timeout, so that all get a chance. The first acceptable
 * topology wins, and the other requests are aborted.
 *
 * Rejects with `RINGHOLD_UNAUTHORIZED` if a node refused the access token, and otherwise with `RINGHOLD_NO_NODES` and
 * the failure of each address.
 */
export async function fetchTopology(urls: readonly string[], options: FetchOptions): Promise<FetchedTopology> {
  const { abort, timeoutMs } = options
  const { signal } = abort
  const hedgeMs = Math.min(hedgeMsMax, timeoutMs / (urls.length + 1))
  const progress = new Waiters()
  onAbort(signal, () => progress.notify())
  const reasons = new Map<string, string>()
  let fetched: FetchedTopology | undefined
  let refusal: RingholdError | undefined
  const tryAddress = async (url: string) => {
    const result = await fetchFrom(url, options)
    if (typeof result === 'string') reasons.set(url, result)
    else if (result instanceof RingholdError) {
      refusal = result
      reasons.set(url, result.facts.detail ?? result.code)
    } else fetched ??= result
    progress.notify()
  }
  for (const url of urls) {
    if (fetched || signal.aborted) break
    void tryAddress(url)
    await progress.wait(hedgeMs)
  }
  while (!fetched && !signal.aborted && reasons.size < urls.length) await progress.wait()
  abort.abort()
  if (fetched) return fetched
  if (refusal !== undefined) throw refusal
  const reports = urls.map((url) => `${url} (${reasons.get(url) ?? `no response within ${timeoutMs} ms`})`)
  throw new RingholdError('RINGHOLD_NO_NODES', { detail: `no node could be reached: ${reports.join(', ')}` })
}

/**
 * Requests the topology from one address, and returns the result or the reason for the failure. A topology that arrives
 * after the fetch has ended is ignored.
 */
async function fetchFrom(
  url: string,
  { abort: { signal }, fleet, source, timeoutMs }: FetchOptions,
): Promise<FetchedTopology | RingholdError | string> {
  const { connection, breaker } = fleet.peer(url)
  const etag = source?.url === url ? source.etag : undefined
  const answer = await connection.topology(etag, signal)
  if (answer.type === 'aborted') return `no response within ${timeoutMs} ms`
  if (answer.type !== 'topology') {
    const { error } = answer
    return error.code === 'RINGHOLD_UNAUTHORIZED' ? error : (error.facts.detail ?? error.code)
  }
  if (signal.aborted) return 'responded too late'
  breaker.succeeded()
  if (answer.reply === undefined) {
    return etag === undefined
      ? 'responded with 304 to an unconditional request'
      : { source: { url, etag }, problems: [] }
  }
  try {
    return { source: { url, etag: answer.reply.etag }, problems: fleet.adopt(answer.reply.topology) }
  } catch (error) {
    if (error instanceof RingholdError) return error.facts.detail ?? error.code
    throw error
  }
}
