/** A handle's interface to the values that the process keeps: those of its near cache, or else its hot values. */
import type { GetCommand, Watching } from '../protocol/index.ts'
import type { ResultDecoder } from '../result-decoder.ts'
import type { NearEntry } from './near-cache.ts'

export interface KeptValues {
  /** Whether all readers share one frozen value, which is kept with its TTL and tags. Otherwise each gets a copy. */
  readonly isShared: boolean
  /** Returns the entry of a key, if it can be served without asking a node. */
  find(key: string): NearEntry | undefined
  /** Works like `find` for all keys of a call. It may return undefined instead of a list without entries. */
  findAll(keys: readonly string[]): (NearEntry | undefined)[] | undefined
  /** Returns the `watch` field for a get that is about to be sent, if it needs one. */
  watch(key: string): Watching | undefined
  /** Wraps the decoder of such a get, so that the reply updates the kept values and gets a value that it left out. */
  caching<R>(decoder: ResultDecoder<GetCommand, R>): ResultDecoder<GetCommand, R>
}

const nothing = (): undefined => undefined

export const nothingKept: KeptValues = {
  isShared: false,
  find: nothing,
  findAll: nothing,
  watch: nothing,
  caching: (decoder) => decoder,
}

/** Returns the get to send in place of a plain one, which names the version of a kept value. */
export function watchedGet(kept: KeptValues, plain: GetCommand): GetCommand {
  const { cache, key } = plain
  const watch = kept.watch(key)
  return watch === undefined ? plain : { type: 'get', cache, key, isWhole: kept.isShared, watch, leasing: undefined }
}
