/**
 * Bounds the memory of large HTTP replies that are built in one piece instead of in the buffer pool: batches, listings
 * and get-and-touch. Without it, clients that request such replies and do not read them would exhaust the heap.
 *
 * Such a request starts only when the earlier replies on its connection have been sent, and when the unsent replies of
 * all connections are within the limit. Beyond the limit, connections whose reply is overdue are closed.
 */
import type { ServerResponse } from 'node:http'
import type { FastifyInstance, onRequestHookHandler, onSendHookHandler } from 'fastify'
import { abortResponse, isAborted, whenClosed } from '../../net/connection-end.ts'

export const unsentBytesMax = 64 * 2 ** 20
/** The time that a client has to read its reply while the limit is exceeded. */
const graceMs = 1_000
/** Smaller replies fit into the socket buffer of the operating system, and are not counted. */
const countedBytesMin = 65_536

export class UnsentReplies {
  /** When each unsent reply was written, oldest first. */
  readonly #writtenAt = new Map<ServerResponse, number>()
  readonly #waiting: (() => void)[] = []
  #bytes = 0
  #timer: NodeJS.Timeout | undefined

  /** Applies the limit to those routes that are registered later and match `hasLargeReply`. */
  guard(app: FastifyInstance, hasLargeReply: (route: string) => boolean): void {
    app.addHook('onRoute', (route) => {
      if (!hasLargeReply(`${route.method} ${route.url}`)) return
      // Waiting before the body is read keeps the body out of memory. The limit may be exceeded again once it is read.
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
   * Starts one waiting request per event-loop iteration, newest first, because its client is the least likely to have
   * given up.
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
