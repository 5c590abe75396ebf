/**
 * The call that carries a key's waiting calls, its members, as one key batch (protocol/key-batch.ts). It takes their
 * place in the key's queue, and is routed and retried like any other write.
 *
 * The members keep their own deadlines and signals, and the batch ends with the last of them. Each attempt leaves out
 * the members that have ended. All attempts have one idempotency key, so the nodes execute only one of them, and its
 * result names the members that it has run. The others return to the queue.
 */

import type { Endpoint } from '../fleet/fleet.ts'
import {
  ackOf,
  encodeKeyBatch,
  type Outcome,
  RingholdError,
  readKeyBatchResult,
  type SetCommand,
} from '../protocol/index.ts'
import { cancel } from '../transport/attempt.ts'
import { Call, type CallDependencies } from './call.ts'
import { isWrite, runLengthOf } from './key-order.ts'

/**
 * An attempt has the earliest deadline of its members. After an outage, one of them is always about to time out, so no
 * attempt could succeed. Once that has happened, attempts leave out the members with less than this share of their time.
 */
const leftShareMin = 1 / 20

type BatchCommand = { -readonly [Field in keyof SetCommand]: SetCommand[Field] }

export class BatchCall extends Call {
  declare readonly command: BatchCommand
  readonly #dependencies: CallDependencies
  readonly #members: readonly Call[]
  /** The number of members that have not ended. */
  #running: number
  #leftMs = 0
  #isEncoded = false
  #hasTimeouts = false
  #isEnding = false

  constructor(members: readonly Call[]) {
    const first = members[0] as Call
    const { cache, key } = first.command
    const dependencies = Call.dependenciesOf(first)
    // A write may wait for more replicas than it has asked for.
    const ack = members.some(({ command }) => isWrite(command) && ackOf(command) === 'all') ? undefined : 'one'
    super(dependencies, { type: 'set', cache, key, value: '', contentType: '', ack, isBatch: true }, () => undefined)
    this.#dependencies = dependencies
    this.#members = members
    this.#running = members.length
    // The batch comes before all of its members, so the retry of a member's failed delete waits for it.
    this.number = first.number - 0.5
    this.token = dependencies.fleet.tokenOf(key)
    this.queue = first.queue
    const failOpen = members.every(({ settings }) => settings.failOpen)
    this.settings = { timeoutMs: first.settings.timeoutMs, signal: undefined, failOpen }
    for (const member of members) member.batch = this
    dependencies.order.add(this, this.token)
    this.beginUnadmitted()
  }

  override get leftMs(): number {
    return this.#leftMs
  }

  /** The members that have not ended. */
  override get carried(): Call[] {
    return this.#members.filter(({ batch }) => batch === this)
  }

  override send(endpoint: Endpoint, isDirect?: boolean): void {
    this.#encode()
    super.send(endpoint, isDirect)
  }

  override withdraw(): boolean {
    if (!this.#isEncoded) this.#encode()
    return super.withdraw()
  }

  /** Gives a member that times out the state of the batch's attempt, from which its error is built. */
  explainTimeout(member: Call): void {
    this.#hasTimeouts = true
    if (this.#isEnding) return
    member.endpoint = this.endpoint
    member.lastError = this.lastError
    if (this.id !== 0 || this.mayHaveRun) member.inDoubtSinceMs = this.sentMs
  }

  /** Removes a member that has ended. */
  left(member: Call): void {
    member.batch = undefined
    this.#isEncoded = false
    if (--this.#running > 0 || this.#isEnding) return
    cancel(this)
    super.end(undefined)
  }

  override complete(outcome: Outcome): void {
    let answers: ReturnType<typeof readKeyBatchResult>
    try {
      answers = readKeyBatchResult(outcome)
    } catch (error) {
      this.end(error)
      return
    }
    this.#isEnding = true
    const members = this.#members
    const isShort = members.slice(answers.length).some(({ batch }) => batch === this)
    // Large replies or a rate limit can make a batch slower than pipelining.
    const isUseless = isShort && answers.length < runLengthOf(members)
    this.queue?.capacity.batchEnded(isShort ? answers.length : undefined)
    for (const [id, member] of members.entries()) {
      const answer = answers[id]
      member.routes = this.routes
      if (member.batch !== this) {
        if (member.isRetriedLate && answer !== undefined)
          this.#dependencies.lateDeletes.overwritten(member.command, member.number + 1)
      } else if (id >= answers.length) this.#giveBack(member, isUseless)
      else if (answer === undefined) member.expire()
      else if (answer instanceof RingholdError) member.end(answer)
      else member.complete(answer)
    }
    super.complete(outcome)
  }

  /**
   * Ends the batch with an error. If it was refused as a whole, for example by a coordinator of version 0.5.0, its
   * members are sent without a batch. So are its reads in any case.
   */
  override end(error: unknown, refusedBy?: Endpoint): void {
    this.#isEnding = true
    const isRefused = error instanceof RingholdError && !error.retryable && error.executed === 'no' && !this.mayHaveRun
    if (isRefused) this.queue?.capacity.batchEnded(0)
    for (const member of this.#members) {
      if (member.batch !== this) continue
      if (isRefused || !isWrite(member.command)) this.#giveBack(member, true)
      else member.end(error)
    }
    super.end(error, refusedBy)
  }

  protected override release(answeredBy: Endpoint | undefined): void {
    this.#dependencies.order.remove(this, undefined)
    this.#dependencies.recovery.leave(this, answeredBy)
  }

  protected override rejectWith(): void {}

  #giveBack(member: Call, avoidsBatches: boolean): void {
    member.batch = undefined
    member.avoidsBatches = avoidsBatches
    void this.#dependencies.recovery.requeue(member)
  }

  #encode(): void {
    const running = this.carried
    for (const member of running) member.sentMs = this.sentMs
    const hasTime = ({ leftMs, settings }: Call) => leftMs >= leftShareMin * settings.timeoutMs
    const sent = new Set(this.#hasTimeouts && running.some(hasTime) ? running.filter(hasTime) : running)
    this.#leftMs = Math.min(...Array.from(sent, ({ leftMs }) => leftMs))
    // A delete that is retried after its deadline keeps its place, because it would otherwise undo the later members.
    const isKept = (member: Call) => sent.has(member) || (member.isRetriedLate && !member.settings.signal?.aborted)
    this.command.value = encodeKeyBatch(this.#members.map((member) => (isKept(member) ? member.command : undefined)))
    this.#isEncoded = true
  }
}
