/**
 * Steps are the units that a connection executes and answers in order (pipeline.ts). Most commands are one step. A
 * command with several keys, and `EXEC`, are a sequence of steps.
 */
import { type CommandView, freshOf, type Hit, type Miss, type Outcome, RingholdError } from '@ringhold/sdk/protocol'
import { CommandError, commandErrorOf } from '../wire/errors.ts'
import { noReply, type Reply } from '../wire/reply.ts'
import { type Receiver, submit } from './attempts.ts'
import type { Backend, Caller } from './backend.ts'
import type { Key } from './key.ts'
import type { Output } from './output.ts'
import type { Update, Updater, Updates } from './updates.ts'

/** The parts of a connection's pipeline that its steps use. */
export interface StepHost {
  readonly backend: Backend
  readonly updates: Updates
  readonly caller: Caller
  readonly output: Output
  /** The monotonic time in milliseconds, read after the current requests arrived. */
  readonly now: number
  /** Returns whether all replies before the step's own have been written. */
  isNext(step: Step): boolean
  /**
   * Returns whether there is enough memory for a step to keep a value of this size until its reply can be written. Also
   * records the size, to predict that of later values.
   */
  mayHold(step: Step, bytes: number): boolean
  /** Called when a step is done or has been deferred. */
  changed(step: Step): void
}

export abstract class Step {
  /** A 'deferred' step starts only when the replies of all earlier steps have been written. */
  state: 'waiting' | 'running' | 'deferred' | 'done' = 'waiting'
  reply: Reply = noReply
  /** The ring token of the step's key, or -1 if the step has no key. */
  readonly token: number
  readonly isWrite: boolean
  /** The pipeline sets the remaining fields when it accepts the step. */
  host!: StepHost
  acceptedAt = 0
  /**
   * The position of the step's request in the connection's input, in bytes. It shows how much input is still held for
   * unanswered steps.
   */
  position = 0
  /**
   * Whether the step did not finish synchronously, so that the pipeline must start the steps that wait for it when it
   * finishes.
   */
  isTracked = false

  constructor(token: number, isWrite: boolean) {
    this.token = token
    this.isWrite = isWrite
  }

  get caller(): Caller {
    return this.host.caller
  }

  abstract start(): void

  finish(reply: Reply): void {
    this.reply = reply
    this.state = 'done'
    this.host.changed(this)
  }

  reject(error: unknown): void {
    this.finish(errorReplyOf(error, this.host.backend))
  }
}

/** One part of executing a Redis command: a step to run, or a reply that is already known. */
export type Part = Step | Reply

/**
 * A command that has several steps or replies, such as `MGET`. The connection takes them one at a time, so that it can
 * apply backpressure in between.
 */
export class Sequence {
  readonly parts: IterableIterator<Part>

  constructor(parts: IterableIterator<Part>) {
    this.parts = parts
  }
}

export type Work = Part | Sequence

/** Converts anything that a command has thrown to a reply. An error without a code is a bug, and is reported. */
export function errorReplyOf(error: unknown, { onFault }: Pick<Backend, 'onFault'>): CommandError {
  if (error instanceof CommandError) return error
  if (error instanceof RingholdError) return commandErrorOf(error)
  onFault(error)
  return commandErrorOf(new RingholdError('RINGHOLD_INTERNAL'))
}

/** A step whose reply is computed when all earlier steps have been answered. Later steps do not wait for it. */
export class DeferredReply extends Step {
  readonly #replyOf: (output: Output) => Reply

  constructor(replyOf: (output: Output) => Reply) {
    super(-1, false)
    this.#replyOf = replyOf
    this.state = 'deferred'
  }

  start(): void {
    this.finish(this.#replyOf(this.host.output))
  }
}

/** A step on a whole cache. It waits for all earlier steps, and holds back all later ones. */
export class Barrier extends Step {
  readonly #run: (step: Barrier) => Promise<Reply>

  constructor(run: (step: Barrier) => Promise<Reply>) {
    super(-1, true)
    this.#run = run
    this.state = 'deferred'
  }

  start(): void {
    this.acceptedAt = this.host.backend.now()
    this.#run(this).then(
      (reply) => this.finish(reply),
      (error: unknown) => this.reject(error),
    )
  }
}

/**
 * A step that replies with a key's value. If earlier replies are pending and there is no memory to keep the value, it
 * reads the key again after they have been written.
 */
export class Read extends Step implements Receiver {
  readonly #key: Key

  constructor(key: Key) {
    super(key.token, false)
    this.#key = key
  }

  start(): void {
    const { backend, output, now } = this.host
    const sink = this.host.isNext(this) ? output : undefined
    if (!submit(backend, this.#key.command('get'), this, sink, now)) return
    if (output.isDeferred) this.state = 'deferred'
    else this.finish(noReply)
  }

  resolve(outcome: Outcome): void {
    const hit = hitOf(outcome)
    if (hit === undefined) this.finish(null)
    else if (this.host.mayHold(this, hit.value.length)) this.finish(hit.value)
    else {
      this.state = 'deferred'
      this.host.changed(this)
    }
  }
}

/**
 * A generator that implements a Redis command for one key. It yields Ringhold commands, such as `get`, and receives
 * their outcomes. It returns the Redis reply, or a read-modify-write that produces the reply.
 */
export type Script = Generator<CommandView, Reply | Update, Outcome>

/** A step that runs a `Script`. It finishes synchronously if all of the script's commands do. */
export class Scripted extends Step implements Receiver, Updater {
  readonly #key: Key
  readonly #script: Script
  /**
   * True during this step's call of `submit`. A result that arrives at any other time comes from inside the replication
   * engine, where the next command must not be started synchronously.
   */
  #isSubmitting = false

  constructor(key: Key, kind: 'read' | 'write', script: Script) {
    super(key.token, kind === 'write')
    this.#key = key
    this.#script = script
  }

  start(): void {
    this.#continue(undefined, true)
  }

  resolve(outcome: Outcome): void {
    this.#continue(outcome, this.#isSubmitting)
  }

  #continue(outcome: Outcome | undefined, maySubmit: boolean): void {
    let next: IteratorResult<CommandView, Reply | Update>
    try {
      next = this.#script.next(outcome as Outcome)
    } catch (error) {
      this.reject(error)
      return
    }
    if (next.done && typeof next.value !== 'function') this.finish(next.value)
    else if (maySubmit) this.#submit(next.value as CommandView | Update)
    else this.#submitSoon(next.value as CommandView | Update)
  }

  #submitSoon(work: CommandView | Update): void {
    queueMicrotask(() => this.#submit(work))
  }

  #submit(work: CommandView | Update): void {
    const { backend, updates } = this.host
    this.#isSubmitting = true
    if (typeof work === 'function') updates.add(this.#key, work, this)
    else submit(backend, work, this)
    this.#isSubmitting = false
  }
}

/** Applies an update to a key, and replies with its result. */
export class Updating extends Step implements Updater {
  readonly #key: Key
  readonly #update: Update

  constructor(key: Key, update: Update) {
    super(key.token, true)
    this.#key = key
    this.#update = update
  }

  start(): void {
    this.host.updates.add(this.#key, this.#update, this)
  }
}

/** Returns the hit in the outcome of a command that reads, or undefined for a miss. */
export function hitOf(outcome: Outcome): Hit | undefined {
  const fresh = freshOf(outcome as Hit | Miss)
  return fresh.type === 'hit' ? fresh : undefined
}
