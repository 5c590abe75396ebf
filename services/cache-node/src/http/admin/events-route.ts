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
  /** Has `end` called when who sent a request may not listen any more, and returns what forgets that. */
  readonly whenRevoked: (request: IncomingMessage, end: () => void) => () => void
}

/** followersMax is how many may listen at a time; more are told to come later. */
export const followersMax = 64
/** Who leaves more unread is cut off, and can come back for it. All that is kept fits in. */
const unreadBytesMax = 524_288
/** Below the silence after which a listener closes a connection, and that of most proxies. */
const pingEveryMs = 15_000
/** Until a browser that lost the connection comes back. */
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
    // Nothing follows on the connection; proxies must not wait for more.
    reply.headers({ 'cache-control': 'no-store', connection: 'close', 'x-accel-buffering': 'no' })
    return reply.type('text/event-stream').send(stream)
  })
  done()
}

function textOf(event: LoggedEvent): string {
  return `id: ${event.id}\nevent: ${event.type}\ndata: ${JSON.stringify(event)}\n\n`
}
