/**
 * The `withLock` calls of one client on one key, in order of arrival. Only the first one waits at the coordinator or
 * holds the lock. The others write nothing, so they cannot delay its renewals or its release.
 */
import type { RingholdError } from '../protocol/index.ts'

export interface LockSettings {
  readonly ttlMs: number
  readonly timeoutMs: number
  readonly hasDefaultTimeout?: boolean | undefined
  readonly minCopies: number | undefined
}

/** What the latest attempt has shown: that a caller has the lock, or that a call with these settings fails. */
export type LockFinding = 'taken' | { readonly error: RingholdError; readonly settings: LockSettings }

export interface LockCaller {
  /** Called when the caller becomes the first or the second, and when the queue gets its first finding. */
  wake: () => void
}

export class LockQueue {
  /** The ID with which a caller of this queue took the lock. It stays that of the first caller while its job runs. */
  holderId = ''
  /** The read in flight that checks whether the lock was removed. Callers that are about to give up share it. */
  removalCheck: Promise<boolean> | undefined
  #finding: LockFinding | undefined
  readonly #callers = new Set<LockCaller>()
  readonly #onEmpty: () => void

  constructor(onEmpty: () => void) {
    this.#onEmpty = onEmpty
  }

  get first(): LockCaller | undefined {
    return this.#callers.values().next().value
  }

  /** The caller that checks now and then whether the lock of the first one's job was removed. */
  get second(): LockCaller | undefined {
    const [, second] = this.#callers
    return second
  }

  get finding(): LockFinding | undefined {
    return this.#finding
  }

  note(finding: LockFinding): void {
    if (this.#finding === undefined) for (const caller of this.#callers) caller.wake()
    this.#finding = finding
  }

  enter(): LockCaller {
    const caller = { wake: () => {} }
    this.#callers.add(caller)
    return caller
  }

  /** Removes a caller, unless it has left already. */
  leave(caller: LockCaller): void {
    if (!this.#callers.delete(caller)) return
    if (this.#callers.size === 0) this.#onEmpty()
    for (const next of [this.first, this.second]) next?.wake()
  }
}
