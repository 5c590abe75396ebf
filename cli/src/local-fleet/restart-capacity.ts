/** Pure functions that decide whether a fleet's entries fit into its memory during and after a rolling restart. */
import type { NodeStats } from '../fleet/node-api.ts'

type Usage = Pick<NodeStats, 'node' | 'bytes' | 'memoryBytesMax'>

/** The part of a node's memory that the plan may fill. The rest allows for uneven shares and concurrent writes. */
const usableShare = 0.8

/** Returns a node that holds more than the new memory size, if there is one. */
export function overfullNode(nodes: readonly Usage[], newBytes: number | undefined): Usage | undefined {
  return nodes.find(({ bytes, memoryBytesMax }) => Math.min(bytes, memoryBytesMax) > (newBytes ?? memoryBytesMax))
}

/** Returns whether the other nodes lack the memory to take over the entries of a node that stops. */
export function needsSpare(nodes: readonly Usage[], copies: number, newBytes: number | undefined): boolean {
  if (nodes.length === 1) return true
  // Every node already holds every entry.
  if (nodes.length <= copies) return false
  const bytesEach = nodes.reduce((sum, { bytes }) => sum + bytes, 0) / (nodes.length - 1)
  return nodes.some(
    ({ memoryBytesMax }) => bytesEach > usableShare * Math.min(memoryBytesMax, newBytes ?? memoryBytesMax),
  )
}
