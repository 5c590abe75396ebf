/**
 * Creates an HTTP listener without routes. It parses strictly, has a timeout for every phase of a request, and reports
 * all errors as problem details (RFC 9457). A node has one listener for clients and one for peers.
 */

import { createServer, type IncomingMessage, type RequestListener, type Server, type ServerResponse } from 'node:http'
import type { Socket, Server as TcpServer } from 'node:net'
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import Fastify, { type FastifyBaseLogger, type FastifyInstance, LogController } from 'fastify'
import { acceptBurst } from './accept-burst.ts'
import type { Admission, RequestHandler } from './admission.ts'
import { beginReply, hasNewReply, lastReplyOf, repliesSent } from './connection-end.ts'
import type { ConnectionLimit } from './connection-limit.ts'
import { compileSchemasLazily } from './lazy-schemas.ts'
import {
  answerProblems,
  answerUnknownRoutes,
  codedHttpError,
  type ProblemReply,
  parserError,
  problemReply,
  rawProblem,
  type ServedPath,
  sendProblem,
} from './problems.ts'
import { retryLater } from './retry-later.ts'
import { checkHead } from './strictness.ts'
import { sliceMs } from './time-slice.ts'
import { newTlsServer, servingEvent, type TlsOptions } from './tls-server.ts'
import { requestLog } from './traces.ts'

/** A fast path that serves some requests before they reach Fastify's router. */
export interface FastPath extends ServedPath {
  /** Handles a request and returns true, or returns false without side effects to leave it to the router. */
  take(request: IncomingMessage, response: ServerResponse): boolean
}

export interface ListenerOptions {
  /** A set in which the listener keeps its open connections. */
  readonly connections?: Set<Socket>
  /** The name of this node. */
  readonly self: string
  readonly logger: FastifyBaseLogger
  readonly timeouts?: ListenerTimeouts
  readonly fastPath?: FastPath
  /**
   * Returns the error with which to reject a request before routing, or undefined to accept it. Default: accept all.
   */
  readonly refusal?: (request: IncomingMessage) => RingholdError | undefined
  /** Queues cache requests under load. Default: every request starts at once. */
  readonly admission?: Admission
  /** Limits the connections of the port. Default: no limit. */
  readonly connectionLimit?: ConnectionLimit
  /** Limits the connections per IP address. Default: no limit. */
  readonly addressLimit?: AddressLimit | undefined
  /** TLS settings. Default: plain HTTP. */
  readonly tls?: TlsOptions | undefined
}

/**
 * A listener's timeouts in milliseconds. Node.js checks them only every `checkMs`, so they can fire up to `checkMs`
 * late.
 */
export interface ListenerTimeouts {
  /** The time allowed for the request headers to arrive, counted from when the connection is established. */
  readonly headMs: number
  /** The time allowed for the whole request to arrive. The default suits a megabyte over a slow link. */
  readonly requestMs: number
  /**
   * How long a connection may be idle before the node closes it. The Keep-Alive header announces this time. It is
   * longer than any long poll and than the idle timeouts of clients, so that clients close first.
   */
  readonly silenceMs: number
  readonly checkMs: number
}

export const defaultListenerTimeouts: ListenerTimeouts = {
  headMs: 8_000,
  requestMs: 30_000,
  silenceMs: 72_000,
  checkMs: 1_000,
}

/**
 * Matches the requests that are answered even if the connection limit is exceeded: the health probes and the metrics.
 */
const monitoringUrl = /^\/(livez|readyz|metrics)(\?|$)/

/**
 * The longest path parameter, such as a key, that the router accepts. It equals Node's 16 KiB limit for the request
 * line and headers, so the router never rejects a key that Node.js has accepted.
 */
const paramCharsMax = 16_384

const overloadWarningEveryMs = 60_000

/** Creates a Fastify instance with Ringhold's parsing rules, timeouts and error handling, but no routes. */
export function newListener(options: ListenerOptions): FastifyInstance {
  const { self, logger, fastPath } = options
  const timedOut = new TimedOutRequests(self)
  const app = Fastify({
    loggerInstance: logger,
    // Requests are counted in metrics rather than logged, so they need no child logger.
    logController: new LogController({ disableRequestLogging: true }),
    childLoggerFactory: (parent) => parent,
    routerOptions: { maxParamLength: paramCharsMax },
    serverFactory: (routes) => newServer(routes, options),
    forceCloseConnections: 'idle',
    // During shutdown, keep serving requests on open connections. The node has already announced that it is leaving.
    return503OnClosing: false,
    // Errors from Fastify's router bypass the hooks and the error handler, so they are converted here.
    frameworkErrors: (error, request, reply) => {
      sendProblem(reply, codedHttpError(error, request.url), self)
    },
    clientErrorHandler: async (error, socket) => {
      const pending = lastReplyOf(socket)
      if (pending === undefined && error.code === 'ERR_HTTP_REQUEST_TIMEOUT') return timedOut.add(socket)
      if (!socket.writable || error.code === 'ECONNRESET' || pending?.headersSent) return socket.destroy()
      // Answer earlier pipelined requests before reporting the malformed request. If the pending request has not
      // arrived completely, it will never be answered, so do not wait for its reply.
      if (pending?.req.complete) await repliesSent(socket)
      socket.end(rawProblem(parserError(error), self))
    },
  })
  compileSchemasLazily(app)
  app.addHook('onRequest', ({ raw }, _reply, done) => {
    checkHead(raw)
    done()
  })
  // Routes that accept a body register their own parser. All other bodies are discarded, with no size check.
  app.removeAllContentTypeParsers()
  app.addContentTypeParser('*', (_request, payload, parsed) => {
    payload.resume()
    parsed(null)
  })
  answerProblems(app, self)
  answerUnknownRoutes(app, self, fastPath === undefined ? [] : [fastPath])
  drainOversizedBodies(app)
  closeConnectionsOnShutdown(app, options.connections)
  return app
}

function newServer(routes: RequestListener, options: ListenerOptions): Server {
  const {
    timeouts = defaultListenerTimeouts,
    fastPath,
    tls,
    self,
    refusal,
    admission,
    connectionLimit,
    addressLimit,
    logger,
  } = options
  const log = requestLog(logger)
  const settings = {
    headersTimeout: timeouts.headMs,
    requestTimeout: timeouts.requestMs,
    keepAliveTimeout: timeouts.silenceMs,
    connectionsCheckingInterval: timeouts.checkMs,
    // Leave the check for a missing Host header to `checkHead`, because Node's own rejection has no JSON error body.
    requireHostHeader: false,
  }
  const handler: RequestHandler = {
    start: (response) => fastPath?.take(response.req, response) || routes(response.req, response),
    refuse: overloadRefusal(options),
  }
  const listener: RequestListener = (request, response) => {
    beginReply(response)
    log?.(request, response)
    if (connectionLimit?.isSurplus(request.socket)) {
      response.setHeader('connection', 'close')
      if (monitoringUrl.test(request.url as string)) connectionLimit.serveOnce(request.socket)
      else {
        const error = connectionLimit.refuse(request.socket) as RingholdError
        return sendRefusal(response, retryLater(request, error) ?? problemReply(error, self))
      }
    }
    const error = refusal?.(request)
    if (error !== undefined) sendRefusal(response, problemReply(error, self))
    else if (admission === undefined) handler.start(response)
    else admission.enter(response, handler)
  }
  const server =
    tls === undefined
      ? createServer(settings, listener)
      : newTlsServer({ ...tls, self, settings, handshakeMs: timeouts.headMs }, listener)
  connectionLimit?.guard(server)
  server.on('connection', () => acceptBurst.accepted())
  if (addressLimit !== undefined) limitAddresses(server, addressLimit)
  server.setTimeout(timeouts.silenceMs)
  // Node.js would silently drop headers after the first 2,000, which could lose an If-Match. The 16 KiB header limit
  // still bounds their number.
  server.maxHeadersCount = 0
  // Treat a request with an unknown Expect header like any other, so that `checkHead` rejects it with problem details.
  server.on('checkExpectation', (request, response) => server.emit('request', request, response))
  return server
}

/** Returns a function that answers a request with 503 and keeps its connection open. */
function overloadRefusal({ self, logger }: ListenerOptions): RequestHandler['refuse'] {
  const detail = 'HTTP requests arrive faster than the node can serve them; send fewer, or add nodes or CPU'
  const error = new RingholdError('RINGHOLD_OVERLOADED', { detail, retryAfterMs: 1_000 })
  const reply = problemReply(error, self)
  let [refusedTotal, warnAt] = [0, 0]
  return (response) => {
    sendRefusal(response, reply)
    refusedTotal++
    if (performance.now() < warnAt) return
    warnAt = performance.now() + overloadWarningEveryMs
    logger.warn({ refusedTotal }, detail)
  }
}

/**
 * Sends an error without using the request's body. The last response on a connection ends only after that body has
 * arrived, because closing earlier would reset the connection of a client that is still sending.
 */
function sendRefusal(response: ServerResponse, { status, headers, body }: ProblemReply): void {
  const isLast = !response.shouldKeepAlive || response.getHeader('connection') === 'close'
  response.writeHead(status, headers)
  if (isLast) {
    response.write(body)
    response.req.resume().once('end', () => response.end())
  } else response.end(body)
}

/**
 * After a 413, discards the rest of the body until the request timeout. Fastify would close the connection instead, and
 * a client that is still sending could get a TCP reset before it reads the reply.
 */
function drainOversizedBodies(app: FastifyInstance): void {
  app.addHook('onSend', (request, reply, _payload, done) => {
    if (reply.statusCode === 413) {
      reply.removeHeader('connection')
      request.raw.resume()
    }
    done()
  })
}

/** During shutdown, adds `Connection: close` to the last reply on each connection, including requests in flight. */
function closeConnectionsOnShutdown(app: FastifyInstance, connections = new Set<Socket>()): void {
  app.server.on(servingEvent(app.server), (socket: Socket) => {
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

/** A connection whose request timed out. */
interface TimedOutConnection {
  readonly socket: Socket
  /** Returns whether a request has arrived since the timeout. */
  readonly hasRequest: () => boolean
}

/**
 * Closes connections whose request did not arrive in time. Node.js can report thousands at once, so they are queued and
 * closed a few milliseconds at a time.
 *
 * If this process was paused, a request may have arrived in time without having been read. Closing therefore starts one
 * event-loop iteration later, and skips connections on which a request has been read by then.
 */
export class TimedOutRequests {
  /** The name of this node. */
  readonly #self: string
  #waiting: TimedOutConnection[] = []

  constructor(self: string) {
    this.#self = self
  }

  /** Queues a connection to be answered with 408 and closed. */
  add(socket: Socket): void {
    if (this.#waiting.push({ socket, hasRequest: hasNewReply(socket) }) === 1) setImmediate(() => this.#endSome())
  }

  #endSome(): void {
    const reply = rawProblem(new RingholdError('RINGHOLD_REQUEST_TIMEOUT'), this.#self)
    const until = performance.now() + sliceMs
    let ended = 0
    do {
      const { socket, hasRequest } = this.#waiting[ended++] as TimedOutConnection
      // Destroy the socket after the reply, because a silent client may never close its side.
      if (socket.writable && !hasRequest()) socket.end(reply, () => socket.destroy())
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

/** Enforces the connection limit per IP address. Call it after all other `connection` listeners have been added. */
export function limitAddresses(server: TcpServer, { connectionsMax, onRefused }: AddressLimit): void {
  const open = new Map<string, number>()
  server.prependListener('connection', (socket: Socket) => {
    const { remoteAddress: address = '' } = socket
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
