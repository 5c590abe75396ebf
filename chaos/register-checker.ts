/**
 * Checks that each key behaved like a linearizable register. The general problem is NP-hard, but here every reply
 * carries a version that identifies the write. One pass over a key's operations in time order is therefore enough:
 *
 *       floor = the highest version of any operation that completed before this one started
 *
 * A read below the floor is 'stale'. A miss when the floor is above zero is a 'false-miss'. A write whose version does
 * not exceed the floor is 'overtaken': it was acknowledged but lost. A value that was never written to the key is
 * 'wrong', whatever its version.
 */
import type { Operation } from './operation.ts'

export type ViolationKind = 'wrong' | 'stale' | 'false-miss' | 'overtaken'

export interface Violation {
  readonly offence: ViolationKind
  readonly operation: Operation
  /** The highest version of any operation that completed before this operation started. */
  readonly floor: number
}

/** Returns the operations that violate linearizability for their key. The history must not contain deletes. */
export function checkRegisters(operations: readonly Operation[]): Violation[] {
  return [...groupByKey(operations).values()].flatMap(checkRegister)
}

/** Counts violations by kind. */
export function countViolations(violations: readonly Violation[]): Record<ViolationKind, number> {
  const counts: Record<ViolationKind, number> = { wrong: 0, stale: 0, 'false-miss': 0, overtaken: 0 }
  for (const { offence } of violations) counts[offence]++
  return counts
}

function groupByKey(operations: readonly Operation[]): Map<string, Operation[]> {
  const byKey = new Map<string, Operation[]>()
  for (const operation of operations) {
    const list = byKey.get(operation.key)
    if (list === undefined) byKey.set(operation.key, [operation])
    else list.push(operation)
  }
  return byKey
}

function checkRegister(operations: readonly Operation[]): Violation[] {
  const written = new Set(operations.flatMap(({ kind, value }) => (kind === 'set' ? [value] : [])))
  const valueAt = new Map<number, string | undefined>()
  const done = operations.filter(({ result }) => result === 'done')
  const begins = [...done].sort((a, b) => a.beganMs - b.beganMs)
  const ends = [...done].sort((a, b) => a.endedMs - b.endedMs)
  const violations: Violation[] = []
  let floor = 0
  let next = 0
  for (const operation of begins) {
    // An operation that ends at the exact moment when this one starts counts as concurrent.
    for (; (ends[next] as Operation).endedMs < operation.beganMs; next++) {
      floor = Math.max(floor, (ends[next] as Operation).version ?? 0)
    }
    const offence = versionViolation(operation, floor) ?? valueViolation(operation, written, valueAt)
    if (offence !== undefined) violations.push({ offence, operation, floor })
  }
  return violations
}

function versionViolation({ kind, value, version = 0 }: Operation, floor: number): ViolationKind | undefined {
  if (kind === 'set') return version <= floor ? 'overtaken' : undefined
  if (value === undefined) return floor > 0 ? 'false-miss' : undefined
  return version < floor ? 'stale' : undefined
}

function valueViolation(
  { kind, value, version }: Operation,
  written: ReadonlySet<string | undefined>,
  valueAt: Map<number, string | undefined>,
): ViolationKind | undefined {
  if (value === undefined || version === undefined) return undefined
  if (kind === 'get' && !written.has(value)) return 'wrong'
  const known = valueAt.get(version)
  valueAt.set(version, value)
  return known === undefined || known === value ? undefined : 'wrong'
}
