/**
 * Sends the requests of a load over HTTP, to random nodes. Like a keep-alive agent, it reuses an idle
 * connection or opens a new one, and closes the connection on timeout. It uses raw sockets because it must be several
 * times faster than the nodes that share its machine.
 */
import { connect, type Socket } from 'node:net'
import { keyPath } from '@ringhold/sdk/internal/protocol'
import { type RequestOutcome, type RequestSender, value } from './request-load.ts'
import type { Random } from './soak/random.ts'

interface Connection {
  readonly socket: Socket
  received: string
  end: (outcome: RequestOutcome) => void
}

interface Pool {
  readonly url: URL
  readonly all: Set<Connection>
  readonly idle: Connection[]
}

const timeoutMs = 2_000

export class HttpSender implements RequestSender {
  readonly #pools: readonly Pool[]
  readonly #paths: readonly string[]
  readonly #connectionsMax: number

  /** `connectionsMax` is the size of the pool for each node. */
  constructor(urls: readonly string[], keys: readonly string[], connectionsMax: number) {
    this.#connectionsMax = connectionsMax
    this.#pools = urls.map((url) => ({ url: new URL(url), all: new Set(), idle: [] }))
    this.#paths = keys.map((key) => keyPath('default', key))
  }

  async close(): Promise<void> {
    for (const { all } of this.#pools) for (const { socket } of all) socket.destroy()
  }

  async send(action: 'read' | 'write', random: Random): Promise<RequestOutcome> {
    const pool = random.pick(this.#pools)
    const connection = pool.idle.pop() ?? (pool.all.size < this.#connectionsMax ? open(pool) : undefined)
    if (connection === undefined) return 'unsent'
    const head = `${random.pick(this.#paths)} HTTP/1.1\r\nHost: ${pool.url.host}\r\n`
    const body = `Content-Type: text/plain\r\nContent-Length: ${value.length}\r\n\r\n${value}`
    connection.socket.write(action === 'read' ? `GET ${head}\r\n` : `PUT ${head}${body}`)
    const timer = setTimeout(() => connection.socket.destroy(), timeoutMs)
    const outcome = await new Promise<RequestOutcome>((resolve) => {
      connection.end = resolve
    })
    clearTimeout(timer)
    return outcome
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
