/**
 * Evicts one entry at a time, using S3-FIFO with adaptive queue sizes. The oldest entry in the probation queue is
 * evicted unless it was read or is small, in which case it is promoted to the main queue. The oldest entry in main is
 * reinserted once for each time that it was read.
 *
 * These two queues hold only entries that the node coordinates. A node does not see the reads of entries that it
 * replicates, so those are in a separate log, which is evicted oldest first if it exceeds its share (own-share.ts).
 * Locks and similar entries are never read, and have a rule of their own (markers.ts).
 *
 * A read updates only a two-bit counter in the entry. Surviving entries are appended to a log again, so eviction frees
 * whole segments at the tails of the logs and compacts memory as a side effect.
 *
 * An entry of a cache that is within its share is never evicted for another cache, in any log. Such entries
 * stay where they are, and the log's cursor finds the oldest other entry (reservations.ts, memory/log-cursor.ts).
 *
 * Source: Yang et al., FIFO queues are all you need for cache eviction, 2023.
 */
import { lockType } from '@ringhold/sdk/internal/protocol'
import type { CacheState } from '../cache-names.ts'
import type { StoreEngine } from '../engine.ts'
import { main, probation, replicas } from '../memory/entry.ts'
import type { Log } from '../memory/log.ts'
import { MarkerBudget } from './markers.ts'
import { applyRoles } from './role-moves.ts'
import { type EvictionSettings, isSmall, passesMax, readsToSurvive } from './settings.ts'

/**
 * The maximum number of bytes that one eviction may copy while it reinserts surviving entries into a queue. It bounds
 * the latency of a write.
 */
export const passedBytesMax = 16 * 1024 * 1024
/**
 * Entries in a cache's reserved memory cannot be evicted, so they would fill the probation queue, where new entries
 * start. Each eviction therefore moves up to this many of them to the main queue.
 */
const reservedMax = 16
/**
 * Eviction can come across entries for which this node has changed from coordinator to replica. One eviction moves at
 * most this many of them to the separate queue for replica entries.
 */
const replicasMax = 1_024
/** One eviction spares at most this many markers. They are small, and often written in bursts. */
const markersMax = 16_384
/** One eviction promotes at most this many entries for being small. Further ones are treated like larger entries. */
export const smallEntriesMax = 16_384

export class Eviction {
  readonly #engine: StoreEngine
  readonly #markerBudget: MarkerBudget
  #settings: EvictionSettings | undefined
  /**
   * Whether the probation queue, where new entries start, is still shrinking after a change of eviction settings. Until
   * the queue is within its new limit, its excess entries move to the main queue even if they were never read.
   */
  #isShifting = false
  #rolesAppliedAt = Number.NaN

  constructor(engine: StoreEngine) {
    this.#engine = engine
    this.#markerBudget = new MarkerBudget(engine.bytesMax)
  }

  /**
   * Evicts one entry, or returns false if all entries are protected by their caches' memory reservations. The
   * reservation of the cache `exempt` is ignored.
   */
  evictOne(settings: EvictionSettings, now: number, exempt?: CacheState): boolean {
    const { entryTable, roles, ownShare } = this.#engine
    const { fields, logs, reservations } = entryTable
    const [inProbation, inMain] = [logs[probation] as Log, logs[main] as Log]
    reservations.update(exempt)
    if (ownShare.isBelowGuarantee) {
      // After a change of roles, the log of replicas may still hold entries that this node now coordinates.
      if (!roles.hasWork && this.#evictReplica()) return true
      this.#applyRoles(now, exempt)
    }
    const probationBytes = (inProbation.bytes + inMain.bytes - reservations.ownBytes) * settings.probation
    if (settings !== this.#settings) this.#isShifting = true
    this.#settings = settings
    const meanBytes = (inProbation.bytes + inMain.bytes) / (inProbation.entries + inMain.entries)
    let passedBytes = this.#promoteProtected()
    let replicasPassed = 0
    let markersPassed = 0
    let smallPassed = 0
    for (let passes = 0; ; passes++) {
      if (inProbation.entries + inMain.entries === reservations.ownEntries) return this.#evictReplica()
      if (!entryTable.canMoveToLog) entryTable.ensureSegments(0)
      const isOver = inProbation.entries > 0 && inProbation.bytes >= probationBytes
      if (!isOver) this.#isShifting = false
      const address = isOver ? this.#victimIn(inProbation, inMain) : this.#victimIn(inMain, inProbation)
      if (!fields.isCurrent(address) || (fields.expires(address) && fields.deadline(address) <= now)) {
        this.#engine.drop(address, 'expired')
        return true
      }
      const fromProbation = fields.log(address) === probation
      const frequency = fields.frequency(address)
      const size = fields.size(address)
      if (!roles.coordinates(fields.token(address)) && replicasPassed < replicasMax && passedBytes < passedBytesMax) {
        entryTable.moveToLog(address, replicas)
        replicasPassed++
        passedBytes += size
        continue
      }
      const isMarker = fields.isMarker(address)
      if (isMarker && markersPassed < markersMax && this.#spareMarker(address)) {
        markersPassed++
        continue
      }
      const mayCopy = passedBytes + size <= passedBytesMax
      if (fromProbation && mayCopy && smallPassed < smallEntriesMax && isSmall(size, meanBytes)) {
        fields.setFrequency(address, 0)
        entryTable.moveToLog(address, main)
        smallPassed++
        passedBytes += size
        continue
      }
      const mayPass = mayCopy && passes - replicasPassed - markersPassed - smallPassed < passesMax
      if (!mayPass || (frequency < readsToSurvive(size, meanBytes) && !this.#isShifting)) {
        if (!isMarker) this.#markerBudget.refill(size)
        this.#engine.drop(address, fromProbation ? 'evicted' : 'retired')
        return true
      }
      fields.setFrequency(address, fromProbation || settings.probation === 0 ? 0 : Math.max(0, frequency - 1))
      entryTable.moveToLog(address, main)
      passedBytes += size
    }
  }

  /** Moves a slice of entries to the logs of their new roles, at most once for each reading of the clock. */
  #applyRoles(now: number, exempt: CacheState | undefined): void {
    if (!this.#engine.roles.hasWork || now === this.#rolesAppliedAt) return
    this.#rolesAppliedAt = now
    applyRoles(this.#engine)
    this.#engine.entryTable.reservations.update(exempt)
  }

  /** Moves a marker to the new end of the main queue if it is new or in use, and within the budget. Returns whether so. */
  #spareMarker(address: number): boolean {
    const { entryTable, types } = this.#engine
    const { fields } = entryTable
    const frequency = fields.frequency(address)
    const isNew = fields.log(address) === probation
    if (!isNew && frequency === 0) return false
    if (types.of(fields.contentType(address)) !== lockType && !this.#markerBudget.take(fields.size(address)))
      return false
    fields.setFrequency(address, isNew ? 0 : frequency - 1)
    entryTable.moveToLog(address, main)
    return true
  }

  /**
   * Moves protected entries from the old end of the probation queue to the main queue, and returns the bytes moved. An
   * entry is protected from eviction while its cache stays within its memory reservation.
   */
  #promoteProtected(): number {
    const { entryTable } = this.#engine
    const { fields, logs, reservations } = entryTable
    let bytes = 0
    for (let moved = 0; moved < Math.min(reservedMax, reservations.ownEntries) && bytes < passedBytesMax; moved++) {
      if (!entryTable.canMoveToLog) entryTable.ensureSegments(0)
      const address = (logs[probation] as Log).oldest()
      if (address === 0 || reservations.accepts(fields.cache(address))) break
      bytes += fields.size(address)
      entryTable.moveToLog(address, main)
    }
    return bytes
  }

  /**
   * Evicts the oldest entry that this node holds as a replica and that no memory reservation protects. Returns false if
   * there is none.
   */
  #evictReplica(): boolean {
    const { logs, reservations } = this.#engine.entryTable
    const log = logs[replicas] as Log
    if (log.entries === reservations.replicaEntries) return false
    this.#engine.drop(this.#victimIn(log, log), 'evicted')
    return true
  }

  /**
   * Returns the address of an entry to evict, skipping entries that a memory reservation protects. Searches the log
   * `preferred` first, and then `other`. At least one of the two logs must hold an evictable entry.
   */
  #victimIn(preferred: Log, other: Log): number {
    const address = this.#oldestEvictable(preferred) || this.#oldestEvictable(other)
    if (address !== 0) return address
    preferred.cursor.rewind()
    other.cursor.rewind()
    return this.#oldestEvictable(preferred) || this.#oldestEvictable(other)
  }

  #oldestEvictable(log: Log): number {
    const { fields, reservations } = this.#engine.entryTable
    const address = log.oldest()
    return address === 0 || reservations.accepts(fields.cache(address)) ? address : log.cursor.next(reservations)
  }
}
