import { EventEmitter } from 'node:events'
import type { LateDelete } from './call/late/late-deletes.ts'
import type { LateInvalidation } from './call/late/late-invalidations.ts'
import { isTlsAdvice } from './protocol/connection-advice.ts'
import type { RingholdError } from './protocol/index.ts'
import { captureContext, currentContext, type EventContext, ofListener } from './time/async-context.ts'
import { type Runtime, soon } from './time/timers.ts'

/**
 * The status of a client. 'idle': no call has been made yet. 'connecting': the client has not fetched a topology yet.
 * 'away': no node has served a request for two seconds.
 */
export type ClientStatus = 'idle' | 'connecting' | 'ready' | 'away' | 'closing' | 'closed'

/** The events that a client emits, with the arguments of their listeners. */
export interface RingholdEvents {
  /**
   * The client has fetched its first topology and can route calls.
   *
   * It is emitted once, and only after `connect` or a call.
   */
  ready: []
  /** The ring changed. The listener gets the new checksum and the names of the nodes that joined and left. */
  ring: [change: { readonly checksum: string; readonly joined: readonly string[]; readonly left: readonly string[] }]
  /** The client's `status` changed, for example to 'away' and back to 'ready'. */
  status: [change: { readonly status: ClientStatus; readonly before: ClientStatus }]
  /**
   * A failure that no call reports, such as a failed topology fetch or one suppressed by `failOpen`. It is never
   * thrown. Except for most failures of a load, repeats of the same failure on the same node are emitted once every ten
   * seconds; `stats()` counts all of them. Without a listener, a failure that will not pass by itself prints one process
   * warning.
   */
  error: [error: RingholdError]
  /** A delete whose failure was hidden by `failOpen` has been queued for a background retry, completed or abandoned. */
  lateDelete: [change: LateDelete]
  /** Works like `lateDelete`, for each tag of an `invalidateTag` that has failed open. */
  lateInvalidation: [change: LateInvalidation]
  /** The client is closed. */
  close: []
}

type Listener = (...args: unknown[]) => void

const quietMs = 10_000
/** How many distinct failures are tracked for rate-limiting the `error` event. */
const failuresMax = 1_000

/**
 * An event emitter that never throws into the emitting code. Listeners run in a separate microtask, and `error` needs
 * no listener.
 *
 * A listener runs in the async context of the call that an event belongs to. For any other event, it runs in the context
 * in which it was added.
 */
export class Events {
  readonly #emitter = new EventEmitter()
  /** When each failure was last emitted. */
  readonly #emittedMs = new Map<string, number>()
  readonly #warned = new Set<string>()
  readonly #runtime: Runtime
  /** The context of the event that is being emitted. */
  #context: EventContext = ofListener

  constructor(runtime: Runtime) {
    this.#runtime = runtime
  }

  on<E extends keyof RingholdEvents>(event: E, listener: (...args: RingholdEvents[E]) => void): void {
    this.#add(event, listener as Listener, false)
  }

  once<E extends keyof RingholdEvents>(event: E, listener: (...args: RingholdEvents[E]) => void): void {
    this.#add(event, listener as Listener, true)
  }

  off<E extends keyof RingholdEvents>(event: E, listener: (...args: RingholdEvents[E]) => void): void {
    this.#emitter.off(event, listener as Listener)
  }

  /** Prints a process warning about a bug or a likely mistake in the application, once per client and kind. */
  warn(code: string, message: string, kind = code): void {
    if (this.#warned.has(kind)) return
    this.#warned.add(kind)
    process.emitWarning(message, { type: 'RingholdWarning', code })
  }

  hasWarned(kind: string): boolean {
    return this.#warned.has(kind)
  }

  /**
   * Emits an error, unless the same failure was emitted within the last ten seconds. Code that a shared socket or timer
   * may have called must pass a `context`.
   */
  report(error: RingholdError, isLasting?: boolean, context: EventContext = currentContext): void {
    const failure = `${error.code} ${error.facts.node}`
    const nowMs = this.#runtime.now()
    if (nowMs - (this.#emittedMs.get(failure) ?? Number.NEGATIVE_INFINITY) < quietMs) return
    if (this.#emittedMs.size >= failuresMax) this.#emittedMs.clear()
    // An error without a listener does not count as emitted, so a listener that is added later gets the next one.
    if (this.#emitter.listenerCount('error') > 0) this.#emittedMs.set(failure, nowMs)
    this.fail(error, isLasting, context)
  }

  /** Emits an error. Without a listener, it warns once of each kind of failure that will not pass by itself. */
  fail(error: RingholdError, isLasting?: boolean, context: EventContext = currentContext): void {
    soon(() => {
      if (this.#emitter.listenerCount('error') > 0) this.#deliver(context, 'error', [error])
      else if (!this.#warned.has(error.code) && (isLasting ?? needsCorrection(error)))
        this.warn(
          error.code,
          `No call reports this failure: ${error.message} To see each one, listen for the client's "error" event.`,
        )
    })
  }

  /** Emits an event of the whole client. */
  emit<E extends keyof RingholdEvents>(event: E, ...args: RingholdEvents[E]): void {
    this.emitIn(ofListener, event, ...args)
  }

  emitIn<E extends keyof RingholdEvents>(context: EventContext, event: E, ...args: RingholdEvents[E]): void {
    soon(() => {
      if (this.#emitter.listenerCount(event) > 0) this.#deliver(context, event, args)
    })
  }

  #add(event: string, listener: Listener, isOnce: boolean): void {
    const emitter = this.#emitter
    // The emitter throws its usual error for this.
    if (typeof listener !== 'function') emitter.on(event, listener)
    const added = captureContext()
    const wrapper: Listener = (...args) => {
      if (isOnce) emitter.off(event, wrapper)
      const context = this.#context === ofListener ? added : this.#context
      // The emitter needs the listener's promise if the application has turned on `captureRejections`.
      return context.runInAsyncScope(listener, emitter, ...args)
    }
    // The emitter's `off` finds a wrapper by this property, as it does for its own `once`.
    emitter.on(event, Object.assign(wrapper, { listener }))
  }

  #deliver(context: EventContext, event: string, args: readonly unknown[]): void {
    this.#context = context
    try {
      this.#emitter.emit(event, ...args)
    } finally {
      this.#context = ofListener
    }
  }
}

const lastingCode =
  /^RINGHOLD_(UNAUTHORIZED|FORBIDDEN|WRONG_HOST|UNSUPPORTED|VALUE_TOO_LARGE|HANDLER_FAILED|NOT_A_\w+|BAD_(KEY|CACHE|TTL|OPTION|REQUEST))$/

/** Returns whether a failure recurs until the program or its settings are corrected. */
function needsCorrection({ code, cause, advice }: RingholdError): boolean {
  const isWrapper = code === 'RINGHOLD_NO_NODES' || code === 'RINGHOLD_PARTIAL'
  return lastingCode.test(isWrapper ? String((cause as RingholdError | undefined)?.code) : code) || isTlsAdvice(advice)
}
