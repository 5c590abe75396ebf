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

/** One call, which may cover many keys. Times are infinite while it is in flight. */
export interface SoakOperation {
  readonly name: string
  readonly beganMs: number
  endedMs: number
  /** Operations that begin after this time are ordered after this one. */
  orderedMs: number
  /** Whether it is known to have taken effect. Otherwise it may have, but it supersedes nothing. */
  isCertain: boolean
}

/** How an operation ended. A failed one may have been applied, and may still be applied for a while. */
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
  /** Whether any read may miss. Otherwise a miss needs a removal or an expiry to explain it. */
  readonly isEvictable: boolean
  readonly now: () => number
}

/** How long a near cache may serve a superseded value (sdk/README.md). */
export const nearCacheLagMs = 1_000
/** How far expiry may be from the exact time (docs/guarantees.md). */
export const expiryToleranceMs = 1_000
/** How long after its call has failed an operation may still take effect. A node works on a clear for ten seconds. */
export const lateEffectMs = 15_000
/** Recent events stay in a history even when they are superseded, because they help to explain a violation. */
const eventsKept = 4

const start: HistoryEvent = { operation: { name: 'start', beganMs: -1, endedMs: -1, orderedMs: -1, isCertain: true } }
const untouched: readonly HistoryEvent[] = [start]

export class Model {
  readonly #options: ModelOptions
  readonly #keys = new Map<string, { events: HistoryEvent[]; lastId: number }>()
  readonly #tags = new Map<string, HistoryEvent[]>()
  #clears: HistoryEvent[] = []
  /** In the order in which they began. */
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
   * Begins the load of a `getOrSet`. Its lease makes the fleet refuse the value after any write, delete or
   * invalidation that begins from now on, however late the value is stored.
   */
  beginLoad(name: string): SoakOperation {
    const operation = this.begin(name)
    operation.orderedMs = operation.beganMs
    return operation
  }

  /** Ends an operation. Check its replies first: afterwards the model may drop the events that explain them. */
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

  /** Notes that a write was acknowledged with one copy. This excuses nothing, but it is shown in the history. */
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

  /** Checks that a read in flight may return the value with this id. `lagMs` is how old its answer may be. */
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

  /** Checks the value that a `take` returned: of all callers only one may get it. */
  checkTake(take: SoakOperation, key: string, id: number): SoakViolation | undefined {
    const write = this.#writeOf(key, id)
    if (write?.isTaken) return { kind: 'resurrected', message: `value ${id} was taken twice` }
    if (write !== undefined) write.isTaken = true
    return this.checkHit(take, key, id)
  }

  /**
   * Checks the results of all concurrent increments by one of the counter that the write `id` created. They must be
   * the next numbers in sequence, in any order: a repeated number is a lost increment, and a gap is a doubled one.
   */
  checkIncrements(key: string, id: number, counts: readonly number[]): SoakViolation | undefined {
    const write = this.#writeOf(key, id)
    if (write === undefined) return undefined
    const before = write.increments ?? 0
    const sorted = counts.toSorted((a, b) => a - b)
    write.increments = sorted.at(-1) ?? before
    if (sorted.every((count, index) => count === before + index + 1)) return undefined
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

  /** Returns why a value could no longer be read at `atMs`, or undefined if it could. */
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

  /** Returns whether anything but eviction may have left the key without a value between `sinceMs` and now. */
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
