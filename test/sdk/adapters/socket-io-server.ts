/** Stands in for a Socket.IO server with one namespace, so that tests can drive the real adapter without browsers. */
import { randomBytes } from 'node:crypto'
import type { Adapter } from 'socket.io-adapter'
import { createAdapter, type SocketIoOptions } from '#sdk/adapters/socket-io.js'
import type { Ringhold } from '#sdk/index.js'

const everyone = { rooms: new Set<string>(), except: new Set<string>(), flags: {} }

export class SocketIoServer {
  readonly adapter: Adapter
  /** What the server's first socket has received, and the events that other servers have sent to this one. */
  onValue: (value: unknown) => unknown = (value) => this.seen.push(value)
  readonly seen: unknown[] = []
  /** Runs the middleware that the adapter has added to the namespace, as for a socket that connects. */
  admit: () => Promise<void> = async () => undefined
  readonly #sockets = new Map<string, object>()

  constructor(client: Ringhold, options: SocketIoOptions = {}) {
    const namespace = {
      name: '/',
      sockets: this.#sockets,
      server: { opts: {}, encoder: { encode: (packet: unknown) => [packet] } },
      use: (middleware: (socket: object, next: () => void) => void) => {
        this.admit = () => new Promise((resolve) => middleware({}, resolve))
      },
      _onServerSideEmit: ([value, answer]: [unknown, ((answer: unknown) => void)?]) => {
        this.onValue(value)
        answer?.(value)
      },
    }
    this.adapter = createAdapter(client, { onGap: () => this.seen.push('gap'), ...options })(namespace)
    this.#connect(([packet]) => this.onValue(packet?.data[0]))
  }

  /** Adds sockets with handshakes of the size that browsers cause. */
  addSockets(count: number): void {
    for (let left = count; left > 0; left--) this.#connect(() => undefined)
  }

  emit(value: unknown): void {
    this.adapter.broadcast({ type: 2, data: [value] }, everyone)
  }

  async countSockets(timeout?: number): Promise<number> {
    return (await this.adapter.fetchSockets({ ...everyone, flags: { ...(timeout && { timeout }) } })).length
  }

  /** Resolves with the answers of the other servers. */
  ask(value: unknown): Promise<unknown[]> {
    return new Promise((resolve, reject) => {
      const done = (error: Error | null, answers: unknown[]) => (error ? reject(error) : resolve(answers))
      this.adapter.serverSideEmit([value, done])
    })
  }

  #connect(writeToEngine: (packets: { data: unknown[] }[]) => unknown): void {
    const id = randomBytes(15).toString('base64url')
    const headers = { 'user-agent': 'browser '.repeat(80), cookie: randomBytes(100).toString('hex') }
    this.#sockets.set(id, { id, handshake: { headers }, rooms: new Set([id]), data: {}, client: { writeToEngine } })
    this.adapter.addAll(id, new Set([id]))
  }
}
