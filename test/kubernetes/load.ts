/**
 * The test application that runs in a pod while the fleet is changed. It fills the cache, reads and writes until
 * SIGTERM, and then reports failed calls and lost entries.
 */
import { Ringhold } from '@ringhold/sdk'

/** The result that the application prints as its last line of output. */
export interface Report {
  readonly calls: number
  readonly failed: number
  /** The messages of the first few failures. */
  readonly failures: readonly string[]
  /** Number of reads that returned neither the key's last acknowledged write nor a later failed one. */
  readonly lost: number
  /** The key, the expected value and the actual value of the first few losses. */
  readonly losses: readonly string[]
  readonly slowestMs: number
  /** The longest stall of the application's own event loop. A high value means that the machine was overloaded. */
  readonly pauseMs: number
}

const entries = 3_000
const callsPerSecond = 100
const reportedFailuresMax = 5

const cache = await Ringhold.connect({ ...JSON.parse(process.argv[2] as string), connectTimeoutMs: 60_000 })
const expected = new Map(Array.from({ length: entries }, (_, index) => [`key:${index}`, 0]))
await cache.setMany([...expected])
console.log('filled')

let isOver = false
process.once('SIGTERM', () => (isOver = true))
const failures: string[] = []
/** The values of the failed writes since each key's last acknowledged write. They may have been executed. */
const uncertain = new Map<string, unknown[]>()
let calls = 0
let failed = 0
const losses: string[] = []
let slowestMs = 0
const keys = [...expected.keys()]
const running = new Set<Promise<void>>()
const beginMs = performance.now()
let pauseMs = 0
let checkedMs = beginMs
while (!isOver) {
  pauseMs = Math.max(pauseMs, performance.now() - checkedMs)
  checkedMs = performance.now()
  const due = ((performance.now() - beginMs) / 1_000) * callsPerSecond
  for (; calls < due; calls++) track(call(keys[calls % entries] as string, calls))
  await new Promise((resolve) => setTimeout(resolve, 10))
}
await Promise.all(running)
const held = await cache.getMany(keys)
for (const [at, key] of keys.entries()) check(key, held[at])
await cache.close()
const report: Report = {
  calls,
  failed,
  failures,
  lost: losses.length,
  losses: losses.slice(0, reportedFailuresMax),
  slowestMs: Math.round(slowestMs),
  pauseMs: Math.round(pauseMs),
}
console.log(JSON.stringify(report))

/**
 * Makes one call. A third of the keys are only read. The others are written in one pass over the keys and read in the
 * next, so that no write hides the loss of the one before it. A pass takes longer than a call's timeout.
 */
async function call(key: string, number: number): Promise<void> {
  const isWrite = number % 3 === Math.floor(number / entries) % 2
  const startMs = performance.now()
  try {
    if (isWrite) {
      await cache.set(key, number)
      expected.set(key, number)
      uncertain.delete(key)
    } else {
      check(key, await cache.get(key))
    }
  } catch (error) {
    failed++
    if (isWrite) uncertain.set(key, [...(uncertain.get(key) ?? []), number])
    if (failures.length < reportedFailuresMax) failures.push(String(error))
  }
  slowestMs = Math.max(slowestMs, performance.now() - startMs)
}

function check(key: string, value: unknown): void {
  if (value === expected.get(key) || uncertain.get(key)?.includes(value)) return
  losses.push(`${key} was ${value ?? 'missing'} instead of ${expected.get(key)} at ${new Date().toISOString()}`)
}

function track(done: Promise<void>): void {
  running.add(done)
  done.finally(() => running.delete(done))
}
