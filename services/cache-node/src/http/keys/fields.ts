/** The route that reads a Redis hash as a JSON object. A plain read returns its stored bytes, as for any value. */
import type { FastifyPluginCallbackTypebox } from '@fastify/type-provider-typebox'
import {
  etagOf,
  type Hit,
  hashJsonOf,
  hashType,
  headerNames,
  type Miss,
  RingholdError,
  readHashFields,
} from '@ringhold/sdk/protocol'
import * as Type from 'typebox'
import { quoted } from '../../net/validation-errors.ts'
import { strict } from '../schema.ts'
import type { BatchRouteOptions } from './batch.ts'
import { type KeyOrder, keyNotFound, keyPathOf, keyUrl } from './exchange.ts'
import { commandOf } from './write.ts'

const FieldValue = Type.Union([Type.String(), Type.Object({ base64: Type.String() })])

const schema = {
  operationId: 'getFields',
  summary: 'Read the fields of a Redis hash',
  description: 'Requires the read permission.',
  // The handler ignores these parameters. It parses the cache and key from the raw request line; see exchange.ts.
  params: Type.Object({ cache: Type.String(), key: Type.String() }),
  querystring: Type.Object({}, strict),
  replies: {
    200: {
      description: 'The values by the names of their fields. A value that is not UTF-8 is in base64.',
      content: { 'application/json': Type.Object({}, { additionalProperties: FieldValue }) },
      headers: ['etag', headerNames.ttl] as const,
    },
    404: { description: 'The key is absent.' },
  },
  errors: [409],
}

export const fieldsRoute: FastifyPluginCallbackTypebox<Pick<BatchRouteOptions, 'execute'> & { order: KeyOrder }> = (
  app,
  { execute, order },
  done,
) => {
  app.get(`${keyUrl}/fields`, { schema }, async ({ raw }, reply) => {
    const path = keyPathOf(raw.url as string)
    if (path === undefined) return reply.callNotFound()
    const command = commandOf({ cache: path.cache, key: Buffer.from(path.key) }, { type: 'get' }, undefined)
    command.caller = raw.socket
    const keyId = `${path.cache}/${path.key}`
    const read = Promise.resolve(order.before('read', raw.socket, keyId)).then(() => execute(raw, command, 'plain'))
    order.add('read', raw.socket, keyId, read)
    const found = (await read).outcome as Hit | Miss
    if (found.type === 'miss') throw keyNotFound(found.reason)
    const { value, contentType, version, ttlMs } = found
    const fields = contentType === hashType ? readHashFields(value) : undefined
    if (fields === undefined) {
      const detail = `the value, which has the content type ${quoted(contentType)}, is not a valid hash`
      throw new RingholdError('RINGHOLD_NOT_A_HASH', { detail })
    }
    if (ttlMs !== undefined) reply.header(headerNames.ttl, ttlMs)
    reply.headers({ etag: etagOf(version), 'cache-control': 'no-store' }).type('application/json; charset=utf-8')
    return Buffer.from(hashJsonOf(fields))
  })
  done()
}
