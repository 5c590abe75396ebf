/**
 * Implements `markStale`, which rewrites an entry with a TTL that lies within its stale period. A value that is stale
 * already is rewritten too, because only a write cancels the running loads of its key. Whenever the value cannot be
 * kept, the key is deleted, which is the stronger invalidation.
 */
import type { CacheContext } from '../cache-context.ts'
import type { CallSettings } from '../call-options.ts'
import { deleteCommand, getWithTagsCommand } from '../commands.ts'
import { type GetCommand, type Hit, RingholdError, type SetCommand, staleMsOf } from '../protocol/index.ts'
import type { ResultDecoder } from '../result-decoder.ts'
import { deleteDecoder, setDecoder } from '../results.ts'

/** How often `markStale` tries to rewrite a key that other writes keep changing. It then deletes the key. */
export const markTriesMax = 5

/** Makes a key's value stale, or deletes the key. Returns whether a stale value remains. */
export async function markStale(context: CacheContext, key: string, settings: CallSettings): Promise<boolean> {
  const { engine, target, loads } = context
  // The read is part of a write, so it waits behind a burst even with `failOpen`.
  const call = { ...settings, waitsFor: 'bursts' } as const
  const removal = deleteCommand(target, key, {})
  loads.supersede(removal)
  try {
    if (await rewrite(context, getWithTagsCommand(target, key), call)) return true
  } catch (error) {
    if (!(error instanceof RingholdError) || error.code !== 'RINGHOLD_VALUE_TOO_LARGE') throw error
  }
  loads.supersede(removal)
  await engine.calls.step(removal, call, deleteDecoder)
  return false
}

async function rewrite({ engine, loads }: CacheContext, read: GetCommand, call: CallSettings): Promise<boolean> {
  for (let tries = 0; tries < markTriesMax; tries++) {
    const sentMs = engine.runtime.now()
    const entry = await engine.calls.step(read, call, markedDecoder)
    if (entry === undefined) return false
    const { value, contentType, tags, version, staleMs, ttlMs: leftMs = Number.POSITIVE_INFINITY } = entry
    // The write that caused the conflict has cancelled the earlier loads, so concurrent calls need only one write.
    if (tries > 0 && leftMs <= staleMs) return true
    const ttlMs = Math.floor(Math.min(staleMs - 1, leftMs - (engine.runtime.now() - sentMs)))
    if (ttlMs < 1) return false
    const condition = { type: 'version', versions: [version] } as const
    const write: SetCommand = {
      type: 'set',
      cache: read.cache,
      key: read.key,
      value,
      contentType,
      ttlMs,
      tags,
      condition,
    }
    loads.supersede(write)
    const result = await engine.calls.step(write, call, setDecoder)
    if (result.stored || result.reason !== 'condition') return result.stored
  }
  return false
}

/** Returns a copy of an entry that has a stale period, and undefined for any other. */
const markedDecoder: ResultDecoder<GetCommand, (Omit<Hit, 'type'> & { readonly staleMs: number }) | undefined> = {
  read: (outcome) => {
    if (outcome.type === 'miss') return undefined
    const { value, contentType, version, ttlMs, tags } = outcome
    const staleMs = staleMsOf(contentType)
    if (!staleMs) return undefined
    return { value: new Uint8Array(value), contentType, version, ttlMs, tags: tags && new Uint8Array(tags), staleMs }
  },
  whenUnreachable: undefined,
}
