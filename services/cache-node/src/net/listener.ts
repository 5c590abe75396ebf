/**
 * Creates an HTTP listener without routes. It parses strictly, has a timeout for every phase of a request, and reports
 * all errors as problem details (RFC 9457). A node has one listener for clients and one for peers.
 */

import { createServer, type IncomingMessage, type RequestListener, type Server, type ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { RingholdError } from '@ringhold/sdk/protocol'
import Fastify, { type FastifyBaseLogger, type FastifyInstance, LogController } from 'fastify'
import { beginReply, hasNewReply, lastReplyOf, repliesSent } from './connection-end.ts'
import {
  answerProblems,
  answerUnknownRoutes,
  codedError,
  problemReply,
  rawProblem,
  type Served,
  sendProblem,
  unreadable,
} from './problems.ts'
import { sliceMs } from './slice.ts'
import { checkHead } from './strictness.ts'
import { newTlsServer, servingEvent, type TlsOptions } from './tls-server.ts'
import { requestLog } from './traces.ts'

/** Shortcut answers some requests before the routes see them. */
export interface Shortcut extends Served {
  /** take answers a request; false: it is for the routes, and nothing happened. */
  take(request: IncomingMessage, response: ServerResponse): boolean
}

export interface ListenerOptions {
  /** The name of this node. */
  readonly self: string
  readonly logger: FastifyBaseLogger
  readonly patience?: Patience
  readonly shortcut?: Shortcut
  /** Why a request is sent away, whatever it wants; undefined: it is not. Default: none is. */
  readonly refusal?: (request: IncomingMessage) => RingholdError | undefined
  /** Default: one address may have all connections. */
  readonly addressLimit?: AddressLimit | undefined
  /** Default: it speaks plain HTTP. */
  readonly tls?: TlsOptions | undefined
}

/** Patience is how long things may take, in milliseconds. Node looks every `checkMs`: limits are late by that at most. */
export interface Patience {
  /** Until the head of a request is there; from when the connection stands. */
  readonly headMs: number
  /** Until the whole request is there: a megabyte over a slow line. */
  readonly requestMs: number
  /**
   * Without a byte in either direction: above the longest long-poll, and between requests longer than clients keep idle
   * connections, so that they close first. Replies say it.
   */
  readonly silenceMs: number
  readonly checkMs: number
}

export const defaultPatience: Patience = {
  headMs: 8_000,
  requestMs: 30_000,
  silenceMs: 72_000,
  checkMs: 1_000,
}

/** connectionsMax is how many connections a listener holds at a time: 10,000 clients, and room for those who look after the node. */
export const connectionsMax = 10_240

/** Node refuses request heads above 16 KiB, so that every key that arrives fits. */
const paramCharsMax = 16_384

/** newListener makes a listener without routes. */
export function newListener(options: ListenerOptions): FastifyInstance {
  const { self, logger, shortcut } = options
  const late = new LateRequests(self)
  const app = Fastify({
    loggerInstance: logger,
    // Requests are counted, not logged, and need no logger of their own each.
    logController: new LogController({ disableRequestLogging: true }),
    childLoggerFactory: (parent) => parent,
    routerOptions: { maxParamLength: paramCharsMax },
    // The schemas are already type-checked, and validating them against the meta-schema would be the slowest step of a
    // node's startup. `verbose` adds the offending value and its schema to each error, for validation-errors.ts.
    ajv: { customOptions: { removeAdditional: false, coerceTypes: false, validateSchema: false, verbose: true } },
    serverFactory: (routes) => newServer(routes, options),
    forceCloseConnections: 'idle',
    // While it closes a node still answers what comes over connections that stand; it has announced its leave before.
    return503OnClosing: false,
    // What the router refuses goes past the hooks.
    frameworkErrors: (error, request, reply) => {
      sendProblem(reply, codedError(error, request.url), self)
    },
    clientErrorHandler: async (error, socket) => {
      const pending = lastReplyOf(socket)
      if (pending === undefined && error.code === 'ERR_HTTP_REQUEST_TIMEOUT') return late.add(socket)
      if (!socket.writable || error.code === 'ECONNRESET' || pending?.headersSent) return socket.destroy()
      // Requests before the one that cannot be read are answered first. One that is not whole is never answered.
      if (pending?.req.complete) await repliesSent(socket)
      socket.end(rawProblem(unreadable(error), self))
    },
  })
  app.addHook('onRequest', ({ raw }, _reply, done) => {
    checkHead(raw)
    done()
  })
  // Routes that take a body say how; for all others it is let go, unread and uncounted.
  app.removeAllContentTypeParsers()
  app.addContentTypeParser('*', (_request, payload, parsed) => {
    payload.resume()
    parsed(null)
  })
  answerProblems(app, self)
  answerUnknownRoutes(app, self, shortcut === undefined ? [] : [shortcut])
  hearOutTooLargeBodies(app)
  sayGoodbye(app)
  return app
}

function newServer(routes: RequestListener, options: ListenerOptions): Server {
  const { patience = defaultPatience, shortcut, tls, self, refusal, addressLimit, logger } = options
  const log = requestLog(logger)
  const settings = {
    headersTimeout: patience.headMs,
    requestTimeout: patience.requestMs,
    keepAliveTimeout: patience.silenceMs,
    connectionsCheckingInterval: patience.checkMs,
    // Node would answer a missing Host by itself, without a problem.
    requireHostHeader: false,
  }
  const listener: RequestListener = (request, response) => {
    beginReply(response)
    log?.(request, response)
    const error = refusal?.(request)
    if (error !== undefined) {
      const { status, headers, body } = problemReply(error, self)
      response.writeHead(status, headers).end(body)
    } else if (!shortcut?.take(request, response)) routes(request, response)
  }
  const server =
    tls === undefined
      ? createServer(settings, listener)
      : newTlsServer({ ...tls, self, settings, handshakeMs: patience.headMs }, listener)
  server.maxConnections = connectionsMax
  if (addressLimit !== undefined) limitAddresses(server, addressLimit)
  server.setTimeout(patience.silenceMs)
  // Node would drop fields beyond the first 2,000 without a word, a condition among them; 16 KiB bound them as well.
  server.maxHeadersCount = 0
  // An expectation that Node does not know is refused like all else that is not understood.
  server.on('checkExpectation', (request, response) => server.emit('request', request, response))
  return server
}

/**
 * What is left of a body that is too large is let go unread, for as long as a request may take. Fastify would close the
 * connection: to a sender that still sends, that is a reset, which may reach it before the 413 does.
 */
function hearOutTooLargeBodies(app: FastifyInstance): void {
  app.addHook('onSend', (request, reply, _payload, done) => {
    if (reply.statusCode === 413) {
      reply.removeHeader('connection')
      request.raw.resume()
    }
    done()
  })
}

/** Once a listener closes, the last reply on each connection says that it ends, also to a request that was under way. */
function sayGoodbye(app: FastifyInstance): void {
  const connections = new Set<Socket>()
  app.server.on(servingEvent(app.server), (socket: Socket) => {
    // It begins anew behind each upgrade that is declined.
    if (connections.has(socket)) return
    connections.add(socket)
    socket.once('close', () => connections.delete(socket))
  })
  app.addHook('preClose', (done) => {
    const endReply = (response: ServerResponse | undefined): void => {
      if (response?.headersSent === false) response.setHeader('connection', 'close')
    }
    for (const socket of connections) endReply(lastReplyOf(socket))
    app.server.prependListener('request', (_request, response) => endReply(response))
    done()
  })
}

/**
 * Closes connections whose request timed out. Node.js can report thousands at once, so they are queued and closed in
 * time slices. If this process was paused, a request may have arrived unread; it is read before the first slice and
 * served.
 */
interface Late {
  readonly socket: Socket
  /** Whether a request has come after all. */
  readonly hasCome: () => boolean
}

export class LateRequests {
  /** The name of this node. */
  readonly #self: string
  #waiting: Late[] = []

  constructor(self: string) {
    this.#self = self
  }

  /** add has a connection ended soon. */
  add(socket: Socket): void {
    if (this.#waiting.push({ socket, hasCome: hasNewReply(socket) }) === 1) setImmediate(() => this.#endSome())
  }

  #endSome(): void {
    const reply = rawProblem(new RingholdError('RINGHOLD_REQUEST_TIMEOUT'), this.#self)
    const until = performance.now() + sliceMs
    let ended = 0
    do {
      const { socket, hasCome } = this.#waiting[ended++] as Late
      // Whoever sends nothing may not close either.
      if (socket.writable && !hasCome()) socket.end(reply, () => socket.destroy())
    } while (ended < this.#waiting.length && performance.now() < until)
    this.#waiting = this.#waiting.slice(ended)
    if (this.#waiting.length > 0) setImmediate(() => this.#endSome())
  }
}

/**
 * Limits the concurrent connections from one IP address. Further ones are closed at once, leaving capacity for other
 * clients.
 */
export interface AddressLimit {
  readonly connectionsMax: number
  /** Called with the address of a connection that was closed. */
  readonly onRefused: (address: string) => void
}

/** limitAddresses must be called when a server has all its listeners for connections. */
export function limitAddresses(server: Server, { connectionsMax, onRefused }: AddressLimit): void {
  const open = new Map<string, number>()
  /** A connection begins anew behind each upgrade that is declined. */
  const counted = new WeakSet<Socket>()
  server.prependListener('connection', (socket: Socket) => {
    const { remoteAddress: address = '' } = socket
    if (counted.has(socket)) return
    counted.add(socket)
    const count = (open.get(address) ?? 0) + 1
    open.set(address, count)
    socket.once('close', () => {
      const left = (open.get(address) ?? 1) - 1
      if (left === 0) open.delete(address)
      else open.set(address, left)
    })
    if (count <= connectionsMax) return
    socket.destroy()
    onRefused(address)
  })
}
