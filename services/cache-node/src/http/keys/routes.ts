/**
 * PUT and DELETE of a key. The raw body is the value, and all options are headers. Reads are in read.ts, and
 * read-modify-write commands in changes.ts.
 */
import type { IncomingHttpHeaders, IncomingMessage } from 'node:http'
import type { FastifyPluginCallbackTypebox } from '@fastify/type-provider-typebox'
import { type Ack, defaultContentType, headerNames, packTags, parseTags, RingholdError } from '@ringhold/sdk/protocol'
import type { FastifyRequest } from 'fastify'
import * as Type from 'typebox'
import type { BufferPool } from '../../net/buffer-pool.ts'
import { quoted } from '../../net/validation-errors.ts'
import { ackOf, WriteQuery } from '../schema.ts'
import { type Body, readBody } from './body.ts'
import { keyUrl, minCopiesIn, ttlMsIn } from './exchange.ts'
import { leaseConditionOf } from './leases.ts'
import { conditionOf } from './preconditions.ts'
import type { KeyWrites } from './write.ts'

export interface KeyRoutesOptions {
  readonly writes: KeyWrites
  /** The largest value that a cache takes. */
  readonly valueBytesMaxOf: (cache: string) => number
  /** Where large bodies are collected. */
  readonly pool: BufferPool
}

const common = {
  // The cache and key are parsed from the raw request line instead; see exchange.ts.
  params: Type.Object({ cache: Type.String(), key: Type.String() }),
  querystring: WriteQuery,
}

const putSchema = {
  ...common,
  summary: 'Store the request body as the value of a key',
  takes: '*/*',
  fields: {
    'content-type': 'Stored with the value and returned by reads.',
    [headerNames.ttl]:
      'TTL in milliseconds, greater than 0. Without it, the default TTL of the cache applies, if there is one.',
    [headerNames.tags]: 'Tags for the entry, separated by commas.',
    'if-none-match': 'With *, write only if the key does not exist.',
    'if-match': 'With an ETag, write only if the entry has this version. With *, write only if the key exists.',
    [headerNames.minCopies]: 'The reply is 503 if fewer than this many nodes stored the value.',
  },
  replies: { 201: 'Created.', 202: 'Accepted, with ack=none.', 204: 'Replaced.' },
}
const deleteSchema = {
  ...common,
  summary: 'Delete a key',
  fields: {
    'if-match': 'An ETag. The key is deleted only if it has this version.',
    [headerNames.minCopies]: 'The reply is 503 if fewer than this many nodes recorded the delete.',
  },
  replies: { 202: 'Accepted, with ack=none.', 204: 'Deleted.' },
}

const noBytes = Buffer.alloc(0)

export const keyRoutes: FastifyPluginCallbackTypebox<KeyRoutesOptions> = (app, options, done) => {
  const { writes, valueBytesMaxOf, pool } = options
  app.removeAllContentTypeParsers()
  app.addContentTypeParser('*', ({ params }: FastifyRequest, payload: IncomingMessage) =>
    readBody({ request: payload, room: pool, bytesMax: valueBytesMaxOf((params as { cache: string }).cache) }),
  )
  app.addHook('onRequest', (request, reply, next) => {
    writes.begin(request, reply)
    next()
  })
  // Requests that are refused before their route is called have a body all the same.
  app.addHook('onResponse', (request, _reply, over) => {
    release(request)
    over()
  })

  app.put(keyUrl, { schema: putSchema }, async (request, reply) => {
    const { headers, query } = request
    if (headers['content-range'] !== undefined) {
      throw new RingholdError('RINGHOLD_BAD_REQUEST', {
        detail: 'the Content-Range header is not supported; send the whole value',
      })
    }
    checkMinCopies(headers, query)
    const value = (request.body as Body | undefined)?.bytes ?? noBytes
    const executed = await writes.run(
      request,
      (target) => ({
        type: 'set',
        ...target,
        value,
        contentType: headers['content-type'] ?? defaultContentType,
        ttlMs: ttlMsOf(headers),
        tags: tagsOf(headers[headerNames.tags]),
        condition: leaseConditionOf(headers) ?? conditionOf(headers),
        ack: ackOf(query.ack),
      }),
      () => release(request),
    )
    return writes.answer(reply, executed)
  })

  app.delete(keyUrl, { schema: deleteSchema }, async (request, reply) => {
    const { headers, query } = request
    const condition = leaseConditionOf(headers)
    const executed = await writes.run(request, (target) => {
      // Who gives a lease up deletes nothing.
      if (condition !== undefined)
        return { type: 'lease', ...target, lease: condition.versions[0], condition, waitMs: 0 }
      return { type: 'delete', ...target, condition: conditionOf(headers), ack: ackOf(query.ack) }
    })
    return writes.answer(reply, executed)
  })
  done()
}

function release(request: FastifyRequest): void {
  ;(request.body as Body | undefined)?.release()
}

/** Nobody waits for copies where the write is acknowledged before it has them. */
function checkMinCopies(headers: IncomingHttpHeaders, query: { readonly ack?: Ack }): void {
  if (headers[headerNames.minCopies] === undefined || minCopiesIn(headers, query) !== undefined) return
  const detail = `the ${headerNames.minCopies} header must be an integer from 1 to 99 and requires ack=all, but is ${quoted(headers[headerNames.minCopies])} with ack=${query.ack ?? 'all'}`
  throw new RingholdError('RINGHOLD_BAD_REQUEST', { detail })
}

/** Header fields are read as Latin-1, whatever was sent. */
function tagsOf(field: string | string[] | undefined): Uint8Array | undefined {
  return field === undefined ? undefined : packTags(parseTags(Buffer.from(String(field), 'latin1').toString()))
}

/** Throws RINGHOLD_BAD_TTL, quoting the field as it came, unless it is a plain number; execute judges the number. */
function ttlMsOf(headers: IncomingHttpHeaders): number | undefined {
  const field = headers[headerNames.ttl]
  const ttlMs = ttlMsIn(headers)
  if (field === undefined || ttlMs !== undefined) return ttlMs
  throw new RingholdError('RINGHOLD_BAD_TTL', {
    detail: `the ${headerNames.ttl} header must be a positive integer of milliseconds, but is ${quoted(field)}`,
  })
}
