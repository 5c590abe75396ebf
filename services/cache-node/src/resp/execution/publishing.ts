/** Publishes a connection's messages in the order of its commands, each after the writes that precede it. */
import { setImmediate as nextIteration, setTimeout as pause } from 'node:timers/promises'
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import { CommandError } from '../../operations/wire/errors.ts'
import { workPerSlice } from '../../pubsub/broker.ts'
import type { Publication } from '../../pubsub/message.ts'
import { retryWindowMs } from './attempts.ts'
import { errorReplyOf, Step } from './steps.ts'

/** The delay before a message that the node has refused for the moment is offered again. */
const backoffMs = 10

const afterFailedWrite = new CommandError(
  'ERR the message was not published, because a write of its transaction has failed',
)

/** A message that a step has to publish. */
export interface Outgoing {
  readonly publication: Publication
  /** Whether a script has published it. Such a message is sent even if the node has given up on the connection. */
  readonly isCommitted: boolean
  /** Receives the number of subscribers, or the reason why the message was not sent. */
  answer(reply: number | CommandError): void
}

/** The messages of one step. The pipeline calls `send` when no earlier step holds them back. */
export class Messages {
  readonly #step: Step
  readonly #list: readonly Outgoing[]
  readonly #isLast: boolean
  readonly #done: (() => void) | undefined
  #sent = 0
  #answered = 0
  #retryUntil: number | undefined

  /** `isLast` says that the step has no further writes or messages. `done` is called when all are answered. */
  constructor(step: Step, list: readonly Outgoing[], isLast: boolean, done?: () => void) {
    this.#step = step
    this.#list = list
    this.#isLast = isLast
    this.#done = done
  }

  send(): void {
    const step = this.#step
    const { host } = step
    const { backend } = host
    const { broker } = backend.pubsub
    for (; this.#sent < this.#list.length; this.#sent++) {
      if (host.publishingWork > workPerSlice) {
        host.publishAfter(nextIteration(), step, this)
        return
      }
      const outgoing = this.#list[this.#sent] as Outgoing
      try {
        if (!outgoing.isCommitted && (step.exec?.hasFailedWrite || step.caller.destroyed)) throw afterFailedWrite
        const workBefore = broker.work
        broker.publish(outgoing.publication, (receivers) => this.#answer(outgoing, receivers))
        host.publishingWork += broker.work - workBefore
      } catch (error) {
        if (this.#retries(error)) return
        this.#answer(outgoing, errorReplyOf(error, backend))
      }
    }
    step.hasPublished = this.#isLast
  }

  /** Schedules another attempt if the error is temporary. The connection's later messages wait meanwhile. */
  #retries(error: unknown): boolean {
    const { host } = this.#step
    const now = host.backend.now()
    this.#retryUntil ??= now + retryWindowMs
    if (!(error instanceof RingholdError && error.retryable) || now >= this.#retryUntil) return false
    host.publishAfter(pause(backoffMs, undefined, { ref: false }), this.#step, this)
    return true
  }

  #answer(outgoing: Outgoing, reply: number | CommandError): void {
    outgoing.answer(reply)
    if (++this.#answered === this.#list.length) this.#done?.()
  }
}

/** The step of `PUBLISH` and `SPUBLISH`. */
export class Publishing extends Step implements Outgoing {
  readonly publication: Publication
  readonly isCommitted = false

  constructor(publication: Publication) {
    super(-1, false)
    this.publication = publication
    this.mayPublish = true
    this.sentBytes = publication.channel.length + publication.payload.length
  }

  start(): void {
    this.host.publish(this, new Messages(this, [this], true))
  }

  answer(reply: number | CommandError): void {
    this.finish(reply)
  }
}
