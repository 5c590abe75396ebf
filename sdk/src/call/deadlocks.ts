/**
 * Detects a loader or an `update` function that waits for its own result, directly or through other keys. It keeps a
 * wait-for graph of tasks, and refuses a wait that would close a cycle.
 *
 * To find the task that is waiting for a call, it looks for the task's name in V8's async stack trace, which follows
 * the chain of promises that await the call. AsyncLocalStorage would be simpler, but on Node 20 and 22 it slows down
 * every promise in the process. It would also blame a loader for a call that it starts but does not wait for.
 *
 * V8 does not follow a promise that has several consumers, or one that a callback resolves later. A cycle through such
 * a promise is not detected, and ends with the call's timeout.
 */
import { RingholdError } from '../protocol/index.ts'

/** The running loaders and `update` functions, keyed by the function name under which each appears in stack traces. */
const running = new Map<string, Task>()
let runs = 0

/** A vertex of the wait-for graph that detects deadlocks: the `getOrSet` load of a key, or its `update` calls. */
export class Task {
  /** The tasks that this one is waiting for, each with the number of calls that wait. */
  #awaited: Map<Task, number> | undefined

  /** Whether any loader or `update` function is running. If not, no call can be part of a deadlock. */
  static get isAnyRunning(): boolean {
    return running.size > 0
  }

  /**
   * Returns the innermost task (a load or an update) that is waiting for the calling function, or undefined if there is
   * none. Call it after an `await` that outlasts the current microtasks, so that the application has had time to await
   * the call.
   */
  static current(): Task | undefined {
    if (running.size === 0) return undefined
    for (const site of callSites()) {
      const task = running.get(site.getFunctionName() ?? '')
      if (task !== undefined) return task
    }
    return undefined
  }

  /** Runs application code as part of this task, until it finishes or `signal` is aborted. */
  async run<T>(work: () => T | Promise<T>, signal: AbortSignal | undefined): Promise<T> {
    const name = `ringholdTask${++runs}`
    const named = Object.defineProperty(async () => await work(), 'name', { value: name })
    const end = () => running.delete(name)
    running.set(name, this)
    signal?.addEventListener('abort', end)
    try {
      return await named()
    } finally {
      end()
      signal?.removeEventListener('abort', end)
    }
  }

  /**
   * Records that this task waits for `other` until `result` settles. Throws RINGHOLD_DEADLOCK if `other` is already
   * waiting for this task. `key` is the key that `other` works on.
   */
  waitFor(other: Task, result: Promise<unknown>, key: string): void {
    if (other.#reaches(this)) {
      result.catch(() => {})
      const detail = `the call for the key ${JSON.stringify(key.slice(0, 80))} waits for the function that made it`
      throw new RingholdError('RINGHOLD_DEADLOCK', { detail })
    }
    this.#awaited ??= new Map()
    const awaited = this.#awaited
    awaited.set(other, (awaited.get(other) ?? 0) + 1)
    const end = () => {
      const calls = (awaited.get(other) as number) - 1
      if (calls === 0) awaited.delete(other)
      else awaited.set(other, calls)
    }
    result.then(end, end)
  }

  #reaches(target: Task): boolean {
    const reached = new Set<Task>([this])
    for (const task of reached) for (const next of task.#awaited?.keys() ?? []) reached.add(next)
    return reached.has(target)
  }
}

/** Returns the frames of the current stack, followed by the async functions that are waiting for it. */
export function callSites(): readonly NodeJS.CallSite[] {
  const { prepareStackTrace, stackTraceLimit } = Error
  const trace: { stack?: unknown } = {}
  // Unlike an assignment, `Reflect.set` does not throw if the application has frozen `Error`.
  Reflect.set(Error, 'stackTraceLimit', Number.POSITIVE_INFINITY)
  Reflect.set(Error, 'prepareStackTrace', (_error: Error, sites: NodeJS.CallSite[]) => sites)
  try {
    Error.captureStackTrace(trace)
    const { stack } = trace
    return Array.isArray(stack) ? stack : []
  } finally {
    Reflect.set(Error, 'stackTraceLimit', stackTraceLimit)
    Reflect.set(Error, 'prepareStackTrace', prepareStackTrace)
  }
}
