/**
 * Does background cleanup in short time slices. It frees the entries of dropped ring tokens (dropped-tokens.ts) and of
 * invalidated caches or tags (invalidations.ts), and moves entries between logs when the node changes from coordinator
 * to replica of a ring token or back (roles.ts).
 */
import type { StoreEngine } from './engine.ts'
import { applyRoles } from './eviction/role-moves.ts'

/** The work limits of one slice that frees dropped ring tokens. It takes about 0.5 ms. */
const slice = { frees: 1_500, releaseSteps: 128 }
/**
 * The number of entries that one cleanup slice checks against cache and tag invalidations. A slice may exceed this
 * number, because it always finishes the index table that it has started.
 */
const sweptEntriesPerSlice = 3_000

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

function sweepInvalidated({ invalidations, now }: StoreEngine): void {
  for (let entries = 0; entries < sweptEntriesPerSlice && invalidations.hasWork(now);)
    entries += invalidations.step(now)
}
