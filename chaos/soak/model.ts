/**
 * The model of one cache, against which the soak test checks replies. It records when each operation began and ended,
 * and allows exactly the replies that docs/guarantees.md allows:
 *
 *     set A    |-----|
 *     delete             |-----|
 *     get 1                 |------|         may return A, because it overlaps the delete
 *     get 2                        |----|    must not return A
 *
 * An operation supersedes a write only if it began after that write was acknowledged, so concurrent operations may
 * take effect in either order. Events that no read in flight can still observe are dropped, which bounds the memory by
 * the number of keys and tags. The model does no I/O, and its clock is an argument.
 */

export type SoakViolationKind = 'stale' | 'resurrected' | 'expired' | 'foreign' | 'corrupt' | 'lost' | 'miscounted'

export interface SoakViolation {
  readonly kind: SoakViolationKind
  readonly message: string
}

/** One client call, which may cover many keys. While the call is in flight, `endedMs` is Infinity. */
export interface SoakOperation {
  readonly name: string
  readonly beganMs: number
  endedMs: number
  /** Operations that begin after this time are ordered after this one. */
  orderedMs: number
  /**
   * Whether the operation is known to have taken effect. An operation with an uncertain outcome never supersedes
   * earlier writes.
   */
  isCertain: boolean
}

/**
 * The outcome of an operation. A failed operation may already have taken effect, or may still take effect within
 * `lateEffectMs`.
 */
export type Result = 'applied' | 'possibly applied' | 'failed'

export interface WriteSettings {
  readonly tags?: readonly string[] | undefined
  readonly ttlMs?: number | undefined
}

/** A write or a removal in the history of a key, a tag or the whole cache. */
export interface HistoryEvent extends WriteSettings {
  readonly operation: SoakOperation
  /** Identifies the value among the writes of its key; undefined for a removal. */
  readonly id?: number
  isTaken?: boolean
  /** Whether the write was acknowledged with only one copy. */
  isSingleCopy?: boolean
  /** If the value is a counter, the increments that have been acknowledged. */
  increments?: number
}

export interface ModelOptions {
  /**
   * Whether the cache may evict entries, so that any read may miss. If false, a miss is allowed only after a removal or
   * an expiry.
   */
  readonly isEvictable: boolean
  readonly now: () => number
}

/** How long a near cache may serve a superseded value (sdk/README.md). */
export const nearCacheLagMs = 1_000
/** The allowed difference between an entry's actual and scheduled expiry times (docs/guarantees.md). */
export const expiryToleranceMs = 1_000
/**
 * How long an operation may still take effect after its call has failed. For example, a node keeps working on a clear
 * for ten seconds.
 */
export const lateEffectMs = 15_000
/** Recent events stay in a history even when they are superseded, because they help to explain a violation. */
const eventsKept = 4

const start: HistoryEvent = { operation: { name: 'start', beganMs: -1, endedMs: -1, orderedMs: -1, isCertain: true } }
const untouched: readonly HistoryEvent[] = [start]

export class Model {
  readonly #options: ModelOptions
  readonly #keys = new Map<string, { events: HistoryEvent[]; lastId: number }>()
  readonly #tags = new Map<string, HistoryEvent[]>()
  /** By key, the increments that may have been applied without a reply, and the time by which the last of them was. */
  readonly #unanswered = new Map<string, { count: number; untilMs: number }>()
  #clears: HistoryEvent[] = []
  /** The operations in flight, oldest first. */
  readonly #inFlight = new Set<SoakOperation>()

  constructor(options: ModelOptions) {
    this.#options = options
  }

  /** Returns every key that has been written or deleted. */
  keys(): string[] {
    return [...this.#keys.keys()]
  }

  begin(name: string): SoakOperation {
    const operation = { name, beganMs: this.#options.now(), endedMs: Infinity, orderedMs: Infinity, isCertain: false }
    this.#inFlight.add(operation)
    return operation
  }

  /**
   * Records the start of a `getOrSet` loader call. The loader holds a lease on the key. Any later write, delete or
   * invalidation revokes the lease, so the fleet rejects the loaded value however late it arrives.
   */
  beginLoad(name: string): SoakOperation {
    const operation = this.begin(name)
    operation.orderedMs = operation.beganMs
    return operation
  }

  /**
   * Records the end of an operation. Check the operation's replies before calling this method, because the model may
   * then drop the history that the checks need.
   */
  end(operation: SoakOperation, result: Result): void {
    operation.endedMs = this.#options.now() + (result === 'failed' ? lateEffectMs : 0)
    operation.orderedMs = Math.min(operation.orderedMs, operation.endedMs)
    operation.isCertain = result === 'applied'
    this.#inFlight.delete(operation)
  }

  /** Records a write, and returns the id that its value must carry. */
  write(operation: SoakOperation, key: string, { tags, ttlMs }: WriteSettings = {}): number {
    const history = this.#historyOf(key)
    const id = ++history.lastId
    history.events = this.#appended(history.events, { operation, id, tags, ttlMs })
    return id
  }

  /**
   * Records that a write was acknowledged with only one copy. The flag appears in violation reports, but does not relax
   * any check.
   */
  noteSingleCopy(operation: SoakOperation, key: string): void {
    const write = this.#eventsOf(key).findLast((event) => event.operation === operation)
    if (write !== undefined) write.isSingleCopy = true
  }

  /** Removes a conditional write that is known not to have happened. */
  retract(key: string, id: number): void {
    const history = this.#historyOf(key)
    history.events = history.events.filter((event) => event.id !== id)
  }

  delete(operation: SoakOperation, key: string): void {
    const history = this.#historyOf(key)
    history.events = this.#appended(history.events, { operation })
  }

  invalidate(operation: SoakOperation, tag: string): void {
    this.#tags.set(tag, this.#appended(this.#tags.get(tag) ?? [], { operation }))
  }

  clear(operation: SoakOperation): void {
    this.#clears = this.#appended(this.#clears, { operation })
  }

  /**
   * Checks that a read in flight is allowed to return the value with this id. `lagMs` is the staleness allowed for that
   * read.
   */
  checkHit(read: SoakOperation, key: string, id: number, lagMs = 0): SoakViolation | undefined {
    const write = this.#writeOf(key, id)
    if (write !== undefined) return this.#whyGone(key, write, read.beganMs - lagMs)
    if (!(id >= 1 && id <= (this.#keys.get(key)?.lastId ?? 0))) {
      return { kind: 'foreign', message: `value ${id} was never written` }
    }
    const kind = this.#eventsOf(key).at(-1)?.id === undefined ? 'resurrected' : 'stale'
    return { kind, message: `value ${id} was superseded before the recorded history begins` }
  }

  checkMiss(read: SoakOperation, key: string, lagMs = 0): SoakViolation | undefined {
    if (this.#options.isEvictable || this.#mayBeRemoved(key, read.beganMs - lagMs)) return undefined
    return { kind: 'lost', message: 'the entry is missing, but it was not deleted, invalidated or expired' }
  }

  /** Checks the value that a `take` (atomic read and delete) returned. Only one caller may receive each value. */
  checkTake(take: SoakOperation, key: string, id: number): SoakViolation | undefined {
    const write = this.#writeOf(key, id)
    if (write?.isTaken) return { kind: 'resurrected', message: `value ${id} was taken twice` }
    if (write !== undefined) write.isTaken = true
    return this.checkHit(take, key, id)
  }

  /** Records an increment that got no reply. It excuses one skipped number in the results of the key's counter. */
  noteUnansweredIncrement(key: string): void {
    const count = (this.#unanswered.get(key)?.count ?? 0) + 1
    this.#unanswered.set(key, { count, untilMs: this.#options.now() + lateEffectMs })
  }

  /**
   * Checks the results of concurrent increments of a counter. `id` identifies the write that created the counter. Each
   * increment adds 1, so the results must be the next consecutive numbers, in any order. A repeated number means a lost
   * increment, and a gap means that an increment was applied twice.
   */
  checkIncrements(round: SoakOperation, key: string, id: number, counts: readonly number[]): SoakViolation | undefined {
    const write = this.#writeOf(key, id)
    if (write === undefined) return undefined
    const before = write.increments ?? 0
    const sorted = counts.toSorted((a, b) => a - b)
    write.increments = sorted.at(-1) ?? before
    const unanswered = this.#unanswered.get(key) ?? { count: 0, untilMs: 0 }
    const skipped = write.increments - before - sorted.length
    const isRising = sorted.every((count, index) => count > (sorted[index - 1] ?? before))
    if (round.beganMs > unanswered.untilMs) this.#unanswered.delete(key)
    if (isRising && skipped <= unanswered.count) {
      unanswered.count -= skipped
      return undefined
    }
    return { kind: 'miscounted', message: `counter ${id} was at ${before}, and increments returned ${sorted}` }
  }

  /** Returns whether the key may have had a value at some time during an operation in flight. */
  mayExist(read: SoakOperation, key: string): boolean {
    const isVisible = (event: HistoryEvent): boolean =>
      event.id !== undefined && this.#whyGone(key, event, read.beganMs) === undefined
    return this.#eventsOf(key).findLast(isVisible) !== undefined
  }

  /** Returns the recorded operations that concern a key, one per line, in the order in which they began. */
  describe(key: string): string[] {
    const events = this.#eventsOf(key).filter((event) => event !== start)
    const tags = new Set(events.flatMap((event) => event.tags ?? []))
    const rows = [
      ...events.map((event) => ({ event, detail: detailOf(event) })),
      ...[...tags].flatMap((tag) => (this.#tags.get(tag) ?? []).map((event) => ({ event, detail: tag }))),
      ...this.#clears.map((event) => ({ event, detail: '' })),
    ]
    rows.sort((a, b) => a.event.operation.beganMs - b.event.operation.beganMs)
    return rows.map(({ event, detail }) => `${describeOperation(event.operation)} ${detail}`.trimEnd())
  }

  /**
   * Returns a violation if a written value had been superseded or had expired by `atMs`. Returns undefined if the value
   * was still readable.
   */
  #whyGone(key: string, write: HistoryEvent, atMs: number): SoakViolation | undefined {
    const later = superseding(write, this.#eventsOf(key), atMs)
    let removal = later ?? superseding(write, this.#clears, atMs)
    for (const tag of write.tags ?? []) removal ??= superseding(write, this.#tags.get(tag) ?? [], atMs)
    if (removal !== undefined) {
      const kind = removal.id === undefined ? 'resurrected' : 'stale'
      return { kind, message: `value ${write.id} was superseded by ${describeOperation(removal.operation)}` }
    }
    const expiresMs = write.operation.endedMs + (write.ttlMs ?? Infinity)
    if (expiresMs + expiryToleranceMs >= atMs) return undefined
    return { kind: 'expired', message: `value ${write.id} expired ${Math.round(atMs - expiresMs)} ms earlier` }
  }

  /**
   * Returns whether the key may have been absent at any time since `sinceMs`, ignoring eviction. A key is absent before
   * its first write, and after a removal or an expiry.
   */
  #mayBeRemoved(key: string, sinceMs: number): boolean {
    const events = this.#eventsOf(key)
    return events.some((event) => {
      if (superseding(event, events, sinceMs) !== undefined) return false
      if (event.id === undefined) return true
      const { beganMs } = event.operation
      if (beganMs + (event.ttlMs ?? Infinity) - expiryToleranceMs <= this.#options.now()) return true
      const mayFollow = ({ operation }: HistoryEvent): boolean => operation.endedMs >= beganMs
      return this.#clears.some(mayFollow) || (event.tags ?? []).some((tag) => this.#tags.get(tag)?.some(mayFollow))
    })
  }

  #appended(events: HistoryEvent[], event: HistoryEvent): HistoryEvent[] {
    if (events.push(event) < 2 * eventsKept) return events
    const [oldest = event.operation] = this.#inFlight
    const horizonMs = oldest.beganMs - nearCacheLagMs
    const latest = events.findLast(({ operation }) => operation.isCertain && operation.endedMs < horizonMs)
    if (latest === undefined) return events
    const recent = events.length - eventsKept
    return events.filter(({ operation }, index) => index >= recent || operation.orderedMs >= latest.operation.beganMs)
  }

  #writeOf(key: string, id: number): HistoryEvent | undefined {
    return this.#eventsOf(key).findLast((event) => event.id === id)
  }

  #eventsOf(key: string): readonly HistoryEvent[] {
    return this.#keys.get(key)?.events ?? untouched
  }

  #historyOf(key: string): { events: HistoryEvent[]; lastId: number } {
    const history = this.#keys.get(key) ?? { events: [start], lastId: 0 }
    this.#keys.set(key, history)
    return history
  }
}

export function describeOperation({ name, beganMs, endedMs, isCertain }: SoakOperation): string {
  const seconds = (ms: number): string => (ms / 1000).toFixed(4)
  if (endedMs === Infinity) return `[${seconds(beganMs)} s, in flight] ${name}`
  return `[${seconds(beganMs)} s, ${seconds(endedMs)} s] ${name}${isCertain ? '' : ' (possibly applied)'}`
}

/** Returns an event that is ordered after `event` and was acknowledged before `atMs`. */
function superseding(event: HistoryEvent, others: readonly HistoryEvent[], atMs: number): HistoryEvent | undefined {
  const { orderedMs } = event.operation
  return others.find(
    ({ operation }) => operation.isCertain && operation.beganMs > orderedMs && operation.endedMs < atMs,
  )
}

function detailOf({ id, tags, ttlMs, isSingleCopy }: HistoryEvent): string {
  return id === undefined ? '' : JSON.stringify({ value: id, tags, ttlMs, isSingleCopy })
}
