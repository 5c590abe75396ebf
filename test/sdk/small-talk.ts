/** The fake node's side of a binary protocol session, and the commands in it that are waiting for a reply. */
import {
  type Command,
  CommandView,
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
export interface TalkedTo {
  readonly name: string
  readonly limits: Limits
  /** The capability bits that the node announces in its handshake. */
  readonly knows: number
  topology(): { readonly ring: string }
  take(exchange: Exchange): void
}

/** The connection to which a session writes its frames. */
export interface Line {
  readonly write: (bytes: Uint8Array) => void
  readonly breakOff: () => void
}

/** A received command that is waiting for its reply. */
export class Exchange {
  readonly command: Command
  readonly isDirect: boolean
  readonly hasIdentity: boolean
  readonly sequence: number
  readonly #id: number
  readonly #talk: SmallTalk

  constructor(
    talk: SmallTalk,
    id: number,
    { command, flags, sequence }: { command: Command; flags: number; sequence: number },
  ) {
    this.#talk = talk
    this.#id = id
    this.command = command
    this.sequence = sequence
    this.isDirect = (flags & frameFlags.direct) !== 0
    this.hasIdentity = (flags & frameFlags.identity) !== 0
  }

  get method(): string {
    return methods[this.command.type as keyof typeof methods]
  }

  get url(): string {
    return keyPath(this.command.cache, this.command.key)
  }

  answer(answer: Outcome | RingholdError): void {
    this.#talk.write(this.bytesOf(answer))
    this.#talk.answered()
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
    this.#talk.write(bytes)
  }

  /** Resets the connection. */
  breakOff(): void {
    this.#talk.breakOff()
  }
}

/** One binary protocol session between a fake node and a client. */
export class SmallTalk {
  waiting = 0
  onAnswer: () => void = () => {}
  readonly #node: TalkedTo
  readonly #line: Line
  readonly #reader = new FrameReader({ frameBytesMax: 1e8, fault: 'RINGHOLD_BAD_REQUEST' })
  #ring: string

  constructor(node: TalkedTo, line: Line) {
    this.#node = node
    this.#line = line
    this.#ring = node.topology().ring
    const writer = new FrameWriter()
    writeHello(writer, { limits: node.limits, name: node.name, ring: this.#ring, knows: node.knows })
    line.write(writer.take())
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
    this.#line.write(writer.take())
  }

  write(bytes: Uint8Array): void {
    const { ring } = this.#node.topology()
    if (ring !== this.#ring) {
      this.#ring = ring
      const writer = new FrameWriter()
      writeRing(writer, ring)
      this.#line.write(writer.take())
    }
    this.#line.write(bytes)
  }

  answered(): void {
    this.waiting--
    this.onAnswer()
  }

  breakOff(): void {
    this.#line.breakOff()
  }
}
