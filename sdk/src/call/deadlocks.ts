/**
 * Detects a loader or an `update` function that waits for its own result, directly or through other keys. It keeps a
 * wait-for graph of tasks, and refuses a wait that would close a cycle.
 *
 * To find the task that is waiting for a call, it looks for the task's name in V8's async stack trace, which follows
 * the chain of promises that await the call. AsyncLocalStorage would be simpler, but it would blame a loader for a call
 * that it starts but does not wait for.
 *
 * A stack trace costs more than the rest of a load. A wait for a task that the call has just started cannot close a
 * cycle, so it enters the graph only when a task waits for one that was already there.
 *
 * V8 does not follow a promise that has several consumers, or one that a callback resolves later. A cycle through such
 * a promise is not detected, and ends with the call's timeout.
 */
import { InFlightMap, RingholdError } from '../protocol/index.ts'

/** The running loaders and `update` functions, keyed by the function name under which each appears in stack traces. */
const running = new InFlightMap<string, Task>()
/** The calls whose waits are not in the graph yet, by number. Each function wakes one, so that it adds its wait. */
let undeclared = new InFlightMap<number, (signal: typeof mustDeclare) => void>()
let waits = 0
const mustDeclare = Symbol('mustDeclare')

/** A function with a unique name that runs application code. Naming a function is slow, so they are reused. */
interface Runner {
  readonly name: string
  readonly run: <T>(work: () => T | Promise<T>) => Promise<T>
}

const idleRunners: Runner[] = []
const idleRunnersKept = 256
let runners = 0

function newRunner(): Runner {
  const name = `ringholdTask${++runners}`
  const run: Runner['run'] = async (work) => {
    try {
      return await work()
    } finally {
      running.delete(name)
      if (idleRunners.length < idleRunnersKept) idleRunners.push(runner)
    }
  }
  const runner = { name, run: Object.defineProperty(run, 'name', { value: name }) }
  return runner
}

/** Returns the innermost task that is waiting for the calling function, or undefined if there is none. */
function currentTask(): Task | undefined {
  if (running.size === 0) return undefined
  for (const site of callSites()) {
    const task = running.get(site.getFunctionName() ?? '')
    if (task !== undefined) return task
  }
  return undefined
}

/** A vertex of the wait-for graph that detects deadlocks: the `getOrSet` load of a key, or its `update` calls. */
export class Task {
  /** The task that does this one's work, such as the loader of a key. */
  delegate: Task | undefined
  /** The tasks that this one is waiting for, each with the number of calls that wait. */
  #awaited: Map<Task, number> | undefined
  /** The name under which the latest `run` appears in stack traces. */
  #name = ''

  /** Whether any loader or `update` function is running. If not, no call can be part of a deadlock. */
  static get isAnyRunning(): boolean {
    return running.size > 0
  }

  /**
   * Calls `declare` with the task that is waiting for the calling function, if there is one. Call it after an `await`
   * that outlasts the current microtasks, so that the application has had time to await the call.
   */
  static async declareWait(declare: (waiting: Task) => void): Promise<void> {
    const task = currentTask()
    if (task === undefined) return
    for (const wake of undeclared.values()) wake(mustDeclare)
    undeclared = new InFlightMap()
    // The calls that were woken run first.
    await undefined
    declare(task)
  }

  /** Waits for the result of tasks that the caller has just started, and calls `declare` only if that gets necessary. */
  static async awaitNew(result: Promise<unknown>, declare: (waiting: Task) => void): Promise<void> {
    const number = ++waits
    const woken = new Promise((resolve, reject) => {
      undeclared.set(number, resolve)
      result.then(resolve, reject)
    })
    try {
      if ((await woken) !== mustDeclare) return
    } finally {
      undeclared.delete(number)
    }
    const task = currentTask()
    if (task !== undefined) declare(task)
    await result
  }

  /** Runs application code as part of this task, until it finishes or is abandoned. */
  run<T>(work: () => T | Promise<T>): Promise<T> {
    const { name, run } = idleRunners.pop() ?? newRunner()
    this.#name = name
    running.set(name, this)
    return run(work)
  }

  /** Stops counting the code of the latest `run` as part of this task, which no longer waits for it. */
  abandon(): void {
    if (running.get(this.#name) === this) running.delete(this.#name)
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
    for (const task of reached) {
      if (task.delegate !== undefined) reached.add(task.delegate)
      for (const next of task.#awaited?.keys() ?? []) reached.add(next)
    }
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
