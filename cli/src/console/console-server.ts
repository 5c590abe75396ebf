/**
 * The web console's HTTP server.
 *
 *      GET /, /style.css, …        static files of the page                    page-files.ts
 *      GET /feed                   fleet status as server-sent events          fleet-feed.ts
 *      /v1/caches…, /v1/events     proxied to a node                           proxy.ts
 *      POST /supervisor            forwarded to the supervisor (local fleets only)
 *      POST /token                 sets the access token that the console sends to the nodes
 */
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import { batchBytesMax, problemOf, RingholdError } from '@ringhold/sdk/protocol'
import { errorCodeOf } from '../exit-code.ts'
import { type FeedOptions, FleetFeed } from './fleet-feed.ts'
import { pageFile } from './page-files.ts'
import { isProxied, isReadOnly, proxyEvents, proxyRequest } from './proxy.ts'
import { RequestGuard } from './request-guard.ts'

/** The console's default port. If it is in use, the following ports are tried. */
export const firstPort = 7070

const loopback = '127.0.0.1'
const connectionsMax = 256
/** Maximum number of open event streams to browsers. It matches a node's limit of 64 event subscribers. */
const streamsMax = 64
/** Maximum number of consecutive ports to try. */
const triesMax = 100

export interface ConsoleOptions extends FeedOptions {
  /**
   * The address to listen on (default: 127.0.0.1). With any address, browsers must still connect through 127.0.0.1 or
   * localhost.
   */
  readonly host?: string | undefined
  readonly port: number
  /** Ports to skip because they are reserved for nodes that have not started yet. */
  readonly reserved?: readonly number[]
  /** Forwards a request to the local fleet's supervisor. Undefined if the fleet is not local. */
  readonly askSupervisor?: ((request: unknown) => Promise<unknown>) | undefined
}

export class ConsoleServer {
  readonly #options: ConsoleOptions
  readonly #guard = new RequestGuard()
  readonly #feed: FleetFeed
  readonly #server: Server
  readonly #streams = new Set<ServerResponse>()
  #port = 0

  private constructor(options: ConsoleOptions) {
    this.#options = options
    this.#feed = new FleetFeed(options)
    this.#server = createServer((request, response) => void this.#answer(request, response))
    this.#server.maxConnections = connectionsMax
  }

  /**
   * Starts the console on the given port, or on the next free one. Rejects with RINGHOLD_PORT_IN_USE if none is free,
   * and with RINGHOLD_BAD_OPTION if the host is not an address of this machine.
   */
  static async open(options: ConsoleOptions): Promise<ConsoleServer> {
    const console = new ConsoleServer(options)
    let port = options.port
    try {
      for (let tries = 0; tries < triesMax; port++) {
        if (options.reserved?.includes(port)) continue
        if (port > 65_535) break
        if (await console.#listen(port)) return console
        tries++
      }
      throw new RingholdError('RINGHOLD_PORT_IN_USE', {
        detail: `no free port for the console at or above ${options.port}`,
      })
    } catch (error) {
      console.close()
      throw error
    }
  }

  /** The console's URL without the console key, which gives read-only access. */
  get url(): string {
    return `http://${loopback}:${this.#port}`
  }

  /**
   * The console's URL with the key that allows changes. The key is in the URL fragment, which browsers do not send to
   * servers.
   */
  get urlWithKey(): string {
    return `${this.url}/#key=${this.#guard.key}`
  }

  close(): void {
    this.#feed.close()
    this.#server.close()
    this.#server.closeAllConnections()
  }

  #listen(port: number): Promise<boolean> {
    const { host = loopback } = this.#options
    return new Promise((resolve, reject) => {
      const fail = ({ code = '' }: NodeJS.ErrnoException) => {
        if (['EADDRINUSE', 'EACCES'].includes(code)) return resolve(false)
        const detail = `the console cannot listen on ${host} (${code}); use an address of this machine`
        reject(new RingholdError('RINGHOLD_BAD_OPTION', { detail }))
      }
      this.#server.once('error', fail)
      this.#server.listen({ port, host, exclusive: true }, () => {
        this.#server.off('error', fail)
        this.#port = port
        resolve(true)
      })
    })
  }

  async #answer(request: IncomingMessage, response: ServerResponse): Promise<void> {
    let reply: Reply
    try {
      const path = (request.url as string).split('?', 1)[0] as string
      if (request.method === 'GET' && (path === '/feed' || path === '/v1/events')) {
        this.#guard.check(request, false)
        if (this.#streams.size >= streamsMax) throw new RingholdError('RINGHOLD_OVERLOADED', { retryAfterMs: 10_000 })
        this.#keep(response)
        return path === '/feed' ? this.#feedTo(response) : await proxyEvents(request, response, this.#feed)
      }
      reply = await this.#replyTo(request, path)
    } catch (error) {
      reply = problemReply(error)
    }
    response.writeHead(reply.status ?? 200, { ...fixedHeaders, ...reply.headers })
    response.end(reply.body)
  }

  async #replyTo(request: IncomingMessage, path: string): Promise<Reply> {
    const { method = 'GET', url = '/' } = request
    const body = await bodyOf(request)
    const question = { method, path: url, body, token: this.#feed.token }
    // Changes always require the console key, the secret in the console's startup URL. If the console holds an access
    // token for the nodes, reads of cache data require the console key too.
    const isOpen = isProxied(path) ? isReadOnly(question) && question.token === undefined : method === 'GET'
    this.#guard.check(request, !isOpen)
    if (isProxied(path)) {
      const answer = await proxyRequest(question, this.#feed.urls)
      return { status: answer.status, headers: jsonType, body: Buffer.from(await answer.arrayBuffer()) }
    }
    if (method === 'POST' && path === '/token') {
      const { token } = objectOf(body) as { token?: unknown }
      this.#feed.token = typeof token === 'string' && token !== '' ? token : undefined
      return { status: 204, headers: {}, body: '' }
    }
    const { askSupervisor } = this.#options
    if (method === 'POST' && path === '/supervisor' && askSupervisor) {
      return { headers: jsonType, body: JSON.stringify(await askSupervisor(objectOf(body))) }
    }
    const file = method === 'GET' ? await pageFile(path) : undefined
    if (file) return file
    throw new RingholdError('RINGHOLD_ROUTE_NOT_FOUND', { detail: `the console has no route for ${path}` })
  }

  #keep(response: ServerResponse): void {
    this.#streams.add(response)
    response.on('error', () => response.destroy())
    response.on('close', () => this.#streams.delete(response))
  }

  /**
   * Streams the feed to a browser. Events are dropped for a slow reader, because the next snapshot contains the full
   * state.
   */
  #feedTo(response: ServerResponse): void {
    response.writeHead(200, { ...fixedHeaders, 'content-type': 'text/event-stream' })
    const isLocal = this.#options.askSupervisor !== undefined
    response.write(eventText('console', { isLocal }))
    const end = this.#feed.subscribe(({ type, data }) => {
      if (!response.writableNeedDrain || type === 'history') response.write(eventText(type, data))
    })
    response.on('close', end)
  }
}

interface Reply {
  readonly status?: number
  readonly headers: Readonly<Record<string, string>>
  readonly body: string | Buffer
}

const fixedHeaders = {
  'cache-control': 'no-store',
  'x-content-type-options': 'nosniff',
  'referrer-policy': 'no-referrer',
  'cross-origin-resource-policy': 'same-origin',
}
const jsonType = { 'content-type': 'application/json' }

function problemReply(raised: unknown): Reply {
  const error = errorCodeOf(raised)
    ? (raised as RingholdError)
    : new RingholdError('RINGHOLD_INTERNAL', { cause: raised })
  return {
    status: error.status,
    headers: { 'content-type': 'application/problem+json' },
    body: JSON.stringify(problemOf(error)),
  }
}

function eventText(type: string, data: unknown): string {
  return `event: ${type}\ndata: ${JSON.stringify(data)}\n\n`
}

async function bodyOf(request: IncomingMessage): Promise<Buffer> {
  const chunks: Buffer[] = []
  let bytes = 0
  for await (const chunk of request as AsyncIterable<Buffer>) {
    bytes += chunk.length
    if (bytes > batchBytesMax) throw new RingholdError('RINGHOLD_VALUE_TOO_LARGE')
    chunks.push(chunk)
  }
  return Buffer.concat(chunks)
}

function objectOf(body: Buffer): object {
  try {
    const value: unknown = JSON.parse(body.toString())
    if (typeof value === 'object' && value !== null) return value
  } catch {}
  throw new RingholdError('RINGHOLD_BAD_REQUEST', { detail: 'the request body must be a JSON object' })
}
