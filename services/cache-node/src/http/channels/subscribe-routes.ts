/** GET /v1/channels/{channel} and GET /v1/channels stream messages as server-sent events. */
import type { FastifyPluginCallbackTypebox } from '@fastify/type-provider-typebox'
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import type { FastifyReply, FastifyRequest } from 'fastify'
import * as Type from 'typebox'
import { subscribeGrantsOf } from '../../auth/channels.ts'
import { whenClosed } from '../../net/connection-end.ts'
import { retryLater } from '../../net/retry-later.ts'
import { NoQuery, strict } from '../schema.ts'
import { EventStream } from './event-stream.ts'
import type { Names } from './events.ts'
import { afterEarlierRequests, type ChannelRouteOptions, channelOf, channelUrl, namesOf } from './requests.ts'

export interface SubscribeRoutesOptions extends ChannelRouteOptions {
  /** The keep-alive interval. The default is shorter than the idle timeout of the listener and of most proxies. */
  readonly heartbeatMs?: number
}

const common = {
  description: 'Requires the permission to subscribe. A pattern delivers only the permitted channels.',
  fields: {
    'last-event-id': Type.String({ description: 'Marks a reconnect, so that a gap event follows the confirmation.' }),
  },
  replies: {
    200: {
      description:
        'An endless stream of the events subscribed, message and gap, each with JSON data. A message has its channel, and its content in text or base64.',
      content: { 'text/event-stream': Type.String() },
      headers: ['x-accel-buffering'],
    },
  },
  errors: [429, 503],
} as const

const oneSchema = {
  ...common,
  operationId: 'subscribe',
  summary: 'Stream the messages of a channel as server-sent events',
  querystring: NoQuery,
}

const repeatable = Type.Optional(Type.Union([Type.String(), Type.Array(Type.String())]))
const list = (description: string) => Type.Optional(Type.Array(Type.String({ minLength: 1 }), { description }))

const manySchema = {
  ...common,
  operationId: 'subscribeMany',
  summary: 'Stream the messages of several channels and patterns as server-sent events',
  querystring: Type.Object({ channel: repeatable, pattern: repeatable }, strict),
  parsedQuery: Type.Object({
    channel: list('A channel. Repeat the parameter for several.'),
    pattern: list('A glob pattern of channels, such as orders:*. Repeat the parameter for several.'),
  }),
}

export const subscribeRoutes: FastifyPluginCallbackTypebox<SubscribeRoutesOptions> = (app, options, done) => {
  const { pubsub, authorizer, httpClients, heartbeatMs = 15_000 } = options
  const open = new Set<EventStream>()
  let isClosing = false
  app.addHook('preClose', (closed) => {
    isClosing = true
    for (const stream of open) stream.end()
    closed()
  })
  app.addHook('onRequest', afterEarlierRequests)

  const start = ({ raw }: FastifyRequest, { raw: response }: FastifyReply, names: Names, isReconnect: boolean) => {
    const principal = authorizer.principalOf(raw)
    for (const channel of names.channels) authorizer.checkChannel(principal, 'subscribe', channel)
    if (names.patterns.length > 0) authorizer.checkChannel(principal, 'subscribe', undefined)
    // Charge at most one second's worth, because a request that costs more could never succeed.
    const cost = Math.min(names.channels.length + names.patterns.length, principal.perSecond ?? 0)
    for (let paid = 0; paid < cost; paid++) authorizer.rateLimits.take(principal)
    if (isClosing) throw new RingholdError('RINGHOLD_NOT_READY', { detail: 'the node is shutting down' })
    const record = httpClients.countCommand(raw)
    const grants = subscribeGrantsOf(principal)
    const stream = new EventStream({ pubsub, response, record, names, grants, isReconnect, heartbeatMs })
    open.add(stream)
    const forget = authorizer.whenRevoked(raw, () => {
      open.delete(stream)
      stream.revoke()
    })
    whenClosed(response, () => {
      forget()
      open.delete(stream)
      stream.release()
    })
  }

  const subscribe = (request: FastifyRequest, reply: FastifyReply, names: Names): void => {
    const isReconnect = request.headers['last-event-id'] !== undefined
    try {
      start(request, reply, names, isReconnect)
      reply.hijack()
    } catch (error) {
      const later = error instanceof RingholdError ? retryLater(request.raw, error) : undefined
      if (later === undefined) throw error
      reply.headers(later.headers).send(later.body)
    }
  }

  app.get(channelUrl, { schema: oneSchema, exposeHeadRoute: false }, (request, reply) =>
    subscribe(request, reply, { channels: [channelOf(request.url)], patterns: [] }),
  )
  app.get('/v1/channels', { schema: manySchema, exposeHeadRoute: false }, (request, reply) => {
    const names = namesOf(request.url)
    if (names.channels.length + names.patterns.length === 0) {
      const detail = 'the request names no channel; add parameters such as ?channel=news&pattern=orders:*'
      throw new RingholdError('RINGHOLD_BAD_REQUEST', { detail })
    }
    subscribe(request, reply, names)
  })
  done()
}
