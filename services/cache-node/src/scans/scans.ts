/**
 * Lists, counts, clears and invalidates the keys of a cache for the HTTP API. Each page is collected from the whole
 * fleet by the replication engine, and has a cursor for the next page. A cursor is valid on any node, even after nodes
 * join or leave. Its format is `<ring token>` or `<ring token>.<last key in base64url>`.
 *
 * A page ends at its last key if it is full, and otherwise after a fixed number of ring tokens. It does not end where a
 * node paused its scan, because that position would reveal which ring tokens have keys of other caches.
 */

import { setImmediate as nextIteration } from 'node:timers/promises'
import {
  type ByteCommand,
  checkCacheName,
  defaultLimits,
  encodeTag,
  RingholdError,
} from '@ringhold/sdk/internal/protocol'
import { tokenCount } from '@ringhold/sdk/ring'
import type { Moment, ReplicationEngine } from '../replication/engine.ts'
import type { InvalidationRequest } from '../replication/invalidation/invalidations.ts'
import { NodeCommand } from '../replication/node-command.ts'
import type { Origin } from '../replication/ownership/decide.ts'
import type { ScanPosition } from '../replication/wire/messages.ts'
import { tagHash } from '../store/tag-log.ts'
import type { LocalScanRequest, ScanPage, ScanRequest } from './scan.ts'

export interface ScansOptions {
  readonly engine: ReplicationEngine
  readonly execute: (command: ByteCommand, origin: Origin) => unknown
  readonly moment: () => Moment
  /** Returns the number of entries on this node, in all caches. */
  readonly entries: () => number
  /** Called when the replication engine has queued effects, such as messages to send. */
  readonly onEffects: () => void
}

export interface KeysRequest {
  readonly cache: string
  /** Selects only keys with this prefix. Default: all keys. */
  readonly prefix?: string | undefined
  /** The maximum number of keys per page, from 1 to 10,000. Default: 1,000. */
  readonly limit?: number | undefined
  /** The cursor from the previous page. Omit it for the first page. */
  readonly cursor?: string | undefined
  /** Whether to include stale values and cached misses, which only `getOrSet` can read. Default: false. */
  readonly includeStale?: boolean | undefined
}

/** Selects keys in the ring tokens that this node coordinates. */
export interface LocalKeysRequest extends Omit<KeysRequest, 'cache'> {
  /** Returns whether to list the keys of a cache. */
  readonly includesCache: (cache: string) => boolean
  /** The exclusive end of the range of ring tokens to list. Default: the end of the ring. */
  readonly end?: number | undefined
}

export interface LocalKeysPage extends Pick<KeysPage, 'cursor'> {
  /** The keys of each cache that has some on this page. */
  readonly caches: ReadonlyMap<string, string[]>
}

/** Selects all keys of a cache, or those with a prefix. */
export type Selection = Pick<KeysRequest, 'cache' | 'prefix'>

/** The client's connection. Once it is destroyed, the node starts no further work for the request. */
type Requester = NodeCommand['caller']

/** One page of keys. Any page may have fewer keys than requested, or none, without being the last. */
export interface KeysPage {
  readonly keys: string[]
  /** The cursor for the next page, or undefined on the last page. */
  readonly cursor: string | undefined
}

interface PageOptions {
  readonly caller: Requester
  /**
   * A callback that processes a page's keys. The page counts toward the limit on concurrent scan pages until the
   * callback finishes.
   */
  readonly visit?: (page: ScanPage) => unknown
}

const keysMax = 10_000
const keysDefault = 1_000
/** The approximate number of entries that a node examines for one page, in short steps between other work. */
export const pageEntriesMax = 65_536
/** The maximum length in bytes of a key with its cache name in front, as in `cache/key`. */
const qualifiedKeyBytes = 64 + 1 + defaultLimits.keyBytesMax
/**
 * The retry timeout and the delay between attempts, for a page of keys that fails because a node does not answer. The
 * timeout is long enough for the fleet to detect a dead node.
 */
const retryTimeoutMs = 3_000
const retryDelayMs = 50

export class Scans {
  readonly #options: ScansOptions
  readonly #queue = new PageQueue()

  constructor(options: ScansOptions) {
    this.#options = options
  }

  /** Returns one page of a cache's keys. Rejects with a RingholdError. */
  async keys(request: KeysRequest, caller?: Requester): Promise<KeysPage> {
    const { cache, prefix = '', limit = keysDefault, cursor, includeStale } = request
    checkCacheName(cache)
    checkLimit(limit)
    const from = parseCursor(cursor, defaultLimits.keyBytesMax)
    const scan = { cache, prefix: Buffer.from(prefix), from, keysMax: limit, includesStale: includeStale === true }
    const { keys, next } = await this.#page(scan, { caller })
    return { keys: keys.map(textOf), cursor: next && cursorOf(next) }
  }

  /**
   * Returns one page of the keys that this node coordinates. One pass covers all caches, so a backup takes time in
   * proportion to its entries. Rejects with a RingholdError.
   */
  async localKeys(request: LocalKeysRequest, caller?: Requester): Promise<LocalKeysPage> {
    const { includesCache: cache, prefix = '', limit = keysDefault, end = tokenCount, includeStale } = request
    const { engine, moment } = this.#options
    checkLimit(limit)
    if (end > tokenCount) throw badRequest(`the end must be an integer from 0 to ${tokenCount}, not ${end}`)
    const from = parseCursor(request.cursor, qualifiedKeyBytes)
    const scan = { cache, prefix: Buffer.from(prefix), from, end, keysMax: limit, includesStale: includeStale === true }
    // The queue serves cache names round-robin. Pages that span all caches use the empty name, which no cache has, so
    // they get their own share.
    const { keys, next } = await this.#queue.run('', () =>
      this.#fill(scan, caller, (step) => engine.scanLocally(step, moment())),
    )
    if (next === from) throw new RingholdError('RINGHOLD_RING_UNSETTLED')
    const caches = new Map<string, string[]>()
    for (const qualified of keys.map(textOf)) {
      const name = qualified.slice(0, qualified.indexOf('/'))
      if (!caches.has(name)) caches.set(name, [])
      caches.get(name)?.push(qualified.slice(name.length + 1))
    }
    return { caches, cursor: next && cursorOf(next) }
  }

  /** Returns whether this node coordinates a ring token and has all of its entries. */
  canScan(token: number): boolean {
    return this.#options.engine.canScan(token, this.#options.moment())
  }

  /** Counts the keys of a cache, or those with a prefix. */
  async count(what: Selection, caller?: Requester): Promise<number> {
    let count = 0
    const visit = ({ unlisted = 0 }: ScanPage): void => {
      count += unlisted
    }
    await this.#eachPage(what, { keysMax, isCounting: true, caller, visit })
    return count
  }

  /**
   * Clears a whole cache with one invalidation, or deletes the keys with a prefix one by one. Entries that are written
   * concurrently may survive.
   */
  async clear(what: Selection, caller?: Requester): Promise<void> {
    const { cache, prefix } = what
    const { execute } = this.#options
    if (prefix === undefined) return this.#invalidate({ cache }, caller)
    const remove = async (key: Uint8Array) => {
      const command = NodeCommand.of({ type: 'delete', cache, key })
      command.caller = caller
      await execute(command, 'plain')
    }
    const visit = ({ keys }: ScanPage) => Promise.all(keys.map(remove))
    await this.#eachPage(what, { keysMax: keysDefault, isClearing: true, caller, visit })
  }

  /** Deletes all entries of a cache that have at least one of the tags. */
  async invalidate(cache: string, tags: readonly string[], caller?: Requester): Promise<void> {
    if (tags.length === 0) throw new RingholdError('RINGHOLD_BAD_OPTION', { detail: 'at least one tag is required' })
    return this.#invalidate({ cache, tags: tags.map((tag) => tagHash(encodeTag(tag))) }, caller)
  }

  #invalidate(what: InvalidationRequest, caller: Requester): Promise<void> {
    const { engine, moment, onEffects } = this.#options
    checkCacheName(what.cache)
    checkConnected(caller)
    return new Promise((resolve, reject) => {
      engine.invalidate({ ...what, caller }, moment(), (error) => (error === undefined ? resolve() : reject(error)))
      onEffects()
    })
  }

  /** Calls `visit` with each page of the selected keys. */
  async #eachPage(
    { cache, prefix = '' }: Selection,
    options: PageOptions & Pick<ScanRequest, 'keysMax' | 'isClearing' | 'isCounting'>,
  ): Promise<void> {
    checkCacheName(cache)
    const what = {
      cache,
      prefix: Buffer.from(prefix),
      keysMax: options.keysMax,
      isClearing: options.isClearing === true,
      isCounting: options.isCounting === true,
    }
    let from: ScanPosition | undefined = { token: 0, after: undefined }
    while (from !== undefined) from = (await this.#page({ ...what, from }, options)).next
  }

  async #page(request: ScanRequest, { caller, visit }: PageOptions): Promise<ScanPage> {
    const { engine, moment, onEffects } = this.#options
    const scan = (step: ScanRequest) =>
      new Promise<ScanPage>((resolve, reject) => {
        engine.scan(step, moment(), (found) => (found instanceof RingholdError ? reject(found) : resolve(found)))
        onEffects()
      })
    let startedAt: number | undefined
    for (;;) {
      const page = await this.#queue.run(request.cache, async () => {
        startedAt ??= moment().now
        const found = await this.#fill(request, caller, scan)
        await visit?.(found)
        return found
      })
      if (page.next === undefined || page.keys.length > 0 || page.next.token > request.from.token) return page
      if (moment().now - (startedAt as number) > retryTimeoutMs)
        throw new RingholdError('RINGHOLD_RING_UNSETTLED', { retryAfterMs: 1_000 })
      await new Promise((resolve) => setTimeout(resolve, retryDelayMs))
    }
  }

  /**
   * Repeats `scan` until a page is full, has covered its ring tokens, or has reached one that is unavailable. The number
   * of ring tokens follows from the node's total of entries, which every access token may read.
   */
  async #fill<Request extends LocalScanRequest>(
    request: Request,
    caller: Requester,
    scan: (step: Request) => ScanPage | Promise<ScanPage>,
  ): Promise<ScanPage> {
    const { end: scanEnd = tokenCount, keysMax } = request
    const pages = Math.max(1, Math.ceil(this.#options.entries() / pageEntriesMax))
    const end = Math.min(scanEnd, request.from.token + Math.ceil(tokenCount / pages))
    const keys: Uint8Array[] = []
    let unlisted = 0
    for (let { from } = request; ; await nextIteration()) {
      checkConnected(caller)
      const step = await scan({ ...request, from, end, keysMax: keysMax - keys.length, pageKeysMax: keysMax })
      const { keys: found, next } = step
      keys.push(...found)
      unlisted += step.unlisted ?? 0
      if (next === undefined)
        return { keys, unlisted, next: end < scanEnd ? { token: end, after: undefined } : undefined }
      if (keys.length === keysMax || (found.length === 0 && next.token === from.token)) return { keys, unlisted, next }
      from = next
    }
  }
}

/**
 * Throws if the client has disconnected. The client may since have retried on another node and then written new
 * entries. The abandoned request must not delete those entries.
 */
function checkConnected(caller: Requester): void {
  if (caller?.destroyed) throw new RingholdError('RINGHOLD_TIMEOUT', { detail: 'the client disconnected' })
}

/** This method decodes any Uint8Array, and saves the Buffer that `toString` would need for each key. */
const { utf8Slice } = Buffer.prototype as { utf8Slice(this: Uint8Array, from: number, to: number): string }

function textOf(key: Uint8Array): string {
  return utf8Slice.call(key, 0, key.length)
}

function cursorOf({ token, after }: ScanPosition): string {
  return after === undefined ? String(token) : `${token}.${Buffer.from(after).toString('base64url')}`
}

function checkLimit(limit: number): void {
  if (!Number.isInteger(limit) || limit < 1 || limit > keysMax)
    throw badRequest(`the page limit must be an integer from 1 to ${keysMax}, not ${limit}`)
}

function parseCursor(cursor: string | undefined, keyBytes: number): ScanPosition {
  if (cursor === undefined) return { token: 0, after: undefined }
  const [, token, after] = /^(\d{1,5})(?:\.([\w-]+))?$/.exec(cursor) ?? []
  const position = {
    token: Number(token ?? tokenCount),
    after: after === undefined ? undefined : Buffer.from(after, 'base64url'),
  }
  if (position.token < tokenCount && (position.after?.length ?? 0) <= keyBytes) return position
  throw badRequest(`invalid cursor ${JSON.stringify(cursor)}; pass the cursor of the previous page unchanged`)
}

function badRequest(detail: string): RingholdError {
  return new RingholdError('RINGHOLD_BAD_REQUEST', { detail })
}

export const activePagesMax = 4

/**
 * Limits how many scan pages a node processes at once. This bounds both the memory for keys and the number of in-flight
 * deletes when `clear` is called with a prefix. Further pages wait and are never refused. Caches are served
 * round-robin, so many scans of one cache do not starve a scan of another.
 */
export class PageQueue {
  /** The waiting pages of each cache. The first cache is served next. */
  readonly #waiting = new Map<string, (() => void)[]>()
  #active = 0

  /** Waits until the limit on concurrent scan pages allows another page. Then runs `work` and returns its result. */
  async run<Result>(cache: string, work: () => Promise<Result>): Promise<Result> {
    if (this.#active < activePagesMax) this.#active++
    else await new Promise<void>((start) => this.#enqueue(cache, start))
    try {
      // Yield to the event loop between pages. A single-node fleet needs no I/O to find a page, so a long scan would
      // otherwise block the loop.
      await nextIteration()
      return await work()
    } finally {
      this.#startNext()
    }
  }

  #enqueue(cache: string, start: () => void): void {
    const queue = this.#waiting.get(cache)
    if (queue === undefined) this.#waiting.set(cache, [start])
    else queue.push(start)
  }

  #startNext(): void {
    const [next] = this.#waiting
    if (next === undefined) {
      this.#active--
      return
    }
    const [cache, queue] = next
    const start = queue.shift() as () => void
    this.#waiting.delete(cache)
    if (queue.length > 0) this.#waiting.set(cache, queue)
    start()
  }
}
