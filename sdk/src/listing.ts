/** What is in a key space. Any node answers for the whole fleet, in plain HTTP: the work is theirs, not the client's. */
import { type CallOptions, type CallSettings, strictSettingsOf } from './call-options.ts'
import type { Engine } from './engine.ts'
import { badOption } from './fleet/fleet.ts'
import { encodeTag, errorOf, RingholdError } from './protocol/index.ts'
import { offAbort, onAbort } from './time/aborts.ts'
import { clearInterval, setInterval, setTimeout } from './time/timers.ts'
import type { Connection } from './transport/connection.ts'

/** ListOptions select keys. */
export interface ListOptions extends CallOptions {
  /** What the keys begin with. Default: all keys. */
  readonly prefix?: string | undefined
}

/** Space is the key space of a call, and what holds for its calls. */
export interface ListingContext {
  readonly engine: Engine
  readonly cache: string
  readonly settings: CallSettings
}

const pageKeys = 5_000
/** Tags of one request: a node reads heads of up to 16 KiB. */
const pathCharsMax = 8_000
const pauseMs = 50
/** How often the ring is looked at while a node has not answered. */
const ringLookMs = 250
/** Counting and clearing take as long as there is much. */
const wholeTimeoutMs = 60_000

/** pagesOf returns the keys page by page, each key once. The deadline is that of a page. */
export async function* pagesOf(space: ListingContext, options: ListOptions): AsyncGenerator<string[]> {
  const { prefix, settings } = selectionOf(space, options)
  let cursor: string | undefined
  do {
    const path = pathOf(space, 'keys', { prefix, cursor, limit: String(pageKeys) })
    const page = (await ask(space, { method: 'GET', path, settings })) as
      | { keys: string[]; cursor?: string }
      | undefined
    if (page === undefined) return
    yield page.keys
    cursor = page.cursor
  } while (cursor !== undefined)
}

export async function countOf(space: ListingContext, options: ListOptions): Promise<number> {
  const { prefix, settings } = selectionOf(space, withWholeTimeout(options))
  const answer = await ask(space, { method: 'GET', path: pathOf(space, 'count', { prefix }), settings })
  return (answer as { count: number } | undefined)?.count ?? 0
}

/** clear deletes all keys, or those with a prefix; one that is given but empty or undefined is a variable that was not set. */
export async function clear(space: ListingContext, options: ListOptions): Promise<void> {
  const { prefix, settings } = selectionOf(space, withWholeTimeout(options))
  if ('prefix' in options && !prefix) throw badOption('`prefix` must not be empty; to clear everything, leave it out')
  await ask(space, { method: 'DELETE', path: pathOf(space, 'keys', { prefix }), settings })
}

/** invalidate deletes all that has one of these tags. */
export async function invalidate(space: ListingContext, tags: readonly string[], options: CallOptions): Promise<void> {
  const settings = strictSettingsOf(options, space.settings)
  const paths: string[] = []
  for (const tag of tags) {
    encodeTag(tag)
    const encoded = encodeURIComponent(tag)
    const last = paths.at(-1)
    if (last === undefined || last.length + encoded.length > pathCharsMax) paths.push(encoded)
    else paths[paths.length - 1] = `${last},${encoded}`
  }
  for (const path of paths) {
    await ask(space, { method: 'POST', path: `/v1/caches/${space.cache}/tags/${path}/invalidate`, settings })
  }
}

function withWholeTimeout(options: ListOptions): ListOptions {
  const { timeoutMs = wholeTimeoutMs } = { ...options }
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
  readonly settings: CallSettings
}

/** Returns the JSON body of the reply, or undefined if it has none or the call fails open. */
async function ask({ engine }: ListingContext, question: ListingRequest): Promise<unknown> {
  try {
    return await engine.plainCalls.run(question.settings, (over) => askInTurn(engine, question, over))
  } catch (error) {
    return engine.failOpen(error, undefined, { ack: 'all', failOpen: question.settings.failOpen })
  }
}

/** Asks one node after another until one answers. */
async function askInTurn(engine: Engine, question: ListingRequest, over: AbortSignal): Promise<unknown> {
  let failure = new RingholdError('RINGHOLD_NO_NODES')
  while (!over.aborted) {
    for (const node of engine.fleet.urls.keys()) {
      const answer = await askMember(engine, node, question, over)
      if (answer.type === 'aborted') continue
      if (answer.type !== 'answered') failure = answer.error
      else if (answer.reply.status < 300) return answer.reply.status === 204 ? undefined : jsonOf(answer.reply.body)
      else failure = refusalOf(errorOf(answer.reply))
      if (answer.type === 'answered' && !failure.retryable) throw failure
    }
    if (question.settings.failOpen && !over.aborted) throw failure
    if (!over.aborted) await new Promise((resolve) => setTimeout(resolve, pauseMs))
  }
  throw new RingholdError('RINGHOLD_TIMEOUT', { cause: failure })
}

/** Waits for a node as long as it is on the ring: only the fleet can tell one that has much to do from one that is frozen. */
async function askMember(
  engine: Engine,
  node: string,
  { method, path }: ListingRequest,
  over: AbortSignal,
): ReturnType<Connection['exchange']> {
  const peer = engine.fleet.node(node)
  if (peer === undefined || over.aborted) return { type: 'aborted' }
  const attempt = new AbortController()
  const hangUp = () => attempt.abort()
  const looking = setInterval(async () => {
    await engine.refresh()
    if (engine.fleet.urls.get(node) !== peer.url) hangUp()
  }, ringLookMs)
  onAbort(over, hangUp)
  try {
    return await peer.connection.exchange({ method, path, headers: {} }, attempt.signal)
  } finally {
    clearInterval(looking)
    offAbort(over, hangUp)
  }
}

/** A node of an earlier release has no such route. */
function refusalOf(error: RingholdError): RingholdError {
  const isUnknown = error.code === 'RINGHOLD_ROUTE_NOT_FOUND' || error.code === 'RINGHOLD_METHOD_NOT_ALLOWED'
  return isUnknown ? new RingholdError('RINGHOLD_UNSUPPORTED', { cause: error }) : error
}

function jsonOf(body: Uint8Array): unknown {
  return JSON.parse(new TextDecoder().decode(body))
}
