import type { Hit, Version } from '../protocol/index.ts'
import { now } from '../time/timers.ts'
import type { Feed } from './feed.ts'

const nothing = new Uint8Array(0)

/** Asked is when a value was asked for, by the clock and in the order of the near caches, and who tells of changes since. */
export interface Asked {
  readonly askedMs: number
  readonly order: number
  readonly feed: Feed
}

/** KeptHit is a hit that stays: with the value as applications get it, which is frozen. Of bytes each of them gets a copy. */
export class KeptHit implements Hit {
  readonly type = 'hit'
  readonly contentType: string
  readonly version: Version
  readonly tags: Uint8Array | undefined
  /** The value; undefined: it is bytes, which are in `value`. */
  readonly decoded: unknown
  readonly value: Uint8Array
  /** Where changes of its key are noted. */
  readonly place: number
  /** When it expires, and when it is to be asked for again at the latest. */
  expiresMs = 0
  checkMs = 0
  order = 0
  feed: Feed | undefined = undefined

  constructor({ contentType, version, tags }: Hit, decoded: unknown, place: number) {
    const isBytes = decoded instanceof Uint8Array
    this.contentType = contentType
    this.version = version
    this.tags = tags && new Uint8Array(tags)
    this.decoded = isBytes ? undefined : frozen(decoded)
    this.value = isBytes ? decoded : nothing
    this.place = place
  }

  get ttlMs(): number | undefined {
    return this.expiresMs === Number.POSITIVE_INFINITY ? undefined : Math.max(0, Math.ceil(this.expiresMs - now()))
  }

  /** renew says that this was the value when it was asked for, with so long to live. */
  renew({ askedMs, order, feed }: Asked, ttlMs = Number.POSITIVE_INFINITY, checkAfterMs = ttlMs): void {
    this.expiresMs = askedMs + ttlMs
    this.checkMs = askedMs + Math.min(ttlMs, checkAfterMs)
    this.order = order
    this.feed = feed
  }
}

/** Freezes what JSON makes, with all that is in it. */
function frozen(value: unknown): unknown {
  const open = [value]
  while (open.length > 0) {
    const next = open.pop()
    if (typeof next !== 'object' || next === null) continue
    for (const member of Object.values(Object.freeze(next))) open.push(member)
  }
  return value
}
