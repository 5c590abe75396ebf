/**
 * Implements `refresh`, which loads a key under the lease of its current version, so that other readers keep hitting.
 *
 *       read the version ─► lease ─► load ─► stored ─► done
 *        ▲                    │        │
 *        └──── changed ◄──────┘        └─► not stored ─► read again: done, unless the key has a fresh value
 *
 * Such a fresh value may be the old one after a touch, or come from an earlier load, so the key is loaded again,
 * unless the loaded value itself was refused.
 */
import { coveredMiss } from '../call/late/late-invalidations.ts'
import { getWithTagsCommand } from '../commands.ts'
import { badOption } from '../protocol/bad-option.ts'
import { type GetCommand, keptOf, lockType, RingholdError } from '../protocol/index.ts'
import type { ResultDecoder } from '../result-decoder.ts'
import { Caller, lockedError, type Reloaded } from './caller.ts'
import { jobOf, type LoadContext, type LoadOptions, loadContextOf, loadSettingsOf } from './get-or-set.ts'
import type { Found } from './key-reads.ts'
import type { LoadingCache, LoadRequest } from './load.ts'
import { nextTime } from './singleflight.ts'

/** How often `refresh` tries to replace a fresh value. A wait for another load counts only after `loadTimeoutMs`. */
export const refreshTriesMax = 3

/** Loads a key whatever it holds, stores the value and returns it. */
export async function refresh<T>(
  context: LoadingCache,
  key: string,
  loader: (context: LoadContext) => T | PromiseLike<T>,
  options: LoadOptions<T>,
): Promise<T> {
  if (typeof loader !== 'function') throw badOption('`refresh` requires a function that loads the value')
  const { engine, loads, target } = context
  const { failOpen } = context.settings
  const given = loadSettingsOf(options, context, (): [] => [], 'refresh')
  // A refresh is a write, so all of its steps wait behind a burst even with `failOpen`.
  const settings = { ...given, call: { ...given.call, waitsFor: 'bursts' } } as const
  const command = getWithTagsCommand(target, key)
  const load: LoadRequest['load'] = (_keys, abortable) => loader(loadContextOf(abortable))
  const caller = new Caller({ context, settings, load, isBatch: false }, nextTime(), jobOf(context))
  const untilMs = engine.runtime.now() + settings.loadTimeoutMs
  let loaded: Reloaded | undefined
  for (let tries = 0; !loaded?.isStored;) {
    const reader = loads.enter(command)
    try {
      const found = await engine.calls.step(command, { ...settings.call, failOpen }, versionDecoder)
      if (found === 'locked') throw lockedError(key)
      if (loaded !== undefined && !(typeof found === 'object' && found.freshMs > 0)) break
      if (loaded?.refusal !== undefined) throw unstorableError(key, loaded.refusal)
      if (tries === refreshTriesMax) throw notReplacedError(key)
      const result = await caller.reload({ key, command, reader, found })
      if (result !== undefined || engine.runtime.now() >= untilMs) tries++
      loaded = result ?? loaded
      if (loaded !== undefined && found === 'unreachable') break
    } catch (error) {
      caller.end([])
      throw error
    } finally {
      // A refresh keeps waiting for the lease, because concurrent loads would cancel each other.
      loads.leave(reader, true)
    }
  }
  caller.end([loaded.value])
  return loaded.value as T
}

/** Leaves out the entry's value, so that the call cannot fall back to it. */
const versionDecoder: ResultDecoder<GetCommand, Found> = {
  read: (outcome) => {
    if (outcome.type === 'miss') return outcome === coveredMiss ? 'unreachable' : undefined
    if (outcome.contentType === lockType) return 'locked'
    const { version, ttlMs: freshMs = Number.POSITIVE_INFINITY } = keptOf(outcome).hit
    return { version, freshMs, value: undefined, isUsable: false }
  },
  whenUnreachable: 'unreachable',
}

function unstorableError(key: string, cause: RingholdError): RingholdError {
  return new RingholdError('RINGHOLD_LOAD_NOT_STORED', {
    detail: `\`refresh\` could not store the loaded value of the key ${JSON.stringify(key.slice(0, 80))} (${cause.code})`,
    advice: 'The key keeps its old value. Correct what the `cause` describes, or delete the key.',
    cause,
  })
}

function notReplacedError(key: string): RingholdError {
  return new RingholdError('RINGHOLD_LOAD_NOT_STORED', {
    detail: `\`refresh\` could not replace the value of the key ${JSON.stringify(key.slice(0, 80))} in ${refreshTriesMax} attempts`,
    advice: 'Other writes keep changing the key, unless an `error` event gives another cause. Use `set` or `delete`.',
  })
}
