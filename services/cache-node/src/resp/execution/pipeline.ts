/**
 * Executes one connection's steps concurrently, and writes their replies in order.
 *
 *      SET a ───────► GET a ─►        a step waits for earlier steps on its key, unless all of them only read
 *      GET b ─►                       a step on another key starts at once, but its reply waits for its turn
 *
 * Keys are told apart by their ring token. Keys that share a token wait for each other, which is harmless.
 */
import { bytesOf, noReply, type Reply } from '../wire/reply.ts'
import type { Backend, Caller } from './backend.ts'
import type { Output } from './output.ts'
import { Barrier, DeferredReply, type Part, Step, type StepHost } from './steps.ts'
import type { Updates } from './updates.ts'

/** A connection starts no further step while this many are unanswered. */
export const stepsMax = 256
/** The most memory for replies that are complete but cannot be written yet, because an earlier reply is pending. */
export const heldReplyBytesMax = 2_097_152
/** Values up to this size are kept regardless of `heldReplyBytesMax`, because `stepsMax` already bounds their total. */
const smallValueBytes = 4_096
/**
 * The expected value size is a decaying maximum of the recent sizes. Each smaller value multiplies it by this factor.
 */
const valueSizeDecay = 7 / 8

export interface PipelineOptions {
  readonly backend: Backend
  readonly updates: Updates
  readonly caller: Caller
  readonly output: Output
  /** Called when a step has changed asynchronously. The connection must call `advance()` soon, but not at once. */
  readonly onChange: () => void
}

export class Pipeline implements StepHost {
  readonly backend: Backend
  readonly updates: Updates
  readonly caller: Caller
  readonly output: Output
  now = 0
  /** The total size of the complete replies that wait for an earlier reply. */
  heldBytes = 0
  readonly #onChange: () => void
  /** The unanswered steps, oldest first. */
  readonly #steps: Step[] = []
  /** The unfinished steps of each ring token, oldest first. */
  readonly #byToken = new Map<number, Step[]>()
  /** The steps that have finished, but are still listed in `#byToken`. */
  readonly #finished: Step[] = []
  /** The size that the next values are expected to have. Fewer steps run at once if their values are large. */
  #expectedBytes = 0
  #isAdvancing = false

  constructor({ backend, updates, caller, output, onChange }: PipelineOptions) {
    this.backend = backend
    this.updates = updates
    this.caller = caller
    this.output = output
    this.#onChange = onChange
  }

  /** The oldest unanswered step. */
  get first(): Step | undefined {
    return this.#steps[0]
  }

  /** Returns whether the pipeline can take another step or reply, or the connection must wait. */
  hasCapacity(): boolean {
    const steps = this.#steps
    const { length } = steps
    if (length > 0) {
      const isBlocked = steps[length - 1] instanceof Barrier || (steps[0] as Step).state === 'deferred'
      const bytes = Math.max(this.heldBytes, length * this.#expectedBytes)
      if (isBlocked || length >= stepsMax || bytes >= heldReplyBytesMax) return false
    }
    return this.output.hasCapacity()
  }

  /** Adds a step, or a reply that is known already. `position` becomes the step's position in the input. */
  add(part: Part, position: number): void {
    if (part instanceof Step) this.#addStep(part, position)
    else if (this.#steps.length === 0) this.output.write(part)
    else this.#addReply(part, position)
  }

  /** Starts the steps whose predecessors have finished, and writes the complete replies in request order. */
  advance(): void {
    this.#isAdvancing = true
    for (;;) {
      for (let step = this.#finished.pop(); step !== undefined; step = this.#finished.pop()) this.#release(step)
      const { first } = this
      if (first === undefined || first.state === 'running' || !this.output.hasCapacity()) break
      if (first.state === 'deferred') this.#start(first)
      if (first.state !== 'done') break
      this.#writeFirst()
    }
    this.#isAdvancing = false
  }

  isNext(step: Step): boolean {
    return this.#steps[0] === step
  }

  mayHold(step: Step, bytes: number): boolean {
    return bytes <= smallValueBytes || this.isNext(step) || this.heldBytes + this.#expect(bytes) <= heldReplyBytesMax
  }

  changed(step: Step): void {
    const { state, reply, isTracked } = step
    if (state === 'done' && reply !== noReply) this.heldBytes += bytesOf(reply)
    if (reply instanceof Uint8Array) this.#expect(reply.length)
    if (!isTracked) return
    if (state === 'done' && step.token >= 0) this.#finished.push(step)
    if (!this.#isAdvancing) this.#onChange()
  }

  #addReply(reply: Reply, position: number): void {
    const step = new DeferredReply(() => reply)
    this.#accept(step, position)
    this.#start(step)
  }

  #addStep(step: Step, position: number): void {
    const { token } = step
    this.#accept(step, position)
    const earlier = this.#byToken.size === 0 ? undefined : this.#byToken.get(token)
    const mayStart = earlier === undefined || !(step.isWrite || earlier.some(isWrite))
    if (step.state === 'waiting' ? mayStart : this.isNext(step)) this.#start(step)
    if (step.state === 'done') {
      if (this.isNext(step)) this.#writeFirst()
      return
    }
    step.isTracked = true
    if (earlier !== undefined) earlier.push(step)
    else if (token >= 0) this.#byToken.set(token, [step])
  }

  #accept(step: Step, position: number): void {
    step.host = this
    step.acceptedAt = this.now
    step.position = position
    this.#steps.push(step)
  }

  #start(step: Step): void {
    step.state = 'running'
    step.start()
  }

  #writeFirst(): void {
    const { reply } = this.#steps.shift() as Step
    if (reply === noReply) return
    this.heldBytes -= bytesOf(reply)
    this.output.write(reply)
  }

  /** Removes a finished step from its token's list, and starts the steps that were waiting for it. */
  #release(finished: Step): void {
    const steps = this.#byToken.get(finished.token) as Step[]
    if (steps.length === 1) {
      this.#byToken.delete(finished.token)
      return
    }
    steps.splice(steps.indexOf(finished), 1)
    for (const [at, step] of steps.entries()) {
      if (step.isWrite && at > 0) break
      if (step.state === 'waiting') this.#start(step)
      if (step.isWrite) break
    }
  }

  /** Updates the expected value size with the size of a value that was read. Returns `bytes` unchanged. */
  #expect(bytes: number): number {
    this.#expectedBytes = Math.max(bytes, Math.floor(this.#expectedBytes * valueSizeDecay))
    return bytes
  }
}

function isWrite(step: Step): boolean {
  return step.isWrite
}
