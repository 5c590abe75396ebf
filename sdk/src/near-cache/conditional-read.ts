/**
 * A read for an adapter that keeps decoded values itself. It makes a version check (version-check.ts), so the
 * node leaves out an unchanged value, and the result is never stale.
 */
import { copyOf } from '../codecs/codec.ts'
import { freshOf, type GetCommand } from '../protocol/index.ts'
import type { ResultDecoder } from '../result-decoder.ts'
import { isUnchanged, streamOf, type ValueOrigin } from './version-check.ts'

/** The key of the cache's method for such a read. */
export const readIfChanged: unique symbol = Symbol.for('ringhold.readIfChanged')

/** The result is undefined on a miss. A value has no `origin` if no node could confirm it later, as behind a proxy. */
export type ConditionalRead =
  { readonly bytes: Uint8Array; readonly origin?: ValueOrigin | undefined } | 'unchanged' | undefined

export const conditionalDecoder: ResultDecoder<GetCommand, ConditionalRead> = {
  read(outcome) {
    if (isUnchanged(outcome)) return 'unchanged'
    const fresh = freshOf(outcome)
    if (fresh.type !== 'hit') return undefined
    const stream = streamOf(outcome)
    return { bytes: copyOf(fresh.value), origin: stream && { version: fresh.version, stream } }
  },
  whenUnreachable: undefined,
}
