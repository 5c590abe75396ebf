/** Two ways to schedule the work of many keys that are copied concurrently. */
import { setImmediate as nextIteration } from 'node:timers/promises'

interface Waiting<Request, Result> extends PromiseWithResolvers<Result> {
  request: Request
}

/**
 * Combines the requests for one subject, such as a server or a group, into batches that run one after the other. A
 * request never joins a batch that has begun, so its result is never older than the request.
 */
export class Batcher<Subject, Request, Result> {
  readonly #run: (subject: Subject, requests: Request[]) => Promise<readonly Result[]>
  readonly #queues = new Map<Subject, Waiting<Request, Result>[]>()

  /** `run` returns one result for each request. */
  constructor(run: (subject: Subject, requests: Request[]) => Promise<readonly Result[]>) {
    this.#run = run
  }

  add(subject: Subject, request: Request): Promise<Result> {
    const waiting = Promise.withResolvers<Result>() as Waiting<Request, Result>
    waiting.request = request
    const queue = this.#queues.get(subject)
    if (queue === undefined) void this.#serve(subject, [waiting])
    else queue.push(waiting)
    return waiting.promise
  }

  async #serve(subject: Subject, queue: Waiting<Request, Result>[]): Promise<void> {
    this.#queues.set(subject, queue)
    await nextIteration()
    while (queue.length > 0) {
      const batch = queue.splice(0)
      const requests = batch.map(({ request }) => request)
      try {
        const results = await this.#run(subject, requests)
        for (const [at, { resolve }] of batch.entries()) resolve(results[at] as Result)
      } catch (error) {
        for (const { reject } of batch) reject(error)
      }
    }
    this.#queues.delete(subject)
  }
}

/** Limits the number of tasks that run at once. */
export class Semaphore {
  #free: number
  readonly #waiting: (() => void)[] = []

  constructor(permits: number) {
    this.#free = permits
  }

  async run<T>(task: () => Promise<T>): Promise<T> {
    if (this.#free > 0) this.#free--
    else await new Promise<void>((resolve) => this.#waiting.push(resolve))
    try {
      return await task()
    } finally {
      const next = this.#waiting.shift()
      if (next === undefined) this.#free++
      else next()
    }
  }
}
