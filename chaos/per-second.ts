/** Summarizes the results and latencies that clients saw in each second of a scenario. */
import type { Operation } from './operation.ts'
import type { Violation } from './register-checker.ts'

export interface Second {
  readonly second: number
  readonly success: number
  readonly miss: number
  /**
   * Number of operations with a consistency violation. False misses (misses on keys that should exist) are not counted.
   */
  readonly wrong: number
  readonly failed: number
  /** The longest delay in starting a scheduled operation. A high value means that the harness was short of CPU. */
  readonly lateMs: number
  /** CPU cores used by processes other than the nodes and the harness, if known. */
  readonly othersCores: number | undefined
  /** Latency is measured from the operation's scheduled start time. */
  readonly p50Ms: number
  readonly p99Ms: number
}

/**
 * Summarizes operations by the second in which they were scheduled. `othersBetween` returns the number of cores that
 * unrelated processes used in an interval.
 */
export function perSecond(
  operations: readonly Operation[],
  violations: readonly Violation[],
  othersBetween: (fromMs: number, toMs: number) => number | undefined = () => undefined,
): Second[] {
  if (operations.length === 0) return []
  const begin = operations.reduce((least, { dueMs }) => Math.min(least, dueMs), Number.POSITIVE_INFINITY)
  const seconds: Operation[][] = []
  for (const operation of operations) {
    const second = Math.floor((operation.dueMs - begin) / 1000)
    seconds[second] ??= []
    seconds[second].push(operation)
  }
  const bad = new Set(violations.filter(({ offence }) => offence !== 'false-miss').map(({ operation }) => operation))
  return Array.from(seconds, (list = [], second) => {
    const fromMs = begin + second * 1_000
    return { ...summaryOf(second, list, bad), othersCores: othersBetween(fromMs, fromMs + 1_000) }
  })
}

/** Returns a percentile of the values. `share` is between 0 and 1. */
export function percentile(values: readonly number[], share: number): number {
  const sorted = [...values].sort((a, b) => a - b)
  return sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * share))] ?? 0
}

function summaryOf(
  second: number,
  operations: readonly Operation[],
  bad: ReadonlySet<Operation>,
): Omit<Second, 'othersCores'> {
  const done = operations.filter(({ result }) => result === 'done')
  const miss = done.filter(({ kind, value }) => kind === 'get' && value === undefined).length
  const wrong = done.filter((operation) => bad.has(operation)).length
  const times = done.map(({ dueMs, endedMs }) => endedMs - dueMs)
  return {
    ...{ second, success: done.length - miss - wrong, miss, wrong, failed: operations.length - done.length },
    lateMs: Math.round(operations.reduce((most, { dueMs, beganMs }) => Math.max(most, beganMs - dueMs), 0)),
    p50Ms: Math.round(percentile(times, 0.5) * 10) / 10,
    p99Ms: Math.round(percentile(times, 0.99) * 10) / 10,
  }
}

/** Formats the summaries as a table with one row per second. */
export function secondsTableOf(seconds: readonly Second[]): string {
  const head = 'second  success   miss  wrong  failed  late ms   p50 ms   p99 ms  unrelated cores'
  const rows = seconds.map(({ second, success, miss, wrong, failed, lateMs, p50Ms, p99Ms, othersCores }) =>
    [
      ...[String(second).padStart(6), String(success).padStart(9), String(miss).padStart(7), String(wrong).padStart(7)],
      ...[
        String(failed).padStart(8),
        String(lateMs).padStart(9),
        p50Ms.toFixed(1).padStart(9),
        p99Ms.toFixed(1).padStart(9),
        (othersCores?.toFixed(2) ?? '').padStart(17),
      ],
    ].join(''),
  )
  return [head, ...rows].join('\n')
}
