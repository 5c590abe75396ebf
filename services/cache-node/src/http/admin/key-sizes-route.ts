import type { IncomingMessage } from 'node:http'
import type { FastifyPluginCallbackTypebox } from '@fastify/type-provider-typebox'
import { checkCacheName, RingholdError } from '@ringhold/sdk/internal/protocol'
import { tokenCount } from '@ringhold/sdk/ring'
import * as Type from 'typebox'
import { biggestKeysMax } from '../../key-sizes/biggest-keys.ts'
import type { KeySizesPage } from '../../key-sizes/page.ts'
import { SizeScans, type SizeScansOptions } from '../../key-sizes/size-scans.ts'
import { TokenSet } from '../../replication/token-set.ts'
import { Count, strict } from '../schema.ts'

export interface KeySizesRouteOptions extends SizeScansOptions {
  /** Returns the caches that a request may list. Throws if it may not list `cache` or, without one, any cache. */
  readonly authorize: (
    request: IncomingMessage,
    cache: string | undefined,
  ) => { readonly includes: (cache: string) => boolean; readonly isRestricted: boolean }
}

const biggestDefault = 20
const bitmapBytes = tokenCount / 8
const bitmap = `a bitmap of ${bitmapBytes} bytes in base64url`

const selection = {
  cache: Type.Optional(Type.String({ description: 'Default: all caches that the client may read.' })),
  prefix: Type.Optional(Type.String({ description: 'Include only keys that start with this prefix.' })),
  tokens: Type.Optional(
    Type.String({
      pattern: `^[A-Za-z0-9_-]{${Math.ceil((bitmapBytes * 4) / 3)}}$`,
      title: bitmap,
      description: 'The ring tokens to measure. Token t is bit t % 8 of byte t / 8. Default: all.',
    }),
  ),
}
const usage = { keys: Count, bytes: Count, keysWithoutTtl: Count, bytesWithoutTtl: Count }

const schema = {
  operationId: 'measureLocalKeys',
  summary: 'Show the largest keys and the memory by key prefix, for ring tokens that this node coordinates',
  description: 'Requires the read permission, and covers only the caches that the client may read.',
  querystring: Type.Object(
    {
      ...selection,
      biggest: Type.Optional(Type.String({ pattern: '^\\d{1,9}$', title: `an integer from 0 to ${biggestKeysMax}` })),
    },
    strict,
  ),
  parsedQuery: Type.Object({
    ...selection,
    biggest: Type.Optional(
      Type.Integer({
        minimum: 0,
        maximum: biggestKeysMax,
        description: `The number of keys. Default: ${biggestDefault}.`,
      }),
    ),
  }),
  response: {
    200: Type.Object({
      total: Type.Object(usage),
      biggest: Type.Array(
        Type.Object({ cache: Type.String(), key: Type.String(), bytes: Count, ttlMs: Type.Optional(Count) }),
      ),
      prefixes: Type.Array(
        Type.Object({
          cache: Type.String(),
          prefix: Type.String({ description: 'The level after the requested prefix. Empty for keys without one.' }),
          ...usage,
        }),
      ),
      prefixErrorBytes: Type.Integer({ description: 'The most bytes by which any prefix is understated.' }),
      restricted: Type.Boolean({ description: 'Whether the client may read only some of the requested caches.' }),
      tokens: Type.String({ description: `The ring tokens that this reply covers, as ${bitmap}.` }),
    }),
  },
  errors: [429, 503],
}

/** GET /v1/key-sizes shows what fills this node's memory, one page of ring tokens at a time. */
export const keySizesRoute: FastifyPluginCallbackTypebox<KeySizesRouteOptions> = (app, options, done) => {
  const scans = new SizeScans(options)
  app.get('/v1/key-sizes', { schema }, async ({ raw, query }, reply): Promise<KeySizesPage> => {
    const { cache, prefix = '', tokens } = query
    const biggest = Number(query.biggest ?? biggestDefault)
    if (biggest > biggestKeysMax) {
      const detail = `query parameter "biggest" must be an integer from 0 to ${biggestKeysMax}, not ${biggest}`
      throw new RingholdError('RINGHOLD_BAD_OPTION', { detail })
    }
    if (cache !== undefined) checkCacheName(cache)
    const { includes, isRestricted } = options.authorize(raw, cache)
    const page = await scans.page({
      includesCache: includes,
      prefix: Buffer.from(prefix),
      biggest,
      tokens: new TokenSet(tokens === undefined ? Buffer.alloc(bitmapBytes, 0xff) : Buffer.from(tokens, 'base64url')),
      caller: raw.socket,
    })
    reply.header('cache-control', 'no-store')
    return { ...page, tokens: Buffer.from(page.tokens.bits).toString('base64url'), restricted: isRestricted }
  })
  done()
}
