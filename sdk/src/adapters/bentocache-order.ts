/**
 * Orders the work of this process's BentoCache drivers and buses, so that an in-memory (L1) layer is never refilled
 * with an old value after its invalidation. BentoCache does not tell a driver which bus it belongs to, so all of them
 * share this state.
 */
import type { Cache } from '../cache-type.ts'
import { type LateDelete, onLateDelete } from '../call/late/late-deletes.ts'

/**
 * The buses' first attempts to subscribe, while they are in flight. The driver waits for them, because BentoCache does
 * not, and an entry that reached the L1 layer earlier could miss its invalidation.
 */
export const startingBuses = new Set<Promise<void>>()

/** The drivers' clears in flight. BentoCache announces a clear without waiting for it, so the bus waits. */
export const runningClears = new Set<Promise<void>>()

/** Counts the clears that buses have applied to L1 layers. A read that overlaps one may have returned an old value. */
export const localClears = { count: 0 }

/** The buses' listeners for a driver's delete that has succeeded only after BentoCache announced it. */
export const lateDeleteListeners = new Set<() => void>()

/** The prefixes of the drivers' stores. BentoCache gives a store's prefix to its driver, but not to its bus. */
export const storePrefixes = new Set<string>()

const driverCaches = new Set<string>()

/** Reports the late deletes of a driver's cache to the buses, which may use another client. */
export function watchLateDeletes(cache: Cache): void {
  driverCaches.add(cache.name)
  cache[onLateDelete]?.(notifyBuses)
}

function notifyBuses({ cache, state }: LateDelete): void {
  if (state === 'done' && driverCaches.has(cache)) for (const listener of lateDeleteListeners) listener()
}
