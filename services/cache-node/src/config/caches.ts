/**
 * Parses and applies the per-cache settings in RINGHOLD_CACHES:
 *
 *      { "pages": { "ttlMs": 3600000, "valueBytesMax": 65536, "memoryShare": 0.5 } }
 *
 * Nodes have different settings until all have reloaded. The default TTL and the value size limit are therefore
 * applied only by the node that receives a write from the client. Once that node has accepted the write, all owners
 * store it.
 */
import {
  defaultLimits,
  highestLimits,
  isTtlMs,
  type Limits,
  RingholdError,
  timestampMarginMs,
} from '@ringhold/sdk/internal/protocol'
import type { NodeCommand } from '../replication/node-command.ts'

/** The settings of one cache. Omitted settings take the defaults that apply to all caches. */
export interface CacheSettings {
  /** The default TTL in milliseconds, for writes that specify none. */
  readonly ttlMs?: number
  /** The maximum value size in bytes. */
  readonly valueBytesMax?: number
  /** The fraction of the node's memory that is protected from eviction by other caches. */
  readonly memoryShare?: number
  /** Whether the Redis port stores all keys of one hash tag in one entry. It is fixed for the life of a fleet. */
  readonly groupByHashTag?: boolean
}

export type Caches = ReadonlyMap<string, CacheSettings>

/** The maximum sum of all `memoryShare` settings. The rest is needed for the index and for the other caches. */
export const memoryShareMax = 0.9

/** A validator for each setting, and a description of the valid values for error messages. */
const fields: Readonly<
  Record<
    keyof CacheSettings,
    { readonly isValid: (value: unknown, wallMs: number) => boolean; readonly expected: string }
  >
> = {
  ttlMs: {
    isValid: (value, wallMs) => isTtlMs(value) && Math.abs(value - wallMs) > timestampMarginMs,
    expected: 'an integer above 0 (milliseconds) that is not a timestamp',
  },
  valueBytesMax: {
    isValid: (value) =>
      Number.isInteger(value) && (value as number) > 0 && (value as number) <= highestLimits.valueBytesMax,
    expected: `an integer from 1 to ${highestLimits.valueBytesMax} (bytes)`,
  },
  memoryShare: {
    isValid: (value) => typeof value === 'number' && value > 0 && value <= memoryShareMax,
    expected: `a number greater than 0 and at most ${memoryShareMax}`,
  },
  groupByHashTag: { isValid: (value) => typeof value === 'boolean', expected: 'true or false' },
}

/** The names under which users may try to put a node's settings among those of the caches, and why that cannot work. */
const nodeSettings: readonly (readonly [name: RegExp, reason: string])[] = [
  [
    /^(ringhold_)?(copies|replicas|replication_?factor)$/i,
    'the replication factor (RINGHOLD_COPIES) is the same for all caches, and changing it takes a new fleet',
  ],
  [
    /^(ringhold_|max_?)?memory(BytesMax)?$/i,
    'all caches share RINGHOLD_MEMORY, which changes with a rolling restart; use memoryShare to reserve a part of it',
  ],
  [/^RINGHOLD_/, 'it is an environment variable of the node, which changes with a restart'],
]
const cacheName = /^[a-z0-9][a-z0-9_-]{0,63}$/

/**
 * Parses per-cache settings from JSON. Throws RINGHOLD_BAD_CONFIG, naming the invalid field. `wallMs` is the current
 * Unix time, which is needed to recognize a timestamp that was given as a TTL.
 */
export function readCaches(json: string, wallMs: number): Caches {
  if (json.trim() === '') throw invalidCaches('the file is empty; write {} to give all caches the default settings')
  let parsed: unknown
  try {
    parsed = JSON.parse(json)
  } catch (error) {
    throw invalidCaches(
      `invalid JSON: ${syntaxProblemOf(json, error as Error)}; write an object like {"pages":{"ttlMs":60000}}, without comments or trailing commas`,
    )
  }
  if (!isObject(parsed)) throw invalidCaches('must be an object like {"pages":{"ttlMs":60000}}')
  let shares = 0
  for (const [name, settings] of Object.entries(parsed)) {
    if (!isObject(settings)) refuseNodeSetting(name, name)
    if (Object.hasOwn(fields, name))
      throw invalidCaches(`${name} must be inside a cache's object, as in {"default":{"${name}":…}}`)
    if (!cacheName.test(name))
      throw invalidCaches(
        `${JSON.stringify(name)} is not a valid cache name; use 1 to 64 lowercase letters, digits, "_" or "-", starting with a letter or digit`,
      )
    if (!isObject(settings)) throw invalidCaches(`${name} must be an object like {"ttlMs":60000}`)
    for (const [field, value] of Object.entries(settings)) {
      refuseNodeSetting(field, `${name}.${field}`)
      const rule = Object.hasOwn(fields, field) ? fields[field as keyof CacheSettings] : undefined
      if (rule === undefined)
        throw invalidCaches(
          `${name}.${field} is not a known setting; valid settings are ${Object.keys(fields).join(', ')}`,
        )
      if (!rule.isValid(value, wallMs))
        throw invalidCaches(
          `${name}.${field} is ${JSON.stringify(value)}, but must be ${rule.expected}${typeof value === 'string' ? ', without quotes or a unit' : ''}`,
        )
    }
    shares += (settings as CacheSettings).memoryShare ?? 0
    // Allow for rounding errors: 0.2 + 0.4 + 0.3 is slightly more than 0.9.
    if (shares > memoryShareMax + 1e-9)
      throw invalidCaches(
        `${name}.memoryShare brings the sum of all memory shares above the maximum of ${memoryShareMax}`,
      )
  }
  return new Map(Object.entries(parsed as Record<string, CacheSettings>))
}

/** Returns the message of a JSON syntax error on one line, with a line number instead of an offset. */
function syntaxProblemOf(json: string, { message }: Error): string {
  const lineAt = (_match: string, offset: string): string =>
    `at line ${json.slice(0, Number(offset)).split('\n').length}`
  return message.replace(/at position (\d+).*/, lineAt).replace(/\s+/g, ' ')
}

function refuseNodeSetting(name: string, path: string): void {
  const [, reason] = nodeSettings.find(([pattern]) => pattern.test(name)) ?? []
  if (reason !== undefined) throw invalidCaches(`${path} cannot be set here: ${reason}`)
}

/** Returns the fraction of the memory that is reserved for each cache. */
export function sharesOf(caches: Caches): ReadonlyMap<string, number> {
  return new Map([...caches].map(([name, { memoryShare = 0 }]) => [name, memoryShare]))
}

/** Returns the maximum value size of a cache, in bytes. */
export function valueBytesMaxOf(caches: Caches, cache: string): number {
  return caches.get(cache)?.valueBytesMax ?? defaultLimits.valueBytesMax
}

export function groupsByHashTag(caches: Caches, cache: string): boolean {
  return caches.size > 0 && caches.get(cache)?.groupByHashTag === true
}

/** Returns the names of the caches that have `groupByHashTag`, in alphabetical order. */
export function groupingCachesOf(caches: Caches): string[] {
  return [...caches.keys()].filter((name) => groupsByHashTag(caches, name)).sort()
}

/** Throws RINGHOLD_BAD_CONFIG if a reload would change `groupByHashTag`. */
export function checkSameGrouping(before: Caches, after: Caches): void {
  for (const name of [...before.keys(), ...after.keys()])
    if (groupsByHashTag(before, name) !== groupsByHashTag(after, name))
      throw invalidCaches(
        `${name}.groupByHashTag cannot change while the fleet runs; undo the change and use one of the Redis databases 16 to 31, which always group, or stop all nodes and then start them`,
      )
}

/** Returns the protocol limits, with the largest value size that any cache accepts. */
export function limitsOf(caches: Caches): Limits {
  const names = [...caches.keys(), '']
  return { ...defaultLimits, valueBytesMax: Math.max(...names.map((name) => valueBytesMaxOf(caches, name))) }
}

/**
 * Applies a cache's value size limit and default TTL to a client's write, and returns the modified command. Throws
 * RINGHOLD_VALUE_TOO_LARGE.
 */
export function applyCacheSettings(caches: Caches, command: NodeCommand): NodeCommand {
  const settings = caches.size === 0 ? undefined : caches.get(command.cache)
  const { type, valueLength, cache } = command
  const valueBytesMax = settings?.valueBytesMax ?? defaultLimits.valueBytesMax
  if (type === 'set' && valueLength > valueBytesMax && !command.isMove)
    throw tooLarge(valueLength, cache, valueBytesMax)
  // Apply the default TTL only to commands that store or keep an entry. A `lease` command (a lock for loading a key) is
  // excluded, because there a missing TTL means "release the lock".
  if (settings !== undefined && type !== 'lease' && type !== 'delete' && type !== 'take' && !command.neverExpires)
    command.ttlMs ??= settings.ttlMs
  return command
}

function tooLarge(bytes: number, cache: string, bytesMax: number): RingholdError {
  const detail = `the value is ${bytes} bytes, but the limit of cache "${cache}" is ${bytesMax} bytes`
  return new RingholdError('RINGHOLD_VALUE_TOO_LARGE', { detail })
}

function isObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

function invalidCaches(detail: string): RingholdError {
  return new RingholdError('RINGHOLD_BAD_CONFIG', { detail: `RINGHOLD_CACHES: ${detail}` })
}
