/**
 * Capability negotiation. During a rolling upgrade, nodes and clients of different versions talk to each other, and
 * each side closes the connection if it receives a frame that it cannot parse. Each side therefore announces a bit mask
 * of the features that it supports beyond the original protocol, and is sent only frames that it understands. The
 * meaning of a bit never changes.
 */
import { type Command, conditionOf, isWideIncrement } from './command.ts'

export const capabilities = {
  /** Writes carry an idempotency key and a deadline. */
  identity: 1,
  /** The increment, touch, get-and-touch and take commands are supported. */
  commands: 2,
  /** Entries can have tags, and peers can invalidate a whole cache or a tag. */
  cuts: 4,
  /** Peers can list the keys of the ring tokens that they coordinate. */
  scans: 8,
  /** The lease command, and writes that are conditional on a lease, are supported. */
  leases: 16,
  /** A get can subscribe to invalidation messages for its key. */
  watches: 32,
  /** Peers accept replicated values larger than 1 MiB. */
  largeValues: 64,
  /** Every command that changes a value can have a condition. */
  conditions: 128,
  /** A trace frame can attach a W3C trace context to the next command. */
  traces: 256,
  /**
   * Peers fetch the tag invalidations that they missed. They also exchange version floors, which are minimum versions
   * that replace dropped tombstones.
   */
  floors: 512,
  /**
   * Covers three features. A forwarded `take` includes the largest value size that its caller accepts. The operands of
   * an increment may exceed 64 bits. The new coordinator of a ring token receives each client's highest sequence number
   * that was dropped from the deduplication table.
   */
  exactReplies: 1_024,
  /**
   * A lease command can record a load that outlasts its lease or has none, and can check tags. A scan for a clear also
   * lists stale values and keys that are being loaded, and a scan for a backup lists stale values.
   */
  loads: 2_048,
  /** An invalidation message for a near cache can list the hashes of the invalidated tags. */
  tagWatches: 4_096,
  /** A replica answers hedged reads, peers exchange the permits for them, and a client can report a silent node. */
  hedges: 8_192,
  /** A node accepts `resume` frames, and then does not let a client's commands overtake one that it has refused. */
  orderedRefusals: 16_384,
  /** Peers accept batches of forwarded commands, operations on one key, and guards against delayed writes. */
  operations: 32_768,
} as const

/** Bit mask of all capabilities that this version supports. */
export const allCapabilities: number = Object.values(capabilities).reduce((all, one) => all | one, 0)

/** Returns the capability bits that a node needs to execute the command, or 0 if every version can execute it. */
export function capabilityOf(command: Command<string | Uint8Array>): number {
  const { type } = command
  const lease = type === 'lease' || conditionOf(command)?.type === 'lease' ? capabilities.leases : 0
  if (type === 'set') return lease | (command.tags === undefined ? 0 : capabilities.cuts)
  if (type === 'get' || type === 'delete') return lease
  if (type === 'lease')
    return lease | (command.loadMs === undefined && command.tags === undefined ? 0 : capabilities.loads)
  const wide = type === 'increment' && isWideIncrement(command) ? capabilities.exactReplies : 0
  return capabilities.commands | wide | (conditionOf(command) === undefined ? 0 : capabilities.conditions)
}
