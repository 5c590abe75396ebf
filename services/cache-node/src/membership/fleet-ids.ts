/**
 * The IDs by which clients tell this fleet from another one with the same name. A node that enters the ring without
 * having received an ID creates one. Gossip carries the whole list, and the receiver keeps the union, so a joining node
 * inherits the IDs, and parts of a fleet that started separately answer to each other's IDs after they merge.
 *
 * An ID begins with a time, so the sorted list begins with the oldest ID, which is the one that clients prefer.
 */
import { hash32 } from '@ringhold/sdk/ring'
import { fleetIdsMax } from './messages/message.ts'

/**
 * Returns the sorted union of two lists, or `known` itself if `received` does not change it. The order in which a node
 * merges lists does not affect the result.
 *
 * A node without seeds starts alone and adds an ID with each restart, so the list is bounded. It keeps the oldest IDs,
 * which the fleet has always had, and the newest ones, which clients may have just taken from such a node.
 */
export function mergeFleetIds(known: readonly string[], received: readonly string[]): readonly string[] {
  if (received.every((id) => known.includes(id))) return known
  const merged = [...new Set([...known, ...received])].sort()
  merged.splice(fleetIdsMax / 2, Math.max(0, merged.length - fleetIdsMax))
  return merged.every((id) => known.includes(id)) ? known : merged
}

/** Returns an ID for a fleet that has none, from the start time and the random instance of its first member. */
export function newFleetId(instance: string, startedAtMs: number): string {
  const hashes = [1, 2].map((seed) => digits(hash32(instance, seed), 7))
  return digits(startedAtMs, 9) + hashes.join('')
}

function digits(value: number, length: number): string {
  return Math.max(0, Math.floor(value)).toString(36).padStart(length, '0')
}
