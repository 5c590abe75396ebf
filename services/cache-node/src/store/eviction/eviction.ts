/**
 * Eviction makes room, one entry at a time, by S3-FIFO with shares that adapt: the oldest of probation goes unless it
 * was read there; then it passes on to main, where the oldest comes round again for every time that it was read.
 *
 * Only what the node coordinates is in these two. Replicas lie in a log of their own, which gives up its oldest when
 * there is nothing else: a node does not see who reads its replicas.
 *
 * A read costs two bits in the entry, no list is touched. What the hands pass over is appended anew, so the memory
 * that eviction frees is always whole segments at the tails: evicting is compacting.
 *
 * An entry of a cache that is within its `memoryShare` is never evicted for another cache, in any log. Such entries
 * stay where they are, and the log's cursor finds the oldest other entry (reservations.ts, memory/log-cursor.ts).
 *
 * Source: Yang et al., FIFO queues are all you need for cache eviction, 2023.
 */
import type { CacheTally } from '../cache-names.ts'
import type { Engine } from '../engine.ts'
import { main, probation, replicas } from '../memory/entry.ts'
import type { Log } from '../memory/log.ts'
import { passesMax, readsToPass, type Shares } from './shares.ts'

/** Bytes that one eviction may append anew, so that a write never waits for more. */
const passedBytesMax = 16 * 1024 * 1024
/** Protected entries that one eviction may move from probation to main, where they do not use up probation's room. */
const reservedMax = 16
/** Entries that one eviction may bring to the log of replicas, where a change of roles wants them. */
const replicasMax = 1_024

export class Eviction {
  readonly #engine: Engine
  #shares: Shares | undefined
  /** Probation is still larger than the present shares want: what is too much passes to main unread. */
  #isShifting = false

  constructor(engine: Engine) {
    this.#engine = engine
  }

  /** Evicts one entry, and returns false if all entries are protected. The share of `exempt` protects nothing. */
  evictOne(shares: Shares, now: number, exempt?: CacheTally): boolean {
    const { holdings, roles } = this.#engine
    const { fields, logs, reservations } = holdings
    const [inProbation, inMain] = [logs[probation] as Log, logs[main] as Log]
    reservations.update(exempt)
    const probationBytes = (inProbation.bytes + inMain.bytes - reservations.ownBytes) * shares.probation
    if (shares !== this.#shares) this.#isShifting = true
    this.#shares = shares
    const meanBytes = (inProbation.bytes + inMain.bytes) / (inProbation.entries + inMain.entries)
    let passedBytes = this.#promoteProtected()
    let replicasPassed = 0
    for (let passes = 0; ; passes++) {
      if (inProbation.entries + inMain.entries === reservations.ownEntries) return this.#evictReplica()
      if (!holdings.canRelog) holdings.ensureSegments(0)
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
        holdings.relog(address, replicas)
        replicasPassed++
        passedBytes += size
        continue
      }
      const mayPass = passes - replicasPassed < passesMax && passedBytes + size <= passedBytesMax
      if (!mayPass || (frequency < readsToPass(size, meanBytes) && !this.#isShifting)) {
        this.#engine.drop(address, fromProbation ? 'evicted' : 'retired')
        return true
      }
      fields.setFrequency(address, fromProbation || shares.probation === 0 ? 0 : Math.max(0, frequency - 1))
      holdings.relog(address, main)
      passedBytes += size
    }
  }

  /** Moves some protected entries from the tail of probation to main, and returns their bytes. */
  #promoteProtected(): number {
    const { holdings } = this.#engine
    const { fields, logs, reservations } = holdings
    let bytes = 0
    for (let moved = 0; moved < Math.min(reservedMax, reservations.ownEntries) && bytes < passedBytesMax; moved++) {
      if (!holdings.canRelog) holdings.ensureSegments(0)
      const address = (logs[probation] as Log).oldest()
      if (address === 0 || reservations.accepts(fields.cache(address))) break
      bytes += fields.size(address)
      holdings.relog(address, main)
    }
    return bytes
  }

  /** Evicts the oldest replica that is not protected, and returns false if there is none. */
  #evictReplica(): boolean {
    const { logs, reservations } = this.#engine.holdings
    const log = logs[replicas] as Log
    if (log.entries === reservations.replicaEntries) return false
    this.#engine.drop(this.#victimIn(log, log), 'evicted')
    return true
  }

  /** Returns an entry that is not protected, from `preferred` if it has one. One of the two logs must have one. */
  #victimIn(preferred: Log, other: Log): number {
    const address = this.#oldestEvictable(preferred) || this.#oldestEvictable(other)
    if (address !== 0) return address
    preferred.cursor.rewind()
    other.cursor.rewind()
    return this.#oldestEvictable(preferred) || this.#oldestEvictable(other)
  }

  #oldestEvictable(log: Log): number {
    const { fields, reservations } = this.#engine.holdings
    const address = log.oldest()
    return address === 0 || reservations.accepts(fields.cache(address)) ? address : log.cursor.next(reservations)
  }
}
