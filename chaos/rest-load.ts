/**
 * Load by plain HTTP through any node, four reads to one write, as an application with a keep-alive agent makes it: a request
 * takes an idle connection or opens one, and hangs up when its time is over. On bare sockets, since it has to be several
 * times as fast as the nodes beside it.
 */
import { connect, type Socket } from 'node:net'
import { setTimeout as pause } from 'node:timers/promises'
import { keyPath } from '@ringhold/sdk/protocol'

/** Tally is what became of requests. 'refused': by a reply. 'unanswered': in time. 'unsent': all connections were busy. */
export type Tally = Record<'served' | 'refused' | 'unanswered' | 'unsent', number>

interface Line {
  readonly socket: Socket
  received: string
  end: (ending: keyof Tally) => void
}

interface Pool {
  readonly url: URL
  readonly all: Set<Line>
  readonly idle: Line[]
}

const timeoutMs = 2_000
/** To each node. */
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

  /** saturate keeps so many requests under way. */
  async saturate(underWay: number, seconds: number): Promise<Tally> {
    const tally = newTally()
    const endMs = performance.now() + seconds * 1_000
    const work = async () => {
      while (performance.now() < endMs) await this.#ask(tally)
    }
    await Promise.all(Array.from({ length: underWay }, work))
    return tally
  }

  /** offer begins requests at a rate, whatever became of earlier ones. It resolves when the last is begun; the tally is whole when that has ended. */
  async offer(perSecond: number, seconds: number): Promise<{ readonly tally: Promise<Tally> }> {
    const tally = newTally()
    const [begunMs, all] = [performance.now(), Math.ceil(perSecond * seconds)]
    const asked: Promise<unknown>[] = []
    for (let count = 0; count < all; ) {
      await pause(tickMs)
      const due = Math.min(all, Math.floor(((performance.now() - begunMs) * perSecond) / 1_000))
      asked.push(Promise.all(Array.from({ length: due - count }, () => this.#ask(tally))))
      count = due
    }
    return { tally: Promise.all(asked).then(() => tally) }
  }

  close(): void {
    for (const { all } of this.#pools) for (const { socket } of all) socket.destroy()
  }

  async #ask(tally: Tally): Promise<void> {
    const pool = oneOf(this.#pools)
    const line = pool.idle.pop() ?? (pool.all.size < connectionsMax ? open(pool) : undefined)
    if (line === undefined) return void tally.unsent++
    const head = `${oneOf(this.#paths)} HTTP/1.1\r\nHost: ${pool.url.host}\r\n`
    const body = `Content-Type: text/plain\r\nContent-Length: ${value.length}\r\n\r\n${value}`
    line.socket.write(Math.random() < 0.8 ? `GET ${head}\r\n` : `PUT ${head}${body}`)
    const timer = setTimeout(() => line.socket.destroy(), timeoutMs)
    const ending = await new Promise<keyof Tally>((resolve) => {
      line.end = resolve
    })
    clearTimeout(timer)
    tally[ending]++
  }
}

function open({ url, all, idle }: Pool): Line {
  const socket = connect({ host: url.hostname, port: Number(url.port), noDelay: true }).setEncoding('latin1')
  const line: Line = { socket, received: '', end: () => {} }
  all.add(line)
  socket.on('data', (text: string) => {
    line.received += text
    const headEnd = line.received.indexOf('\r\n\r\n')
    const bodyBytes = Number(/content-length: (\d+)/i.exec(line.received)?.[1] ?? 0)
    if (headEnd < 0 || line.received.length < headEnd + 4 + bodyBytes) return
    line.end(line.received.startsWith('HTTP/1.1 2') ? 'served' : 'refused')
    line.received = ''
    idle.push(line)
  })
  // What is wrong with a socket shows in its close, which always follows.
  socket.on('error', () => {})
  socket.on('close', () => {
    all.delete(line)
    if (idle.includes(line)) idle.splice(idle.indexOf(line), 1)
    line.end('unanswered')
  })
  return line
}

function newTally(): Tally {
  return { served: 0, refused: 0, unanswered: 0, unsent: 0 }
}

function oneOf<T>(items: readonly T[]): T {
  return items[Math.floor(Math.random() * items.length)] as T
}
