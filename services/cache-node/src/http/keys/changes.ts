/**
 * Routes that change an entry without sending a value: increment, touch, get-and-touch and take. Their arguments are
 * JSON.
 */
import type { FastifyPluginCallbackTypebox } from '@fastify/type-provider-typebox'
import { checkTtlMs, headerNames } from '@ringhold/sdk/internal/protocol'
import type { FastifyReply, FastifyRequest, preValidationHookHandler } from 'fastify'
import * as Type from 'typebox'
import type { Accounts } from '../../memory/accounts.ts'
import { writeFields } from '../header-schemas.ts'
import { ignoredHeader, readOrWarn, warn } from '../inputs/warnings.ts'
import { strict, validTtlMs, WriteQuery } from '../schema.ts'
import { acceptOnlyJson } from './body.ts'
import { keyUrl, ttlMsOfHeaders } from './exchange.ts'
import { changeConditionOf } from './leases.ts'
import { accepted, hit, miss, writeErrors, written } from './replies.ts'
import { type CommandFields, Counter, countedOf, counterFields, type KeyWrites } from './write.ts'

export interface KeyChangesOptions {
  readonly writes: KeyWrites
  readonly accounts: Accounts
}

const bodyBytesMax = 4_096

const common = {
  // The handler ignores these parameters. It parses the cache and key from the raw request line; see exchange.ts.
  params: Type.Object({ cache: Type.String(), key: Type.String() }),
  querystring: WriteQuery,
  destroys: { scope: 'key' } as const,
  description: 'Requires the write permission.',
  fields: writeFields,
  errors: [413],
}

const counterTtlMs = validTtlMs('The TTL in milliseconds if the counter is created. An existing counter keeps its TTL.')
const counted = (description: string) => ({ ...written(description), content: { 'application/json': Counter } })
const increment = {
  ...common,
  operationId: 'increment',
  summary: 'Atomically increment a counter',
  body: Type.Object({ ...counterFields, ttlMs: Type.Optional(Type.Number()) }, strict),
  takes: {
    required: false,
    content: { 'application/json': Type.Object({ ...counterFields, ttlMs: Type.Optional(counterTtlMs) }, strict) },
  },
  fields: { [headerNames.ttl]: validTtlMs('The default for "ttlMs" in the body.'), ...writeFields },
  replies: {
    200: counted('The counter was changed.'),
    201: counted('The counter was created.'),
    202: accepted,
    ...writeErrors,
  },
  errors: [409, 413],
}

const newTtlMs = Type.Union([validTtlMs('The new TTL in milliseconds.'), Type.Null()], {
  description: 'The new TTL in milliseconds, or null for no expiry.',
})
const touch = {
  ...common,
  operationId: 'touch',
  summary: 'Change the TTL of an entry',
  body: Type.Object({ ttlMs: Type.Union([Type.Number(), Type.Null()]) }, strict),
  takes: { required: true, content: { 'application/json': Type.Object({ ttlMs: newTtlMs }, strict) } },
  replies: { 202: accepted, 204: written('The TTL was changed.'), 404: miss, ...writeErrors },
}

const valueReplies = { 200: hit, 202: accepted, 404: miss, ...writeErrors }
const getAndTouch = {
  ...touch,
  operationId: 'getAndTouch',
  summary: 'Read a value and change its TTL',
  replies: valueReplies,
}
const take = { ...common, operationId: 'take', summary: 'Atomically read and delete a value', replies: valueReplies }

export const keyChanges: FastifyPluginCallbackTypebox<KeyChangesOptions> = (app, { writes, accounts }, done) => {
  acceptOnlyJson(app, { accounts, bytesMax: bodyBytesMax })
  app.addHook('onRequest', (request, reply, next) => {
    writes.begin(request, reply)
    next()
  })
  const run = (reply: FastifyReply, fields: CommandFields) =>
    writes.run(reply.request, () => ({ ...fields, condition: changeConditionOf(reply) }))

  // An increment may have no body, in which case it adds 1.
  const preValidation: preValidationHookHandler = (request, _reply, next) => {
    request.body ??= {}
    next()
  }
  app.post(`${keyUrl}/increment`, { schema: increment, preValidation }, async (request, reply) => {
    const headerTtlMs = readOrWarn(reply, headerNames.ttl, counterTtlMsOf)
    const { ttlMs = headerTtlMs } = request.body
    if (headerTtlMs !== undefined && headerTtlMs !== ttlMs)
      warn(reply.raw, ignoredHeader(headerNames.ttl, 'the body has "ttlMs"'))
    const executed = await run(reply, { type: 'increment', ...request.body, ttlMs })
    const { outcome } = executed
    return writes.answer(reply, executed, outcome.type === 'counted' ? countedOf(outcome) : undefined)
  })

  app.patch(keyUrl, { schema: touch }, async (request, reply) => {
    const executed = await run(reply, { type: 'touch', ...request.body })
    return writes.answer(reply, executed)
  })
  app.post(`${keyUrl}/get-and-touch`, { schema: getAndTouch }, async (request, reply) => {
    const executed = await run(reply, { type: 'get-and-touch', ...request.body })
    return writes.answer(reply, executed)
  })

  app.post(`${keyUrl}/take`, { schema: take }, async (_request, reply) => {
    const executed = await run(reply, { type: 'take' })
    return writes.answer(reply, executed)
  })
  done()
}

function counterTtlMsOf({ headers }: FastifyRequest): number | undefined {
  const ttlMs = ttlMsOfHeaders(headers)
  if (ttlMs !== undefined) checkTtlMs(ttlMs)
  return ttlMs
}
