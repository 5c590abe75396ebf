import type { FastifyPluginCallbackTypebox } from '@fastify/type-provider-typebox'
import { checkCacheName, checkKey, defaultLimits, longKeyBytesMax } from '@ringhold/sdk/internal/protocol'
import type { Static } from 'typebox'
import * as Type from 'typebox'
import { rawKeyOf } from '../keys/exchange.ts'
import { NoQuery } from '../schema.ts'

/** The body of GET /v1/explain: a key's ring token and owners, according to the node that replies. */
export type Explanation = Static<typeof Explanation>

const place = {
  key: Type.String(),
  hash: Type.Integer({ description: 'The 32-bit hash of the key.' }),
  token: Type.Integer(),
  owners: Type.Array(Type.Object({ name: Type.String(), url: Type.String(), status: Type.String() })),
  coordinator: Type.Optional(Type.String({ description: 'The first owner. Absent if the ring has no members.' })),
}

const Explanation = Type.Object({
  cache: Type.String(),
  ...place,
  group: Type.Optional(
    Type.Object(place, {
      description:
        'The group in which Redis clients store the key, if it has a hash tag and the cache groups. The other fields describe the key that HTTP and the SDK use.',
    }),
  ),
  answeredBy: Type.String(),
  isCoordinator: Type.Boolean(),
  ring: Type.String({ description: 'Checksum of the ring.' }),
})

const schema = {
  operationId: 'explainKey',
  summary: 'Show which nodes own a key, whether or not the key exists',
  params: Type.Object({ cache: Type.String(), key: Type.String() }),
  querystring: NoQuery,
  response: { 200: Explanation },
}

export interface ExplainRouteOptions {
  readonly explain: (cache: string, key: string) => Explanation
}

/**
 * GET /v1/explain/{cache}/{key} shows how a key maps to its owners. The key need not exist. A long key is shortened, as
 * the SDK and the Redis port store it.
 */
export const explainRoute: FastifyPluginCallbackTypebox<ExplainRouteOptions> = (app, { explain }, done) => {
  app.get('/v1/explain/:cache/:key', { schema }, async (request, reply) => {
    const { cache } = request.params
    const key = rawKeyOf(request.originalUrl)
    checkCacheName(cache)
    checkKey(key, { ...defaultLimits, keyBytesMax: longKeyBytesMax })
    reply.header('cache-control', 'no-store')
    return explain(cache, key)
  })
  done()
}
