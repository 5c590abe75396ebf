/**
 * Limits the connections of one port. A connection is surplus if the port already has `connectionsMax` others, or if
 * the process is short of file descriptors (see open-files.ts).
 *
 * A surplus connection stays open for a moment, because only its first request shows whether it comes from a health
 * probe or a peer, which are still served. Any other client gets an error in its own protocol, after the TLS handshake
 * if there is one. Each port keeps only a few surplus connections, and closes the oldest when another arrives. One whose
 * request has not arrived gets no reply, because an EventSource gives up after an error status but not after a close.
 */
import type { Server, Socket } from 'node:net'
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import type { FastifyBaseLogger } from 'fastify'
import type { OpenFiles } from './open-files.ts'

/** The most connections that a port keeps open: 10,000 for clients, and the rest for operators and monitoring. */
export const connectionsMax = 10_240
/** How long a connection that exceeds the connection limit may stay open, to send its request and read the reply. */
export const surplusMsMax = 2_000
/** The minimum interval between two log lines about the refused connections of one port. */
const logEveryMs = 60_000

export interface ConnectionLimitOptions {
  /** The port's name in the log. */
  readonly port: 'client' | 'peer' | 'Redis'
  readonly openFiles: OpenFiles
  readonly logger: Pick<FastifyBaseLogger, 'warn'>
  /** The most connections that the port keeps open. Only tests override the default. */
  readonly connectionsMax?: number
}

interface SurplusConnection {
  readonly socket: Socket
  /** The remote address and port. They identify the connection even after TLS has wrapped its socket in another. */
  readonly origin: string
  /** The limit that the connection exceeds, and what to do about it. */
  readonly reason: string
  readonly deadline: NodeJS.Timeout
  /** Whether this over-limit connection has already been sent a normal reply or an error. */
  isHandled: boolean
}

export class ConnectionLimit {
  readonly #options: ConnectionLimitOptions
  readonly #connectionsMax: number
  readonly #admitted = new Set<Socket>()
  /** The open connections that exceed the connection limit, oldest first. */
  readonly #surplus = new Map<Socket, SurplusConnection>()
  #loggedAt = Number.NEGATIVE_INFINITY
  #refusedSinceLog = 0

  constructor(options: ConnectionLimitOptions) {
    this.#options = options
    this.#connectionsMax = options.connectionsMax ?? connectionsMax
  }

  /** The most connections that the port accepts, given the process's limit of open files. */
  get connectionsMax(): number {
    return Math.min(this.#connectionsMax, this.#options.openFiles.clientsMax)
  }

  /** Applies the limit to a server's new connections. */
  guard(server: Server): void {
    server.on('listening', () => this.#options.openFiles.listening(server))
    server.prependListener('connection', (socket: Socket) => this.#add(socket))
  }

  /**
   * Returns whether a connection is surplus, which means that it exceeds the connection limit. The caller must then
   * call `refuse`, `serveOnce` or `admit`.
   */
  isSurplus(socket: Socket): boolean {
    return this.#find(socket) !== undefined
  }

  /**
   * Logs the refusal of a connection that exceeds the connection limit, and returns the error to send. Returns
   * undefined for other connections.
   */
  refuse(socket: Socket): RingholdError | undefined {
    const surplus = this.#find(socket)
    return surplus && this.#refuse(surplus)
  }

  /**
   * Records that a connection over the limit gets one normal reply before it closes, so that it is not logged as
   * refused.
   */
  serveOnce(socket: Socket): void {
    const surplus = this.#find(socket)
    if (surplus !== undefined) surplus.isHandled = true
  }

  /**
   * Lets a connection stay open even if it exceeds the connection limit. The peer port calls this for authenticated
   * peers.
   */
  admit(socket: Socket): void {
    const surplus = this.#find(socket)
    if (surplus === undefined) return
    this.#forget(surplus.socket)
    this.#admitted.add(surplus.socket)
  }

  #add(socket: Socket): void {
    if (socket.destroyed) return
    socket.once('close', () => this.#forget(socket))
    const reason = this.#exceededLimit(socket)
    if (reason === undefined) {
      this.#admitted.add(socket)
      return
    }
    // Close the over-limit connection after a timeout. If the process was paused, `setImmediate` lets a request that
    // arrived during the pause be read first.
    const deadline = setTimeout(() => setImmediate(() => this.#close(socket)), surplusMsMax).unref()
    this.#surplus.set(socket, { socket, origin: remoteEndOf(socket), reason, deadline, isHandled: false })
    const { openFiles } = this.#options
    if (this.#surplus.size > openFiles.surplusPerPort || (this.#surplus.size > 1 && openFiles.isForFiles(socket)))
      this.#close(this.#surplus.keys().next().value as Socket)
  }

  /** Describes the limit that a new connection exceeds, or returns undefined if it exceeds none. */
  #exceededLimit(socket: Socket): string | undefined {
    const { openFiles, port } = this.#options
    if (!openFiles.isForClients(socket))
      return `the node is close to its limit of ${openFiles.limit} open files; look for a client that leaks connections, or raise the limit (ulimit -n, or LimitNOFILE in systemd)`
    if (this.#admitted.size >= this.#connectionsMax)
      return `the ${port} port has reached its limit of ${this.#connectionsMax} connections; look for a client that leaks connections, or add nodes`
    return undefined
  }

  #find(socket: Socket): SurplusConnection | undefined {
    if (this.#surplus.size === 0) return undefined
    const origin = remoteEndOf(socket)
    return this.#surplus.get(socket) ?? [...this.#surplus.values()].find((surplus) => surplus.origin === origin)
  }

  #close(socket: Socket): void {
    const surplus = this.#surplus.get(socket)
    if (surplus === undefined) return
    if (!surplus.isHandled) this.#refuse(surplus)
    socket.destroy()
    this.#forget(socket)
  }

  #forget(socket: Socket): void {
    clearTimeout(this.#surplus.get(socket)?.deadline)
    this.#surplus.delete(socket)
    this.#admitted.delete(socket)
  }

  #refuse(surplus: SurplusConnection): RingholdError {
    const detail = `too many connections: ${surplus.reason}`
    if (!surplus.isHandled) this.#log(detail, surplus.socket.remoteAddress)
    surplus.isHandled = true
    return new RingholdError('RINGHOLD_OVERLOADED', { detail, retryAfterMs: 1_000 })
  }

  #log(detail: string, address: string | undefined): void {
    const { logger, port } = this.#options
    const count = ++this.#refusedSinceLog
    const now = performance.now()
    if (now - this.#loggedAt < logEveryMs) return
    this.#loggedAt = now
    this.#refusedSinceLog = 0
    logger.warn({ port, count, address }, `refused a connection, ${detail}`)
  }
}

/** Returns a connection's remote address and port as one string. */
export function remoteEndOf({ remoteAddress, remotePort }: Socket): string {
  return `${remoteAddress} ${remotePort}`
}
