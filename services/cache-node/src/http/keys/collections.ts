/** The routes that read a Redis hash, set or sorted set as JSON. A plain read returns its stored bytes. */
import type { FastifyPluginCallbackTypebox } from '@fastify/type-provider-typebox'
import {
  collectionJsonOf,
  collectionTypeOf,
  etagOf,
  type Hit,
  headerNames,
  type Miss,
  RingholdError,
} from '@ringhold/sdk/internal/protocol'
import * as Type from 'typebox'
import { quoted } from '../../net/validation-errors.ts'
import { strict } from '../schema.ts'
import type { BatchRouteOptions } from './batch.ts'
import { type KeyOrder, keyNotFound, keyPathOf, keyUrl } from './exchange.ts'
import { FieldValue, Score } from './operation-schemas.ts'
import { nodeCommandOf } from './write.ts'

const Member = Type.Union([Type.String(), Type.Object({ member: Type.String(), score: Score })])

/** Each route is named after the elements that it returns. */
const routes = [
  {
    elements: 'fields',
    operationId: 'getFields',
    noun: 'hash',
    error: 'RINGHOLD_NOT_A_HASH',
    description: 'The values by the names of their fields. A value that is not UTF-8 is in base64.',
    body: Type.Object({}, { additionalProperties: FieldValue }),
  },
  {
    elements: 'members',
    operationId: 'getMembers',
    noun: 'set or sorted set',
    error: 'RINGHOLD_NOT_A_SET',
    description: 'The members in ascending order: strings for a set, and objects with a score for a sorted set.',
    body: Type.Array(Member),
  },
] as const

function schemaOf({ elements, operationId, noun, description, body }: (typeof routes)[number]) {
  return {
    operationId,
    summary: `Read the ${elements} of a Redis ${noun}`,
    description: 'Requires the read permission.',
    // The handler ignores these parameters. It parses the cache and key from the raw request line; see exchange.ts.
    params: Type.Object({ cache: Type.String(), key: Type.String() }),
    querystring: Type.Object({}, strict),
    replies: {
      200: { description, content: { 'application/json': body }, headers: ['etag', headerNames.ttl] as const },
      404: { description: 'The key is absent.' },
    },
    errors: [409],
  }
}

export const collectionRoutes: FastifyPluginCallbackTypebox<
  Pick<BatchRouteOptions, 'execute'> & { order: KeyOrder }
> = (app, { execute, order }, done) => {
  for (const route of routes) {
    app.get(`${keyUrl}/${route.elements}`, { schema: schemaOf(route) }, async ({ raw }, reply) => {
      const path = keyPathOf(raw.url as string)
      if (path === undefined) return reply.callNotFound()
      const command = nodeCommandOf({ cache: path.cache, key: Buffer.from(path.key) }, { type: 'get' }, undefined)
      command.caller = raw.socket
      const keyId = `${path.cache}/${path.key}`
      const read = Promise.resolve(order.before('read', raw.socket, keyId)).then(() => execute(raw, command, 'plain'))
      order.add('read', raw.socket, keyId, read)
      const found = (await read).outcome as Hit | Miss
      if (found.type === 'miss') throw keyNotFound(found.reason)
      const { value, contentType, version, ttlMs } = found
      const type = collectionTypeOf(contentType)
      const json = type?.elements === route.elements ? collectionJsonOf(type, value) : undefined
      if (json === undefined) {
        const detail = `the value, which has the content type ${quoted(contentType)}, is not a valid ${route.noun}`
        throw new RingholdError(route.error, { detail })
      }
      if (ttlMs !== undefined) reply.header(headerNames.ttl, ttlMs)
      reply.headers({ etag: etagOf(version), 'cache-control': 'no-store' }).type('application/json; charset=utf-8')
      return Buffer.from(json)
    })
  }
  done()
}
