/**
 * Tells responses when their connection closes, so that they can release their buffers. With pipelining, only the first
 * response has the socket. Node 20 does not close the queued ones when the connection breaks, and destroying them has
 * no effect.
 */
import type { ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { setImmediate } from 'node:timers/promises'

/** The reply that comes last on each connection: all others are sent before it. */
const lastReplies = new WeakMap<Socket, ServerResponse>()

/** What is to be done when a connection ends: one listener for all its responses. */
const endings = new WeakMap<Socket, Set<() => void>>()

/** whenOver calls `run` once: when the response is done with, or its connection is. */
export function whenOver(response: ServerResponse, run: () => void): void {
  const { socket } = response.req
  const ending = endingOf(socket)
  const once = () => {
    if (ending.delete(once)) run()
  }
  ending.add(once)
  response.once('close', once)
  if (socket.destroyed) process.nextTick(once)
}

/** beginReply must be called with every response, in the order of their requests. */
export function beginReply(response: ServerResponse): void {
  lastReplies.set(response.req.socket, response)
}

/** hasNewReply returns what tells whether another response has begun on a connection since. */
export function hasNewReply(socket: Socket): () => boolean {
  const reply = lastReplies.get(socket)
  return () => lastReplies.get(socket) !== reply
}

/** lastReplyOf is the response that comes last on a connection; undefined: all are sent. */
export function lastReplyOf(socket: Socket): ServerResponse | undefined {
  const reply = lastReplies.get(socket)
  return reply?.writableFinished ? undefined : reply
}

/** repliesSent resolves when a connection has taken the replies to all requests so far, or is closed. */
export function repliesSent(socket: Socket): Promise<void> {
  return new Promise((resolve) => {
    const last = lastReplyOf(socket)
    if (last === undefined) resolve()
    else whenOver(last, resolve)
  })
}

/** isCut tells whether nobody gets the response any more. */
export function isCut({ destroyed, req }: ServerResponse): boolean {
  return destroyed || req.socket.destroyed
}

/**
 * endSeen resolves when the end of a connection is seen, if that had come by now: it is read in a later turn of the event loop than what
 * came before it. Where a request has waited in its socket, its caller may have hung up long ago.
 */
export async function endSeen(socket: Socket): Promise<void> {
  await setImmediate()
  await setImmediate()
  if (socket.readableEnded) socket.destroy()
}

/** cut ends the connection of a response. */
export function cut(response: ServerResponse): void {
  // That of the socket only would let a response that is injected by a test live.
  response.destroy()
  response.req.socket.destroy()
}

function endingOf(socket: Socket): Set<() => void> {
  const known = endings.get(socket)
  if (known !== undefined) return known
  const ending = new Set<() => void>()
  endings.set(socket, ending)
  socket.once('close', () => {
    for (const run of ending) run()
  })
  return ending
}
