/**
 * Pools of keep-alive HTTP connections to one node. POST requests with commands use undici, which is fast, but takes
 * longer to load than the rest of the SDK. All other requests therefore use the client of Node.js, which also stands
 * in if undici cannot be loaded or cannot run.
 */

import type { Agent, ClientRequest } from 'node:http'
import type { LookupFunction, Socket } from 'node:net'
import type { buildConnector, Pool } from 'undici'
import type { HttpReply } from '../protocol/index.ts'
import { ownContext } from '../time/async-context.ts'
import { soon, systemRuntime, type Timer, Waiters } from '../time/timers.ts'
import { builtinClientOf } from '../tuning/reused-buffer-socket.ts'
import { type TlsSource, withCaProblem } from './tls.ts'
import { ConnectTimeout, type TlsOptions } from './upgrade.ts'

export interface AbortableRequest {
  abort(reason: Error): void
}

/** Receives the progress of a request. It can serve as undici's `DispatchHandler`. */
export interface ResponseHandler {
  /** Called when the request has a connection. */
  onRequestStart(controller: AbortableRequest): void
  onResponseStart(controller: AbortableRequest, status: number, headers: HttpReply['headers']): void
  onResponseData(controller: AbortableRequest, chunk: Uint8Array): void
  onResponseEnd(): void
  /** Called instead of `onResponseError` if a request that is safe to repeat has found its reused connection closed. */
  onStaleConnection(): void
  onResponseError(controller: AbortableRequest | undefined, cause: Error): void
}

export interface PoolRequest {
  readonly method: string
  /** The path below the node's URL. */
  readonly path: string
  readonly headers: Record<string, string>
  readonly body: Uint8Array | null
}

export interface HttpPool {
  /**
   * Sends a request, and reports its progress to the handler. Returns a controller if the request can be aborted while
   * it waits for a connection.
   */
  dispatch(request: PoolRequest, handler: ResponseHandler): AbortableRequest | undefined
  /** Closes the pool gracefully, and resolves when the requests in flight have completed. It never rejects. */
  close(): Promise<void>
  /** Closes the pool immediately, failing the requests in flight. */
  destroy(): Promise<void>
}

export interface PoolOptions {
  readonly url: string
  readonly connectTimeoutMs: number
  /** Resolves host names. Default: `dns.lookup`. */
  readonly lookup?: LookupFunction | undefined
  readonly tls?: TlsSource | undefined
}

interface Undici {
  readonly Pool: typeof Pool
  readonly buildConnector: (options: buildConnector.BuildOptions) => Connector
}

/** undici's connector. Its declaration omits that it returns the socket. */
type Connector = (...parameters: Parameters<buildConnector.connector>) => Socket

let undici: Promise<Undici | undefined> | undefined

/** Returns the parts of undici that a pool needs, or undefined if they cannot be used. */
export function loadUndici(): Promise<Undici | undefined> {
  undici ??= importUndici()
  return undici
}

/**
 * Imports only the pool's files. The package's entry point installs a global dispatcher, which the application's
 * `fetch` would then use, and Bun replaces it with a built-in module that lacks the API used here.
 */
async function importUndici(): Promise<Undici | undefined> {
  // undici's HTTP parser needs WebAssembly, which `node --jitless` turns off.
  if (!('WebAssembly' in globalThis)) return undefined
  try {
    // The magic comment stops webpack from emitting a separate chunk.
    // @ts-expect-error: undici declares types only for its entry point.
    const { default: Pool } = await import(/* webpackMode: "eager" */ 'undici/lib/dispatcher/pool.js')
    // @ts-expect-error: the same.
    const { default: buildConnector } = await import(/* webpackMode: "eager" */ 'undici/lib/core/connect.js')
    return typeof Pool === 'function' && typeof buildConnector === 'function' ? { Pool, buildConnector } : undefined
  } catch {
    // The files are private, so a later version may move them. An ES module bundle without `require` cannot load them
    // either.
    return undefined
  }
}

/** Keeps undici from offering HTTP/2 to a proxy. The pool's limit and its aborts assume one request per connection. */
const http1 = { allowH2: false }

/** Maximum wait for `destroy()`. undici may never resolve it if a connection breaks at the same moment. */
const destroyMsMax = 500

/** undici waits for the global `setImmediate` before it reuses a connection, so it hangs under a test's fake timers. */
const realSetImmediate = globalThis.setImmediate

export class UndiciPool implements HttpPool {
  readonly #options: PoolOptions
  readonly #connections: number
  readonly #prefix: string
  readonly #fallback: BuiltinPool
  /** The sockets that are still connecting, which undici does not close with its pool. */
  readonly #opening = new Set<Socket>()
  #pool: Promise<Pool | undefined> | undefined
  /** The connector for the latest TLS options. It resumes TLS sessions, which must not outlive those options. */
  #connector: { readonly tls: TlsOptions | undefined; readonly connect: Connector } | undefined
  #isClosed = false
  #isDestroyed = false

  constructor(options: PoolOptions, connections: number) {
    this.#options = options
    this.#connections = connections
    this.#fallback = new BuiltinPool(options, { connections, isRepeatable: false })
    this.#prefix = new URL(options.url).pathname.replace(/\/$/, '')
  }

  dispatch(request: PoolRequest, handler: ResponseHandler): AbortableRequest | undefined {
    if (globalThis.setImmediate !== realSetImmediate) return this.#fallback.dispatch(request, handler)
    this.#pool ??= this.#open()
    void this.#pool.then((pool) => {
      if (pool === undefined) this.#fallback.dispatch(request, handler)
      else pool.dispatch({ ...request, path: this.#prefix + request.path }, handler)
    })
    return undefined
  }

  async close(): Promise<void> {
    // undici rejects `close` if the pool has been closed or destroyed before.
    await Promise.allSettled([this.#fallback.close(), this.#stop().then((pool) => pool?.close())])
  }

  async destroy(): Promise<void> {
    this.#isDestroyed = true
    void this.#fallback.destroy()
    const pool = await this.#stop()
    if (pool === undefined) return
    await new Promise<void>((resolve) => {
      const done = () => {
        systemRuntime.clearTimeout(timer)
        resolve()
      }
      const timer = systemRuntime.setTimeout(done, destroyMsMax)
      // Ignore errors from destroying the pool, because its requests have already ended.
      pool.destroy().then(done, done)
      for (const socket of this.#opening) socket.destroy(closed)
    })
  }

  /** Marks the pool as closed, and returns undici's pool if there is one. */
  async #stop(): Promise<Pool | undefined> {
    this.#isClosed = true
    return await this.#pool
  }

  /** Returns undici's pool, or undefined if the fallback gets the requests. It refuses them once it is closed. */
  async #open(): Promise<Pool | undefined> {
    const undici = await loadUndici()
    if (undici === undefined || this.#isClosed) return undefined
    const { url, tls } = this.#options
    const connect: buildConnector.connector = (target, callback) => {
      const connectWith = (current: TlsOptions | undefined) => this.#connect(undici, current, target, callback)
      if (typeof tls !== 'function') connectWith(tls)
      else if (!url.startsWith('https:')) connectWith(undefined)
      else
        tls()
          .then(connectWith)
          .catch((error: Error) => callback(error, null))
    }
    // Disable undici's coarse response timeouts, because each call has its own exact deadline.
    const timeouts = { headersTimeout: 0, bodyTimeout: 0 }
    return new undici.Pool(new URL(url).origin, { ...timeouts, ...http1, connect, connections: this.#connections })
  }

  #connect(undici: Undici, tls: TlsOptions | undefined, ...[target, callback]: Parameters<Connector>): void {
    if (this.#isDestroyed) throw closed
    const { connectTimeoutMs: timeout, lookup } = this.#options
    if (this.#connector === undefined || this.#connector.tls !== tls)
      this.#connector = {
        tls,
        connect: undici.buildConnector({ timeout, ...(lookup && { lookup }), ...tls, ...http1 }),
      }
    const socket = this.#connector.connect(target, (...result) => {
      this.#opening.delete(socket)
      if (result[0]) callback(withCaProblem(result[0], tls), null)
      else callback(...result)
    })
    this.#opening.add(socket)
  }
}

/** How long a connection is idle before TCP keep-alive probes begin. */
const keepAliveMsecs = 60_000

interface PoolUse {
  /** The most concurrent connections. A pool with this limit also gives up connecting after `connectTimeoutMs`. */
  readonly connections: number | undefined
  /** Whether a request is sent again if its reused connection turns out to be closed. */
  readonly isRepeatable: boolean
}

/** A pool on the client of Node.js. It has no timeout for responses, so the caller must abort a request in time. */
export class BuiltinPool implements HttpPool {
  readonly #options: PoolOptions
  readonly #use: PoolUse
  readonly #requests = new Set<ClientRequest>()
  readonly #ended = new Waiters(systemRuntime)
  #agent: Agent | undefined
  /** The latest result of the `tls` function. */
  #tls: TlsOptions | undefined
  #isClosed = false

  constructor(options: PoolOptions, use: PoolUse) {
    this.#use = use
    this.#options = options
  }

  dispatch({ method, path, headers, body }: PoolRequest, handler: ResponseHandler): AbortableRequest {
    const { url, tls, connectTimeoutMs, lookup } = this.#options
    // As a part of the URL, the path would lose a key or a tag that is "..".
    const target = { method, headers, lookup, path: new URL(url).pathname.replace(/\/$/, '') + path }
    const client = builtinClientOf(url)
    const isTls = url.startsWith('https:')
    let current: ClientRequest | undefined
    let abortReason: Error | undefined
    const controller = {
      abort: (reason: Error) => {
        abortReason = reason
        current?.destroy(reason)
      },
    }
    const fail = (cause: Error) => handler.onResponseError(controller, cause)
    const send = (tls: TlsOptions | undefined): void => {
      if (this.#isClosed) throw closed
      if (abortReason !== undefined) throw abortReason
      this.#agent ??= this.#newAgent()
      const request = client.request(url, { ...target, agent: this.#agent, ...(isTls && tls) })
      current = request
      this.#requests.add(request)
      let mayBeStale = this.#use.isRepeatable
      let connectTimer: Timer | undefined
      request.on('socket', (socket) => {
        if (!socket.connecting) return handler.onRequestStart(controller)
        // After a stall of this process, the connection gets one more event-loop iteration to report its success.
        const giveUp = () => connectTimer && request.destroy(new ConnectTimeout(connectTimeoutMs))
        if (this.#use.connections !== undefined)
          connectTimer = systemRuntime.setTimeout(() => systemRuntime.setImmediate(giveUp), connectTimeoutMs)
        socket.once(isTls ? 'secureConnect' : 'connect', () => {
          systemRuntime.clearTimeout(connectTimer)
          connectTimer = undefined
          handler.onRequestStart(controller)
        })
      })
      request.on('response', (response) => {
        mayBeStale = false
        handler.onResponseStart(controller, response.statusCode ?? 0, response.headers)
        response.on('data', (chunk: Uint8Array) => handler.onResponseData(controller, chunk))
        response.on('end', () => handler.onResponseEnd())
        response.on('error', fail)
      })
      request.on('error', (error: NodeJS.ErrnoException) => {
        // A node or a proxy may close an idle connection just as the request is sent.
        if (mayBeStale && request.reusedSocket && (error.code === 'ECONNRESET' || error.code === 'EPIPE'))
          handler.onStaleConnection()
        else fail(withCaProblem(withTlsCode(error), tls))
      })
      request.on('close', () => {
        systemRuntime.clearTimeout(connectTimer)
        this.#requests.delete(request)
        this.#ended.notify()
      })
      request.end(body ?? undefined)
    }
    const begin = (tls: TlsOptions | undefined): void => {
      try {
        if (path === '/v1/topology') ownContext.runInAsyncScope(send, undefined, tls)
        else send(tls)
      } catch (error) {
        soon(() => fail(error as Error))
      }
    }
    if (typeof tls !== 'function') begin(tls)
    else if (!isTls || this.#isClosed || this.#hasIdleSocket) begin(this.#tls)
    else
      tls().then((current) => {
        this.#tls = current
        begin(current)
      }, fail)
    return controller
  }

  get #hasIdleSocket(): boolean {
    return Object.values(this.#agent?.freeSockets ?? {}).some((sockets) => sockets?.some(({ destroyed }) => !destroyed))
  }

  #newAgent(): Agent {
    const { url, tls } = this.#options
    const { Agent } = builtinClientOf(url)
    const options = { keepAlive: true, keepAliveMsecs, maxSockets: this.#use.connections }
    if (typeof tls !== 'function') return new Agent(options)
    // An agent keeps separate sockets for each set of TLS options, unless they have one name. A resumed TLS session
    // would keep the old certificate.
    const withoutSessions = { ...options, maxCachedSessions: 0 }
    return Object.assign(new Agent(withoutSessions), { getName: () => url })
  }

  async close(): Promise<void> {
    this.#isClosed = true
    while (this.#requests.size > 0) await this.#ended.wait()
    this.#agent?.destroy()
  }

  async destroy(): Promise<void> {
    this.#isClosed = true
    for (const request of this.#requests) request.destroy(closed)
    this.#agent?.destroy()
  }
}

/** Gives a TLS failure its own code. Node.js reports one as EPROTO if a request was already waiting to be written. */
function withTlsCode(error: NodeJS.ErrnoException): Error {
  const reason = error.code === 'EPROTO' ? /SSL routines:[^:]*:([^:]+)/.exec(error.message)?.[1] : undefined
  if (reason !== undefined) error.code = `ERR_SSL_${reason.toUpperCase().replaceAll(/\W+/g, '_')}`
  return error
}

const closed = new Error('the connection is closed')
