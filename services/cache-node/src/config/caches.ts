/**
 * What the operator of a node says of single caches:
 *
 *      { "pages": { "ttlMs": 3600000, "valueBytesMax": 65536, "memoryShare": 0.5 } }
 *
 * Nodes get a new setting one after another. So time to live and largest value are applied by the node that a client talks to, and by
 * no other: what one node has taken, all keep.
 */
import {
  type CommandView,
  defaultLimits,
  highestLimits,
  isTtlMs,
  type Limits,
  RingholdError,
  ttlMsMax,
} from '@ringhold/sdk/protocol'

/** CacheSettings are those of one cache; what is undefined is as in all others. */
export interface CacheSettings {
  /** Time to live of what is written without one. */
  readonly ttlMs?: number
  /** Largest value in bytes. */
  readonly valueBytesMax?: number
  /** Share of the memory that other caches cannot take from it. */
  readonly memoryShare?: number
}

export type Caches = ReadonlyMap<string, CacheSettings>

/** memoryShareMax is how much all caches may have for themselves together: the index and all others need some, too. */
export const memoryShareMax = 0.9

/** Each setting, and what it has to be. */
const fields: Readonly<
  Record<keyof CacheSettings, { readonly isGood: (value: unknown) => boolean; readonly is: string }>
> = {
  ttlMs: { isGood: isTtlMs, is: `a whole number of milliseconds from 1 to ${ttlMsMax}` },
  valueBytesMax: {
    isGood: (value) =>
      Number.isInteger(value) && (value as number) > 0 && (value as number) <= highestLimits.valueBytesMax,
    is: `a whole number of bytes from 1 to ${highestLimits.valueBytesMax}`,
  },
  memoryShare: {
    isGood: (value) => typeof value === 'number' && value > 0 && value <= memoryShareMax,
    is: `a number above 0 and up to ${memoryShareMax}`,
  },
}
const cacheName = /^[a-z0-9][a-z0-9_-]{0,63}$/

/** readCaches reads settings from JSON. Throws RINGHOLD_BAD_CONFIG, naming the field that is wrong. */
export function readCaches(json: string): Caches {
  let parsed: unknown
  try {
    parsed = JSON.parse(json)
  } catch (error) {
    throw bad(`is not JSON: ${(error as Error).message}`)
  }
  if (!isObject(parsed)) throw bad('must be an object like {"pages":{"ttlMs":60000}}')
  let shares = 0
  for (const [name, settings] of Object.entries(parsed)) {
    if (!cacheName.test(name)) throw bad(`${JSON.stringify(name)} is not the name of a cache`)
    if (!isObject(settings)) throw bad(`${name} must be an object like {"ttlMs":60000}`)
    for (const [field, value] of Object.entries(settings)) {
      const rule = Object.hasOwn(fields, field) ? fields[field as keyof CacheSettings] : undefined
      if (rule === undefined)
        throw bad(`${name}.${field} is not a setting; there are ${Object.keys(fields).join(', ')}`)
      if (!rule.isGood(value)) throw bad(`${name}.${field} is ${JSON.stringify(value)} and must be ${rule.is}`)
    }
    shares += (settings as CacheSettings).memoryShare ?? 0
    if (shares > memoryShareMax)
      throw bad(`with ${name}.memoryShare the shares are more than ${memoryShareMax} together`)
  }
  return new Map(Object.entries(parsed as Record<string, CacheSettings>))
}

/** valueBytesMaxOf is the largest value that a cache takes. */
export function valueBytesMaxOf(caches: Caches, cache: string): number {
  return caches.get(cache)?.valueBytesMax ?? defaultLimits.valueBytesMax
}

/** limitsOf is what is taken in at least one cache. */
export function limitsOf(caches: Caches): Limits {
  const names = [...caches.keys(), '']
  return { ...defaultLimits, valueBytesMax: Math.max(...names.map((name) => valueBytesMaxOf(caches, name))) }
}

/** keepTo applies what is set for its cache to a write that a client has sent, and returns it. Throws RINGHOLD_VALUE_TOO_LARGE. */
export function keepTo(caches: Caches, command: CommandView): CommandView {
  const settings = caches.size === 0 ? undefined : caches.get(command.cache)
  const { type, value, cache } = command
  const valueBytesMax = settings?.valueBytesMax ?? defaultLimits.valueBytesMax
  if (type === 'set' && value.length > valueBytesMax) throw tooLarge(value.length, cache, valueBytesMax)
  // Without one a lease ends; what deletes has none.
  if (settings !== undefined && type !== 'lease' && type !== 'delete' && type !== 'take' && !command.neverExpires)
    command.ttlMs ??= settings.ttlMs
  return command
}

function tooLarge(bytes: number, cache: string, bytesMax: number): RingholdError {
  const detail = `the value has ${bytes} bytes, and the cache ${cache} takes ${bytesMax}`
  return new RingholdError('RINGHOLD_VALUE_TOO_LARGE', { detail })
}

function isObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

function bad(detail: string): RingholdError {
  return new RingholdError('RINGHOLD_BAD_CONFIG', { detail: `RINGHOLD_CACHES: ${detail}` })
}
