import type { OperationContext } from '#node/replication/commands/operation.js'
import { KeyHash } from '#node/store/key-hash.js'

const keyHash = new KeyHash([1, 2])

/** Returns the context for running an operation without a node, at a monotonic time. */
export function contextAt(now: number, random: () => number = () => 0): OperationContext {
  return { now, wallMs: 0, random, keyHash }
}
