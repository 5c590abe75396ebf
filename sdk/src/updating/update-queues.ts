/**
 * What a client's `update` calls of one key share. They run one at a time, so that they never conflict with each other,
 * and each benefits from what the earlier ones have learned about other clients.
 *
 * If they arrive faster than they finish, each would start just before its deadline, and none would succeed. So once one
 * has timed out behind the others, the queue refuses those that cannot finish in time, until it has drained.
 */

import { Task } from '../call/deadlocks.ts'
import type { Runtime } from '../time/timers.ts'

/** How long after a wait for its turn the client expects other clients to be updating the key still. */
const contendedForMs = 1_000

/** The number of recent updates whose median duration predicts the next one's. */
const durationsKept = 5
/** An update needs this many usual durations, so that few run out of time with their write in flight. */
const durationMargin = 1.5

/** The unfinished updates of one key. */
export class UpdateQueue {
  /** Represents these updates in the wait-for graph that detects deadlocks. */
  readonly task = new Task()
  /** When these updates were last held up by another write of the key, from this client or another. */
  heldUpAtMs = Number.NEGATIVE_INFINITY
  /** Whether the running update is in the application's function. */
  isComputing = false
  /** Settles when the last update in the queue has finished. */
  last: Promise<unknown> = Promise.resolve()
  length = 0
  /** When a node last answered the read of one of these updates. */
  answeredAtMs = Number.NEGATIVE_INFINITY
  /** How long that read took. */
  readMs = 0
  readonly #durationsMs: number[] = []
  /** The longest timeout that has passed behind other updates. Updates with more time may still all succeed. */
  #shedUpToMs = 0

  succeeded(durationMs: number, nowMs: number): void {
    this.heldUpAtMs = nowMs
    if (this.#durationsMs.push(durationMs) > durationsKept) this.#durationsMs.shift()
  }

  overflowed(timeoutMs: number): void {
    this.#shedUpToMs = Math.max(this.#shedUpToMs, timeoutMs)
  }

  /** Returns whether to refuse an update that has waited for `waitedMs`, and has `ahead` others before it. */
  refuses(
    timeoutMs: number,
    { waitedMs, ahead, nowMs }: Readonly<Record<'waitedMs' | 'ahead' | 'nowMs', number>>,
  ): boolean {
    if (timeoutMs > this.#shedUpToMs) return false
    const durationMs =
      [...this.#durationsMs].sort((a, b) => a - b)[(this.#durationsMs.length - 1) >> 1] ?? 2 * this.readMs
    const isOutage =
      !this.isComputing && nowMs - Math.max(this.heldUpAtMs, this.answeredAtMs) > Math.max(durationMs, timeoutMs / 4)
    return !isOutage && waitedMs + (ahead + durationMargin) * durationMs > timeoutMs
  }
}

export class UpdateQueues {
  readonly #queues = new Map<string, UpdateQueue>()
  /** When the client last had to wait for its turn on each key, oldest first. */
  readonly #contended = new Map<string, number>()
  readonly #runtime: Runtime

  constructor(runtime: Runtime) {
    this.#runtime = runtime
  }

  /** Returns the queue of a key, or a new one if the key has no unfinished update. */
  of(id: string): UpdateQueue {
    return this.#queues.get(id) ?? new UpdateQueue()
  }

  /** Runs `work` after the earlier updates in the key's queue have finished. */
  async run<T>(id: string, queue: UpdateQueue, work: () => Promise<T>): Promise<T> {
    const result = queue.last.then(work)
    const finished = result.catch(() => {})
    queue.last = finished
    queue.length++
    this.#queues.set(id, queue)
    try {
      return await result
    } finally {
      queue.length--
      if (queue.last === finished) this.#queues.delete(id)
    }
  }

  /** Returns whether the key's next update would probably conflict, so that it should ask for a turn first. */
  isContended(id: string): boolean {
    const atMs = this.#contended.get(id)
    return atMs !== undefined && this.#runtime.now() - atMs < contendedForMs
  }

  /** Records whether the client had to wait for its turn on a key, and forgets the keys that have calmed down. */
  noteTurn(id: string, hasWaited: boolean): void {
    this.#contended.delete(id)
    for (const oldest of this.#contended.keys()) {
      if (this.isContended(oldest)) break
      this.#contended.delete(oldest)
    }
    if (hasWaited) this.#contended.set(id, this.#runtime.now())
  }
}
