/** The fake node's side of a binary protocol session, and the commands in it that are waiting for a reply. */
import {
  type Command,
  CommandView,
  FrameReader,
  FrameWriter,
  frameFlags,
  frameTypes,
  isCommand,
  isOperation,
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
import { keyBatchHeadBytes } from '#sdk/protocol/key-batch.js'

const readerOptions = { frameBytesMax: 1e8, fault: 'RINGHOLD_BAD_REQUEST' } as const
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
  readonly refusesBatches: boolean
  readonly refusedBatches: number[]
  topology(): { readonly ring: string }
  take(exchange: Exchange): void
}

/** The connection to which a session writes its frames. */
export interface FrameSink {
  readonly write: (bytes: Uint8Array) => void
  readonly breakOff: () => void
}

/** A decoded command frame. */
interface Received {
  readonly id: number
  readonly command: Command
  readonly flags: number
  readonly sequence: number
  /** The ID of the lease that the command requests, or 0. */
  readonly lease: number
  /** The request of a typed operation, or undefined for another command. */
  readonly request: Uint8Array | undefined
}

type Answer = Outcome | RingholdError

/** The place of a command in a key batch, and the function that takes its answer. */
interface BatchPart {
  readonly index: number
  readonly answer: (answer: Answer) => void
}

/** A received command that is waiting for its reply. A command of a key batch has the flags and sequence of the batch. */
export class Exchange {
  readonly command: Command
  readonly isDirect: boolean
  readonly isHedge: boolean
  readonly hasIdentity: boolean
  readonly sequence: number
  /** The ID of the lease that the command requests, or 0. */
  readonly lease: number
  readonly inBatch: BatchPart | undefined
  readonly #id: number
  readonly #session: FakeSession

  constructor(session: FakeSession, { id, command, flags, sequence, lease }: Received, inBatch?: BatchPart) {
    this.#session = session
    this.#id = id
    this.command = command
    this.sequence = sequence
    this.lease = lease
    this.inBatch = inBatch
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

  answer(answer: Answer): void {
    if (this.inBatch !== undefined) {
      this.inBatch.answer(answer)
      return
    }
    this.#session.write(this.bytesOf(answer))
    this.#session.answered()
  }

  /** Returns the encoded reply without sending it. */
  bytesOf(answer: Answer): Uint8Array {
    return answerFrameOf(this.#id, answer)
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
  readonly #reader = new FrameReader(readerOptions)
  #ring: string

  constructor(node: SessionHost, sink: FrameSink) {
    this.#node = node
    this.#sink = sink
    this.#ring = node.topology().ring
    const writer = new FrameWriter()
    writeHello(writer, { limits: node.limits, name: node.name, ring: this.#ring, knows: node.knows })
    sink.write(writer.take())
  }

  receive(chunk: Uint8Array): void {
    this.#reader.feed(chunk)
    const runs: (() => void)[] = []
    while (this.#reader.next()) {
      const { type } = this.#reader
      if (type === frameTypes.ping) this.#pong()
      if (!isCommand(type) && type !== frameTypes.batch) continue
      const received = readReceived(this.#reader)
      runs.push(() =>
        type === frameTypes.batch ? this.#runBatch(received) : this.#node.take(new Exchange(this, received)),
      )
    }
    this.waiting += runs.length
    for (const run of runs) run()
  }

  /**
   * Gives the node the commands of a key batch one after another, and sends their answers as one reply. A refusal of the
   * first command refuses the whole batch, and that of a later one ends the batch early.
   */
  #runBatch(batch: Received): void {
    const whole = new Exchange(this, batch)
    if (this.#node.refusesBatches) {
      this.#node.refusedBatches.push(whole.sequence)
      whole.answer(new RingholdError('RINGHOLD_VALUE_TOO_LARGE'))
      return
    }
    const parts = commandsOfBatch(batch.command)
    const result: Uint8Array[] = []
    const end = () => whole.answer(batchOutcomeOf(result))
    const run = (index: number): void => {
      const part = parts[index]
      if (part === undefined) {
        end()
        return
      }
      const answer = (answer: Answer): void => {
        if (!isRefusal(answer)) {
          result.push(exchange.bytesOf(answer))
          run(index + 1)
        } else if (index === 0) whole.answer(answer)
        else end()
      }
      const exchange = new Exchange(this, { ...batch, id: part.id, command: part.command }, { index, answer })
      this.#node.take(exchange)
    }
    run(0)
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

export function commandsOfBatch(batch: Command): Received[] {
  const { cache, key, value } = batch as Command & { value: Uint8Array }
  const reader = new FrameReader(readerOptions)
  reader.feed(value.subarray(keyBatchHeadBytes))
  const parts: Received[] = []
  while (reader.next()) {
    const part = readReceived(reader)
    parts.push({ ...part, command: { ...part.command, cache, key } })
  }
  return parts
}

/** Returns the outcome of a key batch whose executed commands have these responses. */
export function batchOutcomeOf(frames: readonly Uint8Array[]): Outcome {
  return { type: 'hit', value: Buffer.concat([Uint8Array.of(1), ...frames]), contentType: '', version: 0, copies: 1 }
}

export function answerFrameOf(id: number, answer: Answer): Uint8Array {
  const writer = new FrameWriter()
  if (answer instanceof RingholdError) writeError(writer, id, answer)
  else writeOutcome(writer, id, answer)
  return writer.take()
}

function readReceived(reader: FrameReader): Received {
  const { id, flags, at } = reader
  const { sequence, lease, value } = new CommandView().read(reader, new Names())
  const request = isOperation(reader.type) ? value : undefined
  reader.at = at
  const { key, ...rest } = readCommand(reader, new Names())
  return { id, flags, sequence, lease, request, command: { ...rest, key: Buffer.from(key).toString() } as Command }
}

/** Returns whether an answer is about the node or the route, and not the result of a command. */
function isRefusal(answer: Answer): boolean {
  return answer instanceof RingholdError && answer.retryable
}
