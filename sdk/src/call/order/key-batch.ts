/**
 * The delivery that carries a key's waiting calls, its members, as one key batch (protocol/key-batch.ts). It takes their
 * place in the key's queue, and is routed and retried like any other write.
 *
 * The members keep their own deadlines and signals, and the batch ends with the last of them. Each attempt leaves out
 * the members that have ended. All attempts have one idempotency key, so the nodes execute only one of them, and its
 * result names the members that it has run. The others return to the queue.
 */

import type { Endpoint } from '../../fleet/fleet.ts'
import {
  ackOf,
  encodeKeyBatch,
  type Outcome,
  RingholdError,
  readKeyBatchResult,
  type SetCommand,
} from '../../protocol/index.ts'
import { cancel } from '../../transport/attempt.ts'
import type { Call } from '../call.ts'
import { Delivery, type DeliveryParts } from '../delivery.ts'
import { isOverwrite, isWrite, runLengthOf } from './key-order.ts'

/**
 * An attempt has the earliest deadline of its members. After an outage, one of them is always about to time out, so no
 * attempt could succeed. Once that has happened, attempts leave out the members with less than this share of their time.
 */
const leftShareMin = 1 / 20

type BatchCommand = { -readonly [Field in keyof SetCommand]: SetCommand[Field] }

export class KeyBatch extends Delivery {
  declare readonly command: BatchCommand
  readonly mayJoinBatch = false
  readonly sender: Delivery = this
  readonly #members: readonly Call[]
  /** The number of members that have not ended. */
  #running: number
  /** The members whose deadlines limit the latest attempt. */
  #sent: Iterable<Call> = []
  #leftMs = 0
  #isEncoded = false
  #hasTimeouts = false

  constructor(parts: DeliveryParts, members: readonly Call[]) {
    const first = members[0] as Call
    const { cache, key } = first.command
    // A write may wait for more replicas than it has asked for.
    const ack = members.some(({ command }) => isWrite(command) && ackOf(command) === 'all') ? undefined : 'one'
    const failOpen = members.every(({ settings }) => settings.failOpen)
    const settings = { timeoutMs: first.settings.timeoutMs, signal: undefined, failOpen }
    super(parts, { type: 'set', cache, key, value: '', contentType: '', ack, isBatch: true }, settings)
    this.#members = members
    this.#running = members.length
    this.start(first.number)
    for (const member of members) member.joinBatch(this)
  }

  get leftMs(): number {
    return this.#leftMs
  }

  /** The members that have not ended. */
  get carried(): Call[] {
    return this.#members.filter(({ hasEnded }) => !hasEnded)
  }

  override withdraw(): boolean {
    if (!this.#isEncoded) this.#encode()
    return super.withdraw()
  }

  memberTimedOut(): void {
    this.#hasTimeouts = true
  }

  memberEnded(): void {
    this.#isEncoded = false
    if (--this.#running > 0 || this.hasEnded) return
    cancel(this)
    this.end(undefined)
  }

  complete(outcome: Outcome): void {
    let answers: ReturnType<typeof readKeyBatchResult>
    try {
      answers = readKeyBatchResult(outcome)
    } catch (error) {
      this.end(error)
      return
    }
    if (!this.become('ended')) return
    const members = this.#members
    const isShort = members.slice(answers.length).some(({ hasEnded }) => !hasEnded)
    // Large replies or a rate limit can make a batch slower than pipelining.
    const isUseless = isShort && answers.length < runLengthOf(members)
    this.queue?.capacity.batchEnded(isShort ? answers.length : undefined)
    for (const [id, member] of members.entries()) {
      const answer = answers[id]
      member.leaveBatch(isUseless)
      if (member.hasEnded) {
        if (member.isRetriedLate && answer !== undefined)
          this.parts.lateDeletes.overwritten(member.command, member.number + 1)
      } else if (id >= answers.length) void this.parts.recovery.sendInOrder(member)
      else if (answer === undefined) member.expire()
      else if (answer instanceof RingholdError) member.end(answer)
      else member.complete(answer)
    }
    this.#release(this.endpoint)
  }

  /**
   * Ends the batch with an error. If it was refused as a whole, its members are sent without a batch. So are its reads
   * in any case, and its plain sets and deletes if the nodes have forgotten its outcome, because each of those would be
   * retried alone.
   */
  end(error: unknown, refusedBy?: Endpoint): void {
    if (!this.become('ended')) return
    const isRefused = error instanceof RingholdError && !error.retryable && error.executed === 'no' && !this.isInDoubt
    const isForgotten = error instanceof RingholdError && error.facts.outcomeForgotten === true
    if (isRefused) this.queue?.capacity.batchEnded(0)
    for (const member of this.#members) {
      if (member.hasEnded) continue
      member.leaveBatch(true)
      const isRepeated = isForgotten && isOverwrite(member.command)
      if (isRepeated) member.mayHaveRun()
      if (isRefused || isRepeated || !isWrite(member.command)) void this.parts.recovery.sendInOrder(member)
      else member.end(error)
    }
    this.#release(refusedBy)
  }

  protected updateLeftMs(): void {
    for (const member of this.#sent) member.followSender()
    this.#leftMs = Math.min(...Array.from(this.#sent, ({ leftMs }) => leftMs))
  }

  protected submit({ connection }: Endpoint): void {
    this.#encode()
    connection.submit(this)
  }

  #release(answeredBy: Endpoint | undefined): void {
    this.parts.scheduler.ended(this, undefined)
    this.parts.scheduler.advance(this, answeredBy)
  }

  #encode(): void {
    const running = this.carried
    for (const member of running) member.followSender()
    const hasTime = ({ leftMs, settings }: Call) => leftMs >= leftShareMin * settings.timeoutMs
    const sent = new Set(this.#hasTimeouts && running.some(hasTime) ? running.filter(hasTime) : running)
    this.#sent = sent
    this.updateLeftMs()
    // A delete that is retried after its deadline keeps its place, because it would otherwise undo the later members.
    const isKept = (member: Call) => sent.has(member) || (member.isRetriedLate && !member.settings.signal?.aborted)
    this.command.value = encodeKeyBatch(this.#members.map((member) => (isKept(member) ? member.command : undefined)))
    this.#isEncoded = true
  }
}
