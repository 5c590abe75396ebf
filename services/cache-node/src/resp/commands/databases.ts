/** Redis' numbered databases, which are caches, and the commands that work on a whole cache across the fleet. */
import { checkCacheName } from '@ringhold/sdk/internal/protocol'
import { tokenCount } from '@ringhold/sdk/ring'
import { cursorOf } from '../../operations/types/collections.ts'
import { CommandError, notAnInteger, syntaxError } from '../../operations/wire/errors.ts'
import { noReply, ok, Raw } from '../../operations/wire/reply.ts'
import type { Request } from '../../operations/wire/request.ts'
import { Glob } from '../../scans/glob.ts'
import { withRetries } from '../execution/attempts.ts'
import { Barrier, type Work } from '../execution/steps.ts'
import type { Call, Database, RedisCommand } from './command.ts'
import { countKeys } from './group-listing.ts'
import { keyTypes } from './key-types.ts'
import { Listing } from './listing.ts'
import { argumentsPerYield, type Sliced, sliced } from './sliced.ts'

export const databasesMax = 32
/**
 * The databases from this number on group keys by hash tag. Unlike the setting `groupByHashTag`, a rule that is fixed in
 * the code needs no agreement between nodes.
 */
const firstGroupingDatabase = 16
/** The numbered databases, by number. */
export const databases: readonly Database[] = Array.from({ length: databasesMax }, (_, number) => ({
  cache: number === 0 ? 'default' : `db${number}`,
  alwaysGroups: number >= firstGroupingDatabase,
}))
export const defaultDatabase = databases[0] as Database

/** The most keys that are requested from the fleet at once. A larger `COUNT` is lowered to it. */
const pageKeys = 1_000
const defaultCount = 10
const everything = Buffer.from('*')

export const databaseCommands: readonly RedisCommand[] = [
  {
    name: 'select',
    arity: 2,
    summary: 'Switches to a numbered database, or to the cache with the given name.',
    run: ({ request, client }) => {
      client.database = selectedDatabaseOf(request)
      return ok
    },
  },
  { name: 'keys', arity: 2, access: 'keys', summary: 'Lists all keys that match a pattern.', run: sliced(keys) },
  { name: 'scan', arity: -2, access: 'keys', summary: 'Lists keys one page at a time.', run: sliced(scan) },
  {
    name: 'dbsize',
    arity: 1,
    access: 'count',
    summary: 'Counts the keys of the selected cache.',
    run: size,
  },
  { name: 'flushdb', arity: -1, access: 'flush', summary: 'Clears the selected cache.', run: flush },
  {
    name: 'flushall',
    arity: -1,
    access: 'flush',
    summary: 'Clears the databases 0 to 15, and each higher one that the client may clear.',
    run: flush,
  },
]

/**
 * Returns the caches that a call works on. `FLUSHALL` always includes the selected numbered database, so that it is
 * refused rather than leaving the client's own keys.
 */
export function cachesOfCall({ command, cache, database, client }: Call): readonly string[] {
  if (command.name !== 'flushall') return [cache]
  const isFlushed = (each: Database) =>
    !each.alwaysGroups || each === database || client.access.allows({ type: 'flush', cache: each.cache })
  return databases.filter(isFlushed).map((each) => each.cache)
}

/** Returns the database that a `SELECT` names. Throws Redis' errors for anything else. */
export function selectedDatabaseOf(request: Request): Database {
  const number = request.integer(1)
  if (number !== undefined) {
    const database = databases[Number(number)]
    if (database !== undefined) return database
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
  return { cache: name, alwaysGroups: false }
}

function size(call: Call): Work {
  const { cache, client } = call
  const { backend } = client
  if (call.hasGroups) return new Barrier((step) => countKeys(step, call))
  return new Barrier((step) => withRetries(backend, step, () => backend.scans.count({ cache }, step.caller)))
}

function flush(call: Call): Work {
  const { request, client } = call
  const { backend } = client
  const hasMode = request.count === 2 && (request.is(1, 'sync') || request.is(1, 'async'))
  if (request.count > 1 && !hasMode) throw syntaxError()
  const caches = cachesOfCall(call)
  for (const cache of caches) client.access.auditClear(cache)
  return new Barrier(async (step) => {
    const clear = (cache: string) => withRetries(backend, step, () => backend.scans.clear({ cache }, step.caller))
    // Wait for all clears even if one fails, so that none of them deletes what a later command writes.
    const results = await Promise.allSettled(caches.map(clear))
    step.host.presence.flushed(backend.version())
    for (const result of results) if (result.status === 'rejected') throw result.reason
    return ok
  })
}

function* keys(call: Call): Sliced<Work> {
  const listing = new Listing(call, yield* Glob.parse(call.request.view(1)))
  return listing.reply(async (step) => {
    let cursor: string | undefined = '0'
    while (cursor !== undefined) cursor = await listing.addPage(step, { cursor, limit: pageKeys })
    return noReply
  })
}

/**
 * Runs `SCAN`. The cursor is the number of the next ring token to read, so the node keeps no state and any node can
 * continue the scan. Each reply therefore has either all keys of a ring token or none.
 */
function* scan(call: Call): Sliced<Work> {
  const { request, client } = call
  const first = cursorOf(request.text(1))
  let [patternAt, count, typeAt] = [0, defaultCount, 0]
  for (let index = 2; index < request.count; index += 2) {
    if (index + 1 === request.count) throw syntaxError()
    if (request.is(index, 'match')) patternAt = index + 1
    else if (request.is(index, 'type')) typeAt = index + 1
    else if (request.is(index, 'count')) count = Number(call.integer(index + 1))
    else throw syntaxError()
    if (count < 1) throw syntaxError()
    if (index % argumentsPerYield === 0) yield
  }
  const tokenOf = (key: string): number => {
    const bytes = Buffer.from(key)
    return client.backend.tokenOf({ bytes, from: 0, to: bytes.length })
  }
  const type = keyTypes.find((name) => typeAt > 0 && request.is(typeAt, name))
  if (first >= tokenCount || (typeAt > 0 && type === undefined)) return ['0', []]
  const nextOf = (cursor: string | undefined) => (cursor === undefined ? tokenCount : Number.parseInt(cursor, 10))
  // A page may end partway through a ring token. Leave that token's keys for the next call, which starts there. If it
  // is the first token of this call, keep them and fetch another page, so that the scan makes progress.
  const select = (keys: readonly string[], cursor: string | undefined): readonly string[] => {
    const next = nextOf(cursor)
    // The keys are in the order of their ring tokens.
    return next === first ? keys : keys.slice(0, keys.findLastIndex((key) => tokenOf(key) < next) + 1)
  }
  const listing = new Listing(call, yield* Glob.parse(patternAt === 0 ? everything : request.view(patternAt)))
  return listing.reply(async (step) => {
    let cursor: string | undefined = String(first)
    for (let limit = Math.min(count, pageKeys) + 1; cursor !== undefined && nextOf(cursor) === first;) {
      cursor = await listing.addPage(step, { cursor, limit, select, type })
      limit = Math.min(2 * limit, pageKeys)
    }
    const next = String(nextOf(cursor) % tokenCount)
    return new Raw(`*2\r\n$${next.length}\r\n${next}\r\n`)
  })
}
