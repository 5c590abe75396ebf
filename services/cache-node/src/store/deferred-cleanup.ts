/**
 * Does background cleanup in short time slices. It frees the entries of dropped ring tokens (dropped-tokens.ts) and of
 * invalidated caches or tags (invalidations.ts), and moves entries between logs when the node changes from coordinator
 * to replica of a ring token or back (roles.ts).
 */
import type { StoreEngine } from './engine.ts'
import { main, replicas } from './memory/entry.ts'

/**
 * The work limits of one cleanup slice. A slice takes about 0.5 ms, or 2 ms if it moves entries into memory that is
 * touched for the first time.
 */
const slice = { bytes: 250_000, steps: 64, frees: 1_500, releaseSteps: 128 }
/**
 * The number of entries that one cleanup slice checks against cache and tag invalidations. A slice may exceed this
 * number, because it always finishes the index table that it has started.
 */
const sweptEntriesPerSlice = 3_000
/**
 * The bytes of entries that one `cleanUp` call moves between eviction queues when memory is short. The limit is low
 * because compaction must first free the space, which copies about twelve times as many bytes.
 */
const shortBytes = 40_000
/** The fixed cost of finding and moving one entry, expressed as the bytes that could be copied in the same time. */
const moveCostBytes = 512

/** Does one slice of deferred cleanup. Returns false when no work is left. */
export function cleanUp(engine: StoreEngine): boolean {
  const { entryTable } = engine
  if (entryTable.droppedTokens.count > 0) {
    entryTable.releaseDropped(slice.releaseSteps, slice.frees)
    return true
  }
  if (engine.invalidations.hasWork(engine.now)) {
    sweepInvalidated(engine)
    return true
  }
  return applyRoles(engine)
}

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

function sweepInvalidated({ invalidations, now }: StoreEngine): void {
  for (let entries = 0; entries < sweptEntriesPerSlice && invalidations.hasWork(now); )
    entries += invalidations.step(now)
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
