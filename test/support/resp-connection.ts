/**
 * A minimal RESP2 and RESP3 client. Unlike a client library, it sends exactly the given commands and keeps the wire type
 * of each reply, so that `+OK` differs from `$2 OK`, and `$-1` from `_`.
 */
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { type ConnectionOptions, connect as connectTls } from 'node:tls'

/** A command's name and arguments. Each character stands for one byte (Latin-1). */
export type Command = readonly string[]

/**
 * A scalar is its type byte followed by its content, such as `+OK`, `:1`, `$value` or `-ERR syntax error`. The nulls of
 * RESP2 are `null$` and `null*`.
 */
export type Reply = string | { readonly type: string; readonly items: readonly Reply[] }

interface Waiter {
  resolve(reply: Reply): void
  reject(error: Error): void
}

interface Progress {
  readonly items: Reply[]
  end: number
}

/** The connection closed before the reply arrived, so the command may or may not have been executed. */
export class ConnectionClosed extends Error {}

export class Connection {
  readonly #socket: Socket
  /** The commands without a reply, oldest first. `shift` would be slow on an array with very many. */
  readonly #waiters = new Map<number, Waiter>()
  #sent = 0
  #input = ''
  /** The length that the input must reach before the next reply can be complete. */
  #neededLength = 0
  /** The items of the next reply that have been parsed, so that a long array is parsed only once. */
  #progress: Progress = { items: [], end: 0 }

  private constructor(socket: Socket) {
    this.#socket = socket
    let cause: unknown
    socket.setEncoding('latin1').on('data', (chunk: string) => this.#receive(chunk))
    socket.on('error', (error) => {
      cause = error
    })
    socket.on('close', () => {
      for (const { reject } of this.#waiters.values())
        reject(new ConnectionClosed('the connection was closed', { cause }))
    })
  }

  static async open(port: number): Promise<Connection> {
    const socket = connect({ port, host: '127.0.0.1', noDelay: true })
    await once(socket, 'connect')
    return new Connection(socket)
  }

  static async openTls(port: number, options: ConnectionOptions): Promise<Connection> {
    const socket = connectTls({ port, host: '127.0.0.1', ...options })
    await once(socket, 'secureConnect')
    return new Connection(socket.setNoDelay())
  }

  /** Sends one command, and resolves with its reply. */
  async send(...command: Command): Promise<Reply> {
    return (await this.pipeline([command]))[0] as Reply
  }

  /** Sends all commands in one write, and resolves with their replies. */
  pipeline(commands: readonly Command[]): Promise<Reply[]> {
    if (this.#socket.destroyed) return Promise.reject(new ConnectionClosed('the connection is closed'))
    this.#socket.write(encode(commands), 'latin1')
    return Promise.all(
      commands.map(() => new Promise<Reply>((resolve, reject) => this.#waiters.set(this.#sent++, { resolve, reject }))),
    )
  }

  /** Sends the first `share` of the commands' bytes, and then closes the connection without reading a reply. */
  async abandon(commands: readonly Command[], share: number): Promise<void> {
    const bytes = encode(commands)
    this.pause()
    await new Promise((resolve) => this.#socket.write(bytes.slice(0, bytes.length * share), 'latin1', resolve))
    this.close()
  }

  /** Stops reading replies until `resume` is called. */
  pause(): void {
    this.#socket.pause()
  }

  resume(): void {
    this.#socket.resume()
  }

  close(): void {
    this.#socket.destroy()
  }

  #receive(chunk: string): void {
    this.#input += chunk
    while (this.#input.length >= this.#neededLength) {
      const parsed = parse(this.#input, 0, this.#progress)
      this.#neededLength = typeof parsed === 'number' ? parsed : 0
      if (typeof parsed === 'number') return
      this.#progress = { items: [], end: 0 }
      const oldest = this.#sent - this.#waiters.size
      const waiter = this.#waiters.get(oldest)
      this.#waiters.delete(oldest)
      if (waiter === undefined) throw new Error(`received a reply without a command: ${JSON.stringify(parsed.reply)}`)
      this.#input = this.#input.slice(parsed.end)
      waiter.resolve(parsed.reply)
    }
  }
}

/** Returns the items of an aggregate reply, or none for a scalar. */
export function itemsOf(reply: Reply | undefined): readonly Reply[] {
  return typeof reply === 'object' ? reply.items : []
}

function encode(commands: readonly Command[]): string {
  return commands.map((words) => `*${words.length}\r\n${words.map(bulkOf).join('')}`).join('')
}

function bulkOf(word: string): string {
  return `$${word.length}\r\n${word}\r\n`
}

/** Parses the reply that begins at `start`. If it is incomplete, returns the least length that the input needs. */
export function parse(
  input: string,
  start: number,
  progress?: Progress,
): { readonly reply: Reply; readonly end: number } | number {
  const lineEnd = input.indexOf('\r\n', start)
  if (lineEnd < 0) return input.length + 1
  const type = input.charAt(start)
  const size = Number(input.slice(start + 1, lineEnd))
  let end = lineEnd + 2
  if (!'$=*~%>'.includes(type)) return { reply: input.slice(start, lineEnd), end }
  if (size === -1) return { reply: `null${type}`, end }
  if ('$='.includes(type))
    return input.length < end + size + 2
      ? end + size + 2
      : { reply: type + input.slice(end, end + size), end: end + size + 2 }
  const items = progress?.items ?? []
  end = progress?.end || end
  while (items.length < (type === '%' ? 2 * size : size)) {
    const item = parse(input, end)
    if (typeof item === 'number') return item
    items.push(item.reply)
    end = item.end
    if (progress !== undefined) progress.end = end
  }
  return { reply: { type, items }, end }
}
