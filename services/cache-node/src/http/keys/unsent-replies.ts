/**
 * Limits the memory of large HTTP replies that do not use the buffer pool: batches, listings, hashes and get-and-touch.
 * Otherwise, clients that never read these replies could exhaust the heap.
 *
 * A request for such a reply first waits until the earlier replies on its connection have been sent. It also waits
 * while the unsent replies of all connections exceed the limit. While the limit is exceeded, the node closes
 * connections that are too slow to read their reply.
 */
import type { ServerResponse } from 'node:http'
import type { FastifyInstance, onRequestHookHandler, onSendHookHandler } from 'fastify'
import { abortResponse, isAborted, whenClosed } from '../../net/connection-end.ts'

export const unsentBytesMax = 64 * 2 ** 20
/**
 * How long a client may take to read its reply before it is disconnected. It applies only while unsent replies exceed
 * their memory limit.
 */
const graceMs = 1_000
/** Smaller replies fit into the socket buffer of the operating system, and are not counted. */
const countedBytesMin = 65_536

export class UnsentReplies {
  /** When each unsent reply was written, oldest first. */
  readonly #writtenAt = new Map<ServerResponse, number>()
  readonly #waiting: (() => void)[] = []
  #bytes = 0
  #timer: NodeJS.Timeout | undefined

  /**
   * Applies the memory limit for unsent replies to the routes that match `hasLargeReply`. Only routes registered after
   * this call are affected.
   */
  guard(app: FastifyInstance, hasLargeReply: (route: string) => boolean): void {
    app.addHook('onRoute', (route) => {
      if (!hasLargeReply(`${route.method} ${route.url}`)) return
      // Check the limit on unsent replies twice. The first check keeps the body of a waiting request out of memory. The
      // second is needed because the limit may have been exceeded while the body was read.
      route.onRequest = [route.onRequest ?? [], this.#admit].flat()
      route.preHandler = [route.preHandler ?? [], this.#admit].flat()
      route.onSend = [route.onSend ?? [], this.#count].flat()
    })
  }

  readonly #admit: onRequestHookHandler = (_request, { raw: response }, done) => {
    const start = (): void => {
      if (this.#bytes <= unsentBytesMax) done()
      else this.#waiting.push(() => isAborted(response) || start())
    }
    // A pipelined response gets the socket when all earlier ones have been sent.
    if (response.socket === null) response.once('socket', () => setImmediate(start))
    else start()
  }

  readonly #count: onSendHookHandler = (_request, { raw: response }, payload, done) => {
    const bytes = typeof payload === 'string' || payload instanceof Uint8Array ? payload.length : 0
    if (bytes >= countedBytesMin) {
      this.#bytes += bytes
      this.#writtenAt.set(response, performance.now())
      whenClosed(response, () => {
        this.#bytes -= bytes
        this.#writtenAt.delete(response)
        this.#resume()
      })
      this.#closeOverdue()
    }
    done()
  }

  /**
   * Starts one waiting request per event-loop iteration. The newest goes first, because its client is the most likely
   * to be still waiting.
   */
  #resume(): void {
    if (this.#waiting.length === 0 || this.#bytes > unsentBytesMax) return
    this.#waiting.pop()?.()
    setImmediate(() => this.#resume())
  }

  #closeOverdue(): void {
    if (this.#timer !== undefined || this.#bytes <= unsentBytesMax) return
    this.#timer = setTimeout(() => {
      this.#timer = undefined
      if (this.#bytes <= unsentBytesMax) return
      const overdueAt = performance.now() - graceMs
      for (const [response, writtenAt] of this.#writtenAt) if (writtenAt <= overdueAt) abortResponse(response)
      this.#closeOverdue()
    }, graceMs / 4).unref()
  }
}
