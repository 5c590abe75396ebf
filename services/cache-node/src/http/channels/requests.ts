/** What the requests to publish and to subscribe share: their names, and their order on a connection. */
import type { Socket } from 'node:net'
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import type { onRequestHookHandler } from 'fastify'
import type { Authorizer } from '../../auth/authorizer.ts'
import { isAborted } from '../../net/connection-end.ts'
import { quoted } from '../../net/validation-errors.ts'
import type { PubSub } from '../../pubsub/pubsub.ts'
import type { HttpClients } from '../http-clients.ts'
import type { Names } from './events.ts'

export const channelUrl = '/v1/channels/:channel'

/** The most pipelined requests for channels that wait on one connection. */
export const pipelinedMax = 1_024

export interface ChannelRouteOptions {
  readonly pubsub: Pick<PubSub, 'broker' | 'outboxes'>
  readonly authorizer: Authorizer
  readonly httpClients: Pick<HttpClients, 'countCommand'>
}

/** Returns the channel in the path of a request target, as a binary string. Throws RINGHOLD_BAD_CHANNEL. */
export function channelOf(target: string): string {
  const [path = ''] = target.split('?', 1)
  return nameOf(path.slice(path.lastIndexOf('/') + 1))
}

/** Returns the distinct names in the query of a request target, as binary strings. Throws RINGHOLD_BAD_CHANNEL. */
export function namesOf(target: string): Names {
  const fields = target.slice(target.indexOf('?') + 1).split('&')
  const valuesOf = (start: string): string[] => {
    const values = fields.filter((field) => field.startsWith(start)).map((field) => field.slice(start.length))
    return [...new Set(values.map((value) => nameOf(value.replaceAll('+', ' '))))]
  }
  return { channels: valuesOf('channel='), patterns: valuesOf('pattern=') }
}

function nameOf(encoded: string): string {
  const bad = (problem: string) =>
    new RingholdError('RINGHOLD_BAD_CHANNEL', { detail: `the name ${quoted(encoded)} ${problem}` })
  if (encoded === '') throw bad('is empty')
  if (encoded.includes('#')) throw bad('contains "#", which must be encoded as %23')
  try {
    return Buffer.from(decodeURIComponent(encoded)).toString('latin1')
  } catch {
    throw bad('is not valid percent-encoded UTF-8')
  }
}

const waiting = new WeakMap<Socket, number>()

/**
 * Delays a pipelined request until all earlier ones on its connection have been answered. A message therefore follows
 * the connection's earlier messages and writes, and an event stream has the socket to itself.
 */
export const afterEarlierRequests: onRequestHookHandler = ({ raw: { socket } }, { raw: response }, next) => {
  if (response.socket !== null) return next()
  const count = waiting.get(socket) ?? 0
  if (count >= pipelinedMax) {
    const detail = `${pipelinedMax} pipelined requests for channels are waiting on this connection; read their replies first`
    return next(new RingholdError('RINGHOLD_OVERLOADED', { detail, retryAfterMs: 1_000 }))
  }
  waiting.set(socket, count + 1)
  response.once('socket', () =>
    setImmediate(() => {
      waiting.set(socket, (waiting.get(socket) ?? 1) - 1)
      if (!isAborted(response)) next()
    }),
  )
}
