import { Task } from './deadlocks.ts'

/** A mutex per ID: functions with the same ID run one at a time, in arrival order. */
export class KeyedMutex {
  readonly #last = new Map<string, { readonly finished: Promise<unknown>; readonly task: Task }>()

  /**
   * Returns the `Task` that represents the work queued under this ID in the wait-for graph that detects deadlocks, or a
   * new task if no work is queued.
   */
  taskOf(id: string): Task {
    return this.#last.get(id)?.task ?? new Task()
  }

  /** Runs `work` after all earlier work with the same ID has finished. */
  async take<T>(id: string, task: Task, work: () => Promise<T>): Promise<T> {
    const result = (this.#last.get(id)?.finished ?? Promise.resolve()).then(work)
    const finished = result.catch(() => {})
    this.#last.set(id, { finished, task })
    try {
      return await result
    } finally {
      if (this.#last.get(id)?.finished === finished) this.#last.delete(id)
    }
  }
}
