/**
 * Checks the final state of the cache: acknowledged writes must be present, deleted keys must be absent, and every
 * value must have been written by a client.
 */
import type { Operation } from './operation.ts'

export interface Verdict {
  /** Keys that are missing or hold a version older than their last acknowledged write. */
  readonly lost: string[]
  /** Keys that still exist although they were deleted after their last write. */
  readonly resurrected: string[]
  /** Keys that hold a value that no client wrote to them. */
  readonly phantoms: string[]
  /** Keys that could not be read. */
  readonly unread: string[]
}

/**
 * Compares the final read of each key with the history of writes. A delete must not be concurrent with a write to the
 * same key.
 */
export function checkSet(history: readonly Operation[], finalReads: readonly Operation[]): Verdict {
  const writes = new Map<string, Operation[]>()
  for (const operation of history) {
    if (operation.kind === 'get') continue
    const list = writes.get(operation.key)
    if (list === undefined) writes.set(operation.key, [operation])
    else list.push(operation)
  }
  const verdict: Verdict = { lost: [], resurrected: [], phantoms: [], unread: [] }
  for (const read of finalReads) judge(read, writes.get(read.key) ?? [], verdict)
  return verdict
}

function judge(read: Operation, writes: readonly Operation[], verdict: Verdict): void {
  const { key, value, version = 0 } = read
  if (read.result !== 'done') return void verdict.unread.push(key)
  const sets = writes.filter(({ kind }) => kind === 'set')
  const deletes = writes.filter(({ kind }) => kind === 'delete')
  if (value !== undefined && !sets.some((set) => set.value === value)) verdict.phantoms.push(key)
  const lastSetMs = Math.max(...sets.map(({ beganMs }) => beganMs))
  const isDeleted = deletes.some(({ result, beganMs }) => result === 'done' && beganMs > lastSetMs)
  if (isDeleted) {
    if (value !== undefined) verdict.resurrected.push(key)
    return
  }
  if (deletes.length > 0) return
  const acknowledged = Math.max(0, ...sets.map((set) => (set.result === 'done' ? (set.version ?? 0) : 0)))
  if (acknowledged > (value === undefined ? 0 : version)) verdict.lost.push(key)
}
