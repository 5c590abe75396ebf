/** The open connections of a node's clients, on all interfaces. A command costs one increment. */
import type { ClientIdentity, Sender } from './slow-log.ts'

export const clientInterfaces = ['sdk', 'http', 'redis'] as const
export type ClientInterface = (typeof clientInterfaces)[number]

/** How often `ClientList.tick` must be called. This is the resolution of the idle time. */
export const clientTickMs = 1_000
/** The rate of commands is the average over one to two windows of this length. */
const rateWindowMs = 5_000

/** The parts of a socket that the list reads. */
export interface ClientSocket {
  readonly remoteAddress?: string | undefined
  readonly remotePort?: number | undefined
  readonly localAddress?: string | undefined
  readonly localPort?: number | undefined
  readonly writableLength: number
  readonly destroyed: boolean
  once(event: 'close', listener: () => void): unknown
}

/** The state that only a Redis connection has. */
export interface RedisState {
  readonly database: { readonly cache: string; readonly alwaysGroups: boolean }
  readonly protocol: number
  /** The number of commands that are queued since `MULTI`, or -1 outside of it. */
  readonly queuedCommands: number
  readonly libraryName: string
  readonly libraryVersion: string
  readonly subscriptions: { countOf(kind: 'channel' | 'pattern' | 'shard'): number }
}

export class ClientRecord implements ClientIdentity, Sender {
  readonly client: ClientIdentity = this
  readonly id: number
  readonly address: string
  readonly openedAt: number
  interface: ClientInterface
  name: string | undefined = undefined
  accessToken: string | undefined = undefined
  commands = 0
  /** The name of the latest Redis command. It comes from the command table, never from the client's bytes. */
  lastCommand: string | undefined = undefined
  redis: RedisState | undefined = undefined
  /** The number of channels and patterns that the connection has subscribed to. Its interface updates it. */
  subscriptions = 0
  /** The queue of a subscriber's messages that have not yet been written to its socket. */
  outbox: { readonly unsentBytes: number } | undefined = undefined
  readonly #socket: ClientSocket
  #activeAt: number
  #commandsAtTick = 0
  /** The count at the start of the previous window and of the current one. */
  #previous: { readonly at: number; readonly commands: number }
  #current: { readonly at: number; readonly commands: number }

  constructor(id: number, kind: ClientInterface, socket: ClientSocket, now: number) {
    this.id = id
    this.interface = kind
    this.#socket = socket
    // Read the address now, because a closed socket has none, and a slow command can outlive its connection.
    this.address = addressOf(socket.remoteAddress, socket.remotePort)
    this.openedAt = now
    this.#activeAt = now
    this.#current = { at: now, commands: 0 }
    this.#previous = this.#current
  }

  get localAddress(): string {
    return addressOf(this.#socket.localAddress, this.#socket.localPort)
  }

  /** The bytes of replies and messages that the node holds because the client has not read them. */
  get unreadBytes(): number {
    return Math.max(this.#socket.writableLength, this.outbox?.unsentBytes ?? 0)
  }

  commandsPerSecond(now: number): number {
    const { at, commands } = this.#previous
    return Math.round((10_000 * (this.commands - commands)) / Math.max(1_000, now - at)) / 10
  }

  idleMs(now: number): number {
    return this.commands === this.#commandsAtTick ? now - this.#activeAt : 0
  }

  tick(now: number): void {
    if (this.commands !== this.#commandsAtTick) this.#activeAt = now
    this.#commandsAtTick = this.commands
    if (now - this.#current.at < rateWindowMs) return
    this.#previous = this.#current
    this.#current = { at: now, commands: this.commands }
  }
}

export class ClientList {
  /** Returns the monotonic time in milliseconds. */
  readonly now: () => number
  readonly #open = new Map<ClientSocket, ClientRecord>()
  #lastId = 0

  constructor(now: () => number) {
    this.now = now
  }

  /** The id of the newest connection. */
  get lastId(): number {
    return this.#lastId
  }

  /** Iterates over the open connections, oldest first. */
  values(): IterableIterator<ClientRecord> {
    return this.#open.values()
  }

  /** Returns the record of a socket. The first call lists the socket until it closes. */
  of(socket: ClientSocket, kind: ClientInterface): ClientRecord {
    return this.#open.get(socket) ?? this.#add(socket, kind)
  }

  tick(): void {
    const now = this.now()
    for (const record of this.#open.values()) record.tick(now)
  }

  #add(socket: ClientSocket, kind: ClientInterface): ClientRecord {
    const record = new ClientRecord(++this.#lastId, kind, socket, this.now())
    if (socket.destroyed) return record
    this.#open.set(socket, record)
    socket.once('close', () => this.#open.delete(socket))
    return record
  }
}

function addressOf(ip = '', port = 0): string {
  const host = ip.replace(/^::ffff:(?=\d+\.)/, '')
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`
}
