import type { Engine } from '../engine.ts'
import { RingholdError } from '../protocol/index.ts'
import { Alarm } from './deadlines.ts'
import { now } from './timers.ts'

/**
 * One listener for each AbortSignal, however many calls share it. The signal of a whole request or process is shared by
 * hundreds, and Node warns of a leak from the eleventh listener on.
 */
const audiences = new WeakMap<AbortSignal, Audience>()

class Audience extends Set<() => void> {
  handleEvent(): void {
    for (const hear of [...this]) hear()
  }
}

/** onAbort has `hear` called when the signal is aborted, but not for the past. */
export function onAbort(signal: AbortSignal, hear: () => void): void {
  const present = audiences.get(signal)
  if (present) {
    present.add(hear)
    return
  }
  const audience = new Audience([hear])
  audiences.set(signal, audience)
  signal.addEventListener('abort', audience)
}

/** offAbort ends that. With the last of those who hear the listener goes. */
export function offAbort(signal: AbortSignal, hear: () => void): void {
  const audience = audiences.get(signal)
  if (!audience?.delete(hear) || audience.size > 0) return
  audiences.delete(signal)
  signal.removeEventListener('abort', audience)
}

export interface TimeLimit {
  readonly timeoutMs: number
  /** Aborts the work before the timeout. */
  readonly signal?: AbortSignal | undefined
  /** Returns the detail message for the RINGHOLD_TIMEOUT error. */
  readonly late: () => string
  readonly executed: 'no' | 'unknown'
}

/**
 * Runs application code with a signal that is aborted on timeout. The work continues if the client is closed meanwhile.
 */
export async function withinTime<T>(
  engine: Engine,
  work: (signal: AbortSignal) => Promise<T>,
  { timeoutMs, signal, late, executed }: TimeLimit,
): Promise<T> {
  const abort = new AbortController()
  const alarm = new Alarm(() => {
    if (!engine.isDestroyed) abort.abort(new RingholdError('RINGHOLD_TIMEOUT', { detail: late(), executed }))
  })
  const leave = () => abort.abort(signal?.reason)
  engine.deadlines.add(alarm, timeoutMs, now())
  if (signal?.aborted) leave()
  else if (signal !== undefined) onAbort(signal, leave)
  try {
    return await untilAborted(work(abort.signal), abort.signal)
  } finally {
    if (signal !== undefined) offAbort(signal, leave)
    engine.deadlines.remove(alarm)
  }
}

/** Waits for a promise, but rejects with the signal's reason as soon as the signal is aborted. */
export function untilAborted<T>(promise: Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  if (signal === undefined) return promise
  return new Promise((resolve, reject) => {
    const stop = () => reject(signal.reason)
    if (signal.aborted) stop()
    onAbort(signal, stop)
    promise.then(resolve, reject).finally(() => offAbort(signal, stop))
  })
}
