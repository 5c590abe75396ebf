/**
 * One connection to one Redis server. It never reconnects, because a server that has restarted or failed over may have
 * other keys, and would continue a scan at the wrong place.
 */
import { isAscii } from 'node:buffer'
import { isIP } from 'node:net'
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import type * as RedisClient from '../redis-client.ts'
import { endpointText, type RedisAddress } from './redis-address.ts'

export type RedisLibrary = typeof RedisClient

export interface RedisTimeouts {
  /** How long the server may take to accept the connection, and to answer its first commands. */
  readonly connectMs: number
  /** How long the server may be silent later. */
  readonly silenceMs: number
}

const tickMs = 100
const shortWordBytes = 1_024
const runAgain = 'Check Redis, and run the command again.'

export class RedisConnection {
  /** The server's host and port. */
  readonly name: string
  /** The fields of the reply to `HELLO`, such as `mode` and `role`. Empty if the server does not know that command. */
  readonly facts = new Map<string, string>()
  readonly #library: RedisLibrary
  readonly #address: RedisAddress
  readonly #client
  readonly #watchdog: NodeJS.Timeout
  #timeoutMs: number
  #pending = 0
  /** The time since the last reply while a command is pending. It is counted in ticks, which a pause does not add. */
  #silentMs = 0
  #loss: unknown

  /** Rejects with RINGHOLD_BAD_OPTION for wrong credentials or a wrong database, and else with RINGHOLD_INCOMPLETE. */
  static async open(library: RedisLibrary, address: RedisAddress, timeouts: RedisTimeouts): Promise<RedisConnection> {
    const connection = new RedisConnection(library, address, timeouts.connectMs)
    try {
      await connection.#connect()
      connection.#timeoutMs = timeouts.silenceMs
      return connection
    } catch (error) {
      connection.close()
      throw error
    }
  }

  private constructor(library: RedisLibrary, address: RedisAddress, timeoutMs: number) {
    const { host, port, tls } = address
    this.name = endpointText(address)
    this.#library = library
    this.#address = address
    this.#timeoutMs = timeoutMs
    const socket = { host, port, connectTimeout: timeoutMs, reconnectStrategy: false as const }
    this.#client = library.createClient({
      socket: tls ? { ...socket, tls: true, secureContext: tls, ...(!isIP(host) && { servername: host }) } : socket,
      RESP: 2,
      disableClientInfo: true,
      disableOfflineQueue: true,
      // The watchdog replaces the library's timer for each command.
      commandOptions: { timeout: 0, typeMapping: { [library.RESP_TYPES.BLOB_STRING]: Buffer } },
    })
    this.#client.on('error', (error) => this.#lose(error))
    this.#watchdog = setInterval(() => {
      this.#silentMs = this.#pending === 0 ? 0 : this.#silentMs + tickMs
      if (this.#silentMs > this.#timeoutMs) this.#lose(new Error(`no reply within ${this.#timeoutMs} ms`))
    }, tickMs).unref()
  }

  /** Sends a command. Its strings come back as bytes. Rejects with RINGHOLD_INCOMPLETE, also for an error reply. */
  send<Reply>(words: readonly (string | Buffer)[]): Promise<Reply> {
    this.#pending++
    return this.#client.sendCommand(words.map(asTextIfAscii)).then(this.#onReply, this.#onFailure) as Promise<Reply>
  }

  /** Returns the error reply with which `send` has rejected, or undefined for any other error. */
  refusalIn(error: unknown): string | undefined {
    const cause = error instanceof RingholdError ? error.cause : undefined
    return cause instanceof this.#library.ErrorReply ? cause.message : undefined
  }

  /** Works like `send`, but returns undefined for an error reply. */
  async trySend<Reply>(words: readonly (string | Buffer)[]): Promise<Reply | undefined> {
    try {
      return await this.send(words)
    } catch (error) {
      if (this.refusalIn(error) === undefined) throw error
      return undefined
    }
  }

  close(): void {
    clearInterval(this.#watchdog)
    if (this.#client.isOpen) this.#client.destroy()
  }

  async #connect(): Promise<void> {
    try {
      await this.#client.connect()
      await this.#authenticate()
      await this.#greet()
      await this.#select()
    } catch (error) {
      const isReply = this.refusalIn(error) !== undefined
      if (isReply || (error instanceof RingholdError && error.code === 'RINGHOLD_BAD_OPTION')) throw error
      const advice = this.#address.tls
        ? 'Check the address. A private CA needs --redis-ca, and a server without TLS needs redis://.'
        : 'Check the address. A server with TLS needs rediss://.'
      const detail = `cannot connect to Redis at ${this.name} (${reasonOf(this.#loss ?? error)})`
      throw new RingholdError('RINGHOLD_INCOMPLETE', { detail, advice })
    }
  }

  async #authenticate(): Promise<void> {
    const { user, password } = this.#address
    if (user === undefined && password === undefined) return
    // The error reply is dropped, because it can quote the password.
    if ((await this.trySend(['AUTH', ...(user === undefined ? [] : [user]), password ?? ''])) === undefined)
      throw this.#badCredentials('does not accept the user or the password')
  }

  async #greet(): Promise<void> {
    const fields = await this.send<unknown[]>(['HELLO', '2']).catch((error) => {
      const refusal = this.refusalIn(error)
      if (refusal?.startsWith('NOAUTH')) throw this.#badCredentials('requires a password')
      if (refusal?.includes('unknown command')) return []
      throw error
    })
    for (let at = 0; at < fields.length; at += 2) this.facts.set(String(fields[at]), String(fields[at + 1]))
    if (this.facts.get('mode') !== 'sentinel') return
    const detail = `${this.name} is a Sentinel; pass the address of the primary`
    throw new RingholdError('RINGHOLD_BAD_OPTION', { detail })
  }

  async #select(): Promise<void> {
    const { database } = this.#address
    if (database === 0) return
    await this.send(['SELECT', String(database)]).catch((error) => {
      const refusal = this.refusalIn(error)
      if (refusal === undefined) throw error
      const detail = `Redis at ${this.name} refuses the database ${database} (${refusal})`
      throw new RingholdError('RINGHOLD_BAD_OPTION', { detail })
    })
  }

  #badCredentials(problem: string): RingholdError {
    return new RingholdError('RINGHOLD_BAD_OPTION', {
      detail: `Redis at ${this.name} ${problem}`,
      advice: 'Put the user into the URL, and the password into the URL or into REDISCLI_AUTH.',
    })
  }

  #lose(error: unknown): void {
    this.#loss ??= error
    this.close()
  }

  readonly #onReply = (reply: unknown): unknown => {
    this.#pending--
    this.#silentMs = 0
    return reply
  }

  readonly #onFailure = (cause: unknown): never => {
    this.#onReply(undefined)
    if (!(cause instanceof this.#library.ErrorReply)) {
      const detail = `the connection to Redis at ${this.name} was lost (${reasonOf(this.#loss ?? cause)})`
      throw new RingholdError('RINGHOLD_INCOMPLETE', { detail, advice: runAgain })
    }
    const isMoving = /^(MOVED|ASK|TRYAGAIN) /.test(cause.message)
    throw new RingholdError('RINGHOLD_INCOMPLETE', {
      detail: `Redis at ${this.name} replied "${cause.message.trim()}"`,
      advice: isMoving ? 'Run the command again when the cluster has finished moving its slots.' : runAgain,
      cause,
    })
  }
}

/** The library writes adjacent strings to the socket as one chunk, but each buffer as its own, which is much slower. */
function asTextIfAscii(word: string | Buffer): string | Buffer {
  return typeof word !== 'string' && word.length <= shortWordBytes && isAscii(word) ? word.toString('latin1') : word
}

function reasonOf(error: unknown): string {
  const { code, message } = error as NodeJS.ErrnoException
  return code ?? message
}
