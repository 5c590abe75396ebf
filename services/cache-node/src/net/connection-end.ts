/**
 * Notifies HTTP responses when their connection closes, so that they can release their buffers. With pipelining, only
 * the first response has the socket, and the others are queued. Destroying a queued response has no effect.
 */
import type { ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { setImmediate } from 'node:timers/promises'

/** The newest response on each connection. Pipelined responses are sent in order, so it finishes last. */
const lastReplies = new WeakMap<Socket, ServerResponse>()

/** The callbacks to run when each connection closes. All responses on a connection share one `close` listener. */
const closeCallbacks = new WeakMap<Socket, Set<() => void>>()

/** Calls `run` once, when either the response or its connection closes. */
export function whenClosed(response: ServerResponse, run: () => void): void {
  const { socket } = response.req
  const callbacks = closeCallbacksOf(socket)
  const once = () => {
    if (callbacks.delete(once)) run()
  }
  callbacks.add(once)
  response.once('close', once)
  if (isAborted(response)) process.nextTick(once)
}

/** Records a response as the newest on its connection. Call it for every response, in request order. */
export function beginReply(response: ServerResponse): void {
  lastReplies.set(response.req.socket, response)
}

/** Returns a function that reports whether another response has started on the connection since this call. */
export function hasNewReply(socket: Socket): () => boolean {
  const reply = lastReplies.get(socket)
  return () => lastReplies.get(socket) !== reply
}

/** Returns the newest response on a connection, or undefined if all responses have been sent. */
export function lastReplyOf(socket: Socket): ServerResponse | undefined {
  const reply = lastReplies.get(socket)
  return reply?.writableFinished ? undefined : reply
}

/** Resolves when the replies to all requests received so far have been written, or the connection has closed. */
export function repliesSent(socket: Socket): Promise<void> {
  return new Promise((resolve) => {
    const last = lastReplyOf(socket)
    if (last === undefined) resolve()
    else whenClosed(last, resolve)
  })
}

/** Returns whether the response can no longer be delivered, because it or its socket was destroyed. */
export function isAborted({ destroyed, req }: ServerResponse): boolean {
  return destroyed || req.socket.destroyed
}

/**
 * Destroys the socket if the client has already closed the connection, which is likely if its request waited a long
 * time to be read. The check takes two event-loop iterations, because Node.js notices the close only after it has read
 * the request.
 */
export async function detectHangUp(socket: Socket): Promise<void> {
  await setImmediate()
  await setImmediate()
  if (socket.readableEnded) socket.destroy()
}

/** Destroys a response and its connection. */
export function abortResponse(response: ServerResponse): void {
  // Destroy both, because for a simulated request (Fastify's `inject`), destroying the socket does not end the
  // response.
  response.destroy()
  response.req.socket.destroy()
}

function closeCallbacksOf(socket: Socket): Set<() => void> {
  const known = closeCallbacks.get(socket)
  if (known !== undefined) return known
  const callbacks = new Set<() => void>()
  closeCallbacks.set(socket, callbacks)
  socket.once('close', () => {
    for (const run of callbacks) run()
  })
  return callbacks
}
