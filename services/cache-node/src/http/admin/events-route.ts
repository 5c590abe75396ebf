/**
 * GET /v1/events streams fleet and cache events as server-sent events. A reconnecting client resumes with
 * Last-Event-ID, which browsers send automatically. A new client first receives all retained events.
 */
import type { IncomingMessage } from 'node:http'
import { Readable } from 'node:stream'
import type { FastifyPluginCallbackTypebox } from '@fastify/type-provider-typebox'
import { RingholdError } from '@ringhold/sdk/protocol'
import type { EventLog, LoggedEvent } from '../../observability/event-log.ts'
import { NoQuery } from '../schema.ts'

export interface EventsRouteOptions {
  readonly events: Pick<EventLog, 'since' | 'follow'>
  /** Calls `end` when the request's access token is revoked. Returns a function that unsubscribes. */
  readonly whenRevoked: (request: IncomingMessage, end: () => void) => () => void
}

/** The most concurrent event subscribers. Further requests get RINGHOLD_OVERLOADED. */
export const followersMax = 64
/**
 * The most unread bytes that an event subscriber may have. Beyond that it is disconnected, and can resume with
 * Last-Event-ID. The limit is large enough for a replay of the node's whole event history.
 */
const unreadBytesMax = 524_288
/** The keep-alive interval. It is shorter than the idle timeout of the listener and of most proxies. */
const pingEveryMs = 15_000
/** How long a browser waits before it reconnects. */
const retryMs = 1_000

const schema = {
  summary: 'Stream fleet events as server-sent events',
  querystring: NoQuery,
  fields: { 'last-event-id': 'The ID of the last event received. Only later events are sent.' },
  replies: { 200: 'text/event-stream' },
}

export const eventsRoute: FastifyPluginCallbackTypebox<EventsRouteOptions> = (app, { events, whenRevoked }, done) => {
  const open = new Set<Readable>()
  const end = (stream: Readable): void => {
    if (open.delete(stream)) stream.push(null)
  }
  let isClosing = false
  app.addHook('preClose', (closed) => {
    isClosing = true
    for (const stream of open) end(stream)
    closed()
  })

  app.get('/v1/events', { schema, exposeHeadRoute: false }, async (request, reply) => {
    if (isClosing) throw new RingholdError('RINGHOLD_NOT_READY', { retryAfterMs: retryMs })
    if (open.size >= followersMax) {
      const detail = `this node already has the maximum of ${followersMax} event subscribers; retry later or use another node`
      throw new RingholdError('RINGHOLD_OVERLOADED', { detail, retryAfterMs: 10 * retryMs })
    }
    const stream = new Readable({ read: () => {} })
    const write = (text: string): void => {
      if (!open.has(stream)) return
      stream.push(text)
      if (stream.readableLength > unreadBytesMax) stream.destroy()
    }
    const stop = events.follow((event) => write(textOf(event)))
    const pings = setInterval(() => write(':\n\n'), pingEveryMs)
    open.add(stream)
    const forget = whenRevoked(request.raw, () => end(stream))
    stream.on('close', () => {
      stop()
      forget()
      clearInterval(pings)
      open.delete(stream)
    })
    const past = events.since(request.headers['last-event-id']?.toString())
    write(`retry: ${retryMs}\n\n${past.map(textOf).join('')}`)
    // Close the connection when the stream ends, and tell proxies not to buffer events.
    reply.headers({ 'cache-control': 'no-store', connection: 'close', 'x-accel-buffering': 'no' })
    return reply.type('text/event-stream').send(stream)
  })
  done()
}

function textOf(event: LoggedEvent): string {
  return `id: ${event.id}\nevent: ${event.type}\ndata: ${JSON.stringify(event)}\n\n`
}
