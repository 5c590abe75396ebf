/**
 * Fetching the topology from whichever address answers first. Addresses are asked one after the other, the next one as
 * soon as one fails and at the latest after a share of the time, so that all get their turn within it. The first
 * topology that the fleet accepts wins, and the requests still open are dropped.
 */

import { RingholdError } from '../protocol/index.ts'
import { onAbort } from '../time/aborts.ts'
import { Waiters } from '../time/timers.ts'
import type { Fleet } from './fleet.ts'

/** hedgeMsMax is the longest time that one silent address holds up the next. */
const hedgeMsMax = 100

/** Source is where the newest topology came from, and its ETag there. */
export interface Source {
  readonly url: string
  readonly etag: string | undefined
}

export interface FetchOptions {
  readonly fleet: Fleet
  /** Ends the fetch; the fetch ends its own requests by it when it has what it came for. */
  readonly abort: AbortController
  readonly timeoutMs: number
  /** Where an unchanged topology needs not to be sent again. */
  readonly source: Source | undefined
}

/** Fetched says where an accepted topology came from and which addresses in it are not usable. */
export interface Fetched {
  readonly source: Source
  readonly problems: readonly RingholdError[]
}

/** fetchTopology has the fleet adopt the topology of the first address that answers. Rejects with RINGHOLD_UNAUTHORIZED where a node wants another token, else with RINGHOLD_NO_NODES, saying what each address did. */
export async function fetchTopology(urls: readonly string[], options: FetchOptions): Promise<Fetched> {
  const { abort, timeoutMs } = options
  const { signal } = abort
  const hedgeMs = Math.min(hedgeMsMax, timeoutMs / (urls.length + 1))
  const news = new Waiters()
  onAbort(signal, () => news.notify())
  const reasons = new Map<string, string>()
  let fetched: Fetched | undefined
  let refusal: RingholdError | undefined
  const askNext = async (url: string) => {
    const result = await ask(url, options)
    if (typeof result === 'string') reasons.set(url, result)
    else if (result instanceof RingholdError) {
      refusal = result
      reasons.set(url, result.facts.detail ?? result.code)
    } else fetched ??= result
    news.notify()
  }
  for (const url of urls) {
    if (fetched || signal.aborted) break
    void askNext(url)
    await news.wait(hedgeMs)
  }
  while (!fetched && !signal.aborted && reasons.size < urls.length) await news.wait()
  abort.abort()
  if (fetched) return fetched
  if (refusal !== undefined) throw refusal
  const reports = urls.map((url) => `${url} (${reasons.get(url) ?? `no response within ${timeoutMs} ms`})`)
  throw new RingholdError('RINGHOLD_NO_NODES', { detail: `no node could be reached: ${reports.join(', ')}` })
}

/** ask returns what came of one address, or why nothing did. Nothing is adopted once the fetch is over. */
async function ask(
  url: string,
  { abort: { signal }, fleet, source, timeoutMs }: FetchOptions,
): Promise<Fetched | RingholdError | string> {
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
