/**
 * The link to one peer: what this node asks it, over one connection, which is made when it is needed.
 *
 *      ask ─► writer ──────────────► connection ─► …      all that is asked in one go leaves in one write
 *             not sent               sent
 *             │ nobody listens:      │ the connection breaks, or is silent:
 *             ▼ 'refused'            ▼ 'failed', for it may have been executed
 *
 * It guarantees that every request is settled once, and not before ask() returns; that what was not sent yet outlives a
 * broken connection; that it holds no more bytes than `queueBytesMax`. Deadlines are the core's business: a late reply is
 * one that nobody waits for.
 */
import { type Upgraded, upgrade } from '@ringhold/sdk/lane'
import type { PeerBufferPool } from '../net/peer-buffer-pool.ts'
import { isRefused } from '../net/reachability.ts'
import { OpenRequests } from '../replication/open-requests.ts'
import { Connection } from './connection.ts'
import type { Bond, Keyring } from './keyring.ts'
import type { MessageReader, MessageWriter, Protocol } from './protocol.ts'

/** Settled is how a request ended. 'refused': nobody of that name listens there. 'failed': whether it was executed is unknown. */
export type Settled<Reply> =
  | { readonly type: 'reply'; readonly message: Reply }
  | { readonly type: 'refused' | 'failed' }

export interface PeerLinkOptions<Request, Reply> {
  readonly url: string
  readonly protocol: Protocol<Request, Reply>
  /** Of the request for the upgrade. */
  readonly headers?: Readonly<Record<string, string>>
  readonly pool: PeerBufferPool
  readonly keyring: Keyring
  readonly onSettled: (id: number, outcome: Settled<Reply>) => void
  /** Called when a connection that stood is lost, and not because we closed it. */
  readonly onLost?: () => void
  readonly onProblem: (problem: Error) => void
  /** Until the connection stands. */
  readonly connectTimeoutMs: number
  /** Bytes that wait to be sent at most; what is asked beyond fails. Default: 64 MiB. */
  readonly queueBytesMax?: number
}

interface Asked {
  readonly id: number
  /** In which look it was asked. */
  readonly look: number
}

/** Bonded is a connection that stands; without a bond where nobody has to prove anything. */
type Bonded = Extract<Upgraded, { type: 'upgraded' }> & { readonly bond: Bond | undefined }

/** In looks, of one second each: without a byte from a peer that owes replies, until a reply is given up for good, and until a connection that nobody uses is closed. */
const silentLooksMax = 5
const answerLooksMax = 60
const idleLooksMax = 60
/** How old a connection is at least when it is replaced by one with a newer secret: the other side may not have that yet. */
const renewalLooks = 3
const askedMax = 131_072
/** After a connection could not be made, how long what is asked ends the same way without another try. */
const retryGapMs = 20
/** Numbers begin anew behind it. */
const numberMax = 0xffff_ffff

export class PeerLink<Request, Reply> {
  readonly #options: PeerLinkOptions<Request, Reply>
  readonly #writer: MessageWriter<Request, Reply>
  readonly #asked = new OpenRequests<Asked>()
  readonly #abort = new AbortController()
  /** The numbers of what is not sent yet. */
  #unsent: number[] = []
  /** What waits until a connection tells whether the peer knows such requests. */
  #held: { readonly id: number; readonly request: Request }[] = []
  #known = 0
  #numbers = 0
  #connection: Connection | undefined
  #bond: Bond | undefined
  #openedLook = 0
  /** Whether nothing is sent until all that was sent is answered, so that the connection can be replaced without a loss. */
  #isRenewing = false
  /** Whether it is we who end the connection. */
  #isCut = false
  #isConnecting = false
  #isClosed = false
  /** How the last try to connect ended, and when. */
  #failure: { readonly type: 'refused' | 'failed'; readonly at: number } | undefined
  #look = 0
  #lastAskedLook = 0
  #silentLooks = 0
  /** Of the connection, at the last look. */
  #reads = 0

  constructor(options: PeerLinkOptions<Request, Reply>) {
    this.#options = options
    const { newWriter, additions } = options.protocol
    this.#writer = newWriter()
    // What is written before the first connection stands is written for a peer of this release; an older one never gets it.
    this.#known = additions?.known ?? 0
    this.#writer.knows = this.#known
  }

  /** size is how many requests are under way. */
  get size(): number {
    return this.#asked.size
  }

  /** isOpen tells whether there is a connection, or will be. */
  get isOpen(): boolean {
    return this.#connection !== undefined || this.#asked.size > 0
  }

  /** The capabilities that the peer announced on the last connection; all of them before the first one. */
  get knows(): number {
    return this.#known
  }

  get url(): string {
    return this.#options.url
  }

  /** ask sends a request, soon; `onSettled` is called once. Where requests go one by one, none may be under way. */
  ask(id: number, request: Request): void {
    const { additions } = this.#options.protocol
    const bits = additions?.bitsOf(request) ?? 0
    if (additions === undefined || bits === 0) this.#send(id, request)
    else if (this.#connection === undefined) this.#hold(id, request)
    else if ((this.#known & bits) === bits) this.#send(id, request)
    else setImmediate(() => this.#options.onSettled(id, { type: 'reply', message: additions.unsupported }))
  }

  #send(id: number, request: Request): void {
    const number = this.#options.protocol.isOneByOne ? 0 : this.#nextNumber()
    if (!this.#mayTakeMore() || !this.#writer.request(number, request)) {
      setImmediate(() => this.#options.onSettled(id, { type: 'failed' }))
      return
    }
    this.#lastAskedLook = this.#look
    this.#asked.add(number, { id, look: this.#look })
    this.#unsent.push(number)
    if (this.#connection !== undefined) {
      if (!this.#isRenewing) this.#connection.flushSoon()
    } else if (this.#unsent.length === 1) setImmediate(() => this.#connect())
  }

  /** look is to be called every second: it finds a peer that is silent, and replies that will not come. */
  look(): void {
    this.#look++
    const reads = this.#connection?.reads ?? 0
    if (reads !== this.#reads) this.#silentLooks = 0
    this.#reads = reads
    this.#silentLooks = this.#asked.size === this.#unsent.length ? 0 : this.#silentLooks + 1
    const isIdle = this.#asked.size === 0 && this.#look - this.#lastAskedLook > idleLooksMax
    if (isIdle || this.#silentLooks > silentLooksMax) this.#cut()
    this.#renew()
    const overdue = this.#asked.numbers(({ look }) => this.#look - look > answerLooksMax)
    if (overdue.length === 0) return
    // Without numbers, a late reply would pass for that to the next request.
    if (this.#options.protocol.isOneByOne) this.#cut()
    else this.#settleAll(overdue, 'failed')
  }

  /** What is asked until the next look waits; if something is not answered by then, all goes on for a while. */
  #renew(): void {
    if (this.#isRenewing) {
      this.#isRenewing = false
      this.#openedLook = this.#look
      this.#connection?.flush()
    } else if (this.#connection !== undefined && this.#look - this.#openedLook >= renewalLooks) {
      this.#isRenewing = !this.#options.keyring.isNewest(this.#bond)
      this.#cutIfAnswered()
    }
  }

  #cutIfAnswered(): void {
    if (this.#isRenewing && this.#asked.size === this.#unsent.length) this.#cut()
  }

  /** destroy breaks the connection; what is under way fails. */
  destroy(): void {
    this.#isClosed = true
    this.#abort.abort()
    this.#cut()
    this.#unsent = []
    this.#writer.clear()
    this.#settleAll(this.#asked.numbers(), 'failed')
    this.#giveUpHeld('failed')
  }

  #hold(id: number, request: Request): void {
    if (this.#isClosed || this.#held.length >= askedMax) {
      setImmediate(() => this.#options.onSettled(id, { type: 'failed' }))
      return
    }
    this.#held.push({ id, request })
    if (this.#held.length === 1) setImmediate(() => this.#connect())
  }

  #nextNumber(): number {
    this.#numbers = (this.#numbers % numberMax) + 1
    return this.#numbers
  }

  #mayTakeMore(): boolean {
    const { queueBytesMax = 67_108_864 } = this.#options
    return !this.#isClosed && this.#writer.length < queueBytesMax && this.#asked.size < askedMax
  }

  #cut(): void {
    this.#isCut = true
    this.#connection?.destroy()
  }

  async #connect(): Promise<void> {
    if (this.#isConnecting || this.#isClosed || this.#unsent.length + this.#held.length === 0) return
    if (this.#failure !== undefined && performance.now() - this.#failure.at < retryGapMs) {
      return this.#giveUpUnsent(this.#failure.type)
    }
    this.#isConnecting = true
    const { declined } = this.#options.protocol
    const upgraded = await this.#upgrade()
    this.#isConnecting = false
    if (upgraded.type === 'upgraded') {
      // An older release could not read what was written for a newer one.
      if ((this.#known & ~upgraded.knows) !== 0) this.#giveUpWritten('failed')
      this.#known = upgraded.knows
      this.#writer.knows = upgraded.knows
      return this.#open(upgraded)
    }
    if (!isRefused(upgraded.error)) this.#options.onProblem(upgraded.error)
    const type = upgraded.type === 'declined' ? declined : isRefused(upgraded.error) ? 'refused' : 'failed'
    this.#failure = { type, at: performance.now() }
    this.#giveUpUnsent(type)
  }

  /** To whoever has to prove itself and does not, nothing is said. */
  async #upgrade(): Promise<Exclude<Upgraded, { type: 'upgraded' }> | Bonded> {
    const { url, protocol, headers = {}, keyring, connectTimeoutMs } = this.#options
    const { name, path } = protocol
    const { signal } = this.#abort
    const greeting = keyring.greet(name, headers)
    const asked = { ...headers, ...greeting?.headers }
    const options = { connectTimeoutMs, signal, path, protocol: name, headers: asked, tls: keyring.tls }
    const upgraded = await upgrade(url, options)
    if (upgraded.type !== 'upgraded') return upgraded
    const bond = greeting?.bond(upgraded.headers, upgraded.knows)
    if (bond !== undefined || keyring.takesStrangers) return { ...upgraded, bond }
    upgraded.socket.destroy()
    return { type: 'declined', error: keyring.stranger(url) }
  }

  #giveUpUnsent(type: 'refused' | 'failed'): void {
    this.#giveUpWritten(type)
    this.#giveUpHeld(type)
  }

  #giveUpWritten(type: 'refused' | 'failed'): void {
    const unsent = this.#unsent
    this.#unsent = []
    this.#writer.clear()
    this.#settleAll(unsent, type)
  }

  #giveUpHeld(type: 'refused' | 'failed'): void {
    for (const { id } of this.#held.splice(0)) this.#options.onSettled(id, { type })
  }

  #open({ socket, head, bond }: Bonded): void {
    if (this.#isClosed) return void socket.destroy()
    const { protocol, pool, onProblem } = this.#options
    const reader = protocol.newReader('RINGHOLD_BAD_REPLY')
    this.#isCut = false
    this.#isRenewing = false
    this.#bond = bond
    this.#openedLook = this.#look
    this.#failure = undefined
    this.#silentLooks = 0
    this.#reads = 0
    this.#connection = new Connection({
      socket,
      reader,
      writer: this.#writer,
      pool,
      bond,
      side: 'asks',
      take: () => this.#takeReply(reader),
      sent: () => {
        this.#unsent = []
      },
      failed: (error) => {
        onProblem(error)
        this.#cut()
      },
      closed: () => this.#lose(),
    })
    if (head.length > 0) this.#connection.receive(head)
    for (const { id, request } of this.#held.splice(0)) this.ask(id, request)
    this.#connection.flush()
  }

  #takeReply(reader: MessageReader<Request, Reply>): void {
    const number = reader.id
    const message = reader.reply()
    const asked = this.#asked.take(number)
    if (asked === undefined) {
      if (number === 0) throw reader.bad('nothing was asked')
      return
    }
    this.#options.onSettled(asked.id, { type: 'reply', message })
    this.#cutIfAnswered()
  }

  #lose(): void {
    this.#connection = undefined
    this.#isRenewing = false
    if (!this.#isCut) this.#options.onLost?.()
    const unsent = new Set(this.#unsent)
    const sent = this.#asked.numbers((_, number) => !unsent.has(number))
    this.#settleAll(sent, 'failed')
    void this.#connect()
  }

  #settleAll(numbers: readonly number[], type: 'refused' | 'failed'): void {
    for (const number of numbers) {
      const asked = this.#asked.take(number)
      if (asked === undefined) continue
      this.#options.onSettled(asked.id, { type })
    }
  }
}
