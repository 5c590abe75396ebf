/**
 * An EventSource gives up for good after any status other than 200, but reconnects after a stream ends. Instead of a
 * temporary error, it therefore gets a stream that ends at once.
 */
import type { IncomingMessage } from 'node:http'
import type { RingholdError } from '@ringhold/sdk/internal/protocol'
import type { ProblemReply } from './problems.ts'

export const streamHeaders = {
  'content-type': 'text/event-stream; charset=utf-8',
  'cache-control': 'no-store',
  'x-accel-buffering': 'no',
  connection: 'close',
}

/** A channel's messages cannot be replayed, so the ID is constant. It makes a reconnecting client send Last-Event-ID. */
export const reconnectFields = 'retry: 1000\nid: 1\n'

const streamUrl = /^\/v1\/(channels|events)($|[/?])/

/** Returns the reply that replaces an error, or undefined if the error is permanent or the client is no EventSource. */
export function retryLater(
  { method, url = '', headers }: IncomingMessage,
  error: RingholdError,
): ProblemReply | undefined {
  const [, stream] = (method === 'GET' && streamUrl.exec(url)) || []
  const lastId = headers['last-event-id']
  const isEventSource = lastId !== undefined || /^\s*text\/event-stream\b/i.test(headers.accept ?? '')
  // A node has room for subscriptions again when other subscribers leave.
  const isTemporary = error.retryable || error.code === 'RINGHOLD_TOO_MANY_SUBSCRIPTIONS'
  if (stream === undefined || !isEventSource || !isTemporary) return undefined
  // The ID is repeated, because some clients forget it after a stream without one.
  const fields = stream === 'channels' ? reconnectFields : `retry: 1000\n${lastId ? `id: ${lastId}\n` : ''}`
  const body = Buffer.from(`${fields}: ${error.message.replace(/[\r\n]/g, ' ')}\n\n`)
  return { status: 200, headers: { ...streamHeaders, 'content-length': String(body.length) }, body }
}
