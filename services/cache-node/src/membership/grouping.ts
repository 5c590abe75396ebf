/**
 * Keeps nodes with different `groupByHashTag` settings out of one fleet. The setting decides in which entry a Redis key is
 * stored, so a fleet that changed it and changed it back would serve old values. A change therefore takes a new fleet.
 */
import { hash32 } from '@ringhold/sdk/ring'
import type { GossipEnvelope } from './messages/message.ts'

/** Returns the hash of the sorted names of the caches that have the setting, or undefined if none has it. */
export function groupingOf(caches: readonly string[]): number | undefined {
  return caches.length === 0 ? undefined : hash32(caches.join(), 0) >>> 0
}

/** Returns why a node must refuse a request, or undefined if the sender has the same setting. */
export function groupingMismatch(own: number | undefined, { grouping }: GossipEnvelope): string | undefined {
  if (grouping === own) return undefined
  return 'The nodes differ in the caches that have groupByHashTag in RINGHOLD_CACHES; undo that change and start this node again, or stop all nodes and then start them'
}
