/**
 * The responder of a session executes its commands and writes what comes of each of them:
 *
 *      frame ─► execute ─┬─► at once ─► output         a hit goes from the store straight into the output
 *                        ├─► later   ─► output         a forwarded command holds up none behind it
 *                        └─► a large value without room: put off, and what follows waits behind it
 *
 * What is wrong with a command is answered to it alone; what is wrong with a frame is thrown.
 */
import {
  type CommandView,
  type FrameReader,
  type FrameWriter,
  type Hello,
  type Names,
  type Outcome,
  RingholdError,
  withUnknownOutcome,
  writeError,
  writeOutcome,
} from '@ringhold/sdk/protocol'
import { tooLarge } from '../replication/commands/derive.ts'
import { DeferredResult } from '../replication/commands/later.ts'
import type { Watch } from '../replication/commands/watches.ts'
import type { SessionHandler } from './handler.ts'
import { HitFrame } from './hit-frame.ts'

export interface ResponderOptions {
  readonly handler: SessionHandler
  /** Where commands are read from, and the names of caches in them. */
  readonly reader: FrameReader
  readonly names: Names
  /** Where answers are written to. */
  readonly writer: FrameWriter
  /** Called when an answer was written in a later turn than its command was read. */
  readonly onAnswer: () => void
  /** Whether the other side takes what it is sent. */
  readonly hasRoom: () => boolean
  /** Whether answers leave one by one: otherwise none may wait for a lease, since all others would too. */
  readonly mayWait: boolean
}

/** Clients without a number get one below 0 for each connection: what they send on it keeps its order. */
let lastNameless = 0

export class Responder {
  /** How many commands are not answered yet, and how many of them are under way: whoever waits for a lease costs nothing. */
  waiting = 0
  underWay = 0
  #handler: SessionHandler
  readonly #reader: FrameReader
  readonly #names: Names
  readonly #writer: FrameWriter
  readonly #onAnswer: () => void
  readonly #hasRoom: () => boolean
  readonly #mayWait: boolean
  readonly #hit: HitFrame
  readonly #clock = new ClientClock()
  #client = 0
  /** A get whose value waits for room. */
  putOff: CommandView | undefined
  #isOver = false

  constructor({ handler, reader, names, writer, onAnswer, hasRoom, mayWait }: ResponderOptions) {
    this.#handler = handler
    this.#reader = reader
    this.#names = names
    this.#writer = writer
    this.#onAnswer = onAnswer
    this.#hasRoom = hasRoom
    this.#mayWait = mayWait
    this.#hit = new HitFrame(writer)
  }

  /** greeted takes note of who the client is, and of the longest value that it reads. */
  greeted({ client, limits }: Hello): void {
    this.#client = client === 0 ? --lastNameless : client
    this.#hit.valueBytesMax = limits.valueBytesMax
  }

  /**
   * respond takes the command in which the reader stands and which was here by `heardAt`; `view` is where it is read to. Throws
   * where it cannot be read.
   */
  respond(view: CommandView, heardAt: number): void {
    const command = view.read(this.#reader, this.#names)
    if (!this.#mayWait) command.waitMs = 0
    command.client = this.#client
    command.valueBytesMax = this.#hit.valueBytesMax
    if (command.sequence !== 0) command.dueAt = this.#clock.dueAt(command, heardAt)
    this.#execute(command, heardAt)
  }

  /** trace has the next command noted as a part of a trace. */
  trace(traceparent: string): void {
    const handler = this.#handler
    const { trace } = handler
    if (trace === undefined) return
    const execute: SessionHandler['execute'] = (command, ...rest) => {
      this.#handler = handler
      const ended = trace(traceparent, command)
      let executed: ReturnType<SessionHandler['execute']>
      try {
        executed = handler.execute(command, ...rest)
        return executed
      } finally {
        if (executed instanceof DeferredResult) executed.onEnd(ended)
        else ended()
      }
    }
    this.#handler = { ...handler, execute }
  }

  /** resume tries again what is put off; false when it still has to wait. */
  resume(heardAt: number): boolean {
    const putOff = this.putOff
    if (putOff === undefined) return true
    this.putOff = undefined
    this.#execute(putOff, heardAt)
    return this.putOff === undefined
  }

  /** confirm answers a client that asks whether it has heard of all changes. It hears nothing where this node cannot tell. */
  confirm(id: number): void {
    if (this.#handler.isServing()) this.#hit.watch?.confirm(id)
  }

  /** close says that nobody takes answers any more. */
  close(): void {
    this.#isOver = true
    if (this.#hit.watch !== undefined) this.#handler.watches.close(this.#hit.watch)
  }

  #openWatch(): Watch {
    const hasRoom = () => !this.#isOver && this.#hasRoom()
    return this.#handler.watches.open({ writer: this.#writer, hasRoom, onWritten: this.#onAnswer })
  }

  #execute(command: CommandView, heardAt: number): void {
    const { id, isDirect } = command
    this.#hit.asked = command
    if (command.isWatching && this.#mayWait) this.#hit.watch ??= this.#openWatch()
    try {
      const executed = this.#handler.execute(command, isDirect ? 'direct' : 'plain', this.#hit, heardAt)
      if (executed === undefined) {
        if (this.#hit.isPutOff) this.putOff = command.kept()
      } else if (executed instanceof DeferredResult) this.#wait(id, executed, command.type)
      else this.#answer(id, executed.outcome, command.type)
    } catch (error) {
      this.#refuse(id, error)
    }
  }

  #wait(id: number, later: DeferredResult, type: CommandView['type']): void {
    const counts = type === 'lease' ? 0 : 1
    this.waiting++
    this.underWay += counts
    later.deliverTo({
      succeed: ({ outcome }) => {
        this.#answer(id, outcome, type)
        this.#waited(counts)
      },
      fail: (error) => {
        this.#refuse(id, error)
        this.#waited(counts)
      },
    })
  }

  #waited(counts: number): void {
    this.waiting--
    this.underWay -= counts
    this.#onAnswer()
  }

  #answer(id: number, outcome: Outcome, type: CommandView['type']): void {
    if (this.#isOver) return
    const { valueBytesMax } = this.#hit
    if (outcome.type === 'hit' && outcome.value.length > valueBytesMax) {
      // A coordinator of an older version does not know the limit, and has changed the entry by now.
      const error = tooLarge(outcome.value.length, valueBytesMax)
      this.#refuse(id, type === 'get' ? error : withUnknownOutcome(error))
    } else writeOutcome(this.#writer, id, outcome)
  }

  #refuse(id: number, error: unknown): void {
    if (!this.#isOver) writeError(this.#writer, id, codedError(error, this.#handler))
  }
}

/** codedError is an error as it may be told; what has no code is our own fault. */
export function codedError(error: unknown, { onFault }: SessionHandler): RingholdError {
  if (error instanceof RingholdError) return error
  onFault(error)
  return new RingholdError('RINGHOLD_INTERNAL')
}

/**
 * ClientClock makes of what a client says of a write, when it was sent and how long it may be begun from then on, a time on
 * the clock of this node. The two clocks began at different times; how far they are apart shows in the frame that took least.
 * What another took beyond that counts against its time, wherever it lay: in a socket, because the node stood still, as well.
 *
 *      sent ────► heard          the quickest so far: this is how far the clocks are apart
 *      sent ────────────► heard  so this one is late by the difference
 */
/** Clocks run apart by less than a thousandth: so much slower the quickest may become. */
const driftOf = 1_000

export class ClientClock {
  /** In whole milliseconds modulo 2^32, as times come; undefined before the first frame. */
  #apart: number | undefined
  #seenAt = 0

  /** dueAt is when it is too late to begin a write that was heard at this time. */
  dueAt({ sentMs, leftMs }: Pick<CommandView, 'sentMs' | 'leftMs'>, heardAt: number): number {
    const apart = (Math.trunc(heardAt) - sentMs) | 0
    let lateMs = (apart - (this.#apart ?? apart)) | 0
    const driftMs = Math.trunc((heardAt - this.#seenAt) / driftOf)
    if (lateMs <= driftMs || this.#apart === undefined) {
      this.#apart = apart
      lateMs = 0
    }
    if (lateMs === 0) this.#seenAt = heardAt
    return heardAt - lateMs + leftMs
  }
}
