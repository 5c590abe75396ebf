/**
 * The step of `SUBSCRIBE`, `UNSUBSCRIBE` and their variants. It takes effect when the connection's earlier commands have
 * been answered. Consecutive ones do not wait for each other's confirmations, so that each subscription collects
 * messages from the moment that it is read. Other commands wait for all of them (see `Client.dispatch`).
 */
import type { Reply } from '../../operations/wire/reply.ts'
import { withRetries } from './attempts.ts'
import { errorReplyOf, Step } from './steps.ts'

/** Changes the subscriptions, or throws. It calls `confirmed` with a function that runs when the reply is next. */
export type SubscriptionAction = (confirmed: (replyOf: () => Reply) => void) => void

export class SubscriptionChange extends Step {
  /** The step outlives its reply as the connection's last change, so it drops both functions after their use. */
  #change: SubscriptionAction | undefined
  #replyOf: (() => Reply) | undefined
  #isApplied = false
  /** The next command, if it arrived before this one took effect. */
  #next: SubscriptionChange | undefined

  /** `earlier` is the connection's previous step of this kind, if that is not answered yet. */
  constructor(change: SubscriptionAction, earlier: SubscriptionChange | undefined) {
    super(-1, false)
    this.#change = change
    this.state = earlier === undefined ? 'deferred' : 'running'
    if (earlier === undefined) return
    // The pipeline accepts the step before the microtask runs.
    if (earlier.#isApplied) queueMicrotask(() => void this.#apply())
    else earlier.#next = this
  }

  start(): void {
    if (this.#replyOf === undefined) void this.#apply()
    else {
      this.logIfSlow(this.acceptedAt)
      this.finish(this.#replyOf())
      this.#change = this.#replyOf = undefined
    }
  }

  async #apply(): Promise<void> {
    const { backend } = this.host
    const confirmed = (replyOf: () => Reply): void => {
      this.#replyOf = replyOf
      // The pipeline would miss the call while it is still inside `start()`.
      queueMicrotask(() => this.defer())
    }
    this.acceptedAt = backend.now()
    try {
      await withRetries(backend, this, async () => {
        if (!this.caller.destroyed) this.#change?.(confirmed)
      })
    } catch (error) {
      confirmed(() => errorReplyOf(error, backend))
    }
    this.#isApplied = true
    if (this.#next !== undefined) void this.#next.#apply()
  }
}
