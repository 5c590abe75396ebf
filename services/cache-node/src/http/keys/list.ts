/** Routes that list, count, clear or invalidate the keys of whole caches. Single-key routes are in routes.ts. */
import type { IncomingMessage } from 'node:http'
import type { FastifyPluginCallbackTypebox } from '@fastify/type-provider-typebox'
import { batchBytesMax, checkCacheName, parseTags, RingholdError } from '@ringhold/sdk/internal/protocol'
import * as Type from 'typebox'
import type { Authorizer } from '../../auth/authorizer.ts'
import { completeListing } from '../../auth/listable-caches.ts'
import type { Accounts } from '../../memory/accounts.ts'
import type { Scans } from '../../scans/scans.ts'
import { Count, NoQuery, strict } from '../schema.ts'
import { acceptFirstBytes } from './body.ts'

export interface KeysRoutesOptions {
  /** Authorizes a request for a fleet-wide operation and returns the scan API. Throws if the request is not allowed. */
  readonly enter: (
    request: IncomingMessage,
    asked: { readonly type: 'keys' | 'count' | 'clear' | 'invalidate'; readonly cache: string },
  ) => Pick<Scans, 'keys' | 'count' | 'clear' | 'invalidate'>
  readonly localKeys: Scans['localKeys']
  readonly accounts: Accounts
  readonly authorizer: Authorizer
  /** Returns the names of the caches that have entries on this node. */
  readonly storedCaches: () => Iterable<string>
  /** Counts a request as a command of its connection. */
  readonly countCommand: (request: IncomingMessage) => void
}

const params = Type.Object({ cache: Type.String() })
const prefix = Type.Optional(Type.String({ description: 'Include only keys that start with this prefix.' }))

const cursor = Type.Optional(Type.String({ description: 'The cursor that the previous page returned.' }))
const limit = Type.Optional(Type.String({ pattern: '^\\d{1,5}$', title: 'an integer from 1 to 10000' }))
const stale = Type.Optional(Type.String({ pattern: '^(true|false)$', title: 'true or false' }))

const parsedPageQuery = {
  prefix,
  limit: Type.Optional(
    Type.Integer({ minimum: 1, maximum: 10_000, description: 'The most keys per page. Default: 1000.' }),
  ),
  cursor,
  stale: Type.Optional(
    Type.Boolean({
      description: 'Whether to include the keys of stale values and cached misses, which only getOrSet can read.',
    }),
  ),
}
const nextCursor = Type.Optional(Type.String({ description: 'The cursor for the next page. Absent on the last page.' }))

const listSchema = {
  operationId: 'listKeys',
  description: 'Requires the read permission, and at least one query parameter, such as limit.',
  summary: 'List the keys of a cache across the fleet, one page at a time',
  params,
  querystring: Type.Object({ prefix, limit, cursor, stale }, strict),
  parsedQuery: Type.Object(parsedPageQuery),
  response: {
    200: Type.Object({
      keys: Type.Array(Type.String()),
      cursor: nextCursor,
    }),
  },
}
const caches = Type.Optional(Type.String({ description: 'Cache names, separated by commas. Default: all caches.' }))
const end = Type.Optional(Type.String({ pattern: '^\\d{1,5}$', title: 'an integer from 0 to 16384' }))
const localListSchema = {
  operationId: 'listLocalKeys',
  description: 'Requires the read permission for every named cache or, without names, every cache on this node.',
  summary: 'List the keys that this node coordinates, in all caches, one page at a time',
  querystring: Type.Object({ caches, end, prefix, limit, cursor, stale }, strict),
  parsedQuery: Type.Object({
    caches,
    end: Type.Optional(
      Type.Integer({ minimum: 0, maximum: 16_384, description: 'The ring token before which the listing ends.' }),
    ),
    ...parsedPageQuery,
  }),
  response: {
    200: Type.Object({
      caches: Type.Array(Type.Object({ cache: Type.String(), keys: Type.Array(Type.String()) })),
      cursor: nextCursor,
    }),
  },
  errors: [429, 503],
}
const countSchema = {
  operationId: 'countKeys',
  description: 'Requires the read permission.',
  summary: 'Count the keys of a cache across the fleet',
  params,
  querystring: Type.Object({ prefix }, strict),
  response: { 200: Type.Object({ count: Count }) },
}
const all = Type.Optional(Type.String({ pattern: '^true$', title: 'true' }))
const deleted = { 204: { description: 'The entries were deleted.' } }
const clearSchema = {
  operationId: 'clearCache',
  description: 'Requires either all=true or a prefix.',
  summary: 'Delete all keys of a cache, or all keys with a prefix',
  params,
  querystring: Type.Object({ prefix, all }, strict),
  parsedQuery: Type.Object({
    prefix: Type.Optional(Type.String({ minLength: 1, description: 'Delete only keys that start with this prefix.' })),
    all: Type.Optional(Type.Boolean({ description: 'Must be true to delete all keys, without a prefix.' })),
  }),
  destroys: { scope: 'cache' } as const,
  replies: deleted,
}

const invalidateSchema = {
  operationId: 'invalidateTags',
  description: 'Requires the write permission.',
  summary: 'Delete all entries that have a tag',
  replies: deleted,
  params: Type.Object({
    cache: Type.String(),
    tags: Type.String(),
  }),
  querystring: NoQuery,
  destroys: { scope: 'tags' } as const,
}

export const keysRoutes: FastifyPluginCallbackTypebox<KeysRoutesOptions> = (app, options, done) => {
  const { enter, localKeys, authorizer, storedCaches, countCommand } = options
  acceptFirstBytes(app, options.accounts, batchBytesMax)
  app.addHook('onSend', async (_request, reply) => {
    reply.header('cache-control', 'no-store')
  })

  app.get('/v1/caches/:cache/keys', { schema: listSchema }, async ({ raw, params, query }) => {
    const scans = enter(raw, { type: 'keys', ...params })
    if (Object.keys(query).length === 0) throw emptyKeyError('To list the keys, add ?limit=1000.')
    const limit = numberOf(query.limit)
    const includeStale = query.stale === 'true'
    const { keys, cursor } = await scans.keys({ ...params, ...query, limit, includeStale }, raw.socket)
    return cursor === undefined ? { keys } : { keys, cursor }
  })

  app.get('/v1/keys', { schema: localListSchema }, async ({ raw, query }) => {
    const named = query.caches?.split(',')
    for (const cache of named ?? []) checkCacheName(cache)
    const { includes, checkComplete } = completeListing(authorizer, raw, named, storedCaches)
    countCommand(raw)
    const numbers = { limit: numberOf(query.limit), end: numberOf(query.end) }
    const request = { ...query, ...numbers, includesCache: includes, includeStale: query.stale === 'true' }
    const { caches, cursor } = await localKeys(request, raw.socket)
    // Rebalancing may have brought the first entries of another cache while the page was waiting.
    checkComplete()
    return { caches: [...caches].map(([cache, keys]) => ({ cache, keys })), ...(cursor !== undefined && { cursor }) }
  })

  app.get('/v1/caches/:cache/count', { schema: countSchema }, async ({ raw, params, query }) => {
    return { count: await enter(raw, { type: 'count', ...params }).count({ ...params, ...query }, raw.socket) }
  })

  app.delete('/v1/caches/:cache/keys', { schema: clearSchema }, async ({ raw, params, query }, reply) => {
    const { prefix, all } = query
    if (prefix === '') {
      // Reject an empty prefix, so that an unset variable in a script does not clear the whole cache.
      throw new RingholdError('RINGHOLD_BAD_OPTION', {
        detail: 'query parameter "prefix" is empty; send all=true instead to clear the whole cache',
      })
    }
    const scans = enter(raw, { type: 'clear', ...params })
    if (prefix === undefined && all === undefined) throw emptyKeyError('To clear the cache, add ?all=true.')
    await scans.clear({ ...params, ...(prefix !== undefined && { prefix }) }, raw.socket)
    return reply.code(204).send()
  })

  app.post('/v1/caches/:cache/tags/:tags/invalidate', { schema: invalidateSchema }, async (request, reply) => {
    const { cache } = request.params
    // Parse the raw URL, because the router has already decoded `%2C`, which would split a tag that contains a comma.
    // The tags are found by position, as the second to last segment, because a cache can be named `tags` too.
    const [, tags = ''] = /^[^?]*\/([^/?]*)\/[^/?]*(?:\?|$)/.exec(request.originalUrl) ?? []
    await enter(request.raw, { type: 'invalidate', cache }).invalidate(cache, parseTags(tags), request.raw.socket)
    return reply.code(204).send()
  })
  done()
}

/** Many libraries drop an empty path segment, so a request for the key "" or "." arrives at the routes for all keys. */
function emptyKeyError(cure: string): RingholdError {
  const detail = 'the request has no key and no query parameter'
  return new RingholdError('RINGHOLD_BAD_KEY', { detail, advice: `Check that the key is not empty. ${cure}` })
}

function numberOf(digits: string | undefined): number | undefined {
  return digits === undefined ? undefined : Number(digits)
}
