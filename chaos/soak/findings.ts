/**
 * Collects the observations of a soak run. It counts hits, misses, violations and failed calls, and keeps the details
 * of the first few violations and failures.
 */
import type { SoakViolationKind } from './model.ts'

export type FindingKind = SoakViolationKind | 'failed'

/**
 * The maximum number of examples kept for each kind of violation or failed call. The limit is per kind, so that many
 * findings of one kind do not hide the other kinds.
 */
const examplesPerKindMax = 4

/** Thrown by a Redis client that lost its connection for a good reason. The call has not failed. */
export class UnknownOutcome extends Error {}

/** Thrown for a Redis error reply that the SDK would have retried until its timeout. */
export class RetryableReply extends Error {}

/** An attempt that ended with a retryable error. */
export interface Retry {
  /** An 'unknown outcome' is a Redis error which says that the command may have taken effect. */
  readonly kind: 'HTTP' | 'Redis' | 'unknown outcome'
  readonly beganMs: number
  readonly endedMs: number
  readonly description: string
}

export class Findings {
  readonly counts: Record<FindingKind, number> = {
    stale: 0,
    resurrected: 0,
    expired: 0,
    foreign: 0,
    corrupt: 0,
    miscounted: 0,
    lost: 0,
    failed: 0,
  }
  readonly examples: string[] = []
  /** Failed calls by operation and error code, with the message of the first one. */
  readonly failures = new Map<string, { count: number; readonly first: string }>()
  hits = 0
  misses = 0
  /** Writes that were acknowledged with one copy, which a crash may lose. */
  singleCopyWrites = 0
  /** Values that `getOrSet` returned but did not store, because their keys changed coordinator during the load. */
  unstoredLoads = 0
  /** The plain HTTP requests that were retried, and the Redis calls that ended with a `RetryableReply`. */
  readonly retries: Retry[] = []
  /** Number of keys in the calls that the Redis port has answered. */
  redisKeys = 0
  /** Number of Redis calls whose outcome is unknown, because their connection closed. */
  unknownOutcomes = 0
  slowestCall = { name: 'none', ms: 0 }
  /** Whether a node has been killed and is not back yet. */
  isNodeKilled = false
  #isClosed = false

  /** The number of replies with a value that the model does not allow. */
  get wrong(): number {
    const { lost, failed, ...wrong } = this.counts
    return Object.values(wrong).reduce((sum, count) => sum + count, 0)
  }

  /**
   * Counts a violation or a failed call. `describe` is called only for the first few findings of each kind, which are
   * kept as examples.
   */
  add(kind: FindingKind, describe: () => string): void {
    if (++this.counts[kind] <= examplesPerKindMax) this.examples.push(`${kind}: ${describe()}`)
  }

  addHttpRetry(method: string, reason: string, beganMs: number): void {
    this.#addRetry('HTTP', beganMs, `HTTP ${method} at ${(performance.now() / 1000).toFixed(3)} s: ${reason}`)
  }

  /** Ignores failed calls from now on, because the run is about to end its own clients and nodes. */
  close(): void {
    this.#isClosed = true
  }

  /** Counts a call that has thrown. It is a failed call, unless the error is one of the two classes above. */
  addFailure(name: string, error: unknown, beganMs = performance.now()): void {
    if (this.#isClosed) return
    if (error instanceof UnknownOutcome) {
      this.unknownOutcomes++
      return
    }
    const { code = 'no code', message, cause } = error as Error & { code?: string }
    const label = `${name}: ${code}`
    const reason = cause instanceof Error ? ` (${cause.message})` : ''
    const first = `at ${(performance.now() / 1000).toFixed(3)} s: ${message}${reason}`
    if (error instanceof RetryableReply) {
      const kind = message.includes('may have taken effect') ? 'unknown outcome' : 'Redis'
      this.#addRetry(kind, beganMs, `${label}, ${first}`)
      return
    }
    const failure = this.failures.get(label) ?? { count: 0, first }
    this.failures.set(label, failure)
    failure.count++
    this.add('failed', () => `${label}, ${first}`)
  }

  #addRetry(kind: Retry['kind'], beganMs: number, description: string): void {
    const count = this.retries.push({ kind, beganMs, endedMs: performance.now(), description })
    if (count <= examplesPerKindMax) this.examples.push(`retryable: ${description}`)
  }
}
