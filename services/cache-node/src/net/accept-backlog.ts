/**
 * Detects a long accept backlog, which is the kernel's queue of new connections. Clients may time out while they wait
 * in that queue. Node.js accepts one connection per event-loop iteration, so the wait can take seconds although no
 * timer is late. The length of the backlog cannot be queried. However, an iteration without a new connection shows that
 * the backlog is empty.
 *
 * A backlog is stale if most of its clients have given up before they are accepted. Those clients reconnect, so the node
 * could spend all its time on abandoned connections. It therefore closes new connections unread until the backlog is
 * empty, which costs far less.
 */
import type { Server, Socket } from 'node:net'

/**
 * If every event-loop iteration accepts a connection for this many milliseconds, the accept backlog is considered long.
 */
export const waitedMsMin = 100
/** The most event-loop iterations that pass between accepting a connection and reading its first request. */
export const iterationsToRead = 4
/** A long backlog is stale if more than `abandonedMax` of `sampledConnections` consecutive ones were abandoned. */
export const sampledConnections = 16
export const abandonedMax = 12

export class AcceptBacklog {
  readonly #now: () => number
  #emptyAt = 0
  /** Event-loop iterations since the last accepted connection. Counting stops at `iterationsToRead`. */
  #iterations = iterationsToRead
  /** Whether a request that is read now may have waited a long time in the accept backlog. */
  isLong = false
  #server: Server | undefined
  #sampled = 0
  #abandoned = 0

  /** `now` returns the monotonic time in milliseconds. */
  constructor(now: () => number) {
    this.#now = now
  }

  /** Observes the new connections of a server, and closes them while its backlog is stale. */
  watch(server: Server): void {
    this.#server = server
    server.on('drop', () => this.accepted())
    server.on('connection', (socket: Socket) => {
      this.accepted()
      if (this.isLong) this.#sample(socket, server)
    })
  }

  #sample(socket: Socket, server: Server): void {
    if (this.#sampled++ % sampledConnections === 0) this.#abandoned = 0
    socket.once('close', () => {
      // A TCP health check sends nothing, and does not count.
      const isAbandoned = socket.bytesRead > 0 && socket.bytesWritten === 0
      // Node.js closes connections beyond `maxConnections` without creating a socket.
      if (isAbandoned && this.isLong && ++this.#abandoned > abandonedMax) server.maxConnections = -1
    })
  }

  /** Records a newly accepted connection. */
  accepted(): void {
    if (this.#iterations === iterationsToRead) setImmediate(this.#countIteration)
    if (this.#iterations > 1) this.#emptyAt = this.#now()
    else this.isLong ||= this.#now() - this.#emptyAt >= waitedMsMin
    this.#iterations = 0
  }

  readonly #countIteration = (): void => {
    if (++this.#iterations < iterationsToRead) setImmediate(this.#countIteration)
    else this.isLong = false
    const isEmpty = this.#iterations > 1
    if (!isEmpty || this.#server === undefined) return
    this.#server.maxConnections = Number.POSITIVE_INFINITY
    this.#abandoned = 0
  }
}
