/** Reads the keys of a loading call from the near cache or the fleet, and says whether their values are fresh. */

import { decoderOfCall } from '../cache-context.ts'
import { coveredMiss } from '../call/late/late-invalidations.ts'
import { settingsAfterWait } from '../call/order/delayed-calls.ts'
import { lacksCodecFor } from '../codecs/codec.ts'
import { jsonType } from '../codecs/default-json.ts'
import { freezeTyped, frozen } from '../codecs/shared-values.ts'
import { typedType } from '../codecs/typed-json.ts'
import type { FeatureEngine } from '../engine.ts'
import type { NearEntry } from '../near-cache/near-cache.ts'
import { type GetCommand, keptOf, lockType, type OutcomeOf, RingholdError, type Version } from '../protocol/index.ts'
import type { ResultDecoder } from '../result-decoder.ts'
import { type ReadOutcome, traceRead } from '../tracing/channels.ts'
import type { Validator } from '../validation/validator.ts'
import { type LoadingCache, type LoadSettings, loadMsOf } from './load.ts'
import { ReadLease } from './read-lease.ts'
import type { Reader } from './singleflight.ts'

/** The entry that `getOrSet` found in the cache, which may be stale. */
interface CachedValue {
  readonly version: Version
  /** The decoded value, which is undefined for a cached "not found". */
  readonly value: unknown
  /** Whether the value could be decoded. If not, the entry counts as a miss. */
  readonly isUsable: boolean
  /** Milliseconds until the value becomes stale. If it is 0 or negative, the value has been stale for that long. */
  readonly freshMs: number
}

/** The result of reading a key: its entry, undefined for a miss, 'locked' for a lock, or 'unreachable' on a failure. */
export type Found = CachedValue | undefined | 'locked' | 'unreachable'

/** One key of a call, with the result of its latest read. */
export interface RequestedKey {
  readonly key: string
  readonly command: GetCommand
  reader: Reader
  found: Found
}

/** Reads each key from its near cache entry or else from the fleet, and stores the result in its `found` field. */
export async function readAll(
  context: LoadingCache,
  settings: LoadSettings,
  keys: readonly RequestedKey[],
  nearEntries: readonly (NearEntry | undefined)[] | undefined,
): Promise<void> {
  const { engine } = context
  const decoders = decodersOf(context)
  const remote =
    nearEntries === undefined
      ? keys
      : keys.filter((requested, at) => {
          const nearEntry = nearEntries[at]
          if (nearEntry !== undefined) requested.found = decoders.local.read(nearEntry, requested.command)
          return nearEntry === undefined
        })
  const commands = remote.map((requested) => readOf(context, settings, requested))
  const found = await engine.calls.delayed.inOrder(commands, settings.call, (givenUp) =>
    engine.calls.stepAll(commands, settingsAfterWait(settings.call, givenUp), decoderOfCall(context, decoders.remote)),
  )
  for (let at = 0; at < remote.length; at++) (remote[at] as RequestedKey).found = found[at]
  if (context.validator !== undefined) await validate(context.validator, keys, settings)
}

/** Registers a call as a reader of a key, until `leave`. */
export function enter({ target, loads }: LoadingCache, key: string, storedKey: string): RequestedKey {
  const command: GetCommand = { type: 'get', cache: target.cache, key: storedKey, isWhole: true }
  return { key, command, reader: loads.enter(command), found: undefined }
}

/**
 * Returns the get for a key. Among a client's concurrent reads of the key, the first one also requests the lease. The
 * read of a hot value does not, because it will almost certainly hit.
 */
export function readOf(context: LoadingCache, settings: LoadSettings, { command, reader }: RequestedKey): GetCommand {
  const { cache, key } = command
  const { engine, kept, loads } = context
  const watch = kept.watch(key)
  const isHot = watch !== undefined && !kept.isShared
  if (!isHot && loads.needsLease(reader)) loads.addLease(reader, new ReadLease(engine, command, loadMsOf(settings)))
  return { type: 'get', cache, key, isWhole: true, watch, leasing: reader.lease }
}

export function leave({ loads }: LoadingCache, { reader, found }: RequestedKey): void {
  loads.dropLease(reader, found === undefined)
  loads.leave(reader, isWithin(found, 0))
}

/** Returns whether a read found a value that is fresh, or has been stale for less than `staleMs`. */
export function isWithin(found: Found, staleMs: number): boolean {
  return typeof found === 'object' && found.isUsable && found.freshMs > -staleMs
}

export function isFresh({ found }: RequestedKey): boolean {
  return isWithin(found, 0)
}

export function cachedValueOf(found: Found): unknown {
  return (found as CachedValue).value
}

/** Replaces each value that was read by the schema's output. An invalid value counts as one that cannot be decoded. */
export async function validate(
  validator: Validator,
  requested: readonly RequestedKey[],
  { call, missingTtlMs }: LoadSettings,
): Promise<void> {
  const keys = requested.map(({ key }) => key)
  const values = requested.map(({ found }) => (found instanceof Object ? found.value : undefined))
  const outputs = await validator.outputsOf(keys, values, call)
  for (const [at, each] of requested.entries()) {
    const isNotFound = values[at] === null && missingTtlMs !== undefined
    const value = isNotFound ? (outputs[at] ?? null) : outputs[at]
    if (values[at] !== undefined) each.found = { ...(each.found as CachedValue), value, isUsable: value !== undefined }
  }
}

/** Freezes a value if a hit from the cache's near cache would be frozen too. */
export function shared({ kept, validator, target }: LoadingCache, value: unknown, contentType: string): unknown {
  if (!kept.isShared || validator !== undefined || Object.isFrozen(value)) return value
  if (contentType === jsonType) frozen(value)
  else if (contentType === typedType && target.keepsTypes) freezeTyped(value)
  return value
}

/**
 * Reports a failed cache read as an `error` event instead of throwing, because the loader can still supply the value.
 * Rethrows the error if the call was aborted or the client closed.
 */
export function readFailed(engine: FeatureEngine, error: unknown): 'unreachable' {
  if (!(error instanceof RingholdError) || error.code === 'RINGHOLD_CLOSED') throw error
  engine.events.fail(error)
  return 'unreachable'
}

/** The decoders of a cache: for the entries of its near cache, and for the replies of nodes. */
interface Decoders {
  readonly local: ResultDecoder<GetCommand, Found>
  readonly remote: ResultDecoder<GetCommand, Found> & { readonly onError: (error: unknown) => Found }
}

const decodersByCache = new WeakMap<LoadingCache, Decoders>()

export function decodersOf(context: LoadingCache): Decoders {
  return decodersByCache.get(context) ?? newDecoders(context)
}

function newDecoders(context: LoadingCache): Decoders {
  const local = newDecoder(context)
  const onError = (error: unknown) => readFailed(context.engine, error)
  const decoders = { local, remote: { ...context.kept.caching(local), onError } }
  decodersByCache.set(context, decoders)
  return decoders
}

function newDecoder(context: LoadingCache): ResultDecoder<GetCommand, Found> {
  const read = (outcome: OutcomeOf<GetCommand>): Found => {
    // The node would grant no lease for a key that still has a covered entry.
    if (outcome.type === 'miss') return outcome === coveredMiss ? 'unreachable' : undefined
    if (outcome.contentType === lockType) return 'locked'
    const { hit, isMissing } = keptOf(outcome)
    const { version, ttlMs: freshMs = Number.POSITIVE_INFINITY } = hit
    if (isMissing) return { version, freshMs, value: undefined, isUsable: true }
    if (lacksCodecFor(hit.contentType, context.target.codec))
      return { version, freshMs, value: undefined, isUsable: false }
    try {
      const value = context.decoders.decode(hit)
      if (!('decoded' in hit)) shared(context, value, hit.contentType)
      return { version, freshMs, value, isUsable: value !== undefined }
    } catch {
      return { version, freshMs, value: undefined, isUsable: false }
    }
  }
  return {
    read: (outcome, command) => {
      const found = read(outcome)
      traceRead(command, outcomeOf(found))
      return found
    },
    whenUnreachable: 'unreachable',
  }
}

function outcomeOf(found: Found): ReadOutcome {
  if (isWithin(found, 0)) return 'hit'
  return isWithin(found, Number.POSITIVE_INFINITY) ? 'stale' : 'miss'
}
