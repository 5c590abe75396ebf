/** The fake node's side of a binary protocol session, and the commands in it that are waiting for a reply. */
import {
  type Command,
  CommandView,
  capabilities,
  FrameReader,
  FrameWriter,
  frameFlags,
  frameTypes,
  isCommand,
  keyPath,
  type Limits,
  Names,
  type Outcome,
  RingholdError,
  readCommand,
  writeError,
  writeHello,
  writeOutcome,
  writeRing,
  writeSignal,
} from '#sdk/protocol/index.js'

const methods = {
  ...{ get: 'GET', set: 'PUT', delete: 'DELETE', touch: 'PATCH' },
  ...{ increment: 'POST', 'get-and-touch': 'POST', take: 'POST' },
} as const

/** The part of a fake node that a session uses. */
export interface SessionHost {
  readonly name: string
  readonly limits: Limits
  /** The capability bits that the node announces in its handshake. */
  readonly knows: number
  topology(): { readonly ring: string }
  take(exchange: Exchange): void
}

/** The connection to which a session writes its frames. */
export interface FrameSink {
  readonly write: (bytes: Uint8Array) => void
  readonly breakOff: () => void
}

/** A received command that is waiting for its reply. */
export class Exchange {
  readonly command: Command
  readonly isDirect: boolean
  readonly isHedge: boolean
  readonly hasIdentity: boolean
  readonly sequence: number
  readonly #id: number
  readonly #session: FakeSession

  constructor(
    session: FakeSession,
    id: number,
    { command, flags, sequence }: { command: Command; flags: number; sequence: number },
  ) {
    this.#session = session
    this.#id = id
    this.command = command
    this.sequence = sequence
    this.isDirect = (flags & frameFlags.direct) !== 0
    this.isHedge = command.type === 'get' && (flags & frameFlags.hedge) !== 0
    this.hasIdentity = (flags & frameFlags.identity) !== 0
  }

  get method(): string {
    return methods[this.command.type as keyof typeof methods]
  }

  get url(): string {
    return keyPath(this.command.cache, this.command.key)
  }

  answer(answer: Outcome | RingholdError): void {
    this.#session.write(this.bytesOf(answer))
    this.#session.answered()
  }

  /** Returns the encoded reply without sending it. */
  bytesOf(answer: Outcome | RingholdError): Uint8Array {
    const writer = new FrameWriter()
    if (answer instanceof RingholdError) writeError(writer, this.#id, answer)
    else writeOutcome(writer, this.#id, answer)
    return writer.take()
  }

  /** Sends raw bytes to the client. */
  write(bytes: Uint8Array): void {
    this.#session.write(bytes)
  }

  /** Resets the connection. */
  breakOff(): void {
    this.#session.breakOff()
  }
}

/** One binary protocol session between a fake node and a client. */
export class FakeSession {
  waiting = 0
  onAnswer: () => void = () => {}
  readonly #node: SessionHost
  readonly #sink: FrameSink
  readonly #reader = new FrameReader({ frameBytesMax: 1e8, fault: 'RINGHOLD_BAD_REQUEST' })
  #ring: string

  constructor(node: SessionHost, sink: FrameSink) {
    this.#node = node
    this.#sink = sink
    this.#ring = node.topology().ring
    const writer = new FrameWriter()
    // Like a node of version 0.5.0, a fake node cannot run key batches.
    const knows = node.knows & ~capabilities.keyBatches
    writeHello(writer, { limits: node.limits, name: node.name, ring: this.#ring, knows })
    sink.write(writer.take())
  }

  receive(chunk: Uint8Array): void {
    this.#reader.feed(chunk)
    const exchanges: Exchange[] = []
    while (this.#reader.next()) {
      const { type, id, flags } = this.#reader
      if (type === frameTypes.ping) this.#pong()
      if (!isCommand(type)) continue
      const { at } = this.#reader
      const { sequence } = new CommandView().read(this.#reader, new Names())
      this.#reader.at = at
      const { key, ...rest } = readCommand(this.#reader, new Names())
      const command = { ...rest, key: Buffer.from(key).toString() } as Command
      exchanges.push(new Exchange(this, id, { command, flags, sequence }))
    }
    this.waiting += exchanges.length
    for (const exchange of exchanges) this.#node.take(exchange)
  }

  #pong(): void {
    const writer = new FrameWriter()
    writeSignal(writer, 'pong')
    this.#sink.write(writer.take())
  }

  write(bytes: Uint8Array): void {
    const { ring } = this.#node.topology()
    if (ring !== this.#ring) {
      this.#ring = ring
      const writer = new FrameWriter()
      writeRing(writer, ring)
      this.#sink.write(writer.take())
    }
    this.#sink.write(bytes)
  }

  answered(): void {
    this.waiting--
    this.onAnswer()
  }

  breakOff(): void {
    this.#sink.breakOff()
  }
}
