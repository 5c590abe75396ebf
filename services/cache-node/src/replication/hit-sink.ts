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

/** Returns the remaining TTL in milliseconds, rounded up so that a readable value never reports 0. */
export function ttlMsLeft(expiresAt: number | undefined, now: number): number | undefined {
  return expiresAt === undefined ? undefined : Math.ceil(expiresAt - now)
}
