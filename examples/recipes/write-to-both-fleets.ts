// From step 1 to step 4 of move-to-another-fleet.md, the application calls functions like
// these instead of a client's methods. `source` is its client of the old fleet, and `target` is its client of the new
// one.
//
// - Await each write, delete and invalidation in the old fleet, and only then repeat it in the new one. Step 3 relies
//   on that order, so use neither `failOpen` nor `ack: 'none'`.
// - If a call has a condition (`ifAbsent`, `ifPresent` or `ifVersion`), repeat it only if it has succeeded, and repeat
//   it without the condition. The new fleet cannot check the condition, because it still lacks entries and has other
//   versions.
// - `take`, `update`, `getAndTouch` and `refresh` are writes too. In the new fleet, repeat `take` and `refresh` as a
//   `delete`, `update` as a `set` of its result, and `getAndTouch` as a `touch`.
// - Do not repeat the write of a `getOrSet`, because that could undo an invalidation.
import type { Cache, SetOptions } from '@ringhold/sdk'

declare const source: Cache, target: Cache
const readFleet = source // change this to `target` in step 4

export function get(key: string) {
  return readFleet.get(key)
}

export async function set(key: string, value: unknown, options: SetOptions = {}) {
  const { ifAbsent, ifPresent, ifVersion, ...withoutCondition } = options
  const result = await source.set(key, value, options)
  if (result.stored) await target.set(key, value, withoutCondition)
  return result
}

export async function remove(key: string) {
  await source.delete(key)
  await target.delete(key)
}

export async function invalidateTag(tag: string) {
  await source.invalidateTag(tag)
  await target.invalidateTag(tag)
}
