/**
 * Executes one connection's steps concurrently, and writes their replies in order.
 *
 *      SET a ───────► GET a ─►        a step waits for earlier steps on its key, unless all of them only read
 *      GET b ─►                       a step on another key starts at once, but its reply waits for the earlier ones
 *      INCR c · INCR c ─►             neighbouring operations on one key are merged
 *      SET c ───────► EXEC · DEL ─►   so are all steps that have waited for one key (merging.ts)
 *      SET d ───────► PUBLISH ─►      a message waits for all earlier writes, and for earlier messages to be sent
 *
 * A read that gets its result before an earlier read of its key is repeated if that one sees another version.
 *
 * Keys are told apart by their ring token. Keys that share a token wait for each other, which is harmless.
 */
import { type Hit, type Miss, violated } from '@ringhold/sdk/internal/protocol'
import { allowanceBytes } from '../../memory/account.ts'
import { noReply, Raw, type Reply, replyBytesMaxOf } from '../../operations/wire/reply.ts'
import { answerBytesMax } from '../../replication/commands/batch-execution.ts'
import { reduced } from '../../replication/counts.ts'
import { free } from '../../runtime/tuning/free.ts'
import type { FairShare } from '../fair-share.ts'
import { mergedFrom } from './merging.ts'
import { Operating } from './operating.ts'
import { type Messages, Publishing } from './publishing.ts'
import { Barrier, DeferredReply, ListHeader, type Part, type ReadingStep, Step, type StepHost } from './steps.ts'

/**
 * A connection starts no further step while its unfinished steps send this many bytes, which forwarding and replication
 * copy, or while this many bytes of complete replies wait for an earlier reply.
 */
export const pipelineBytesMax = 2_097_152
/** Values up to this size are kept regardless of `pipelineBytesMax`, because the number of steps bounds their total. */
const smallValueBytes = 4_096
/**
 * The expected value size is a decaying maximum of the recent sizes. Each smaller value multiplies it by this factor.
 */
const valueSizeDecay = 7 / 8
/** Unfinished steps are counted by ring token in this many buckets, which spares most searches for a step's key. */
const buckets = 256
/** Neighbouring status replies, such as the `QUEUED` of a transaction, share a step up to this size. */
const joinedReplyBytes = 512

export interface PipelineOptions extends Pick<StepHost, 'backend' | 'presence' | 'caller' | 'output' | 'record'> {
  readonly share: FairShare
  /**
   * Called when a command finishes or is deferred asynchronously. It must schedule `advance()`, not call it directly.
   */
  readonly onChange: () => void
}

export class Pipeline implements StepHost {
  readonly backend: StepHost['backend']
  readonly presence: StepHost['presence']
  readonly caller: StepHost['caller']
  readonly output: StepHost['output']
  readonly record: StepHost['record']
  now = 0
  /** The total size of the complete replies that wait for an earlier reply. */
  heldBytes = 0
  /** The size that the next values are expected to have. Fewer steps run at once if their values are large. */
  expectedBytes = 0
  /** Set when an operation starts. Its request may be small, but on a large value it takes milliseconds. */
  hasOperated = false
  isWatching = false
  publishingWork = 0
  readonly #share: FairShare
  readonly #onChange: () => void
  /** The unanswered steps, oldest first. */
  readonly #steps: Step[] = []
  /** The newest batch of commands on one key. It has not started yet, because the next command may still join it. */
  #open: Operating | undefined
  /** The number of steps that are blocked by earlier ones. `#writes` counts the unfinished writes. */
  #waiting = 0
  #writes = 0
  readonly #unfinished = new Uint16Array(buckets)
  #sentBytes = 0
  /** The number of steps with unsent messages, and of leading steps that are known to hold no message back. */
  #publishers = 0
  #cleared = 0
  #isPublishingPaused = false
  /** Whether a step has finished since the waiting steps were last checked. */
  #hasFinished = false
  /** Whether `add` or `advance` is running. `onChange` is not called during that time, because it is not needed. */
  #isBusy = false
  #isClosed = false

  constructor(options: PipelineOptions) {
    this.backend = options.backend
    this.presence = options.presence
    this.caller = options.caller
    this.output = options.output
    this.record = options.record
    this.#share = options.share
    this.#onChange = options.onChange
  }

  /** The number of unanswered steps. */
  get size(): number {
    return this.#steps.length
  }

  /** The oldest unanswered step. */
  get first(): Step | undefined {
    return this.#steps[0]
  }

  /** Whether an unanswered step can publish a message. */
  get mayPublish(): boolean {
    return this.#steps.some((step) => step.mayPublish)
  }

  /** Returns whether the pipeline can take another step or reply, or the connection must wait. */
  hasCapacity(): boolean {
    return !this.#isFull() && this.output.hasCapacity()
  }

  /**
   * Queues a step to execute, or a reply that is already known. `position` is the request's byte position in the
   * connection's input. Call `advance()` after a series of calls.
   */
  add(part: Part, position: number): void {
    if (part === noReply || (part instanceof Operating && this.#open?.merge(part))) return
    this.#isBusy = true
    this.#scheduleOpen()
    if (part instanceof Step) this.#addStep(part, position)
    else if (this.#steps.length === 0) this.output.write(part)
    else this.#addReply(part, position)
    this.#isBusy = false
  }

  /**
   * Starts the steps whose predecessors have finished, and writes the complete replies in request order. Returns whether
   * any step has been answered.
   */
  advance(): boolean {
    const { length } = this.#steps
    if (length === 0) return false
    this.#isBusy = true
    this.#scheduleOpen()
    for (;;) {
      if (this.#hasFinished && this.#waiting > 0) this.#startWaiting()
      if (this.#publishers > 0) this.#sendMessages()
      const { first } = this
      if (first === undefined || first.state === 'running' || !this.output.hasCapacity()) break
      if (first.state === 'deferred' && !this.#reserveFor(first)) break
      if (first.state === 'deferred' || (first instanceof ListHeader && this.#isSettled(first))) this.#start(first)
      if (first.state !== 'done') break
      this.#writeFirst()
    }
    this.#isBusy = false
    if (this.#steps.length === 0) this.#checkIdle()
    return this.#steps.length < length
  }

  isNext(step: Step): boolean {
    return this.#steps[0] === step && !step.list?.hasFailed
  }

  holdsBack(step: ReadingStep, outcome: Hit | Miss): boolean {
    step.readVersion = outcome.type === 'hit' ? outcome.version : 0
    const earlier = this.#unfinished[step.token % buckets] === 1 ? undefined : this.#earlierRead(step)
    if (earlier === undefined) return false
    step.state = 'waiting'
    step.blocker = earlier
    this.#waiting++
    if (outcome.type === 'miss' || this.#mayHold(outcome.value.length)) this.#keep(step, outcome, earlier)
    this.changed(step)
    return true
  }

  deliver(step: Step, value: Uint8Array): void {
    const { output } = this
    const { length } = value
    if (this.#mayHold(length)) {
      step.finish(value)
      return
    }
    this.expect(length)
    if (this.#isClosed || step.list?.hasFailed) step.finish(null)
    else if (this.isNext(step) && output.hasCapacity() && output.reserve(length)) {
      output.write(value)
      step.finish(noReply)
    } else {
      step.awaitedBytes = length
      step.defer()
    }
    // Free a large value now. That is safe because it was not part of a batch, so nothing else shares its buffer.
    if (length > answerBytesMax) free(new Uint8Array(value.buffer))
  }

  publish(step: Step, messages: Messages): void {
    step.unsent = messages
    this.#publishers++
    this.#sendMessages()
  }

  publishAfter(resumed: Promise<void>, step: Step, messages: Messages): void {
    this.#isPublishingPaused = true
    this.publishingWork = 0
    void resumed.then(() => {
      this.#isPublishingPaused = false
      this.publish(step, messages)
    })
  }

  expect(bytes: number): void {
    this.expectedBytes = Math.max(bytes, Math.floor(this.expectedBytes * valueSizeDecay))
  }

  /** Stops counting the steps and replies against the node's limits, because the connection has closed. */
  close(): void {
    this.#count(-this.#steps.length)
    this.#hold(-this.heldBytes)
    this.#isClosed = true
    this.#sendMessages()
  }

  putBack(step: Step): void {
    if (step.state !== 'running') violated('only a running step is put back')
    step.state = 'waiting'
    this.#waiting++
    this.#hasFinished = true
    this.changed(step)
  }

  changed(step: Step): void {
    const { state, reply, stage } = step
    if (state === 'done') {
      if (reply !== noReply) this.#hold(replyBytesMaxOf(reply))
      // Misses and writes lower the expectation too, or one large value would slow the connection down for good.
      if (step.token >= 0) this.expect(reply instanceof Uint8Array ? reply.length : 0)
      if (step.token >= 0) this.#countUnfinished(step, -1)
      if (step.isWrite) this.#writes = reduced(this.#writes, 1, 'the writes of a pipeline')
      this.#sentBytes = reduced(this.#sentBytes, step.sentBytes, 'the bytes that a pipeline sends')
      if (stage !== undefined) stage.unfinished = reduced(stage.unfinished, 1, 'the steps of a stage')
      this.#hasFinished = true
    }
    if (!this.#isBusy) this.#onChange()
  }

  #checkIdle(): void {
    if (this.#waiting !== 0 || this.#writes !== 0) violated('an empty pipeline counts no steps')
    if (this.#publishers !== 0 || this.#cleared !== 0) violated('an empty pipeline counts no messages')
    if (this.#sentBytes !== 0 || this.heldBytes !== 0) violated('an empty pipeline counts no bytes')
  }

  #isFull(): boolean {
    const steps = this.#steps
    const { length } = steps
    if (length === 0) return false
    if (this.#sentBytes + (this.#open?.sentBytes ?? 0) >= pipelineBytesMax) return true
    const isBlocked = steps[length - 1] instanceof Barrier || (steps[0] as Step).state === 'deferred'
    return (
      isBlocked ||
      length >= this.#share.stepsLimit ||
      Math.max(this.heldBytes, length * this.expectedBytes) >= this.#heldBytesLimit
    )
  }

  #addReply(reply: Reply, position: number): void {
    const last = this.#steps.at(-1)
    const before = last instanceof DeferredReply && last.reply instanceof Raw ? last.reply.text : ''
    if (last && before !== '' && reply instanceof Raw && before.length + reply.text.length <= joinedReplyBytes) {
      last.reply = new Raw(before + reply.text)
      this.#hold(reply.text.length)
      return
    }
    const step = new DeferredReply(() => reply)
    this.#accept(step, position)
    this.#start(step)
  }

  #addStep(step: Step, position: number): void {
    this.#accept(step, position)
    if (step instanceof Operating) this.#open = step
    else this.#schedule(step)
  }

  #accept(step: Step, position: number): void {
    step.host = this
    step.acceptedAt = this.now
    step.commandName = this.record.lastCommand
    step.position = position
    if (step.stage !== undefined) step.stage.unfinished++
    if (step.token >= 0) this.#countUnfinished(step, 1)
    this.#steps.push(step)
    this.#count(1)
  }

  /** Closes the batch that was collecting consecutive commands on one key, and schedules it. */
  #scheduleOpen(): void {
    const step = this.#open
    this.#open = undefined
    if (step === undefined) return
    this.hasOperated = true
    this.#schedule(step)
  }

  /** Starts the newest step unless it must wait. If it finishes at once and is first in the queue, writes its reply. */
  #schedule(step: Step): void {
    const at = this.#steps.length - 1
    const mayStart =
      step.token >= 0 ? this.#mayStart(step, at) : step instanceof Publishing || (at === 0 && step.state === 'deferred')
    if (step.isWrite) this.#writes++
    this.#sentBytes += step.sentBytes
    if (mayStart) this.#start(step)
    else if (step.token >= 0) this.#waiting++
    if (step.state === 'done' && at === 0) this.#writeFirst()
  }

  /**
   * Returns whether a step may start. It must wait for earlier commands of an ordered `MULTI`, and for earlier steps on
   * its ring token unless both only read.
   */
  #mayStart(step: Step, index: number): boolean {
    const { token, isWrite, stage, blocker } = step
    if (stage?.before?.unfinished || (blocker !== undefined && blocker.state !== 'done')) return false
    if ((!isWrite && this.#writes === 0) || this.#unfinished[token % buckets] === 1) return true
    for (let at = index - 1; at >= 0; at--) {
      const other = this.#steps[at] as Step
      if (other.token !== token || other.state === 'done' || !(isWrite || other.isWrite)) continue
      step.blocker = other
      return false
    }
    step.blocker = undefined
    return true
  }

  #startWaiting(): void {
    const steps = this.#steps
    for (let at = 0; at < steps.length && this.#waiting > 0; at++) {
      const step = steps[at] as Step
      if (step.state !== 'waiting' || step.token < 0 || !this.#mayStart(step, at)) continue
      const merged = this.#waiting > 1 ? mergedFrom(steps, at) : undefined
      this.#waiting = reduced(this.#waiting, merged?.steps.length ?? 1, 'the waiting steps of a pipeline')
      if (merged !== undefined) for (const member of merged.steps) member.state = 'running'
      this.#start(merged ?? step)
    }
    // One pass is enough: a step that finished during the loop can only unblock later ones, which the loop visited.
    this.#hasFinished = false
  }

  /** Sends the messages that no earlier step holds back. After a close none does, because it may never finish. */
  #sendMessages(): void {
    const steps = this.#steps
    for (let at = this.#isClosed ? 0 : this.#cleared; at < steps.length && this.#publishers > 0; at++) {
      if (this.#isPublishingPaused) return
      const step = steps[at] as Step
      const { unsent } = step
      if (unsent !== undefined) {
        step.unsent = undefined
        this.#publishers--
        unsent.send()
      }
      const holdsBack = step.state !== 'done' && !step.hasPublished && (step.isWrite || step.mayPublish)
      if (holdsBack && !this.#isClosed) return
      // The open batch can still gain a write.
      if (step !== this.#open) this.#cleared = at + 1
    }
  }

  /**
   * Returns whether an `MGET` at the head of the queue can begin its reply. That requires all its reads to have ended,
   * or all those that fit into the pipeline.
   */
  #isSettled(header: ListHeader): boolean {
    const steps = this.#steps
    const end = Math.min(steps.length, 1 + header.count)
    if (end <= header.count && !this.#isFull()) return false
    // If none runs, a waiting read waits for a deferred one, which cannot start before the reply has begun.
    for (let at = end - 1; at > 0; at--) if ((steps[at] as Step).state === 'running') return false
    return true
  }

  #start(step: Step): void {
    const { resume } = step
    step.state = 'running'
    step.resume = undefined
    if (!resume?.()) step.start()
  }

  /**
   * Returns the unfinished read of the same ring token that a read must follow. It prefers one that is not waiting
   * itself, so that the reads behind it continue together.
   */
  #earlierRead(step: Step): Step | undefined {
    let earlier: Step | undefined
    for (const other of this.#steps) {
      if (other === step) break
      if (other.token !== step.token || other.state === 'done') continue
      if (other.state !== 'waiting' || earlier === undefined) earlier = other
    }
    return earlier
  }

  #keep(step: ReadingStep, outcome: Hit | Miss, earlier: Step): void {
    const bytes = outcome.type === 'hit' ? outcome.value.length : 0
    this.#hold(bytes)
    step.resume = () => {
      this.#hold(-bytes)
      if (earlier.readVersion !== step.readVersion) return false
      step.resolve(outcome)
      return true
    }
  }

  #mayHold(bytes: number): boolean {
    return bytes <= smallValueBytes || this.heldBytes + bytes <= this.#heldBytesLimit
  }

  #writeFirst(): void {
    const { reply, list } = this.#steps.shift() as Step
    this.#count(-1)
    if (this.#cleared > 0) this.#cleared--
    if (reply === noReply) return
    this.#hold(-replyBytesMaxOf(reply))
    if (!list?.hasFailed) this.output.write(reply)
  }

  /** Borrows the output buffer that a deferred step has waited for. Returns false if it must keep waiting. */
  #reserveFor(step: Step): boolean {
    if (step.awaitedBytes === 0 || !this.isNext(step)) return true
    if (!this.output.reserveAlone(step.awaitedBytes)) return false
    // The wait for memory does not count against the time for retries.
    step.acceptedAt = this.now
    step.awaitedBytes = 0
    return true
  }

  get #heldBytesLimit(): number {
    return this.output.balance.account.isScarce ? allowanceBytes : pipelineBytesMax
  }

  #count(steps: number): void {
    if (!this.#isClosed) this.#share.steps += steps
  }

  #countUnfinished({ token }: Step, steps: number): void {
    const bucket = token % buckets
    this.#unfinished[bucket] = reduced(this.#unfinished[bucket] as number, -steps, 'the steps on a ring token')
  }

  #hold(bytes: number): void {
    if (this.#isClosed) return
    this.heldBytes += bytes
    this.output.balance.add(bytes)
  }
}
