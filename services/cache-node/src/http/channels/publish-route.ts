/** POST /v1/channels/{channel} publishes the request body. */
import type { FastifyPluginCallbackTypebox } from '@fastify/type-provider-typebox'
import { checkContentType, defaultContentType, messageBytesMax, RingholdError } from '@ringhold/sdk/protocol'
import type { FastifyRequest } from 'fastify'
import * as Type from 'typebox'
import type { Accounts } from '../../memory/accounts.ts'
import { isAborted } from '../../net/connection-end.ts'
import { checkCoding } from '../../net/strictness.ts'
import { type Body, bodyReaderOf, type ReadBody } from '../keys/body.ts'
import { anyValue, NoQuery } from '../schema.ts'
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

  app.post(channelUrl, { schema }, async ({ raw, headers, body }, reply) => {
    const bytes = (body as Body | undefined)?.bytes
    const payload = bytes ? Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('latin1') : ''
    ;(body as Body | undefined)?.release()
    const channel = channelOf(raw.url as string)
    const contentType = headers['content-type'] ?? defaultContentType
    checkContentType(contentType)
    const principal = authorizer.principalOf(raw)
    authorizer.checkChannel(principal, 'publish', channel)
    authorizer.rateLimits.take(principal)
    httpClients.countCommand(raw)
    if (isAborted(reply.raw)) return { receivers: 0 }
    const publication = { channel, payload, contentType, isSharded: false, publisher: 0, term: 0 }
    const receivers = await new Promise<number>((resolve) => pubsub.broker.publish(publication, resolve))
    reply.header('cache-control', 'no-store')
    return { receivers }
  })
  done()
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
