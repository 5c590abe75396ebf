/** POST /v1/channels/{channel} publishes the request body. */
import type { FastifyPluginCallbackTypebox } from '@fastify/type-provider-typebox'
import { checkContentType, defaultContentType, messageBytesMax, RingholdError } from '@ringhold/sdk/internal/protocol'
import type { FastifyRequest } from 'fastify'
import * as Type from 'typebox'
import type { Principal } from '../../auth/principal.ts'
import type { Accounts } from '../../memory/accounts.ts'
import { isAborted } from '../../net/connection-end.ts'
import { checkCoding } from '../../net/strictness.ts'
import { type Body, bodyReaderOf, type ReadBody } from '../keys/body.ts'
import { anyValue, NoQuery } from '../schema.ts'
import { PublishQueue } from './publish-queue.ts'
import { afterEarlierRequests, type ChannelRouteOptions, channelOf, channelUrl } from './requests.ts'

const schema = {
  operationId: 'publish',
  summary: 'Publish the request body to the subscribers of a channel',
  description: 'Requires the permission to publish to the channel. Subscribers receive the Content-Type unchanged.',
  querystring: NoQuery,
  takes: { required: false, content: anyValue },
  response: {
    200: Type.Object({
      receivers: Type.Integer({ minimum: 0, description: 'The subscriptions in the fleet that got the message.' }),
    }),
  },
  errors: [413, 429, 503],
}

export const publishRoute: FastifyPluginCallbackTypebox<ChannelRouteOptions & { readonly accounts: Accounts }> = (
  app,
  { pubsub, authorizer, httpClients, accounts },
  done,
) => {
  const readBody = bodyReaderOf(app, accounts)
  app.addContentTypeParser('*', (request: FastifyRequest) => readMessage(request, readBody))
  app.addHook('onRequest', afterEarlierRequests)
  // The permission is checked before the body takes memory, and again because it may be revoked meanwhile.
  app.addHook('onRequest', ({ raw }, _reply, next) => {
    authorizer.checkChannel(authorizer.principalOf(raw), 'publish', channelOf(raw.url as string))
    next()
  })
  const queues = new WeakMap<Principal, PublishQueue>()

  app.post(channelUrl, { schema }, async ({ raw, headers, body }, reply) => {
    const channel = channelOf(raw.url as string)
    const contentType = headers['content-type'] ?? defaultContentType
    checkContentType(contentType)
    const principal = authorizer.principalOf(raw)
    authorizer.checkChannel(principal, 'publish', channel)
    authorizer.rateLimits.take(principal)
    httpClients.countCommand(raw)
    const queue = queues.get(principal) ?? new PublishQueue(pubsub.broker)
    queues.set(principal, queue)
    const receivers = await new Promise<number>((resolve, reject) =>
      queue.run(() => {
        if (isAborted(reply.raw)) return resolve(0)
        const payload = takePayload(body as Body | undefined)
        try {
          pubsub.broker.publish({ channel, payload, contentType, isSharded: false, publisher: 0, term: 0 }, resolve)
        } catch (error) {
          reject(error)
        }
      }),
    )
    reply.header('cache-control', 'no-store')
    return { receivers }
  })
  done()
}

/** Returns a body as a binary string, and releases its buffer. */
function takePayload(body: Body | undefined): string {
  const bytes = body?.bytes
  const payload = bytes ? Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('latin1') : ''
  body?.release()
  return payload
}

async function readMessage(request: FastifyRequest, readBody: ReadBody): Promise<Body> {
  checkCoding(request.raw)
  try {
    return await readBody(request, messageBytesMax)
  } catch (error) {
    if (!(error instanceof RingholdError) || error.code !== 'RINGHOLD_VALUE_TOO_LARGE') throw error
    const detail = `the message exceeds the limit of ${messageBytesMax} bytes`
    throw new RingholdError('RINGHOLD_MESSAGE_TOO_LARGE', { detail })
  }
}
