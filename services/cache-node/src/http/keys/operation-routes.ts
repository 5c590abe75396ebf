/** The routes that run a typed operation on one key: a call on a hash, a set or a sorted set, and the rate limiter. */
import type { FastifyPluginCallbackTypebox } from '@fastify/type-provider-typebox'
import { type Ack, batchBytesMax, headerNames, operationKindOf, RingholdError } from '@ringhold/sdk/internal/protocol'
import type { FastifyReply, FastifyRequest, HookHandlerDoneFunction } from 'fastify'
import * as Type from 'typebox'
import type { Caches } from '../../config/caches.ts'
import { minCopiesField, routeField, tagsField } from '../header-schemas.ts'
import { conditionHeaders } from '../inputs/unused-headers.ts'
import { ignoredHeader, warn } from '../inputs/warnings.ts'
import { type ReplyDescription, strict, validTtlMs, WriteQuery } from '../schema.ts'
import { acceptOnlyJson } from './body.ts'
import type { KeyChangesOptions } from './changes.ts'
import { keyUrl, minCopiesOf, tagsOf, ttlMsOfHeaders } from './exchange.ts'
import { HttpOperation } from './operation-json.ts'
import {
  byType,
  CollectionResult,
  collectionArguments,
  collectionOperationTypes,
  creationTtlMs,
  type JsonOperation,
  LimitResult,
  limitArguments,
  ruleOf,
  withLimits,
} from './operation-schemas.ts'
import { accepted, nodeHeaders, writeErrors } from './replies.ts'

const common = {
  // The handler ignores these parameters. It parses the cache and key from the raw request line; see exchange.ts.
  params: Type.Object({ cache: Type.String(), key: Type.String() }),
  querystring: WriteQuery,
  errors: [413],
}

const resultHeaders = [...nodeHeaders, headerNames.copies] as const
const tooFewCopies: ReplyDescription = { ...(writeErrors[503] as ReplyDescription), headers: ['cache-status'] }

const Operation = Type.Object({ type: Type.Enum(collectionOperationTypes), ...collectionArguments }, strict)
const operate = {
  ...common,
  operationId: 'operate',
  summary: 'Atomically read or change a hash, a set or a sorted set',
  description:
    'Requires the read permission to read, and the write permission to change. A missing key reads as empty, and removing the last element deletes the key.',
  body: Operation,
  destroys: { scope: 'key', when: (body: unknown) => !isRead(body as Type.Static<typeof Operation>) },
  takes: {
    required: true,
    content: {
      'application/json': withLimits(
        Type.Object({ ...Operation.properties, ttlMs: creationTtlMs }, byType(collectionOperationTypes.map(ruleOf))),
      ),
    },
  },
  fields: {
    [headerNames.ttl]: validTtlMs('The default for "ttlMs" in the body.'),
    ...tagsField,
    ...minCopiesField,
    ...routeField,
  },
  replies: {
    200: {
      description: 'The result, whose fields depend on the operation.',
      content: { 'application/json': CollectionResult },
      headers: resultHeaders,
    },
    202: accepted,
    409: { description: 'The key has another type, or a field cannot be incremented.', headers: nodeHeaders },
    412: { description: 'The operation has "ifPresent", and the key is absent.', headers: nodeHeaders },
    413: { description: 'The request or the collection would be too large.', headers: nodeHeaders },
    503: tooFewCopies,
  },
} as const

const Policy = Type.Object(limitArguments, strict)
const limit = {
  ...common,
  operationId: 'limit',
  summary: 'Take tokens from the bucket of a rate limiter',
  description:
    'Requires the write permission, or the read permission if "cost" is 0. Deleting the key refills the bucket.',
  body: Policy,
  takes: { required: true, content: { 'application/json': withLimits(Policy) } },
  fields: { ...minCopiesField, ...routeField },
  replies: {
    200: {
      description: 'The request is allowed or denied. A denial changes nothing.',
      content: { 'application/json': LimitResult },
      headers: resultHeaders,
    },
    202: accepted,
    409: { description: 'The key holds something other than a rate limiter.', headers: nodeHeaders },
    503: tooFewCopies,
  },
}

export const operationRoutes: FastifyPluginCallbackTypebox<KeyChangesOptions & { readonly caches: Caches }> = (
  app,
  { writes, accounts, caches },
  done,
) => {
  acceptOnlyJson(app, { accounts, bytesMax: batchBytesMax })
  app.addHook('onRequest', (request, reply, next) => {
    writes.begin(request, reply)
    next()
  })
  // Operations have no conditions. Ignoring one of these headers would turn a conditional write into a plain one.
  app.addHook('preHandler', ({ headers }, _reply, next) => {
    const condition = conditionHeaders.find((name) => headers[name] !== undefined)
    if (condition === undefined) return next()
    const detail = `this route does not accept the ${condition} header; to change only an existing key, set "ifPresent"`
    next(new RingholdError('RINGHOLD_BAD_CONDITION', { detail }))
  })
  const run = (request: FastifyRequest, reply: FastifyReply, json: JsonOperation): Promise<FastifyReply> => {
    const { headers } = request
    const query = request.query as { readonly ack?: Ack }
    const settings = {
      caches,
      ack: query.ack,
      minCopies: minCopiesOf(request),
      ttlMs: ttlMsOfHeaders(headers),
      tags: tagsOf(headers[headerNames.tags]),
    }
    return writes.operate(request, reply, new HttpOperation(json, settings))
  }

  app.post(`${keyUrl}/operations`, { schema: operate, preValidation: dropNulls }, async (request, reply) => {
    warnOfUnusedSettings(reply, request.body)
    return run(request, reply, request.body)
  })
  app.post(`${keyUrl}/limit`, { schema: limit }, async (request, reply) =>
    run(request, reply, { type: 'limit', ...request.body }),
  )
  done()
}

/**
 * Removes the nulls that openapi-generator's Python client sends for a list or map that is not set. Batches refuse them,
 * because that client then also sends `"ttlMs": null`, which would silently remove an expiry.
 */
function dropNulls(request: FastifyRequest, _reply: FastifyReply, next: HookHandlerDoneFunction): void {
  const body = request.body as Record<string, unknown> | null | undefined
  for (const name of ['fields', 'members', 'scores', 'tags']) if (body?.[name] === null) delete body[name]
  next()
}

function isRead({ type }: Type.Static<typeof Operation>): boolean {
  return operationKindOf(type).role === 'reads'
}

/** Warns of the settings outside the body that a read does not use, or that the body overrides. */
function warnOfUnusedSettings({ request, raw }: FastifyReply, json: Type.Static<typeof Operation>): void {
  const ignore = (name: string, reason: string): void => {
    if (request.headers[name] !== undefined) warn(raw, ignoredHeader(name, reason))
  }
  if (isRead(json)) {
    const reason = `${json.type} only reads`
    for (const name of [headerNames.ttl, headerNames.tags, headerNames.minCopies]) ignore(name, reason)
    if ('ack' in (request.query as object)) warn(raw, `the query parameter "ack" was ignored; ${reason}`)
    return
  }
  if (json.ttlMs !== undefined && json.ttlMs !== ttlMsOfHeaders(request.headers))
    ignore(headerNames.ttl, 'the body has "ttlMs"')
  if (json.tags !== undefined) ignore(headerNames.tags, 'the body has "tags"')
}
