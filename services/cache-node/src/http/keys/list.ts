/** What is in a cache, of the whole fleet: listing, counting and clearing it, or what has a tag. Routes of a single key are in key-routes.ts. */
import type { IncomingMessage } from 'node:http'
import type { FastifyPluginCallbackTypebox } from '@fastify/type-provider-typebox'
import { parseTags, RingholdError } from '@ringhold/sdk/protocol'
import * as Type from 'typebox'
import type { Scans } from '../../scans/scans.ts'
import { Count, NoQuery, strict } from '../schema.ts'

export interface KeysRoutesOptions {
  /** enter opens the scans to a request that may do what it asks for. */
  readonly enter: (
    request: IncomingMessage,
    asked: { readonly type: 'keys' | 'count' | 'clear' | 'invalidate'; readonly cache: string },
  ) => Pick<Scans, 'keys' | 'count' | 'clear' | 'invalidate'>
}

const params = Type.Object({ cache: Type.String() })
const prefix = Type.Optional(Type.String({ description: 'What the keys begin with.' }))

const limit = Type.Optional(
  Type.String({
    pattern: '^\\d{1,5}$',
    title: 'an integer from 1 to 10000',
    description: 'Keys of a page at most, 1 to 10000.',
  }),
)

const listSchema = {
  summary: 'Keys of the whole fleet, page by page',
  params,
  querystring: Type.Object({ prefix, limit, cursor: Type.Optional(Type.String()) }, strict),
  response: {
    200: Type.Object({
      keys: Type.Array(Type.String()),
      cursor: Type.Optional(Type.String({ description: 'Where the next page begins; absent: this was the last.' })),
    }),
  },
}
const countSchema = {
  summary: 'How many keys there are',
  params,
  querystring: Type.Object({ prefix }, strict),
  response: { 200: Type.Object({ count: Count }) },
}
const clearSchema = {
  summary: 'Delete everything in a cache, or what has the prefix',
  params,
  querystring: Type.Object({ prefix }, strict),
  replies: { 204: 'Done.' },
}

const invalidateSchema = {
  summary: 'Delete everything that has a tag',
  replies: { 204: 'Done.' },
  params: Type.Object({
    cache: Type.String(),
    tags: Type.String({ description: 'One tag, or several with commas between them.' }),
  }),
  querystring: NoQuery,
}

export const keysRoutes: FastifyPluginCallbackTypebox<KeysRoutesOptions> = (app, { enter }, done) => {
  app.addHook('onSend', async (_request, reply) => {
    reply.header('cache-control', 'no-store')
  })

  app.get('/v1/caches/:cache/keys', { schema: listSchema }, async ({ raw, params, query }) => {
    const scans = enter(raw, { type: 'keys', ...params })
    const limit = query.limit === undefined ? undefined : Number(query.limit)
    const { keys, cursor } = await scans.keys({ ...params, ...query, limit }, raw.socket)
    return cursor === undefined ? { keys } : { keys, cursor }
  })

  app.get('/v1/caches/:cache/count', { schema: countSchema }, async ({ raw, params, query }) => {
    return { count: await enter(raw, { type: 'count', ...params }).count({ ...params, ...query }, raw.socket) }
  })

  app.delete('/v1/caches/:cache/keys', { schema: clearSchema }, async ({ raw, params, query }, reply) => {
    if (query.prefix === '') {
      // A variable that was not set would clear the whole cache.
      throw new RingholdError('RINGHOLD_BAD_OPTION', { detail: 'the prefix is empty; to clear all, leave it out' })
    }
    await enter(raw, { type: 'clear', ...params }).clear({ ...params, ...query }, raw.socket)
    return reply.code(204).send()
  })

  app.post('/v1/caches/:cache/tags/:tags/invalidate', { schema: invalidateSchema }, async (request, reply) => {
    const { cache } = request.params
    // Out of the request line: the router has decoded the commas that belong to a tag.
    const [, tags = ''] = /\/tags\/([^/?]*)\/invalidate/.exec(request.originalUrl) ?? []
    await enter(request.raw, { type: 'invalidate', cache }).invalidate(cache, parseTags(tags), request.raw.socket)
    return reply.code(204).send()
  })
  done()
}
