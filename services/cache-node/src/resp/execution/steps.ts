/**
 * Steps are the units that a connection executes and answers in order (pipeline.ts). Most commands are one step. A
 * command with several keys, and `EXEC`, are a sequence of steps.
 */

import { type Hit, type Miss, RingholdError, type Version } from '@ringhold/sdk/internal/protocol'
import type { ClientRecord } from '../../observability/client-list.ts'
import { CommandError, commandErrorOf } from '../../operations/wire/errors.ts'
import { arrayOf, noReply, type Reply } from '../../operations/wire/reply.ts'
import type { Backend, Caller } from './backend.ts'
import type { Output } from './output.ts'
import type { Presence } from './presence.ts'
import type { Messages } from './publishing.ts'

/** The parts of a connection's pipeline that a step uses to execute its command and to deliver the reply. */
export interface StepHost {
  readonly backend: Backend
  readonly presence: Presence
  readonly caller: Caller
  readonly output: Output
  readonly record: ClientRecord
  /** The monotonic time in milliseconds, read after the current requests arrived. */
  readonly now: number
  /**
   * Whether steps may belong to a `WATCH`. Their reads are not hedged, because a stamp from one owner could be newer than
   * a value from another, and `EXEC` would then overwrite a write that the client has not seen.
   */
  readonly isWatching: boolean
  /** Returns whether all replies before the step's own have been written. */
  isNext(step: Step): boolean
  /**
   * Returns true if a read has got its outcome before an earlier read of its key, which may yet see a newer value. When
   * that read has ended, the pipeline resolves this one again if both saw the same version, and otherwise restarts it.
   */
  holdsBack(step: ReadingStep, outcome: Hit | Miss): boolean
  /**
   * Finishes a read with its value, or defers the read if there is no memory for the value yet. The caller must not use
   * the value afterwards.
   */
  deliver(step: Step, value: Uint8Array): void
  /** Sends a step's messages as soon as the earlier steps have made their writes and sent their messages. */
  publish(step: Step, messages: Messages): void
  /** Works like `publish`, but the connection sends no message until `resumed` resolves. */
  publishAfter(resumed: Promise<void>, step: Step, messages: Messages): void
  /** The broker's work for the connection's messages since it last let other clients run. */
  publishingWork: number
  /** Records the size of a value, to predict that of later ones. */
  expect(bytes: number): void
  /** The size that the connection's next values are expected to have. */
  readonly expectedBytes: number
  /** Lets a step wait for its start again, because the merged operation has not executed it. */
  putBack(step: Step): void
  /** Called when a step is done or has been deferred. */
  changed(step: Step): void
}

export abstract class Step {
  /** A 'deferred' step starts only when the replies of all earlier steps have been written. */
  declare state: 'waiting' | 'running' | 'deferred' | 'done'
  declare reply: Reply
  /** The ring token of the step's key, or -1 if the step has no key. */
  declare readonly token: number
  declare isWrite: boolean
  /** The size of the value or the arguments that the step sends to the key's owners. */
  declare sentBytes: number
  /** Collects the per-key replies of a command such as `DEL a b`. If set, this step sends no reply itself. */
  declare total: Total | undefined
  /** The header of the `MGET` array that this step's reply belongs to, if any. */
  declare list: ListHeader | undefined
  /** The step's group within a strictly ordered `MULTI`, if any. The groups run one after another. */
  declare stage: Stage | undefined
  /** Whether the step can publish, and whether it has sent its last message. */
  declare mayPublish: boolean
  declare hasPublished: boolean
  /** The state that the steps of one `EXEC` share, if it has a `PUBLISH`. */
  declare exec: { hasFailedWrite: boolean } | undefined
  /** The pipeline sets the remaining fields when it accepts the step. */
  declare host: StepHost
  declare acceptedAt: number
  declare commandName: string | undefined
  /**
   * The position of the step's request in the connection's input, in bytes. It shows how much input is still held for
   * unanswered steps.
   */
  declare position: number
  /** The earlier step on the same ring token that this one is waiting for. It is cached to avoid searching again. */
  declare blocker: Step | undefined
  /** The messages that wait for earlier steps. */
  declare unsent: Messages | undefined
  /** The output buffer size that the step is waiting for. */
  declare awaitedBytes: number
  /** The version that a read has seen, which is 0 for a miss. */
  declare readVersion: Version | undefined
  /** Set while the pipeline holds back the outcome of a read. It continues the read, and returns false if it cannot. */
  declare resume: (() => boolean) | undefined

  constructor(token: number, isWrite: boolean) {
    this.token = token
    this.isWrite = isWrite
    this.state = 'waiting'
    this.reply = noReply
    this.sentBytes = 0
    this.total = undefined
    this.list = undefined
    this.stage = undefined
    this.mayPublish = false
    this.hasPublished = false
    this.exec = undefined
    this.host = undefined as never
    this.acceptedAt = 0
    this.commandName = undefined
    this.position = 0
    this.blocker = undefined
    this.unsent = undefined
    this.awaitedBytes = 0
    this.readVersion = undefined
    this.resume = undefined
  }

  get caller(): Caller {
    return this.host.caller
  }

  get client(): ClientRecord {
    return this.host.record
  }

  abstract start(): void

  finish(reply: Reply): void {
    this.total?.add(reply)
    this.reply = this.total !== undefined ? noReply : this.list === undefined ? reply : this.list.elementOf(reply)
    this.state = 'done'
    this.host.changed(this)
  }

  reject(error: unknown): void {
    this.noteFailure()
    this.finish(errorReplyOf(error, this.host.backend))
  }

  /** Lets the pipeline start the step again when all earlier steps have been answered. */
  defer(): void {
    this.state = 'deferred'
    this.host.changed(this)
  }

  /** Records that the step was not executed, or may not have been, so that its transaction publishes nothing more. */
  protected noteFailure(): void {
    if (this.isWrite && this.exec !== undefined) this.exec.hasFailedWrite = true
  }

  /** Adds a step without a key to the slow log, if it has been running for long. */
  protected logIfSlow(startedAt: number): void {
    const { host, client, commandName: command = '' } = this
    const durationMs = host.backend.now() - startedAt
    const cache = client.redis?.database.cache ?? ''
    host.backend.slowLog.addIfSlow({ durationMs, command, cache, bytes: 0, waitedFor: 'execution', client })
  }
}

/** A step that reads a key, and whose outcome the pipeline may deliver again. */
export type ReadingStep = Step & { resolve(outcome: Hit | Miss): void }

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

/** A step that runs alone, such as `FLUSHDB`. It waits for all earlier steps, and holds back all later ones. */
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

  override finish(reply: Reply): void {
    this.logIfSlow(this.acceptedAt)
    super.finish(reply)
  }
}

/** One unit of a strictly ordered `MULTI`: a command, or consecutive commands on one key. Stages run in sequence. */
export class Stage {
  /** The stage that must end before the steps of this one start. */
  readonly before: Stage | undefined
  /** The number of steps that the pipeline has accepted and that have not finished. */
  unfinished = 0

  constructor(before: Stage | undefined) {
    this.before = before
  }
}

/** Receives the replies to per-key commands in place of the client, and makes its own `reply` from them. */
export interface ReplySink {
  readonly reply: Reply
  add(reply: Reply): void
}

/**
 * Combines the per-key replies of a command into one: the first error, the sum (`DEL`), or the shared `OK` (`MSET`).
 */
export class Total implements ReplySink {
  reply: Reply = 0
  readonly #isPartial: boolean

  /** `isPartial` says that the keys are written one by one, so that an error must not claim that nothing was changed. */
  constructor(isPartial: boolean) {
    this.#isPartial = isPartial
  }

  add(reply: Reply): void {
    if (this.reply instanceof CommandError) return
    if (typeof this.reply === 'number' && typeof reply === 'number') this.reply += reply
    else if (!(reply instanceof CommandError && this.#isPartial)) this.reply = reply
    else
      this.reply = new CommandError(
        `${reply.message} The other keys may have been changed.`,
        reply.refusal,
        reply.target,
      )
  }
}

/**
 * The start of the reply to `MGET`. Clients take every element of that list for a value, so a key that cannot be read
 * must fail the whole command. The pipeline therefore holds the header back until all reads have ended, or until it is
 * full. A read that fails after the header was sent counts as a miss.
 */
export class ListHeader extends Step {
  readonly count: number
  /** Whether the reply is an error instead of a list, so that the replies of the reads are dropped. */
  hasFailed = false
  #error: CommandError | undefined

  constructor(count: number) {
    super(-1, false)
    this.count = count
  }

  /** Converts the reply of one `MGET` read to an array element. An error becomes null, and the first is remembered. */
  elementOf(reply: Reply): Reply {
    if (!(reply instanceof CommandError)) return reply
    this.#error ??= reply
    return null
  }

  start(): void {
    this.hasFailed = this.#error !== undefined
    this.finish(this.#error ?? arrayOf(this.count))
  }
}
