/**
 * Writes the entries of `ringhold fill` with a fixed number of concurrent workers. Keys and values depend only on the
 * entry's number, so repeated runs write the same keys. A failed write is counted by its error code and does not stop
 * the run.
 */
import { setImmediate as nextIteration } from 'node:timers/promises'
import { errorCodeOf } from '../exit-code.ts'

export interface FillPlan {
  readonly entries: number
  readonly prefix: string
  readonly valueBytes: number
  /** Number of concurrent writes. */
  readonly concurrency: number
}

export interface FillResult {
  readonly stored: number
  readonly failed: number
  /** Number of failed writes by error code, most frequent first. */
  readonly failures: Readonly<Record<string, number>>
}

export interface FillTarget {
  /** Stores one entry, and rejects if the write fails. */
  readonly set: (key: string, value: Uint8Array) => Promise<unknown>
  /** Called after each write with the number of writes that have finished. */
  readonly onProgress?: ((done: number) => void) | undefined
}

/** Writes entries 1 to `plan.entries`. Rejects only on an error without a Ringhold code, which indicates a bug. */
export async function fill(plan: FillPlan, { set, onProgress }: FillTarget): Promise<FillResult> {
  const failures = new Map<string, number>()
  let next = 1
  let done = 0
  const work = async (): Promise<void> => {
    while (next <= plan.entries) {
      const key = keyOf(plan, next++)
      try {
        await set(key, fillValueOf(key, plan.valueBytes))
      } catch (error) {
        const code = errorCodeOf(error)
        if (code === undefined) throw error
        failures.set(code, (failures.get(code) ?? 0) + 1)
        // Yield to the event loop, because a run of writes that fail at once would otherwise block signals such as
        // Ctrl-C.
        await nextIteration()
      }
      onProgress?.(++done)
    }
  }
  await Promise.all(Array.from({ length: Math.min(plan.concurrency, plan.entries) }, work))
  const failed = [...failures.values()].reduce((sum, count) => sum + count, 0)
  const byCount = [...failures].sort(([, a], [, b]) => b - a)
  return { stored: plan.entries - failed, failed, failures: Object.fromEntries(byCount) }
}

/** Returns the key of a numbered entry: the prefix followed by the number. */
export function keyOf({ prefix }: Pick<FillPlan, 'prefix'>, number: number): string {
  return `${prefix}${number}`
}

/** Returns a value of the given size that repeats the key, so that each value shows which key it belongs to. */
export function fillValueOf(key: string, bytes: number): Uint8Array {
  const value = Buffer.alloc(bytes)
  if (bytes > 0) value.fill(`${key} `)
  return value
}
