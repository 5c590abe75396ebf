/**
 * A read for an adapter that keeps decoded values itself. It makes the version check of a near cache with `ttlMs: 0`,
 * so the node leaves out an unchanged value, and the result is never stale.
 */
import { copyOf } from '../codecs/codec.ts'
import { freshOf, type GetCommand, ReceivedHit } from '../protocol/index.ts'
import type { ResultDecoder } from '../result-decoder.ts'
import type { InvalidationStream } from '../transport/invalidation-stream.ts'
import type { ValueOrigin } from './near-cache.ts'

/** The key of the cache's method for such a read. */
export const readIfChanged: unique symbol = Symbol.for('ringhold.readIfChanged')

/** The result is undefined on a miss. A value has no `origin` if no node could confirm it later, as behind a proxy. */
export type ConditionalRead =
  { readonly bytes: Uint8Array; readonly origin?: ValueOrigin | undefined } | 'unchanged' | undefined

export const conditionalDecoder: ResultDecoder<GetCommand, ConditionalRead> = {
  read(outcome) {
    const received = outcome instanceof ReceivedHit ? outcome : undefined
    if (received?.isKnown) return 'unchanged'
    const fresh = freshOf(outcome)
    if (fresh.type !== 'hit') return undefined
    const stream = received?.stream as InvalidationStream | undefined
    return { bytes: copyOf(fresh.value), origin: stream && { version: fresh.version, stream } }
  },
  whenUnreachable: undefined,
}
