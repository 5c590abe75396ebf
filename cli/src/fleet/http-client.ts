/**
 * Sends the CLI's HTTP requests to nodes. It avoids `fetch`, which refuses ports such as 6000 and 10080, sends even
 * loopback requests to a proxy, and can be replaced by a preloaded module.
 *
 *      a loopback address, or TLS files      a direct connection
 *      any other, with a preloaded module    the global dispatcher, which that module may have configured
 *      any other request                     the proxy of NODE_USE_ENV_PROXY=1, and a direct connection without one
 *
 * Except with a preloaded module, only the request's signal limits the time for connecting and for the headers.
 */
import { addAbortListener } from 'node:events'
import type { Socket } from 'node:net'
import type { TlsOptions } from '@ringhold/sdk'
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import { withCaProblem } from '@ringhold/sdk/internal/transport'
import type { buildConnector, Dispatcher } from 'undici'

export interface NodeRequest {
  /** Default: GET. */
  readonly method?: string
  readonly headers: Record<string, string>
  readonly body?: Buffer
  /** Ends the request, from opening its connection to reading its response. */
  readonly signal: AbortSignal
}

export type NodeResponse = Dispatcher.ResponseData

/** Sends a request, and resolves when its response begins. The caller must read or dump the body. */
export type HttpClient = (url: string, request: NodeRequest) => Promise<NodeResponse>

type Undici = typeof import('undici')
type Send = (this: Dispatcher, options: Dispatcher.RequestOptions) => Promise<NodeResponse>
/** undici's connector. Its declaration omits that it returns the socket. */
type Connector = (...parameters: Parameters<buildConnector.connector>) => Socket

/** Names the connection in `ringhold clients`. Some firewalls also refuse a request without a User-Agent header. */
const userAgent = 'ringhold-cli'
const redirectStatuses = [301, 302, 303, 307, 308]
const preloadFlag = /(^|[\s"])(-r|--require|--import|--(experimental[-_])?loader)\b/

let tlsNow: () => TlsOptions | undefined = () => undefined
let client: Promise<HttpClient> | undefined

/** Sets the source of the client's TLS options. It is called on the first request, and for each new TLS connection. */
export function useTls(options: () => TlsOptions | undefined): void {
  tlsNow = options
  client = undefined
}

/** Returns the TLS options set by `useTls`. */
export function currentTls(): TlsOptions | undefined {
  return tlsNow()
}

/** Returns the client, which is loaded on first use because many commands need only the SDK. */
export async function httpClient(): Promise<HttpClient> {
  client ??= loadClient(tlsNow())
  return client
}

/** Returns whether a URL leads to this machine's loopback interface, as 0.0.0.0 and [::] also do. */
export function isLoopback({ hostname }: URL): boolean {
  return /^(127(\.\d+){3}|0\.0\.0\.0|\[::(1|ffff:7f\w\w:\w+)?\]|(.+\.)?localhost\.?)$/.test(hostname)
}

async function loadClient(tls: TlsOptions | undefined): Promise<HttpClient> {
  // @ts-expect-error: undici declares types only for its entry point.
  const DirectAgent = await partOf(import('undici/lib/dispatcher/agent.js'), ({ Agent }) => Agent)
  // @ts-expect-error: the same.
  const send = await partOf<Send>(import('undici/lib/api/api-request.js'), ({ Agent }) => Agent.prototype.request)
  // @ts-expect-error: the same.
  const connectorOf = await partOf(import('undici/lib/core/connect.js'), (undici) => undici.buildConnector)
  const connector: Connector = (target, callback) => {
    const current = target.protocol === 'https:' ? (tlsNow() ?? tls) : undefined
    return (connectorOf({ ...current, timeout: 0, allowH2: false }) as Connector)(target, (...result) =>
      result[0] ? callback(withCaProblem(result[0], current), null) : callback(...result),
    )
  }
  const waiting = new WaitingRequests()
  const direct = new DirectAgent({
    connect: (target, callback) => waiting.connect(connector, target, callback),
    headersTimeout: 0,
    // `WaitingRequests` assumes one request per connection.
    allowH2: false,
  })
  return async (address, request) => {
    const url = new URL(address)
    const proxy = tls !== undefined || isLoopback(url) ? undefined : await proxyFor(request.signal)
    const headers = { 'user-agent': userAgent, ...request.headers }
    const options = { method: 'GET', ...request, headers, origin: url.origin, path: url.pathname + url.search }
    request.signal.throwIfAborted()
    const begin = () => untilAborted(send.call(proxy ?? direct, options), request.signal)
    const response = await waiting.add(url.host, begin).catch(throwWithCode)
    if (!redirectStatuses.includes(response.statusCode)) return response
    await response.body.dump()
    throw new RingholdError('RINGHOLD_BAD_REPLY', {
      detail: `the server responded with a redirect (status ${response.statusCode}); use the address of a node`,
    })
  }
}

/**
 * The requests that wait for a response. undici keeps opening the connection of an aborted request, which would keep
 * the process alive. It does not say which request a connection is for, so a connection is given up when all requests
 * that it can be for have ended.
 */
class WaitingRequests {
  readonly #requests = new Set<{ readonly host: string; readonly ended: Promise<void> }>()

  async add(host: string, begin: () => Promise<NodeResponse>): Promise<NodeResponse> {
    const { promise: ended, resolve: end } = Promise.withResolvers<void>()
    const request = { host, ended }
    this.#requests.add(request)
    try {
      return await begin()
    } finally {
      this.#requests.delete(request)
      end()
    }
  }

  connect(connector: Connector, target: buildConnector.Options, callback: buildConnector.Callback): void {
    let isOpening = true
    const socket = connector(target, (...result) => {
      isOpening = false
      callback(...result)
    })
    const ends = [...this.#requests].filter(({ host }) => host === target.host).map(({ ended }) => ended)
    void Promise.all(ends).then(() => isOpening && socket.destroy(new Error('the request was aborted')))
  }
}

/** Returns the dispatcher for one request to another machine, or undefined if a direct connection does the same. */
async function proxyFor(signal: AbortSignal): Promise<Dispatcher | undefined> {
  // @ts-expect-error: undici declares types only for its entry point.
  const global = (await partOf(import('undici/lib/global.js'), (undici) => undici)).getGlobalDispatcher()
  // An agent hides its options, so one that the user has installed looks like a default one.
  if (preloadFlag.test([...process.execArgv, process.env.NODE_OPTIONS].join(' '))) return global
  // The class may come from the copy of undici in Node.js, so `instanceof` cannot tell. A bundler may number it.
  const { name } = global.constructor
  if (/^Agent\d*$/.test(name)) return undefined
  if (name !== 'EnvHttpProxyAgent') return global
  // The global instance has its own timeouts, and its sockets ignore the request's signal.
  const connect = { signal, timeout: 0 }
  const options = { connect, proxyTls: connect, requestTls: connect, pipelining: 0, headersTimeout: 0, allowH2: false }
  return new (global.constructor as new (options: object) => Dispatcher)(options)
}

/**
 * Returns the export of one private file of undici, whose entry point takes several times as long to load. If a later
 * version has moved the file, `select` takes the same part from the entry point.
 */
async function partOf<T>(file: Promise<{ default: NoInfer<T> }>, select: (undici: Undici) => T): Promise<T> {
  try {
    return (await file).default
  } catch {
    // A computed path keeps the entry point out of the bundle.
    return select(await import(import.meta.resolve('undici')))
  }
}

/** Rejects as soon as the signal aborts. undici itself would first wait for a connection that is still being opened. */
function untilAborted(response: Promise<NodeResponse>, signal: AbortSignal): Promise<NodeResponse> {
  return new Promise((resolve, reject) => {
    const listener = addAbortListener(signal, () => reject(signal.reason))
    response.finally(() => listener[Symbol.dispose]()).then(resolve, reject)
  })
}

/** Gives undici's parser error the code that it lacks, because the advice about a wrong port depends on that code. */
function throwWithCode(error: NodeJS.ErrnoException): never {
  if (error.name === 'HTTPParserError') error.code ??= 'HPE_INVALID_RESPONSE'
  throw error
}
