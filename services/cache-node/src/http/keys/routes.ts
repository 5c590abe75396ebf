/**
 * PUT and DELETE of a key. The value is the body, raw, with its content type; everything else travels in header fields.
 * Reads are in key-reads.ts, what follows from the value that is there in key-changes.ts.
 */
import type { IncomingHttpHeaders, IncomingMessage } from 'node:http'
import type { FastifyPluginCallbackTypebox } from '@fastify/type-provider-typebox'
import { type Ack, defaultContentType, headerNames, packTags, parseTags, RingholdError } from '@ringhold/sdk/protocol'
import type { FastifyRequest } from 'fastify'
import * as Type from 'typebox'
import type { BufferPool } from '../../net/buffer-pool.ts'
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
  // Cache and key are taken from the request line instead, see key-exchange.ts.
  params: Type.Object({ cache: Type.String(), key: Type.String() }),
  querystring: WriteQuery,
}

const putSchema = {
  ...common,
  summary: 'Store the body as it is',
  takes: '*/*',
  fields: {
    'content-type': 'Kept with the value.',
    [headerNames.ttl]: 'Milliseconds to live, above 0; without it the entry does not expire.',
    [headerNames.tags]: 'Tags of the value, with commas between them.',
    'if-none-match': '*: write only if the key has no value.',
    'if-match': 'An ETag, or *: write only if the key has this version, or any.',
    [headerNames.minCopies]: 'Answer 503 if fewer nodes hold the value.',
  },
  replies: { 201: 'Created.', 202: 'Accepted, with ack=none.', 204: 'Replaced.' },
}
const deleteSchema = {
  ...common,
  summary: 'Delete a key',
  fields: {
    'if-match': 'An ETag: delete only this version.',
    [headerNames.minCopies]: 'Answer 503 if fewer nodes have recorded the delete.',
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
      throw new RingholdError('RINGHOLD_BAD_REQUEST', { detail: 'Content-Range: a value is written as a whole' })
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
  const detail = `${headerNames.minCopies} takes a whole number from 1 to 99, and goes with ack=all only`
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
  throw new RingholdError('RINGHOLD_BAD_TTL', { detail: `the time to live ${JSON.stringify(field)} is not usable` })
}
