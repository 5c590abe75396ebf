/**
 * The child process for one benchmarked store, started by sides.ts with --expose-gc. It fills the store and runs one
 * round of an operation at the parent's request. This lets the parent alternate between stores, so that background
 * noise affects them equally.
 */
import { type ContestantName, contestants } from './contestants.ts'
import { random } from './random.ts'
import { Request, valueBytes } from './requests.ts'

const roundOperations = 320_000
/** Number of requests that arrive in one read from a busy connection and are prefetched together. */
const batchRequests = 32

export type Order = 'fill' | 'idle' | 'get' | 'batch' | 'set' | 'collect'

const [name, count] = [process.argv[2] as ContestantName, Number(process.argv[3])]
const collect = globalThis.gc as () => void
const request = new Request()
const batch = Array.from({ length: batchRequests }, () => new Request())
const response = new Uint8Array(valueBytes)
const value = new Uint8Array(valueBytes).fill(7)
const next = random(1)
const before = residentBytes()
const store = contestants[name](count)

const orders: Record<Order, () => number> = {
  /** Fills the store and returns the resident bytes per entry. */
  fill: () => {
    for (let key = 0; key < count; key++) {
      request.setKey(key)
      store.set(request, value)
    }
    return (residentBytes() - before) / count
  },
  /** Returns the nanoseconds needed just to build a request, which are subtracted from the other results. */
  idle: () => round((key) => request.setKey(key)),
  get: () =>
    round((key) => {
      request.setKey(key)
      if (!store.get(request, response)) throw new Error(`${name} is missing key ${key}`)
    }),
  /** Returns the nanoseconds per get when requests are prefetched in batches. */
  batch: () => {
    let asked = 0
    return round((key) => {
      batch[asked++]?.setKey(key)
      if (asked < batchRequests) return
      asked = 0
      store.prepare?.(batch)
      for (const each of batch) if (!store.get(each, response)) throw new Error(`${name} is missing a key of the batch`)
    })
  },
  set: () =>
    round((key) => {
      request.setKey(key)
      store.set(request, value)
    }),
  /** Returns the duration of a full garbage collection in milliseconds. */
  collect: () => {
    const started = performance.now()
    collect()
    return performance.now() - started
  },
}

function residentBytes(): number {
  collect()
  collect()
  return process.memoryUsage.rss()
}

function round(operation: (key: number) => void): number {
  const started = performance.now()
  for (let turn = 0; turn < roundOperations; turn++) operation(Math.floor(next() * count))
  return ((performance.now() - started) * 1e6) / roundOperations
}

process.on('message', (order: Order) => process.send?.(orders[order]()))
