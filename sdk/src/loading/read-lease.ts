/**
 * The lease that a read of `getOrSet` requests in case it misses, which saves the load a round trip.
 *
 *       unsent ─► sent ─┬─► granted ─► a load takes it, or it is given back
 *                       ├─► lost ────► it is given back, because it may have been granted
 *                       └─► over       a hit, or a miss without the lease
 *
 * A load without this lease sends a lease command instead (lease.ts). A lease that is given back goes to the first
 * client that waits for it, so the key is still loaded only once.
 *
 * Each id is sent with one read only, and a load uses it only after that read was answered. A delayed read could
 * otherwise record the load again after an invalidation, and let it store an outdated value.
 */
import type { FeatureEngine } from '../engine.ts'
import type { GetCommand, Outcome } from '../protocol/index.ts'
import { untilDeadline } from '../time/aborts.ts'
import { handOverOf, leaseMs, newLeaseId, renewEveryMs, sendLeases, waitMs } from './lease.ts'
import type { Grant, RequestedLease } from './singleflight.ts'

export class ReadLease implements RequestedLease {
  lease = Number.NaN
  readonly ttlMs = leaseMs
  readonly loadMs: number
  readonly #engine: FeatureEngine
  readonly #key: GetCommand
  #state: 'unsent' | 'sent' | 'granted' | 'lost' | 'over' = 'unsent'
  #grantedMs: number | undefined
  #needsCheck = false
  #isDropped = false
  #onSettled: (() => void) | undefined

  constructor(engine: FeatureEngine, key: GetCommand, loadMs: number) {
    this.#engine = engine
    this.#key = key
    this.loadMs = loadMs
  }

  get isInFlight(): boolean {
    return this.#state === 'sent'
  }

  send(): boolean {
    if (this.#state !== 'unsent' || this.#isDropped) {
      this.requireCheck()
      return false
    }
    this.#state = 'sent'
    this.lease = newLeaseId(this.#engine.runtime)
    return true
  }

  settle(reply: Outcome | 'refused' | 'lost'): void {
    if (this.#state !== 'sent') return
    if (typeof reply === 'string') this.#state = reply === 'lost' ? 'lost' : 'unsent'
    else if (reply.type !== 'miss' || !reply.isLeased) this.#state = 'over'
    else {
      this.#state = 'granted'
      this.#grantedMs = this.#engine.runtime.now()
      if (this.#isDropped) this.#giveBack()
    }
    this.#onSettled?.()
  }

  /** Resolves when the read in flight is answered or lost. */
  whenSettled(): Promise<void> {
    return new Promise((resolve) => {
      this.#onSettled = resolve
    })
  }

  /** Makes a load request the lease again before it relies on it, because the key may have changed since the read. */
  requireCheck(): void {
    this.#needsCheck = true
  }

  /** Hands the lease to a load, which must end it. Returns undefined if it has not been granted. */
  take(): Grant | undefined {
    if (this.#state !== 'granted') return void this.drop(true)
    this.#state = 'over'
    const grantedMs = this.#grantedMs as number
    const isRecent = this.#engine.runtime.now() - grantedMs < renewEveryMs
    return { lease: this.lease, isCertain: isRecent && !this.#needsCheck, recordedUntilMs: grantedMs + this.loadMs }
  }

  /**
   * Gives the lease back, now or when a late reply brings it. After a lost reply, it does so only if the key
   * `mayBeMissing`, so that a broken connection does not add a command to every hit.
   */
  drop(mayBeMissing: boolean): void {
    this.#isDropped = true
    if (this.#state === 'granted' || (this.#state === 'lost' && mayBeMissing)) this.#giveBack()
    else if (this.isInFlight && mayBeMissing) this.#delayClose()
  }

  /** Makes `close` wait briefly for the reply. Other clients would otherwise wait until its lease has expired. */
  #delayClose(): void {
    const limit = { timeoutMs: waitMs, executed: 'no', detail: 'a read has not brought its lease' } as const
    this.#engine.calls.wholeCalls.run(() => untilDeadline(this.#engine, this.whenSettled(), limit)).catch(() => {})
  }

  #giveBack(): void {
    const engine = this.#engine
    this.#state = 'over'
    void sendLeases(engine, [handOverOf(this.#key, this.lease)], engine.settings)
  }
}
