/**
 * A destination for the value of a cache hit, which lets the store copy the value straight into a connection's output
 * buffer. Without a sink, the result holds its own copy of the value.
 */
import { ReadTarget } from '../store/store.ts'

export abstract class HitSink extends ReadTarget {
  /** The monotonic time of the read, set by the replication engine. */
  now = 0
  /**
   * Whether the connection's output buffer had no space for the value. The command must then be executed again once
   * there is space.
   */
  isDeferred = false
  /**
   * Called when the metadata of a hit is known, before its value is copied. It must set `target` and `at` to the
   * value's destination.
   */
  abstract override onFound(): void
}

/** `now + ttlMs - now` can exceed `ttlMs` by a rounding error, which is below this for TTLs of up to 1,000 years. */
const roundingErrorMs = 0.01

/** Returns the remaining TTL in milliseconds, rounded up so that a readable value never reports 0. */
export function ttlMsLeft(expiresAt: number | undefined, now: number): number | undefined {
  if (expiresAt === undefined) return undefined
  const leftMs = expiresAt - now
  return Math.ceil(leftMs > 1 ? leftMs - roundingErrorMs : leftMs)
}
