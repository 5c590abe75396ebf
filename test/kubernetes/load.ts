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
  /** Number of unexpected misses, plus entries whose final value is not the last acknowledged or failed write. */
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
  for (; calls < due; calls++) track(call(keys[(calls * 7) % entries] as string, calls))
  await new Promise((resolve) => setTimeout(resolve, 10))
}
await Promise.all(running)
const held = await cache.getMany([...expected.keys()])
for (const [at, [key, value]] of [...expected].entries()) {
  if (held[at] !== value && !uncertain.get(key)?.includes(held[at]))
    losses.push(`${key} was ${held[at] ?? 'missing'} instead of ${value} at the end`)
}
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
 * Makes one call, alternating between writes and reads. The key stride of 7 is coprime with the number of entries, so
 * writes to one key do not overlap.
 */
async function call(key: string, number: number): Promise<void> {
  const startMs = performance.now()
  try {
    if (number % 2 === 0) {
      await cache.set(key, number)
      expected.set(key, number)
      uncertain.delete(key)
    } else if ((await cache.get(key)) === undefined) {
      losses.push(`${key} was missing instead of ${expected.get(key)} at ${new Date().toISOString()}`)
    }
  } catch (error) {
    failed++
    if (number % 2 === 0) uncertain.set(key, [...(uncertain.get(key) ?? []), number])
    if (failures.length < reportedFailuresMax) failures.push(String(error))
  }
  slowestMs = Math.max(slowestMs, performance.now() - startMs)
}

function track(done: Promise<void>): void {
  running.add(done)
  done.finally(() => running.delete(done))
}
