/** Redis' numbered databases, which are caches, and the commands that work on a whole cache across the fleet. */
import { checkCacheName } from '@ringhold/sdk/protocol'
import { tokenCount } from '@ringhold/sdk/ring'
import type { KeysPage } from '../../scans/scans.ts'
import { withRetries } from '../execution/attempts.ts'
import { redisKeyOf } from '../execution/key.ts'
import { Barrier, type Work } from '../execution/steps.ts'
import { CommandError, notAnInteger, syntaxError } from '../wire/errors.ts'
import { bytesOf, ok, type Reply } from '../wire/reply.ts'
import { latin1Of, type Request } from '../wire/request.ts'
import type { Call, Command } from './command.ts'
import { Glob } from './glob.ts'

export const databasesMax = 16
/** The caches of the numbered databases, by number. */
export const databases: readonly string[] = Array.from({ length: databasesMax }, (_, number) =>
  number === 0 ? 'default' : `db${number}`,
)

/** The largest reply of `KEYS` and `SCAN`. */
export const listingBytesMax = 16_777_216
/** The most keys that are requested from the fleet at once. A larger `COUNT` is lowered to it. */
const pageKeys = 1_000
const defaultCount = 10
const everything = new Glob(Buffer.from('*'))

export const databaseCommands: readonly Command[] = [
  {
    name: 'select',
    arity: 2,
    summary: 'Switches to a numbered database, or to the cache with the given name.',
    run: ({ request, client }) => {
      client.cache = selectedCacheOf(request)
      return ok
    },
  },
  { name: 'keys', arity: 2, access: 'keys', summary: 'Lists all keys that match a pattern.', run: keys },
  { name: 'scan', arity: -2, access: 'keys', summary: 'Lists keys one page at a time.', run: scan },
  {
    name: 'dbsize',
    arity: 1,
    access: 'count',
    summary: 'Counts the keys of the selected cache.',
    run: ({ client: { backend }, cache }) =>
      new Barrier((step) => withRetries(backend, step, () => backend.scans.count({ cache }, step.caller))),
  },
  { name: 'flushdb', arity: -1, access: 'clear', summary: 'Clears the selected cache.', run: flush },
  { name: 'flushall', arity: -1, access: 'clear', summary: 'Clears all numbered databases.', run: flush },
]

/** Returns the caches that a call works on. */
export function cachesOf({ command, cache }: Call): readonly string[] {
  return command.name === 'flushall' ? databases : [cache]
}

/** Returns the cache that a `SELECT` names. Throws Redis' errors for anything else. */
export function selectedCacheOf(request: Request): string {
  const number = request.integer(1)
  if (number !== undefined) {
    const cache = databases[Number(number)]
    if (cache !== undefined) return cache
    if (BigInt.asIntN(32, number) === number) throw new CommandError('ERR DB index is out of range')
    throw new CommandError('ERR value is out of range, value must between -2147483648 and 2147483647')
  }
  const name = request.text(1)
  try {
    checkCacheName(name)
  } catch {
    throw notAnInteger()
  }
  if (/^\d+$/.test(name)) throw notAnInteger()
  return name
}

function flush(call: Call): Work {
  const { request, client } = call
  const { backend } = client
  const hasMode = request.count === 2 && (request.is(1, 'sync') || request.is(1, 'async'))
  if (request.count > 1 && !hasMode) throw syntaxError()
  const caches = cachesOf(call)
  for (const cache of caches) client.access.auditClear(cache)
  return new Barrier(async (step) => {
    const clear = (cache: string) => withRetries(backend, step, () => backend.scans.clear({ cache }, step.caller))
    // Wait for all clears even if one fails, so that none of them deletes what a later command writes.
    for (const result of await Promise.allSettled(caches.map(clear)))
      if (result.status === 'rejected') throw result.reason
    return ok
  })
}

function keys(call: Call): Work {
  const glob = new Glob(call.request.view(1))
  return new Barrier(async (step) => {
    const listing = new Listing(call, step, glob)
    let cursor: string | undefined = '0'
    while (cursor !== undefined) {
      const page = await listing.fetch(cursor, pageKeys)
      listing.add(page.keys)
      cursor = page.cursor
    }
    return listing.keys
  })
}

/**
 * Runs `SCAN`. The cursor is the number of the next ring token to read, so the node keeps no state and any node can
 * continue the scan. Each reply therefore has either all keys of a ring token or none.
 */
function scan(call: Call): Work {
  const { request, client } = call
  const first = cursorOf(request.text(1))
  let [glob, count, isOfStrings] = [everything, defaultCount, true]
  for (let index = 2; index < request.count; index += 2) {
    if (index + 1 === request.count) throw syntaxError()
    if (request.is(index, 'match')) glob = new Glob(request.view(index + 1))
    else if (request.is(index, 'type')) isOfStrings = request.is(index + 1, 'string')
    else if (request.is(index, 'count')) count = Number(call.integer(index + 1))
    else throw syntaxError()
    if (count < 1) throw syntaxError()
  }
  const tokenOf = (key: string): number => {
    const bytes = Buffer.from(key)
    return client.backend.tokenOf({ bytes, from: 0, to: bytes.length })
  }
  return new Barrier(async (step): Promise<Reply> => {
    if (first >= tokenCount || !isOfStrings) return ['0', []]
    const listing = new Listing(call, step, glob)
    let cursor = String(first)
    for (let limit = Math.min(count, pageKeys) + 1; ; limit = Math.min(2 * limit, pageKeys)) {
      const page = await listing.fetch(cursor, limit)
      const next = page.cursor === undefined ? tokenCount : Number.parseInt(page.cursor, 10)
      // The page may end partway through a ring token. Leave that token's keys for the next call, which starts there.
      // If it is the first token of this call, keep them and fetch another page, so that the scan makes progress.
      listing.add(next === first ? page.keys : page.keys.filter((key) => tokenOf(key) < next))
      if (next > first) return [String(next % tokenCount), listing.keys]
      cursor = page.cursor as string
    }
  })
}

function cursorOf(text: string): number {
  const cursor = /^[+-]?\d+$/.test(text) ? BigInt(text) : undefined
  if (cursor === undefined || cursor >= 2n ** 64n || cursor <= -(2n ** 64n))
    throw new CommandError('ERR invalid cursor')
  return Number(BigInt.asUintN(64, cursor))
}

/** Collects the keys for one reply. */
class Listing {
  readonly keys: string[] = []
  readonly #call: Call
  readonly #step: Barrier
  readonly #glob: Glob
  #bytes = 0

  constructor(call: Call, step: Barrier, glob: Glob) {
    this.#call = call
    this.#step = step
    this.#glob = glob
  }

  fetch(cursor: string, limit: number): Promise<KeysPage> {
    const { cache, client } = this.#call
    const { backend } = client
    const request = { cache, prefix: this.#glob.prefix, cursor, limit }
    return withRetries(backend, this.#step, () => backend.scans.keys(request, this.#step.caller))
  }

  /** Adds the stored keys that match. Throws if the reply becomes too large. */
  add(storedKeys: readonly string[]): void {
    for (const stored of storedKeys) {
      const key = redisKeyOf(stored)
      if (!this.#glob.matches(key)) continue
      this.keys.push(latin1Of(key))
      this.#bytes += bytesOf(key)
    }
    if (this.#bytes > listingBytesMax)
      throw new CommandError(`ERR the matching keys exceed the reply limit of ${listingBytesMax} bytes; use SCAN`)
  }
}
