/**
 * Steps are the units that a connection executes and answers in order (pipeline.ts). Most commands are one step. A
 * command with several keys, and `EXEC`, are a sequence of steps.
 */
import { type CommandView, freshOf, type Hit, type Miss, type Outcome, RingholdError } from '@ringhold/sdk/protocol'
import { CommandError, commandErrorOf } from '../wire/errors.ts'
import { type Reply, silence } from '../wire/reply.ts'
import { type Receiver, submit } from './attempts.ts'
import type { Backend, Caller } from './backend.ts'
import type { Key } from './key.ts'
import type { Output } from './output.ts'
import type { Update, Updater, Updates } from './updates.ts'

/** The pipeline, as its steps see it. */
export interface StepHost {
  readonly backend: Backend
  readonly updates: Updates
  readonly caller: Caller
  readonly output: Output
  /** A recent reading of the monotonic clock, taken after the current requests arrived. */
  readonly now: number
  /** Returns whether all replies before the step's own have been written. */
  isNext(step: Step): boolean
  /** Records the size of a value that a read has found, and returns whether the step may keep it until its turn. */
  mayHold(step: Step, bytes: number): boolean
  /** Called when a step is done or has been put off. */
  changed(step: Step): void
}

export abstract class Step {
  /** A step that is 'put-off' is started when all earlier replies have been written. */
  state: 'waiting' | 'running' | 'put-off' | 'done' = 'waiting'
  reply: Reply = silence
  /** The ring token of the step's key, or -1 if the step has no key. */
  readonly token: number
  readonly isWrite: boolean
  /** The pipeline sets the remaining fields when it accepts the step. */
  host!: StepHost
  acceptedAt = 0
  /** How much input the connection had consumed before the oldest request that the step needs. */
  position = 0
  /** Whether the step outlasted its start, so that later steps on its key may be waiting for it. */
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

/** A part of a command's work: a step, or a reply that is known already. */
export type Part = Step | Reply

/** Work that consists of several parts. The connection takes them one at a time, under backpressure. */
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
export class InTurn extends Step {
  readonly #replyOf: (output: Output) => Reply

  constructor(replyOf: (output: Output) => Reply) {
    super(-1, false)
    this.#replyOf = replyOf
    this.state = 'put-off'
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
    this.state = 'put-off'
  }

  start(): void {
    this.acceptedAt = this.host.backend.now()
    this.#run(this).then(
      (reply) => this.finish(reply),
      (error: unknown) => this.reject(error),
    )
  }
}

/** Replies with a key's value. If there is no memory to hold the value, the key is read again when its turn comes. */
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
    if (output.isPutOff) this.state = 'put-off'
    else this.finish(silence)
  }

  resolve(outcome: Outcome): void {
    const hit = hitOf(outcome)
    if (hit === undefined) this.finish(null)
    else if (this.host.mayHold(this, hit.value.length)) this.finish(hit.value)
    else {
      this.state = 'put-off'
      this.host.changed(this)
    }
  }
}

/**
 * A command's logic on one key. It yields Ringhold's commands and receives their outcomes. It returns the reply, or an
 * update that produces the reply.
 */
export type Script = Generator<CommandView, Reply | Update, Outcome>

/** Runs a script. It stays synchronous as long as the script's commands do. */
export class Scripted extends Step implements Receiver, Updater {
  readonly #key: Key
  readonly #script: Script
  /** Whether the step is inside its own call of `submit`, as opposed to a callback of the replication engine. */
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
