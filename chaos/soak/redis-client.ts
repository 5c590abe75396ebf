/**
 * A Redis client behind a load balancer. It pipelines concurrent calls on one connection, and never resends a command.
 * When its node stops, the calls in flight have an unknown outcome, and the next call connects to another node.
 */
import { setTimeout as pause } from 'node:timers/promises'
import { type Command, Connection, ConnectionClosed, type Reply } from '#support/resp-connection.ts'
import { UnknownOutcome } from './findings.ts'

/** The node to which a load balancer has sent a new connection. */
export interface RedisNode {
  readonly port: number
  /** Returns whether the node has been told to stop since then. Only that excuses a lost connection. */
  isStopped(): boolean
}

export interface RedisClientOptions {
  readonly nextNode: () => RedisNode | Promise<RedisNode>
  readonly cache: string
  readonly timeoutMs: number
}

/** Sends commands in one write, and resolves with their replies. */
export type Send = (commands: readonly Command[]) => Promise<Reply[]>

interface Link {
  readonly node: RedisNode
  readonly connection: Connection
}

/**
 * A connection is replaced after this time, as in a connection pool, so that restarted nodes get clients again. A
 * connection to a stopping node stays until the node closes it.
 */
const lifetimeMs = 2_000

export class RedisClient {
  readonly #options: RedisClientOptions
  #shared: { readonly link: Promise<Link>; readonly openedMs: number; node?: RedisNode; calls: number } | undefined

  constructor(options: RedisClientOptions) {
    this.#options = options
  }

  readonly send: Send = async (commands) => {
    if (this.#shared?.node?.isStopped() === false && performance.now() - this.#shared.openedMs > lifetimeMs)
      this.close()
    this.#shared ??= { link: this.#open(), openedMs: performance.now(), calls: 0 }
    const shared = this.#shared
    shared.calls++
    try {
      const link = await shared.link
      shared.node = link.node
      return await this.#exchange(link, commands)
    } catch (error) {
      if (this.#shared === shared) this.#shared = undefined
      throw error
    } finally {
      if (--shared.calls === 0 && this.#shared !== shared) closeWhenOpen(shared.link)
    }
  }

  /** Sends the first `share` of the commands' bytes on a new connection, and disconnects without reading. */
  async sendAndDisconnect(commands: readonly Command[], share: number): Promise<never> {
    const { connection } = await this.#open()
    const timer = setTimeout(() => connection.close(), this.#options.timeoutMs)
    await connection.abandon(commands, share)
    clearTimeout(timer)
    throw new UnknownOutcome('the client has disconnected')
  }

  /** Sends commands on a new connection, and reads nothing for `stallMs`. The node may close such a connection. */
  async sendAndStall(commands: readonly Command[], stallMs: number): Promise<Reply[]> {
    const { connection } = await this.#open()
    connection.pause()
    const replies = connection.pipeline(commands)
    replies.catch(() => {})
    await pause(stallMs)
    connection.resume()
    try {
      return await this.#inTime(replies)
    } catch (error) {
      throw error instanceof ConnectionClosed ? new UnknownOutcome('the client did not read', { cause: error }) : error
    } finally {
      connection.close()
    }
  }

  /** Closes the shared connection once its calls have ended. A later call opens a new one. */
  close(): void {
    if (this.#shared?.calls === 0) closeWhenOpen(this.#shared.link)
    this.#shared = undefined
  }

  async #open(): Promise<Link> {
    const node = await this.#options.nextNode()
    const connection = await Connection.open(node.port).catch((cause) => {
      throw node.isStopped() ? new UnknownOutcome('the node has stopped', { cause }) : cause
    })
    try {
      const [reply] = await this.#exchange({ node, connection }, [['SELECT', this.#options.cache]])
      if (reply !== '+OK') throw new Error(`SELECT replied ${JSON.stringify(reply)}`)
    } catch (error) {
      connection.close()
      throw error
    }
    return { node, connection }
  }

  async #exchange({ node, connection }: Link, commands: readonly Command[]): Promise<Reply[]> {
    try {
      return await this.#inTime(connection.pipeline(commands))
    } catch (cause) {
      throw cause instanceof ConnectionClosed && node.isStopped()
        ? new UnknownOutcome('the node has stopped', { cause })
        : cause
    }
  }

  #inTime(replies: Promise<Reply[]>): Promise<Reply[]> {
    const { timeoutMs } = this.#options
    return new Promise((resolve, reject) => {
      const timer = setTimeout(() => reject(new Error(`no reply within ${timeoutMs} ms`)), timeoutMs)
      replies.then(resolve, reject).finally(() => clearTimeout(timer))
    })
  }
}

function closeWhenOpen(link: Promise<Link>): void {
  link.then(({ connection }) => connection.close()).catch(() => {})
}
