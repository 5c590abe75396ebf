/**
 * HTTP load generator that sends four reads per write to random nodes. Like a keep-alive agent, it reuses an idle
 * connection or opens a new one, and closes the connection on timeout. It uses raw sockets because it must be several
 * times faster than the nodes that share its machine.
 */
import { connect, type Socket } from 'node:net'
import { setTimeout as pause } from 'node:timers/promises'
import { keyPath } from '@ringhold/sdk/protocol'

/**
 * Request counts by outcome. 'refused' requests got a non-2xx response, 'unanswered' ones timed out or lost their
 * connection, and 'unsent' ones found all connections busy.
 */
export type RequestCounts = Record<'served' | 'refused' | 'unanswered' | 'unsent', number>

/** The result of an open-loop run. `medianMs` is the median latency of the served requests. */
export type OfferResult = RequestCounts & { readonly medianMs: number }

interface Connection {
  readonly socket: Socket
  received: string
  end: (outcome: keyof RequestCounts) => void
}

interface Pool {
  readonly url: URL
  readonly all: Set<Connection>
  readonly idle: Connection[]
}

const timeoutMs = 2_000
/** Maximum number of connections per node. */
const connectionsMax = 1_000
const tickMs = 5
const value = 'x'.repeat(100)

export class RestLoad {
  readonly #pools: readonly Pool[]
  readonly #paths: readonly string[]

  constructor(urls: readonly string[], keys: readonly string[]) {
    this.#pools = urls.map((url) => ({ url: new URL(url), all: new Set(), idle: [] }))
    this.#paths = keys.map((key) => keyPath('default', key))
  }

  /** Keeps a fixed number of requests in flight for the given time (closed loop). */
  async saturate(concurrency: number, seconds: number): Promise<RequestCounts> {
    const tally = newCounts()
    const endMs = performance.now() + seconds * 1_000
    const work = async () => {
      while (performance.now() < endMs) await this.#request(tally)
    }
    await Promise.all(Array.from({ length: concurrency }, work))
    return tally
  }

  /**
   * Starts requests at a fixed rate (open loop). Resolves once the last request has started. The promise in the result
   * resolves once all requests have completed.
   */
  async offer(perSecond: number, seconds: number): Promise<{ readonly tally: Promise<OfferResult> }> {
    const tally = newCounts()
    const latenciesMs: number[] = []
    const [begunMs, all] = [performance.now(), Math.ceil(perSecond * seconds)]
    const asked: Promise<unknown>[] = []
    for (let count = 0; count < all; ) {
      await pause(tickMs)
      const due = Math.min(all, Math.floor(((performance.now() - begunMs) * perSecond) / 1_000))
      asked.push(Promise.all(Array.from({ length: due - count }, () => this.#request(tally, latenciesMs))))
      count = due
    }
    const medianMs = () => Math.round(Float64Array.from(latenciesMs).sort()[latenciesMs.length >> 1] ?? timeoutMs)
    return { tally: Promise.all(asked).then(() => ({ ...tally, medianMs: medianMs() })) }
  }

  close(): void {
    for (const { all } of this.#pools) for (const { socket } of all) socket.destroy()
  }

  async #request(tally: RequestCounts, latenciesMs?: number[]): Promise<void> {
    const pool = oneOf(this.#pools)
    const connection = pool.idle.pop() ?? (pool.all.size < connectionsMax ? open(pool) : undefined)
    if (connection === undefined) return void tally.unsent++
    const head = `${oneOf(this.#paths)} HTTP/1.1\r\nHost: ${pool.url.host}\r\n`
    const body = `Content-Type: text/plain\r\nContent-Length: ${value.length}\r\n\r\n${value}`
    connection.socket.write(Math.random() < 0.8 ? `GET ${head}\r\n` : `PUT ${head}${body}`)
    const sentAt = performance.now()
    const timer = setTimeout(() => connection.socket.destroy(), timeoutMs)
    const outcome = await new Promise<keyof RequestCounts>((resolve) => {
      connection.end = resolve
    })
    clearTimeout(timer)
    tally[outcome]++
    if (outcome === 'served') latenciesMs?.push(performance.now() - sentAt)
  }
}

function open({ url, all, idle }: Pool): Connection {
  const socket = connect({ host: url.hostname, port: Number(url.port), noDelay: true }).setEncoding('latin1')
  const connection: Connection = { socket, received: '', end: () => {} }
  all.add(connection)
  socket.on('data', (text: string) => {
    connection.received += text
    const headEnd = connection.received.indexOf('\r\n\r\n')
    const bodyBytes = Number(/content-length: (\d+)/i.exec(connection.received)?.[1] ?? 0)
    if (headEnd < 0 || connection.received.length < headEnd + 4 + bodyBytes) return
    connection.end(connection.received.startsWith('HTTP/1.1 2') ? 'served' : 'refused')
    connection.received = ''
    idle.push(connection)
  })
  // Socket errors are handled in the 'close' event, which always follows.
  socket.on('error', () => {})
  socket.on('close', () => {
    all.delete(connection)
    if (idle.includes(connection)) idle.splice(idle.indexOf(connection), 1)
    connection.end('unanswered')
  })
  return connection
}

function newCounts(): RequestCounts {
  return { served: 0, refused: 0, unanswered: 0, unsent: 0 }
}

function oneOf<T>(items: readonly T[]): T {
  return items[Math.floor(Math.random() * items.length)] as T
}
