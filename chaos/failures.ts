/** Groups failed operations by the second in which they were scheduled, the error code and the error detail. */
import type { Operation } from './operation.ts'

export interface FailureGroup {
  readonly second: number
  readonly code: string
  /** The error detail, with IDs and counts masked so that failures with the same cause are grouped together. */
  readonly why: string
  readonly count: number
}

/** Maximum number of failure groups per run, to keep the JSON report readable. */
const causesMax = 60

/**
 * Counts failed operations by group. As in the per-second table, second 0 starts with the first scheduled operation.
 */
export function failuresOf(operations: readonly Operation[]): FailureGroup[] {
  const begin = operations.reduce((least, { dueMs }) => Math.min(least, dueMs), Number.POSITIVE_INFINITY)
  const counts = new Map<string, { second: number; code: string; why: string; count: number }>()
  for (const { result, dueMs, code = '', detail = '' } of operations) {
    if (result === 'done') continue
    const second = Math.floor((dueMs - begin) / 1000)
    const why = detail.replaceAll(/\b[0-9a-f]{8,}\b/g, '…').replaceAll(/\b\d+ (ms|commands|writes|tokens)/g, '… $1')
    const cause = `${second} ${code} ${why}`
    const known = counts.get(cause)
    if (known === undefined) counts.set(cause, { second, code, why, count: 1 })
    else known.count++
  }
  return [...counts.values()].sort((a, b) => a.second - b.second || b.count - a.count).slice(0, causesMax)
}
