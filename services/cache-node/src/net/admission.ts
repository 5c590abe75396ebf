/**
 * Admission control for HTTP cache requests. Each event-loop iteration starts only a few requests, and the others wait
 * in a queue after their headers have been read. Iterations therefore stay short under overload, so that gossip,
 * replication and probes keep running.
 *
 * The limit counts the requests that start, not those that are unfinished. A request that waits for a lease, a slow
 * client or a paused node uses no CPU time, and must not hold up others.
 *
 * The oldest request normally starts first. Under overload the newest does, because otherwise every request would be
 * late (adaptive LIFO). A request is refused when it has waited too long, so a short burst causes no refusals.
 *
 * After a refusal, the node sheds load. It refuses the excess at once, because clients open another connection for each
 * request that waits, and those connections time out before the node can accept them. A read of a key that this node
 * coordinates (a local read) is served instead, because it needs no other node and costs little more than a refusal.
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import type { AcceptBacklog } from './accept-backlog.ts'
import { sliceMs } from './time-slice.ts'

/** The requests that start in one event-loop iteration. More start if that takes less than one time slice. */
export const startsPerIteration = 32
/** The requests that start in one iteration while connections wait, because each iteration accepts only one of those. */
export const startsWhileAccepting = 16
/** A node serves one request for this many immediate refusals, so that those cannot take all its time. */
export const refusalsPerServed = 3
/** A node starts one other request for this many local reads, so that those cannot starve writes. */
export const localReadsPerStart = 8
/** The most immediate refusals and local reads in one iteration. Further requests are queued. */
export const shedPerIterationMax = 256
/** A queued request is refused after this time. Load shedding ends this long after the last refusal under overload. */
export const queuedMsMax = 1_000
/** The estimated memory of all queued requests. */
export const queuedBytesMax = 8 * 2 ** 20
/** The node is not overloaded as long as requests wait for at most this time. */
const harmlessWaitMs = 100
/** The node is overloaded if it would need longer than this to start all queued requests. */
const drainMs = 250
/** The time after which an overloaded node stops retrying a command. */
export const overloadedRetryMs = 1_000

/** The approximate memory of a request and its response, and of one header name or value, without their text. */
const requestBytes = 2_048
const fieldBytes = 32
/** Node.js reads about this much of a body before it waits for the request to start. */
const readAheadBytes = 131_072

export interface AdmissionOptions {
  readonly backlog: Pick<AcceptBacklog, 'isLong' | 'isStale'>
  /** Returns whether a request reads a key that this node coordinates. */
  readonly isLocalRead: (method: string, url: string) => boolean
  /** Returns the monotonic time in milliseconds. */
  readonly now: () => number
}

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
}

export class Admission {
  /** Whether requests arrive faster than the node can serve them. */
  isOverloaded = false
  /** The number of requests that have been refused. */
  refused = 0
  readonly #options: AdmissionOptions
  /** The queues, oldest first. Deletes have their own, because a refused delete leaves a stale value in the cache. */
  readonly #deletes: QueuedRequest[] = []
  readonly #others: QueuedRequest[] = []
  /** The queued request of each connection. A connection has at most one. */
  readonly #queued = new Map<Socket, QueuedRequest>()
  #bytes = 0
  /** The requests that have started in this event-loop iteration, apart from `#localReads`. */
  #started = 0
  /** The requests that this iteration has answered at once to shed load. */
  #localReads = 0
  #refusedAtOnce = 0
  /** The time of the last refusal that prolongs load shedding, or undefined if the node is not shedding load. */
  #refusedAt: number | undefined
  /** The requests that have started in about the last `drainMs`, as an exponentially decaying sum. */
  #startedRecently = 0
  #iterationEndedAt = 0
  #isScheduled = false

  constructor(options: AdmissionOptions) {
    this.#options = options
  }

  /**
   * Starts a request now, refuses it, or queues it. Pipelined requests are never queued, because they must stay in
   * order, and because Node.js applies backpressure to their connection only once it has unsent replies.
   */
  enter(response: ServerResponse, handler: RequestHandler): void {
    const { req: request } = response
    // A pipelined response gets the socket when all earlier ones have been sent.
    const isPipelined = response.socket === null
    if (isPipelined) this.#startQueuedOf(request.socket)
    const { method = '', url = '' } = request
    if (isPipelined || !isCommand(method, url) || this.#admit(method, url)) handler.start(response)
    else if (this.shed(method, url)) handler.refuse(response)
    else this.#add(response, handler)
  }

  /** Whether the node has recently refused a request that waited, or any request under overload. */
  get isShedding(): boolean {
    if (this.#refusedAt !== undefined && this.#options.now() - this.#refusedAt >= queuedMsMax)
      this.#refusedAt = undefined
    return this.#refusedAt !== undefined
  }

  /** Returns whether to refuse a new request at once, and counts the refusal if so. */
  shed(method: string, url: string): boolean {
    if (!this.#mayAnswerAtOnce || !this.#isQueueFull || this.#mayStartNewest) return false
    if (method === 'DELETE' || !isCommand(method, url) || this.#options.isLocalRead(method, url)) return false
    this.#refusedAtOnce++
    this.refused++
    // A burst that has not waited is no sign of overload, and must not prolong load shedding.
    if (this.isOverloaded) this.#refusedAt = this.#options.now()
    return true
  }

  /**
   * Returns the caller for a command that starts under overload. The replication engine stops retrying a command once
   * its caller is destroyed, and this caller also counts as destroyed after `overloadedRetryMs` of overload.
   */
  impatientCaller(socket: Pick<Socket, 'destroyed'>): { readonly destroyed: boolean } {
    const { now } = this.#options
    const dueAt = now() + overloadedRetryMs
    const isLate = () => this.isOverloaded && now() >= dueAt
    return {
      get destroyed() {
        return socket.destroyed || isLate()
      },
    }
  }

  /** Returns whether a new request may start at once, and counts it if so. */
  #admit(method: string, url: string): boolean {
    this.#schedule()
    if (this.#mayAnswerAtOnce && this.#options.isLocalRead(method, url)) this.#localReads++
    else if (this.#mayStartNewest) this.#started++
    else return false
    return true
  }

  get #mayAnswerAtOnce(): boolean {
    return this.isShedding && this.#localReads + this.#refusedAtOnce < shedPerIterationMax
  }

  /** Whether a request that arrives now would be the next to leave the queue, and may still start in this iteration. */
  get #mayStartNewest(): boolean {
    const isNext = this.isOverloaded ? this.#deletes.length === 0 : this.#queued.size === 0
    return isNext && this.#started < this.#startsAllowed
  }

  /** Whether the queue is long enough to make the node overloaded. */
  get #isQueueFull(): boolean {
    const waitMs = this.#options.backlog.isLong ? harmlessWaitMs : drainMs
    // Few requests may have started recently because few arrived, so one iteration's worth always fits.
    return this.#queued.size > Math.max(startsPerIteration, (this.#startedRecently * waitMs) / drainMs)
  }

  get #startsAllowed(): number {
    const { isLong, isStale } = this.#options.backlog
    // Only an accepted connection can get a refusal. Accepting therefore comes first until load shedding begins, and
    // while connections time out in the backlog. Doing so at other times would make a busy node look overloaded.
    const isAcceptingFirst = (isStale || (this.isOverloaded && !this.isShedding)) && this.#deletes.length === 0
    const whileAccepting = isAcceptingFirst ? 1 : startsWhileAccepting
    const local = this.#localReads
    const earned = Math.max(local / localReadsPerStart, this.#refusedAtOnce / refusalsPerServed - local)
    return Math.max(earned, isLong ? whileAccepting : startsPerIteration)
  }

  #queueOf({ req }: ServerResponse): QueuedRequest[] {
    return req.method === 'DELETE' ? this.#deletes : this.#others
  }

  #add(response: ServerResponse, handler: RequestHandler): void {
    const queued = { response, handler, queuedAt: this.#options.now(), bytes: bytesOf(response.req) }
    this.#queueOf(response).push(queued)
    this.#queued.set(response.req.socket, queued)
    this.#bytes += queued.bytes
    while (this.#bytes > queuedBytesMax) {
      const longer = this.#deletes.length > this.#others.length ? this.#deletes : this.#others
      // A burst of uploads can fill the queue of a node that has time for all of them, so only overload refuses any.
      this.#release(longer.shift() as QueuedRequest, this.isOverloaded ? 'refuse' : 'start')
    }
  }

  #startQueuedOf(socket: Socket): void {
    const queued = this.#queued.get(socket)
    if (queued === undefined) return
    const queue = this.#queueOf(queued.response)
    queue.splice(queue.lastIndexOf(queued), 1)
    this.#release(queued, 'start')
  }

  /** Starts or refuses a request that has been taken from its queue, unless its client has gone. */
  #release({ response, handler, bytes }: QueuedRequest, action: keyof RequestHandler): void {
    const { socket } = response.req
    this.#queued.delete(socket)
    this.#bytes -= bytes
    if (!socket.writable) return
    if (action === 'start') this.#started++
    else {
      this.refused++
      this.#refusedAt = this.#options.now()
    }
    handler[action](response)
  }

  #schedule(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    setImmediate(this.#endIteration)
  }

  readonly #endIteration = (): void => {
    const now = this.#options.now()
    this.#isScheduled = false
    this.#startedRecently *= Math.exp((this.#iterationEndedAt - now) / drainMs)
    this.#iterationEndedAt = now
    if (this.#queued.size > 0) this.#serveQueues(now)
    this.#startedRecently += this.#started
    this.#started = this.#localReads = this.#refusedAtOnce = 0
    if (this.#queued.size > 0) this.#schedule()
    else this.isOverloaded = false
  }

  #serveQueues(now: number): void {
    const { backlog } = this.#options
    const [deletes, others] = [this.#deletes, this.#others]
    const waitedMs = (queue: readonly QueuedRequest[]) => now - (queue[0]?.queuedAt ?? now)
    // Many connections with one request each keep the queue from ever being empty. That alone is not overload, and
    // starting the newest first would starve requests that can all be served in time.
    const isTooLong = backlog.isLong || this.#queued.size > this.#startedRecently
    this.isOverloaded = isTooLong && Math.max(waitedMs(deletes), waitedMs(others)) > harmlessWaitMs
    for (const queue of [deletes, others])
      while (waitedMs(queue) >= queuedMsMax) this.#release(queue.shift() as QueuedRequest, 'refuse')
    const hasTime = () => !backlog.isLong && this.#options.now() - now < sliceMs
    while (this.#queued.size > 0 && (this.#started < this.#startsAllowed || hasTime())) {
      // The queues alternate, so that a flood of deletes cannot starve the other requests.
      const queue = others.length === 0 || (deletes.length > 0 && this.#started % 2 === 0) ? deletes : others
      this.#release((this.isOverloaded ? queue.pop() : queue.shift()) as QueuedRequest, 'start')
    }
  }
}

/** Returns whether a request uses a cache or publishes a message. Others, such as subscriptions, always start at once. */
function isCommand(method: string, url: string): boolean {
  return url.startsWith('/v1/caches/') || (method === 'POST' && url.startsWith('/v1/channels/'))
}

/** Returns an estimate of the memory that a request occupies while it is queued. */
function bytesOf({ url = '', rawHeaders, headers }: IncomingMessage): number {
  const bodyBytes = headers['transfer-encoding'] === undefined ? Number(headers['content-length'] ?? 0) : readAheadBytes
  let bytes = requestBytes + url.length + Math.min(bodyBytes, readAheadBytes)
  for (const field of rawHeaders) bytes += fieldBytes + field.length
  return bytes
}
