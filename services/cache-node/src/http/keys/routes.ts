/**
 * PUT and DELETE of a key. The raw body is the value, and all options are headers. Reads are in read.ts, and
 * read-modify-write commands in changes.ts.
 */
import type { FastifyPluginCallbackTypebox } from '@fastify/type-provider-typebox'
import { defaultContentType, headerNames, RingholdError } from '@ringhold/sdk/internal/protocol'
import * as Type from 'typebox'
import type { Accounts } from '../../memory/accounts.ts'
import { tagsField, writeFields } from '../header-schemas.ts'
import { ignoredHeader, warn } from '../inputs/warnings.ts'
import { anyValue, validTtlMs, WriteQuery } from '../schema.ts'
import { acceptBytes, type Body } from './body.ts'
import { keyUrl, minCopiesOf, tagsOf, ttlMsOfHeaders } from './exchange.ts'
import { leaseConditionOf } from './leases.ts'
import { conditionOf } from './preconditions.ts'
import { accepted, writeErrors, written } from './replies.ts'
import type { KeyWrites } from './write.ts'

export interface KeyRoutesOptions {
  readonly writes: KeyWrites
  /** Returns the largest value size in bytes that a cache accepts. */
  readonly valueBytesMaxOf: (cache: string) => number
  readonly accounts: Accounts
}

const common = {
  // The handler ignores these parameters. It parses the cache and key from the raw request line; see exchange.ts.
  params: Type.Object({ cache: Type.String(), key: Type.String() }),
  querystring: WriteQuery,
  destroys: { scope: 'key' } as const,
}

const putSchema = {
  ...common,
  operationId: 'putValue',
  summary: 'Store the request body as the value of a key',
  description: 'Requires the write permission. The Content-Type can be any media type, and reads return it unchanged.',
  takes: { required: false, content: anyValue },
  fields: {
    [headerNames.ttl]: validTtlMs('The TTL in milliseconds. Without it, the default TTL of the cache applies, if any.'),
    ...tagsField,
    ...writeFields,
  },
  replies: {
    201: written('The entry was created.'),
    202: accepted,
    204: written('The entry was replaced.'),
    ...writeErrors,
  },
  errors: [413],
}
const deleteSchema = {
  ...common,
  operationId: 'deleteKey',
  summary: 'Delete a key',
  description: 'Requires the write permission.',
  fields: {
    ...writeFields,
    [headerNames.lease]: Type.Integer({ minimum: 0, description: 'Release this lease, and leave the key unchanged.' }),
  },
  replies: {
    202: { ...accepted, description: 'The lease was released, or the command was accepted with ack=none.' },
    204: written('The entry was deleted.'),
    404: written('The key was already absent.'),
    ...writeErrors,
  },
  errors: [413],
}

const noBytes = Buffer.alloc(0)

export const keyRoutes: FastifyPluginCallbackTypebox<KeyRoutesOptions> = (app, options, done) => {
  const { writes, valueBytesMaxOf, accounts } = options
  acceptBytes(app, accounts, (request) => valueBytesMaxOf((request.params as { cache: string }).cache))
  app.addHook('onRequest', (request, reply, next) => {
    writes.begin(request, reply)
    next()
  })

  app.put(keyUrl, { schema: putSchema }, async (request, reply) => {
    const { headers } = request
    if (headers['content-range'] !== undefined) {
      throw new RingholdError('RINGHOLD_BAD_REQUEST', {
        detail: 'the Content-Range header is not supported; send the whole value',
      })
    }
    minCopiesOf(request)
    const body = request.body as Body | undefined
    const executed = await writes.run(
      request,
      () => ({
        type: 'set',
        value: body?.bytes ?? noBytes,
        contentType: headers['content-type'] ?? defaultContentType,
        ttlMs: ttlMsOfHeaders(headers),
        tags: tagsOf(headers[headerNames.tags]),
        condition: leaseConditionOf(headers) ?? conditionOf(headers),
      }),
      () => body?.release(),
    )
    return writes.answer(reply, executed)
  })

  app.delete(keyUrl, { schema: deleteSchema }, async (request, reply) => {
    const { headers } = request
    const condition = leaseConditionOf(headers)
    if (condition !== undefined && headers[headerNames.minCopies] !== undefined)
      warn(reply.raw, ignoredHeader(headerNames.minCopies, 'releasing a lease writes nothing'))
    const executed = await writes.run(request, () => {
      // A DELETE with a lease header only gives up the client's right to load the key. It does not delete the key.
      if (condition !== undefined) return { type: 'release-lease', lease: condition.versions[0], condition }
      return { type: 'delete', condition: conditionOf(headers) }
    })
    return writes.answer(reply, executed)
  })
  done()
}
