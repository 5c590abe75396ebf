import type { Hit, Version } from './command.ts'

const nothing = new Uint8Array(0)

/**
 * A reusable cache hit that points into the receive buffer. Each connection refills one instance for every hit, so that
 * hits create no garbage. Call `kept()` to get a copy that lives longer. The `value` view is created only on access,
 * because most callers decode a string directly from `bytes`, and a view costs as much as the rest of the hit.
 */
export class ReceivedHit implements Hit {
  readonly type = 'hit'
  contentType = ''
  version: Version = 0
  ttlMs: number | undefined = undefined
  tags: Uint8Array | undefined = undefined
  /** Whether the node will send an invalidation message when the key changes. */
  isWatched = false
  /** Whether the node omitted the value because the client already has this version. */
  isKnown = false
  /** The buffer that contains the value, from offset `at` up to `end`. */
  bytes: Uint8Array = nothing
  at = 0
  end = 0

  get value(): Uint8Array {
    return this.bytes.subarray(this.at, this.end)
  }

  /** Returns a copy of the hit that stays valid after the receive buffer is reused. */
  kept(): Hit {
    const { type, contentType, version, ttlMs, tags } = this
    const kept: Hit = { type, value: new Uint8Array(this.value), contentType, version, ttlMs }
    return tags === undefined ? kept : { ...kept, tags: new Uint8Array(tags) }
  }
}
