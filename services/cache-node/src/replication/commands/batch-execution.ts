/**
 * Executes a batch of commands that another node has forwarded to this coordinator (forward-batches.ts). A command that
 * cannot start at once is declined, so that it does not delay the others, and the sender then
 * forwards it separately. The reply is sent when the writes of the batch have been replicated.
 *
 * After a write that will be sent again, the later writes of its key are declined too, so that they cannot overtake it.
 */

import {
  FrameWriter,
  type Outcome,
  RingholdError,
  type Version,
  writeError,
  writeHitHead,
  writeOutcome,
} from '@ringhold/sdk/internal/protocol'
import { logIfExecutedLong } from '../../observability/command-timer.ts'
import type { Sender } from '../../observability/slow-log.ts'
import { nowhere } from '../../store/store.ts'
import type { ReplicationContext } from '../context.ts'
import { HitSink, ttlMsLeft } from '../hit-sink.ts'
import { NodeCommand } from '../node-command.ts'
import { ForwardedReader } from '../wire/forwarded.ts'
import type { PeerReply, PeerRequest } from '../wire/messages.ts'
import { type CommandResult, DeferredResult, declined, HIT_IN_SINK, type ResultReceiver } from './command-result.ts'
import { slotOf } from './key-queues.ts'
import { lateAfterMs } from './late-writes.ts'
import type { LocalExecution } from './local-execution.ts'

/** The most bytes of values in the reply to one batch. Commands that do not fit must be forwarded again separately. */
export const answerBytesMax = 262_144
/** The size of the frame that answers a plain write. */
const writtenFrameBytes = 20

export interface BatchExecutionOptions {
  readonly context: ReplicationContext
  /** Validates and executes a command. Returns 'must-wait' if it cannot start at once, for whatever reason. */
  readonly tryExecute: LocalExecution['tryExecute']
}

export class BatchExecution {
  readonly #options: BatchExecutionOptions
  readonly #reader = new ForwardedReader()
  readonly #command = new NodeCommand()
  readonly #writer = new FrameWriter(0)
  readonly #sink = new AnswerSink(this.#writer)
  /** The callback for the next write that has to wait for replicas. */
  #deferred = new DeferredResult()

  constructor(options: BatchExecutionOptions) {
    this.#options = options
  }

  /** Executes a batch that was sent when the sender's clock was at `sentAt`. Throws if a frame is malformed. */
  serve(
    { client, frames }: PeerRequest & { type: 'commands' },
    sentAt: Version,
    sender: Sender,
    reply: (reply: PeerReply) => void,
  ): void {
    const { now, wallMs, clock } = this.#options.context
    const command = this.#command
    const writer = this.#writer
    const agoMs = clock.agoMs(sentAt, wallMs)
    const answers = new Answers(reply)
    let blockedSlots: Set<number> | undefined
    writer.clear()
    this.#reader.feed(frames)
    while (this.#reader.nextCommand(command)) {
      const { id, isWrite } = command
      command.client = client
      command.guard = isWrite && agoMs >= lateAfterMs ? { version: sentAt, lateAt: now } : undefined
      const isBlocked = isWrite && (agoMs >= command.leftMs || blockedSlots?.has(slotOf(command)))
      let isSentAgain: boolean
      try {
        const result = isBlocked || writer.length >= answerBytesMax ? declined : this.#execute(command, answers, sender)
        if (result !== undefined) writeOutcome(writer, id, result)
        isSentAgain = result === declined
      } catch (error) {
        if (!(error instanceof RingholdError)) throw error
        writeError(writer, id, error)
        isSentAgain = error.retryable
      }
      if (!isWrite || !isSentAgain) continue
      blockedSlots ??= new Set()
      blockedSlots.add(slotOf(command))
    }
    answers.started(writer)
  }

  /**
   * Executes a command and returns its outcome. Returns undefined if the outcome is already in the reply buffer, or if
   * the command is waiting for replicas.
   */
  #execute(command: NodeCommand, answers: Answers, sender: Sender): Outcome | undefined {
    const sink = this.#sink
    sink.id = command.id
    const done = this.#deferred
    done.resetTimer()
    const { slowLog } = this.#options.context
    const sinceUs = slowLog.executedUs
    const result = this.#options.tryExecute(command, done, sink)
    if (result === 'must-wait') return declined
    if (result === HIT_IN_SINK) return sink.isDeferred ? declined : undefined
    if (result === undefined) {
      this.#deferred = new DeferredResult()
      answers.missing++
      done.id = command.id
      done.deliverTo(answers)
      done.startTimer(slowLog, command, sender)
    } else logIfExecutedLong(slowLog, command, sender, sinceUs)
    // Hand a delayed write back to the forwarding node if its key may have changed in the meantime. Only that node
    // knows whether the client is still connected, and so whether the write should still run.
    return command.guard !== undefined && result?.outcome.type === 'condition-failed' ? declined : result?.outcome
  }
}

/** Collects the results of a batch of forwarded commands, and sends them in one reply. */
class Answers implements ResultReceiver {
  /** The number of writes that are waiting for replicas, plus one until all commands have started. */
  missing = 1
  readonly #reply: (reply: PeerReply) => void
  #frames: FrameWriter | undefined = undefined

  constructor(reply: (reply: PeerReply) => void) {
    this.#reply = reply
  }

  /**
   * Takes the results that were available immediately from a shared writer, once all commands of the batch have started.
   * Sends the reply now if no write is waiting for replicas.
   */
  started(immediate: FrameWriter): void {
    if (this.missing === 1 && this.#frames === undefined) {
      this.#reply({ type: 'answers', frames: immediate.take() })
      return
    }
    if (immediate.length > 0) {
      this.#writer.reserve(immediate.length)
      this.#writer.raw(immediate.bytes)
    }
    this.#answered()
  }

  succeed({ outcome }: CommandResult, { id }: DeferredResult): void {
    writeOutcome(this.#writer, id, outcome)
    this.#answered()
  }

  fail(error: RingholdError, { id }: DeferredResult): void {
    writeError(this.#writer, id, error)
    this.#answered()
  }

  get #writer(): FrameWriter {
    this.#frames ??= new FrameWriter(this.missing * writtenFrameBytes)
    return this.#frames
  }

  #answered(): void {
    if (--this.missing === 0) this.#reply({ type: 'answers', frames: this.#writer.bytes })
  }
}

/** Lets the store copy the value of a hit straight into the reply. */
class AnswerSink extends HitSink {
  /** The id of the command that is being executed. */
  id = 0
  ttlMs: number | undefined = undefined
  readonly #writer: FrameWriter

  constructor(writer: FrameWriter) {
    super()
    this.#writer = writer
  }

  override onFound(): void {
    const writer = this.#writer
    this.isDeferred = writer.length + this.length > answerBytesMax
    this.ttlMs = ttlMsLeft(this.expiresAt, this.now)
    if (!this.isDeferred) this.at = writeHitHead(writer, this.id, this, this.length)
    this.target = this.isDeferred ? nowhere : writer.buffer
  }
}
