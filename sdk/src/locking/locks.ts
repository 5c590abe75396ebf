/** What the `withLock` calls of one client share. */
import { RingholdError } from '../protocol/index.ts'
import { offAbort, onAbort } from '../time/aborts.ts'
import type { Runtime } from '../time/timers.ts'
import { LockQueue } from './lock-queue.ts'

/**
 * The time of locks. Unlike the deadlines of calls, it counts a stall of this process in full, because the lock's TTL
 * runs out on the nodes meanwhile.
 */
export interface Clock {
  now(): number
  random(): number
  /** Runs a task after `ms` milliseconds, and returns a function that cancels it. */
  schedule(task: () => void, ms: number, keepsAlive: boolean): () => void
}

export function lockClockOf(runtime: Runtime): Clock {
  return {
    now: runtime.now,
    random: runtime.random,
    schedule(task, ms, keepsAlive) {
      const timer = runtime.setTimeout(task, Math.max(0, ms))
      if (!keepsAlive) timer.unref()
      return () => runtime.clearTimeout(timer)
    },
  }
}

export class Locks {
  readonly clock: Clock
  /** The holders whose jobs are running, by their IDs. */
  readonly running = new Map<string, { renewNow(): void }>()
  /** The holder IDs that no job uses, but that may still be stored because a command failed. */
  readonly abandoned = new Set<string>()
  /** One listener for each unfinished call. It is called when the client starts closing, and when it is destroyed. */
  readonly closeListeners = new Set<(error: RingholdError) => void>()
  /** The queue of each key that has an unfinished call. */
  readonly queues = new Map<string, LockQueue>()

  constructor(clock: Clock) {
    this.clock = clock
  }

  queueOf(keyId: string): LockQueue {
    const queue = this.queues.get(keyId) ?? new LockQueue(() => this.queues.delete(keyId))
    this.queues.set(keyId, queue)
    return queue
  }

  close(): void {
    for (const listener of [...this.closeListeners]) listener(new RingholdError('RINGHOLD_CLOSED'))
  }

  /** Resolves after `ms` milliseconds, or as soon as the signal is aborted. */
  sleep(
    ms: number,
    { signal, keepsAlive = false }: { signal?: AbortSignal; keepsAlive?: boolean } = {},
  ): Promise<void> {
    if (signal?.aborted) return Promise.resolve()
    return new Promise((resolve) => {
      const wake = () => {
        cancel()
        if (signal !== undefined) offAbort(signal, wake)
        resolve()
      }
      const cancel = this.clock.schedule(wake, ms, keepsAlive)
      if (signal !== undefined) onAbort(signal, wake)
    })
  }
}
