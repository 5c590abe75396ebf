/** The listener for Redis clients. It accepts connections, enforces their limits and timeouts, and drains them. */
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { type AddressInfo, createServer, type ListenOptions, type Server, type Socket } from 'node:net'
import type { FastifyBaseLogger } from 'fastify'
import type { Authorizer } from '../auth/authorizer.ts'
import type { Accounts } from '../memory/accounts.ts'
import { acceptBurst } from '../net/accept-burst.ts'
import type { ConnectionLimit } from '../net/connection-limit.ts'
import { holdConnections } from '../net/held-connections.ts'
import { type AddressLimit, limitAddresses } from '../net/listener.ts'
import { LoopCounter } from '../net/time-slice.ts'
import type { TlsOptions } from '../net/tls-server.ts'
import type { Unreadiness } from '../observability/health.ts'
import type { OversizedWrites } from '../observability/oversized-writes.ts'
import type { RespStats } from '../observability/resp-stats.ts'
import type { SharedTimer } from '../runtime/shared-timer.ts'
import type { ServerInfo } from './commands/command.ts'
import { RespConnection, type Shared } from './connection.ts'
import type { Backend } from './execution/backend.ts'
import { Arrivals } from './execution/presence.ts'
import { FairShare } from './fair-share.ts'
import { Refusals } from './refusals.ts'
import { defaultRespTimeouts, type RespTimeouts } from './timeouts.ts'
import { tlsAcceptor } from './tls.ts'

type PubSubInfo = Pick<ServerInfo, 'channels' | 'patterns' | 'subscribers' | 'closedSubscribers'>

/** The statistics for the `INFO` command that come from the node. The listener adds those about connections. */
export type NodeInfo = Omit<ServerInfo, keyof RespStats | keyof PubSubInfo | 'runId' | 'port' | 'connectionsMax'>

export interface RespListenerOptions {
  readonly backend: Backend
  readonly authorizer: Authorizer
  readonly accounts: Accounts
  readonly logger: Pick<FastifyBaseLogger, 'warn'>
  readonly oversizedWrites: OversizedWrites
  readonly timer: Pick<SharedTimer, 'every'>
  readonly facts: () => NodeInfo
  readonly unreadiness: () => Unreadiness
  /** TLS settings. Default: plaintext. */
  readonly tls?: TlsOptions | undefined
  readonly connectionLimit: ConnectionLimit
  /** Limits the connections per IP address. Default: no limit. */
  readonly addressLimit?: AddressLimit | undefined
  /** Only tests override the timeouts. */
  readonly timeouts?: RespTimeouts
}

/**
 * How long a connection may be idle before TCP keep-alive probes start. They detect dead clients, whose connections
 * would otherwise stay open forever.
 */
const keepAliveMs = 60_000
const arrivalsTickMs = 100

export class RespListener {
  readonly #options: RespListenerOptions
  readonly #server: Server
  readonly #shared: Shared
  /** All accepted sockets, including those that have not finished the TLS handshake. */
  readonly #sockets = new Set<Socket>()
  readonly #connections = new Set<RespConnection>()
  readonly #counters = { acceptedConnections: 0, refusedConnections: 0, commands: 0, errors: 0 }
  #stopTasks: (() => void)[] = []
  #port: number | undefined
  #isLeaving = false

  constructor(options: RespListenerOptions) {
    const {
      backend,
      authorizer,
      accounts,
      tls,
      connectionLimit,
      addressLimit,
      timeouts = defaultRespTimeouts,
    } = options
    const loop = new LoopCounter()
    const runId = randomBytes(20).toString('hex')
    this.#options = options
    this.#shared = {
      backend,
      authorizer,
      accounts,
      loop,
      timeouts,
      arrivals: new Arrivals(backend, backend.slowLog.stalls),
      share: new FairShare(),
      counters: this.#counters,
      refusals: new Refusals(options.logger, options.oversizedWrites),
      unreadiness: options.unreadiness,
      finishing: new Map(),
      subscribedAt: Number.NEGATIVE_INFINITY,
      facts: () => ({
        ...backend.pubsub.broker.stats,
        closedSubscribers: backend.pubsub.outboxes.closedSubscribers,
        ...options.facts(),
        ...this.stats,
        runId,
        port: this.#port ?? 0,
        connectionsMax: connectionLimit.connectionsMax,
      }),
    }
    const serve = (socket: Socket): void => this.#serve(socket)
    const begin = tls === undefined ? serve : tlsAcceptor(tls, timeouts.handshakeMs, serve)
    const settings = { allowHalfOpen: true, noDelay: true, keepAlive: true, keepAliveInitialDelay: keepAliveMs }
    this.#server = createServer(settings, (socket) => {
      acceptBurst.accepted()
      this.#track(socket)
      if (!socket.destroyed) begin(socket)
    })
    connectionLimit.guard(this.#server)
    if (addressLimit !== undefined) limitAddresses(this.#server, addressLimit)
  }

  /** The bound port, or undefined until the listener is listening. */
  get port(): number | undefined {
    return this.#port
  }

  get stats(): RespStats {
    return { connections: this.#connections.size, ...this.#counters, refusedCommands: this.#shared.refusals.counts }
  }

  /** Bytes waiting in the output buffers of all connections. */
  get unsentBytes(): number {
    let bytes = 0
    for (const connection of this.#connections) bytes += connection.unsentBytes
    return bytes
  }

  /** Serves no connections until the returned function is called. */
  hold(): () => void {
    return holdConnections(this.#server)
  }

  /** Starts listening and returns the bound port. Rejects with the error of the system call. */
  async listen(address: ListenOptions): Promise<number> {
    const { timer, backend } = this.#options
    await once(this.#server.listen(address), 'listening')
    // Accepting can fail, for example when the process runs out of file descriptors. The listener keeps working.
    this.#server.on('error', backend.onFault)
    this.#stopTasks = [
      timer.every(arrivalsTickMs, () => this.#shared.arrivals.tick(backend.now())),
      // `setImmediate` lets pending input be read first, so that clients do not time out because this process was
      // paused.
      timer.every(this.#shared.timeouts.checkMs, () => setImmediate(() => this.#checkTimeouts())),
    ]
    this.#port = (this.#server.address() as AddressInfo).port
    return this.#port
  }

  /**
   * Stops accepting connections, and closes each open one once it has answered what it has received. After half of
   * `ms`, connections start no more requests. After `ms`, they are closed regardless.
   */
  async close(ms: number): Promise<void> {
    if (!this.#server.listening) return
    const { finishing } = this.#shared
    const closed = once(this.#server.close(), 'close')
    const destroyAll = (): void => {
      for (const connection of [...this.#connections, ...finishing.keys()]) connection.destroy()
      for (const socket of this.#sockets) socket.destroy()
    }
    const quitAll = (): void => {
      for (const connection of this.#connections) connection.quit()
    }
    const timers = [setTimeout(quitAll, ms / 2), setTimeout(destroyAll, ms)]
    this.#isLeaving = true
    if (ms === 0) destroyAll()
    for (const connection of this.#connections) connection.leave()
    await closed
    // The server reports its close before the last socket does.
    await Promise.all([...this.#sockets].map((socket) => new Promise((resolve) => socket.once('close', resolve))))
    await Promise.all(finishing.values())
    for (const timer of timers) clearTimeout(timer)
    for (const stop of this.#stopTasks) stop()
  }

  /** Adds a new socket to the set of open ones, and counts it as refused if it exceeds a connection limit. */
  #track(socket: Socket): void {
    // Socket errors need no handling, because a `close` event always follows.
    socket.on('error', () => {})
    if (socket.destroyed || this.#options.connectionLimit.isSurplus(socket)) this.#counters.refusedConnections++
    this.#sockets.add(socket)
    socket.once('close', () => this.#sockets.delete(socket))
  }

  #serve(socket: Socket): void {
    if (this.#options.connectionLimit.refuse(socket) !== undefined) {
      // This is the exact error text of Redis, which client libraries recognize.
      socket.on('error', () => {})
      socket.resume().end('-ERR max number of clients reached\r\n')
      return
    }
    this.#counters.acceptedConnections++
    const connection = new RespConnection(socket, this.#shared)
    this.#connections.add(connection)
    // Connections that outlive their sockets count against the limit too, and make way for new ones.
    const { finishing } = this.#shared
    if (this.#connections.size + finishing.size > this.#options.connectionLimit.connectionsMax) {
      const [oldest] = finishing.keys()
      if (oldest !== undefined && finishing.delete(oldest)) oldest.destroy()
    }
    this.#shared.share.setConnections(this.#connections.size)
    socket.once('close', () => {
      this.#connections.delete(connection)
      this.#shared.share.setConnections(this.#connections.size)
    })
    if (this.#isLeaving) connection.leave()
  }

  #checkTimeouts(): void {
    const now = this.#options.backend.now()
    for (const connection of this.#connections) connection.checkTimeouts(now)
  }
}
