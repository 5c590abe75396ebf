/**
 * Divides a full node's memory between the entries that it coordinates and its replicas.
 *
 * A node normally evicts only its own entries, so that every entry keeps all its copies. But peers with more memory per
 * ring token keep more entries than this node can replicate, and those replicas would displace all of its own. So its
 * own entries are guaranteed most of the share that they would have among equal nodes:
 *
 *      own entries, relative to that share     0 ─────────────── 0.85 ───── 0.9 ──────────────────────────── 1 ──►
 *                                              replicas are evicted          repair restores evicted replicas
 *
 * The margin below 1 absorbs the variation among equal nodes. The gap keeps repair from causing further evictions of
 * replicas. Memory that a reservation protects is left out on both sides.
 */
import type { EntryTable } from '../entry-table.ts'
import { main, probation, replicas } from '../memory/entry.ts'
import type { Log } from '../memory/log.ts'

const guaranteedPart = 0.85
const restoringPart = 0.9
/** While this fraction of the memory is free, replicas are restored however few entries the node coordinates. */
const freeShare = 1 / 16

export class OwnShare {
  /** The fraction of this node's entries that it would coordinate among equal nodes. */
  expected = 0
  readonly #entryTable: EntryTable
  readonly #bytesMax: number

  constructor(entryTable: EntryTable, bytesMax: number) {
    this.#entryTable = entryTable
    this.#bytesMax = bytesMax
  }

  /** Whether the node's own entries have less than their guaranteed share. `Reservations` must be up to date. */
  get isBelowGuarantee(): boolean {
    return this.#actual < guaranteedPart * this.expected
  }

  /** Returns whether the store can take another replica, of this cache or of any, without evicting replicas for it. */
  admitsReplica(cache?: string): boolean {
    const { reservations, names, bytes } = this.#entryTable
    if (bytes < this.#bytesMax * (1 - freeShare)) return true
    const state = cache === undefined ? undefined : names.find(cache)
    if (state !== undefined && state.bytes < state.reservedBytes * (1 - freeShare)) return true
    reservations.update(undefined)
    return this.#actual > restoringPart * this.expected
  }

  get #actual(): number {
    const { logs, reservations } = this.#entryTable
    const ownBytes = (logs[probation] as Log).bytes + (logs[main] as Log).bytes
    const allBytes = ownBytes + (logs[replicas] as Log).bytes
    return Math.max(0, ownBytes - reservations.ownBytes) / Math.max(1, allBytes - reservations.bytes)
  }
}
