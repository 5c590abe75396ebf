/** Moves entries between the eviction queues after this node's role for their ring token has changed (../roles.ts). */
import type { StoreEngine } from '../engine.ts'
import { main, replicas } from '../memory/entry.ts'

/**
 * The work limits of one cleanup slice. A slice takes about 0.5 ms, or 2 ms if it moves entries into memory that is
 * touched for the first time.
 */
const slice = { bytes: 250_000, steps: 64 }
/**
 * The bytes of entries that one slice moves between eviction queues when memory is short. The limit is low
 * because compaction must first free the space, which copies about twelve times as many bytes.
 */
const shortBytes = 40_000
/** The fixed cost of finding and moving one entry, expressed as the bytes that could be copied in the same time. */
const moveCostBytes = 512

/** Moves one slice of entries to the logs of their new roles. Returns false when all have been moved. */
export function applyRoles(engine: StoreEngine): boolean {
  const { entryTable, roles } = engine
  const bytes = entryTable.hasSpaceFor(slice.bytes) ? slice.bytes : shortBytes
  // Make space for the moves now. This may run compaction, which would invalidate the entry addresses collected below.
  entryTable.ensureSegments(bytes)
  for (let step = 0, left = bytes; step < slice.steps && left > 0; step++) {
    const addresses = roles.next(entryTable.index)
    if (addresses === undefined) return false
    left -= moveToRoleLogs(engine, addresses, bytes)
  }
  return true
}

/**
 * Moves entries to the log (eviction queue) that matches this node's role for their ring token, coordinator or replica.
 * Stops after about `bytes`, or when no memory segment is free. Returns the cost of the work in bytes.
 */
function moveToRoleLogs({ entryTable, roles }: StoreEngine, addresses: readonly number[], bytes: number): number {
  const { fields } = entryTable
  let cost = 0
  for (const address of addresses) {
    const isReplica = !roles.coordinates(fields.token(address))
    if (!fields.isCurrent(address) || fields.isTombstone(address) || isReplica === (fields.log(address) === replicas))
      continue
    const size = fields.size(address)
    const hasRoom = entryTable.canMoveToLog
    // When the work budget or the free memory runs out, leave the remaining entries to the next cleanup step. If
    // compaction cannot free space to move an entry, the entry stays where it is.
    if (cost > 0 && (!hasRoom || cost > bytes)) return cost
    if (!hasRoom) continue
    entryTable.moveToLog(address, isReplica ? replicas : main)
    cost += size + moveCostBytes
  }
  roles.advance()
  return cost
}
