/**
 * Who can do what: during an upgrade, nodes and clients of two releases talk to each other, and a party ends the connection
 * on a frame that it cannot read. So each says in one number, of one bit for each, what it knows beyond the first release,
 * and is sent nothing else. Bits never change their meaning.
 */
import { type Command, conditionOf, isWideIncrement } from './command.ts'

export const capabilities = {
  /** Writes carry their number and their deadline. */
  identity: 1,
  /** increment, touch, get-and-touch and take. */
  commands: 2,
  /** Entries have tags, and peers clear whole caches and tags. */
  cuts: 4,
  /** Peers list the keys of what they coordinate. */
  scans: 8,
  /** lease, and the condition that it is still there. */
  leases: 16,
  /** A get may ask to be told when its key changes. */
  watches: 32,
  /** Peers take copies of more than 1 MiB. */
  largeValues: 64,
  /** Whatever changes a value may have a condition. */
  conditions: 128,
  /** A frame may say to which trace the next command belongs. */
  traces: 256,
  /** Peers exchange version floors, and fetch the tag invalidations that they missed. */
  floors: 512,
  /**
   * A forwarded take says how large a value its caller accepts, the operands of an increment may exceed 64 bits, and a
   * token is handed over with the bounds of the deduplication table.
   */
  exactReplies: 1_024,
} as const

/** allCapabilities is what this release knows. */
export const allCapabilities: number = Object.values(capabilities).reduce((all, one) => all | one, 0)

/** capabilityOf is what a node must know to execute a command; 0: every node does. */
export function capabilityOf(command: Command<string | Uint8Array>): number {
  const { type } = command
  const lease = type === 'lease' || conditionOf(command)?.type === 'lease' ? capabilities.leases : 0
  if (type === 'set') return lease | (command.tags === undefined ? 0 : capabilities.cuts)
  if (type === 'get' || type === 'delete' || type === 'lease') return lease
  const wide = type === 'increment' && isWideIncrement(command) ? capabilities.exactReplies : 0
  return capabilities.commands | wide | (conditionOf(command) === undefined ? 0 : capabilities.conditions)
}
