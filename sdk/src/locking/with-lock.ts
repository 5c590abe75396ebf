/**
 * Implements `withLock`. This file validates the options, runs the job, and decides what the caller gets.
 * lock-wait.ts waits for the lock, lock-key.ts has the commands, and holder.ts renews the lock.
 */

import { type CallOptions, checkNames, checkTimeoutMs, givenSettings } from '../call-options.ts'
import { minCopiesOf } from '../commands.ts'
import { fromApplication } from '../protocol/application-errors.ts'
import { badOption } from '../protocol/bad-option.ts'
import { checkTtlMs, RingholdError } from '../protocol/index.ts'
import { offAbort, onAbort } from '../time/aborts.ts'
import { bindContext } from '../time/async-context.ts'
import { Holder } from './holder.ts'
import { type LockingCache, LockKey } from './lock-key.ts'
import { LockWait } from './lock-wait.ts'

/**
 * The options of `withLock`. `timeoutMs` limits each command on the lock, and not the job. `signal` ends the wait for
 * the lock and aborts the job's signal, and the call then rejects with its reason once the job has ended.
 */
export interface LockOptions extends Omit<CallOptions, 'failOpen'> {
  /**
   * How many milliseconds the lock outlives a holder that has crashed, at most one day. It is renewed after a third of
   * that time. The cache's `ttlMs` does not apply. Default: 30,000.
   */
  readonly ttlMs?: number | undefined
  /**
   * How many milliseconds to keep trying while the lock is taken or the fleet fails, at most one day. Waiting callers
   * of one client are served in order, and clients take turns. Default: 0.
   */
  readonly waitMs?: number | undefined
  /**
   * The minimum number of nodes that must store the lock and each renewal. With fewer, the job does not start and the
   * call rejects with RINGHOLD_TOO_FEW_COPIES, or the renewal does not count. Default: no minimum.
   */
  readonly minCopies?: number | undefined
}

/** The argument that `withLock` passes to the job. */
export interface LockContext {
  /** Aborted when the lock may be lost, the caller's signal is aborted, or the client starts closing. */
  readonly signal: AbortSignal
  /**
   * The fencing number, which is higher for each later holder and fixed while the job runs. It is a safe integer that
   * needs a 64-bit column. Store it with the job's writes, and refuse writes that have a lower one.
   */
  readonly fence: number
}

/** The result of `withLock`: what the job returned, or that another caller holds the lock. */
export type LockResult<T> = { readonly acquired: true; readonly value: T } | { readonly acquired: false }

const lockNames = new Set(['ttlMs', 'waitMs', 'minCopies', 'timeoutMs', 'signal'])
const defaultTtlMs = 30_000

/** Runs a job under a lock, unless another caller holds the lock for all of `waitMs`. */
export async function withLock<T>(
  context: LockingCache,
  key: string,
  job: (context: LockContext) => T | Promise<T>,
  options: LockOptions,
): Promise<LockResult<T>> {
  if (typeof job !== 'function') throw badOption('`withLock` requires a function to run while it holds the lock')
  checkNames(options, lockNames, 'withLock')
  const { timeoutMs, hasDefaultTimeout, signal } = givenSettings(options, context.settings)
  const { ttlMs = defaultTtlMs, waitMs = 0 } = options
  const minCopies = minCopiesOf(options)
  checkTtlMs(ttlMs, Date.now)
  checkTimeoutMs(ttlMs, 'ttlMs')
  if (waitMs !== 0) checkTimeoutMs(waitMs, 'waitMs')
  const { engine, locks } = context
  const lock = new LockKey(context, key, { ttlMs, timeoutMs, hasDefaultTimeout, minCopies })
  signal?.throwIfAborted()

  const abort = new AbortController()
  let holder: Holder | undefined
  // Another request may close the client, or find that the lock is lost.
  const stop = bindContext((reason: unknown) => abort.abort(reason))
  const onCallerAbort = () => stop(signal?.reason)
  const onClose = (error: RingholdError) => {
    lock.nameIn(error)
    // A closing client still renews the lock, but a destroyed one cannot.
    if (engine.isDestroyed) holder?.lose(error)
    stop(error)
  }
  if (signal !== undefined) onAbort(signal, onCallerAbort)
  locks.closeListeners.add(onClose)
  const wait = new LockWait(lock, waitMs, abort.signal)
  try {
    const grant = await wait.take()
    if (grant === undefined) return { acquired: false }
    if (abort.signal.aborted) {
      lock.abandon(grant.id)
      throw abort.signal.reason
    }
    holder = new Holder(lock, grant, { signal: abort.signal, abort: stop }, () => wait.leave())
    const [outcome] = await Promise.allSettled([
      runAs(lock, holder, () => job({ signal: abort.signal, fence: grant.version })),
    ])
    // A job that was asked to stop may have returned with half of its work done.
    const wasAborted = abort.signal.aborted
    await holder.release()
    if (holder.loss !== undefined) throw lossError(holder.loss, outcome)
    if (outcome.status === 'rejected') throw fromApplication(outcome.reason)
    if (wasAborted) throw abort.signal.reason
    return { acquired: true, value: outcome.value }
  } finally {
    wait.leave()
    if (signal !== undefined) offAbort(signal, onCallerAbort)
    locks.closeListeners.delete(onClose)
  }
}

/**
 * Runs a job in a function that is named after its holder ID. A call that finds the lock taken can then see in V8's
 * async stack trace that the holder is waiting for it, as in deadlocks.ts. A task of that file would also make every
 * `update` read its stack trace for as long as the job runs.
 */
async function runAs<T>({ locks, engine }: LockKey, holder: Holder, job: () => T | Promise<T>): Promise<T> {
  const named = Object.defineProperty(async () => await engine.calls.wholeCalls.within(job), 'name', {
    value: holder.id,
  })
  locks.running.set(holder.id, holder)
  try {
    return await named()
  } finally {
    locks.running.delete(holder.id)
  }
}

/** Returns the error for a lost lock. If the job has failed for a reason of its own, that becomes the `cause`. */
function lossError(loss: RingholdError, outcome: PromiseSettledResult<unknown>): RingholdError {
  if (outcome.status === 'fulfilled' || outcome.reason === loss || outcome.reason?.cause === loss) return loss
  return new RingholdError(loss.code, { ...loss.facts, cause: outcome.reason })
}
