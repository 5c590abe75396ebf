/**
 * Admission control for HTTP cache requests. Each event-loop iteration starts only a few requests, and the others wait
 * in a queue after their headers have been read. Iterations therefore stay short under overload, so that gossip,
 * replication and probes keep running.
 *
 * The limit counts the requests that start, not those that are unfinished. A request that waits for a lease, a slow
 * client or a paused node uses no CPU time, and must not hold up others.
 *
 * The oldest request starts first. A request is refused only when it has waited too long, so a short burst causes no
 * refusals.
 */

import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { violated } from '@ringhold/sdk/internal/protocol'
import { queuedBytesMax } from '../memory/sizes.ts'
import { sliceMs } from './time-slice.ts'

/** The requests that start in one event-loop iteration. More start if that takes less than one time slice. */
export const startsPerIteration = 32
/** A queued request is refused after this time. */
export const queuedMsMax = 1_000
/** A full queue starts its oldest request if that has waited for at most this time, and otherwise refuses it. */
export const harmlessWaitMs = 250

/** The approximate memory of a request and its response, and of one header name or value, without their text. */
const requestBytes = 2_048
const fieldBytes = 32
/** Node.js reads about this much of a body before it waits for the request to start. */
const readAheadBytes = 131_072

/** The two ways in which a request can leave the queue. */
export interface RequestHandler {
  start(response: ServerResponse): void
  refuse(response: ServerResponse): void
}

interface QueuedRequest {
  readonly response: ServerResponse
  readonly handler: RequestHandler
  readonly queuedAt: number
  readonly bytes: number
  /** Takes the request out of the queue. It listens to the socket's `close` event. */
  readonly remove: () => void
}

/** Queued requests by their connection, oldest first. A connection has at most one queued request. */
type Queue = Map<Socket, QueuedRequest>

export class Admission {
  /** The number of requests that have been refused. */
  refused = 0
  /** The estimated memory of the queued requests. */
  queuedBytes = 0
  readonly #now: () => number
  /** Deletes have their own queue, because a refused delete leaves a stale value in the cache. */
  readonly #deletes: Queue = new Map()
  readonly #others: Queue = new Map()
  /** The requests that have started in this event-loop iteration. */
  #started = 0
  #isScheduled = false

  /** `now` returns the monotonic time in milliseconds. */
  constructor(now: () => number) {
    this.#now = now
  }

  /** The number of queued requests. */
  get queued(): number {
    return this.#deletes.size + this.#others.size
  }

  /**
   * Starts a request now, or queues it. Pipelined requests are never queued, because they must stay in order, and
   * because Node.js applies backpressure to their connection only once it has unsent replies.
   */
  enter(response: ServerResponse, handler: RequestHandler): void {
    const { req: request } = response
    // A pipelined response gets the socket when all earlier ones have been sent.
    const isPipelined = response.socket === null
    const earlier = isPipelined && (this.#deletes.get(request.socket) ?? this.#others.get(request.socket))
    if (earlier) this.#release(earlier, 'start')
    if (isPipelined || !isCommand(request) || this.#admit()) handler.start(response)
    else this.#add(response, handler)
  }

  /** Returns whether a new request may start at once, and counts it if so. */
  #admit(): boolean {
    this.#schedule()
    if (this.queued > 0 || this.#started >= startsPerIteration) return false
    this.#started++
    return true
  }

  #add(response: ServerResponse, handler: RequestHandler): void {
    const { socket, method } = response.req
    const queue = method === 'DELETE' ? this.#deletes : this.#others
    const bytes = bytesOf(response.req)
    const remove = () => {
      socket.off('close', remove)
      if (queue.delete(socket)) this.queuedBytes -= bytes
      else violated('a request leaves the admission queue once')
    }
    queue.set(socket, { response, handler, queuedAt: this.#now(), bytes, remove })
    this.queuedBytes += bytes
    socket.on('close', remove)
    while (this.queuedBytes > queuedBytesMax && this.queued > 0) {
      const oldest = oldestOf(this.#deletes.size > this.#others.size ? this.#deletes : this.#others)
      // A burst of uploads can fill the queue of a node that has time for all of them.
      this.#release(oldest, this.#now() - oldest.queuedAt > harmlessWaitMs ? 'refuse' : 'start')
    }
  }

  /** Takes a request out of its queue, and starts or refuses it unless its client has gone. */
  #release({ response, handler, remove }: QueuedRequest, action: keyof RequestHandler): void {
    remove()
    if (!response.req.socket.writable) return
    if (action === 'start') this.#started++
    else this.refused++
    handler[action](response)
  }

  #schedule(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    setImmediate(this.#endIteration)
  }

  readonly #endIteration = (): void => {
    this.#isScheduled = false
    if (this.queued > 0) this.#serveQueues()
    this.#started = 0
    if (this.queued > 0) this.#schedule()
    else if (this.queuedBytes !== 0) {
      violated('an empty admission queue holds no bytes')
      this.queuedBytes = 0
    }
  }

  #serveQueues(): void {
    const [deletes, others, now] = [this.#deletes, this.#others, this.#now()]
    for (const queue of [deletes, others])
      while (queue.size > 0 && now - oldestOf(queue).queuedAt >= queuedMsMax) this.#release(oldestOf(queue), 'refuse')
    while (this.queued > 0 && (this.#started < startsPerIteration || this.#now() - now < sliceMs)) {
      // The queues alternate, so that a flood of deletes cannot starve the other requests.
      const queue = others.size === 0 || (deletes.size > 0 && this.#started % 2 === 0) ? deletes : others
      this.#release(oldestOf(queue), 'start')
    }
  }
}

/** Returns the first request of a queue that is not empty. */
function oldestOf(queue: Queue): QueuedRequest {
  return queue.values().next().value as QueuedRequest
}

/** Returns whether a request uses a cache or publishes a message. Others, such as subscriptions, always start at once. */
function isCommand({ method, url = '' }: IncomingMessage): boolean {
  return url.startsWith('/v1/caches/') || (method === 'POST' && url.startsWith('/v1/channels/'))
}

/** Returns an estimate of the memory that a request occupies while it is queued. */
function bytesOf({ url = '', rawHeaders, headers }: IncomingMessage): number {
  const bodyBytes = headers['transfer-encoding'] === undefined ? Number(headers['content-length'] ?? 0) : readAheadBytes
  let bytes = requestBytes + url.length + Math.min(bodyBytes, readAheadBytes)
  for (const field of rawHeaders) bytes += fieldBytes + field.length
  return bytes
}
