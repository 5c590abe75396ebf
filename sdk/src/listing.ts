/**
 * Operations on a whole cache: listing keys, counting, clearing and tag invalidation. The client sends a plain HTTP
 * request to a random node, and that node runs the operation across the fleet.
 */

import { type CallOptions, type CallSettings, strictSettingsOf } from './call-options.ts'
import { storedPrefixesOf } from './commands.ts'
import type { Engine } from './engine.ts'
import type { Endpoint } from './fleet/fleet.ts'
import { badOption } from './protocol/bad-option.ts'
import { encodeTag, RingholdError, withUnknownOutcome } from './protocol/index.ts'
import { offAbort, onAbort } from './time/aborts.ts'
import { type CommandTrace, tracedHttp } from './tracing/channels.ts'
import type { Connection } from './transport/connection.ts'
import { replyErrorOf } from './transport/credentials.ts'

/** The options of `keys`, `entries`, `count` and `clear`. */
export interface ListOptions extends CallOptions {
  /** Selects only the keys that start with this string. Default: all keys. */
  readonly prefix?: string | undefined
}

/** The options of `keys`. */
export interface KeysOptions extends ListOptions {
  /**
   * Also lists the keys of stale values and cached misses, which only `getOrSet` and `exportEntry` can read. Nodes of
   * version 0.1.0 leave them out. Default: false.
   */
  readonly includeStale?: boolean | undefined
}

/** The cache that a whole-cache operation addresses, with the cache's default call settings. */
export interface ListingContext {
  readonly engine: Engine
  readonly cache: string
  readonly settings: CallSettings
}

const pageKeys = 5_000
/** The maximum length of the tag list in one request path. Nodes accept request heads of up to 16 KiB. */
const pathCharsMax = 8_000
const backoffMs = 50
/** How often the client refreshes the topology while it waits for a node's reply, in milliseconds. */
const ringPollMs = 250
/** The default timeout of `count` and `clear`. It is long because their duration grows with the size of the cache. */
const bulkTimeoutMs = 60_000

/** Yields the keys of a cache page by page, each key once. The timeout applies to each page separately. */
export async function* pagesOf(context: ListingContext, options: KeysOptions): AsyncGenerator<string[]> {
  const { includeStale, ...others } = options
  const { prefix, settings } = selectionOf(context, others)
  let cursor: string | undefined
  const fetchPage = (stale?: 'true') => {
    const path = pathOf(context, 'keys', { prefix, cursor, limit: String(pageKeys), stale })
    const page = send(context, { command: 'keys', prefix }, { method: 'GET', paths: [path], settings })
    return page as Promise<{ keys: string[]; cursor?: string } | undefined>
  }
  do {
    const page = await fetchPage(includeStale ? 'true' : undefined).catch((error: RingholdError) => {
      // Nodes of version 0.1.0 reject the `stale` parameter as unknown.
      if (includeStale && error.status === 400) return fetchPage()
      throw error
    })
    if (page === undefined) return
    yield page.keys
    cursor = page.cursor
  } while (cursor !== undefined)
}

export async function countOf(context: ListingContext, options: ListOptions): Promise<number> {
  const { prefix, settings } = selectionOf(context, withBulkTimeout(options))
  const paths = [pathOf(context, 'count', { prefix })]
  const answer = await send(context, { command: 'count', prefix }, { method: 'GET', paths, settings })
  return (answer as { count: number } | undefined)?.count ?? 0
}

/**
 * Deletes all keys, or those with a prefix. A `prefix` that is present but empty or undefined is rejected, because it
 * probably comes from an unset variable.
 */
export async function clear(context: ListingContext, options: ListOptions): Promise<void> {
  const { prefix, settings } = selectionOf(context, withBulkTimeout(options))
  if ('prefix' in options && !prefix)
    throw badOption('`prefix` must not be empty or undefined; omit it to clear the whole cache')
  const prefixes = prefix === undefined ? [prefix] : storedPrefixesOf(prefix, context.engine.limits)
  const paths = prefixes.map((stored) => pathOf(context, 'keys', { prefix: stored }))
  await send(context, { command: 'clear', prefix }, { method: 'DELETE', paths, settings })
}

/** Deletes every entry that has one of the tags. A long list of tags is split across several requests. */
export async function invalidate(
  context: ListingContext,
  tags: readonly string[],
  options: CallOptions,
): Promise<void> {
  const settings = strictSettingsOf(options, context.settings)
  const lists: string[] = []
  for (const tag of tags) {
    encodeTag(tag)
    const encoded = encodeURIComponent(tag)
    const last = lists.at(-1)
    if (last === undefined || last.length + encoded.length > pathCharsMax) lists.push(encoded)
    else lists[lists.length - 1] = `${last},${encoded}`
  }
  const paths = lists.map((list) => `/v1/caches/${context.cache}/tags/${list}/invalidate`)
  if (paths.length > 0) await send(context, { command: 'invalidateTag', tags }, { method: 'POST', paths, settings })
}

function withBulkTimeout(options: ListOptions): ListOptions {
  const { timeoutMs = bulkTimeoutMs } = { ...options }
  return { ...options, timeoutMs }
}

function selectionOf({ settings }: ListingContext, options: ListOptions) {
  const { prefix, ...others } = options
  if (prefix !== undefined && typeof prefix !== 'string') throw badOption('`prefix` must be a string')
  return { prefix, settings: strictSettingsOf(others, settings) }
}

function pathOf({ cache }: ListingContext, what: string, query: Readonly<Record<string, string | undefined>>): string {
  const given = Object.entries(query).filter((entry): entry is [string, string] => entry[1] !== undefined)
  return `/v1/caches/${cache}/${what}?${new URLSearchParams(given)}`
}

interface ListingRequest {
  readonly method: 'GET' | 'DELETE' | 'POST'
  readonly path: string
  readonly headers: Record<string, string>
  readonly settings: CallSettings
}

/**
 * Runs one traced call, which requests the paths one after another, each with its own timeout. Returns the JSON body of
 * the last reply, or undefined if it has none or the request fails open.
 */
function send(
  { engine, cache }: ListingContext,
  { prefix, ...subject }: Pick<CommandTrace, 'command' | 'tags'> & Pick<ListOptions, 'prefix'>,
  { method, paths, settings }: Pick<ListingRequest, 'method' | 'settings'> & { readonly paths: readonly string[] },
): Promise<unknown> {
  return tracedHttp({ ...subject, cache, keys: [], ...(prefix !== undefined && { prefix }) }, async (headers) => {
    let body: unknown
    for (const path of paths) {
      body = await engine.plainCalls
        .run(settings, (signal) => sendToAnyNode(engine, { method, path, headers, settings }, signal))
        .catch((error) => engine.failOpen(error, undefined, { ack: 'all', failOpen: settings.failOpen }))
    }
    return body
  })
}

/** Sends the request to one node after another, until a node answers it or the call is aborted. */
async function sendToAnyNode(engine: Engine, request: ListingRequest, signal: AbortSignal): Promise<unknown> {
  let failure = new RingholdError('RINGHOLD_NO_NODES')
  /** The time spent on attempts that got no reply, or undefined if there were none. */
  let silentMs: number | undefined
  while (!signal.aborted) {
    const { gateway } = engine.fleet
    for (const node of candidatesOf(engine)) {
      if (signal.aborted || engine.fleet.gateway !== gateway) break
      const sentMs = engine.runtime.now()
      const answer = await sendToNode(engine, node, request, signal)
      if (answer.type !== 'answered' && answer.type !== 'refused')
        silentMs = (silentMs ?? 0) + engine.runtime.now() - sentMs
      if (answer.type === 'aborted') continue
      if (answer.type === 'refused') engine.routing.doubt()
      if (answer.type !== 'answered') failure = answer.error
      else if (answer.reply.status < 300) return answer.reply.status === 204 ? undefined : jsonOf(answer.reply.body)
      else failure = translateError(replyErrorOf(answer.reply))
      if (!failure.retryable) throw failure
    }
    await engine.routing.firstChoice
    if (engine.fleet.gateway !== gateway) continue
    if (request.settings.failOpen && !signal.aborted) throw failure
    if (signal.aborted) break
    void engine.refresh()
    await new Promise<void>((resolve) => engine.runtime.setTimeout(resolve, backoffMs))
  }
  if (failure.code === 'RINGHOLD_QUOTA_EXCEEDED' && (silentMs ?? 0) < request.settings.timeoutMs / 2)
    throw silentMs === undefined ? failure : withUnknownOutcome(failure)
  throw new RingholdError('RINGHOLD_TIMEOUT', { cause: failure })
}

/**
 * Returns the nodes in the order in which to try them. The order starts at a random node, which spreads the work of all
 * clients over the fleet. Nodes that have recently failed come last.
 */
function candidatesOf({ fleet, runtime }: Engine): Endpoint[] {
  const nodes = fleet.entrances()
  const first = Math.floor(runtime.random() * nodes.length)
  const failuresOf = ({ breaker }: Endpoint) => breaker.failures
  return [...nodes.slice(first), ...nodes.slice(0, first)].sort((one, other) => failuresOf(one) - failuresOf(other))
}

/**
 * Sends the request to one node, and waits for the reply as long as the node stays on the ring. The client cannot tell
 * a busy node from a frozen one, so it relies on the fleet's failure detection.
 */
async function sendToNode(
  engine: Engine,
  peer: Endpoint,
  { method, path, headers }: ListingRequest,
  signal: AbortSignal,
): ReturnType<Connection['exchange']> {
  const { fleet, routing } = engine
  const ring = fleet.routes?.ring
  // Behind a gateway, the client cannot know which node has the request, so it gives up when any node leaves the ring.
  const isGone = () =>
    peer.isGateway
      ? ring?.members.some(({ name }) => !fleet.routes?.ring.members.some((member) => member.name === name))
      : !fleet.isInUse(peer)
  if (isGone() || signal.aborted) return { type: 'aborted' }
  const attempt = new AbortController()
  const hangUp = () => attempt.abort()
  const ringPoll = engine.runtime.setInterval(async () => {
    if (!peer.hasAnswered && !peer.isGateway) routing.doubt()
    await engine.refresh()
    if (isGone()) hangUp()
  }, ringPollMs)
  onAbort(signal, hangUp)
  try {
    return await peer.connection.exchange({ method, path, headers }, attempt.signal)
  } finally {
    engine.runtime.clearInterval(ringPoll)
    offAbort(signal, hangUp)
  }
}

/**
 * Converts "no such route" errors to RINGHOLD_UNSUPPORTED, because older node versions do not have the listing routes.
 */
function translateError(error: RingholdError): RingholdError {
  const isUnknown = error.code === 'RINGHOLD_ROUTE_NOT_FOUND' || error.code === 'RINGHOLD_METHOD_NOT_ALLOWED'
  return isUnknown ? new RingholdError('RINGHOLD_UNSUPPORTED', { cause: error }) : error
}

function jsonOf(body: Uint8Array): unknown {
  return JSON.parse(new TextDecoder().decode(body))
}
