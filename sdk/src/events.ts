import { EventEmitter } from 'node:events'
import type { LateDelete } from './call/late-deletes.ts'
import type { LateInvalidation } from './call/late-invalidations.ts'
import { isTlsAdvice } from './protocol/connection-advice.ts'
import type { RingholdError } from './protocol/index.ts'
import { type Runtime, soon } from './time/timers.ts'

/**
 * The status of a client. 'idle': no call has been made yet. 'connecting': the client has not fetched a topology yet.
 * 'away': no node has served a request for two seconds.
 */
export type ClientStatus = 'idle' | 'connecting' | 'ready' | 'away' | 'closing' | 'closed'

/** The events that a client emits, with the arguments of their listeners. */
export interface RingholdEvents {
  /** The client has fetched its first topology and can route calls. */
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

const quietMs = 10_000
/** How many distinct failures are tracked for rate-limiting the `error` event. */
const failuresMax = 1_000

/**
 * An event emitter that never throws into the emitting code. Listeners run in a separate microtask, and `error` needs
 * no listener.
 */
export class Events {
  readonly #emitter = new EventEmitter()
  /** When each failure was last emitted. */
  readonly #emittedMs = new Map<string, number>()
  readonly #warned = new Set<string>()
  readonly #runtime: Runtime

  constructor(runtime: Runtime) {
    this.#runtime = runtime
  }

  on<E extends keyof RingholdEvents>(event: E, listener: (...args: RingholdEvents[E]) => void): void {
    this.#emitter.on(event, listener as (...args: unknown[]) => void)
  }

  once<E extends keyof RingholdEvents>(event: E, listener: (...args: RingholdEvents[E]) => void): void {
    this.#emitter.once(event, listener as (...args: unknown[]) => void)
  }

  off<E extends keyof RingholdEvents>(event: E, listener: (...args: RingholdEvents[E]) => void): void {
    this.#emitter.off(event, listener as (...args: unknown[]) => void)
  }

  /** Prints a process warning about a bug or a likely mistake in the application, once per client and kind. */
  warn(code: string, message: string, kind = code): void {
    if (this.#warned.has(kind)) return
    this.#warned.add(kind)
    process.emitWarning(message, { type: 'RingholdWarning', code })
  }

  /** Emits an error, unless the same failure was emitted within the last ten seconds. */
  report(error: RingholdError, isLasting?: boolean): void {
    const failure = `${error.code} ${error.facts.node}`
    const nowMs = this.#runtime.now()
    if (nowMs - (this.#emittedMs.get(failure) ?? Number.NEGATIVE_INFINITY) < quietMs) return
    if (this.#emittedMs.size >= failuresMax) this.#emittedMs.clear()
    // An error without a listener does not count as emitted, so a listener that is added later gets the next one.
    if (this.#emitter.listenerCount('error') > 0) this.#emittedMs.set(failure, nowMs)
    this.fail(error, isLasting)
  }

  /** Emits an error. Without a listener, it warns once of each kind of failure that will not pass by itself. */
  fail(error: RingholdError, isLasting?: boolean): void {
    soon(() => {
      if (this.#emitter.listenerCount('error') > 0) this.#emitter.emit('error', error)
      else if (!this.#warned.has(error.code) && (isLasting ?? needsCorrection(error)))
        this.warn(
          error.code,
          `No call reports this failure: ${error.message} To see each one, listen for the client's "error" event.`,
        )
    })
  }

  emit<E extends keyof RingholdEvents>(event: E, ...args: RingholdEvents[E]): void {
    soon(() => {
      if (this.#emitter.listenerCount(event) > 0) this.#emitter.emit(event, ...args)
    })
  }
}

const lastingCode =
  /^RINGHOLD_(UNAUTHORIZED|FORBIDDEN|WRONG_HOST|UNSUPPORTED|VALUE_TOO_LARGE|HANDLER_FAILED|NOT_A_\w+|BAD_(KEY|CACHE|TTL|OPTION|REQUEST))$/

/** Returns whether a failure recurs until the program or its settings are corrected. */
function needsCorrection({ code, cause, advice }: RingholdError): boolean {
  const isWrapper = code === 'RINGHOLD_NO_NODES' || code === 'RINGHOLD_PARTIAL'
  return lastingCode.test(isWrapper ? String((cause as RingholdError | undefined)?.code) : code) || isTlsAdvice(advice)
}
