/**
 * Validates the caller's arguments and turns them into commands, so that invalid input is rejected before anything is
 * sent.
 */

import type { CallOptions } from './call-options.ts'
import { type Codec, encode } from './codecs/codec.ts'
import type { ValueWarner } from './codecs/members.ts'
import { fromApplication } from './protocol/application-errors.ts'
import { badOption, shown } from './protocol/bad-option.ts'
import {
  type Ack,
  type Condition,
  checkKey,
  checkTtlMs,
  conditionVersionsMax,
  type DeleteCommand,
  digestChars,
  type GetCommand,
  type IncrementCommand,
  type Limits,
  longKeyBytesMax,
  packTags,
  RingholdError,
  type SetCommand,
  shortenedStartOf,
  type TakeCommand,
  type TouchCommand,
  utf8BytesPerUnit,
  type Version,
  withStalePeriod,
} from './protocol/index.ts'

/** The options that every write accepts. */
export interface WriteOptions extends CallOptions {
  /**
   * When the write resolves. 'all': every reachable owner holds it. 'one': one node holds it and replication follows,
   * so a crash can lose it. 'none': a node has accepted it; failures are counted in `stats().failures` and emitted as
   * `error` instead of rejecting. Default: 'all'.
   */
  readonly ack?: Ack | undefined
}

export interface SetOptions extends WriteOptions {
  /** The TTL in milliseconds: a positive integer, not a timestamp. Default: `ttlMs` of the cache, or no expiry. */
  readonly ttlMs?: number | undefined
  /**
   * Keeps the value for the longer of these two periods after its TTL, in milliseconds, so that `getOrSet` can serve it
   * as a stale value. They require a TTL. Default: 0, even if the cache has a default for its loads.
   */
  readonly staleMs?: number | undefined
  readonly staleIfErrorMs?: number | undefined
  /** Writes only if the key has no value, like Redis `SET NX`. */
  readonly ifAbsent?: boolean | undefined
  /** Writes only if the key has a value, like Redis `SET XX`. */
  readonly ifPresent?: boolean | undefined
  /** Writes only if the entry has this version, or one of these (compare-and-set). */
  readonly ifVersion?: Version | readonly Version[] | undefined
  /**
   * The minimum number of nodes that must store the write. With fewer, the call rejects with RINGHOLD_TOO_FEW_COPIES,
   * but the value stays stored. Default: no minimum.
   */
  readonly minCopies?: number | undefined
  /** Tags for `invalidateTag`: at most 128, of up to 256 bytes each. */
  readonly tags?: readonly string[] | undefined
  /** Overrides the content type, which determines whether readers get JSON, a string or bytes. */
  readonly contentType?: string | undefined
}

/** The options of `importEntry`. They work as for `set`. */
export type ImportOptions = Omit<SetOptions, 'ttlMs' | 'staleMs' | 'staleIfErrorMs' | 'tags' | 'contentType'>

export interface DeleteOptions extends WriteOptions {
  /**
   * Deletes only if the entry has this version, or one of these.
   *
   * Otherwise the entry stays, and the result is the same as for a missing key.
   */
  readonly ifVersion?: Version | readonly Version[] | undefined
  /**
   * The minimum number of nodes that must record the delete. With fewer, the call rejects with RINGHOLD_TOO_FEW_COPIES,
   * but the key is still deleted. Requires `ack: 'all'`. Default: no minimum.
   */
  readonly minCopies?: number | undefined
}

/** The options of take. */
export interface TakeOptions extends WriteOptions {
  /**
   * Takes the value only if it has this version, or one of these. Otherwise it stays, and the call returns undefined.
   */
  readonly ifVersion?: Version | readonly Version[] | undefined
  /**
   * The minimum number of nodes that must record the delete. With fewer, the call rejects with RINGHOLD_TOO_FEW_COPIES.
   * The key is still deleted, and its value is not returned. Requires `ack: 'all'`. Default: no minimum.
   */
  readonly minCopies?: number | undefined
}

/** The options of `increment` and `decrement`. */
export interface CountOptions extends WriteOptions {
  /** The number that a missing key starts from. Default: 0. */
  readonly initial?: number | bigint | undefined
  /**
   * Inclusive bounds for the result; outside them the call rejects with RINGHOLD_OUT_OF_RANGE. Default: the signed
   * 64-bit range.
   */
  readonly min?: number | bigint | undefined
  readonly max?: number | bigint | undefined
  /**
   * The TTL in milliseconds of a newly created counter. An existing counter keeps its expiry. Default: `ttlMs` of the
   * cache.
   */
  readonly ttlMs?: number | undefined
}

/** The options of `touch` and `getAndTouch`. */
export interface TouchOptions extends WriteOptions {
  /**
   * The new TTL in milliseconds, counted from now. It is required unless the cache handle has `ttlMs`. With null, the
   * nodes' default TTL applies, and without one the expiry is removed.
   */
  readonly ttlMs?: number | null | undefined
  /**
   * Changes the entry only if it has this version, or one of these. Otherwise `touch` returns false, and `getAndTouch`
   * returns undefined.
   */
  readonly ifVersion?: Version | readonly Version[] | undefined
  /**
   * The minimum number of nodes that must store the new TTL. With fewer, the call rejects with RINGHOLD_TOO_FEW_COPIES,
   * but the new TTL still takes effect. Requires `ack: 'all'`. Default: no minimum.
   */
  readonly minCopies?: number | undefined
}

/** One entry of setMany. Its options override those of the call; aborting its `signal` rejects the whole call. */
export type SetEntry<Value = unknown> = readonly [key: string, value: Value, options?: SetOptions]

/** The cache that a command addresses, with the limits and defaults that apply to the command. */
export interface Target {
  readonly cache: string
  readonly limits: Limits
  /** The TTL for writes that do not specify one, or undefined for no expiry. */
  readonly ttlMs: number | undefined
  readonly codec: Codec | undefined
  /** Whether a value is stored as `typedJson` if plain JSON would change it. That is so without a codec and a schema. */
  readonly keepsTypes?: boolean | undefined
  /** Gets the warnings about the values that are encoded. */
  readonly events?: ValueWarner
}

/**
 * A write that must be stored on at least `minCopies` nodes. The client compares `minCopies` with the number of copies
 * in the reply. The minimum is never sent to the node.
 */
export type WithMinCopies<C> = C & { readonly minCopies?: number | undefined }
export type CountedSet = WithMinCopies<SetCommand>

/** The highest possible replication factor. */
const copiesMax = 16

/** An entry exactly as it is stored, as `exportEntry` returns it and `importEntry` takes it. */
export interface ExportedEntry {
  readonly value: Uint8Array
  /** The content type, including the parameters with which `getOrSet` marks stale values and cached misses. */
  readonly contentType: string
  /** When the entry is removed, in milliseconds since 1970 on the client's clock. Undefined if it does not expire. */
  readonly expiresAt?: number | undefined
  readonly tags?: readonly string[] | undefined
}

export function getCommand({ cache, limits }: Target, key: unknown): GetCommand {
  return { type: 'get', cache, key: storedKeyOf(key, limits) }
}

/** Returns a get command that also fetches the entry's tags and stale values. */
export function getWithTagsCommand({ cache, limits }: Target, key: unknown): GetCommand {
  return { type: 'get', cache, key: storedKeyOf(key, limits), isWhole: true }
}

/** Returns a get command that asks only whether the key has a value. */
export function hasCommand({ cache, limits }: Target, key: unknown): GetCommand {
  return { type: 'get', cache, key: storedKeyOf(key, limits), omitsValue: true }
}

export function setCommand(target: Target, key: unknown, value: unknown, options: SetOptions): CountedSet {
  const { cache, limits, codec, keepsTypes, events } = target
  const { ttlMs = target.ttlMs } = options
  if (options.ttlMs !== undefined) checkTtlMs(options.ttlMs, Date.now)
  const condition = conditionOf(options)
  const { value: stored, contentType } = encode(value, {
    contentType: options.contentType,
    limits,
    codec,
    keepsTypes,
    events,
  })
  const command: CountedSet = {
    type: 'set',
    cache,
    key: storedKeyOf(key, limits),
    value: stored,
    contentType,
    ttlMs,
    tags: options.tags && packTags(options.tags),
    condition,
    ack: ackOf(options),
    minCopies: minCopiesOf(options),
  }
  return options.staleMs === undefined && options.staleIfErrorMs === undefined ? command : keptStale(command, options)
}

/** Adds the stale period of the options to a set. */
function keptStale(command: CountedSet, { staleMs = 0, staleIfErrorMs = 0 }: SetOptions): CountedSet {
  for (const ms of [staleMs, staleIfErrorMs]) if (ms !== 0) checkTtlMs(ms, Date.now)
  const periodMs = Math.max(staleMs, staleIfErrorMs)
  if (periodMs === 0) return command
  const { contentType, ttlMs } = command
  if (ttlMs === undefined)
    throw badOption('`staleMs` and `staleIfErrorMs` require `ttlMs`, on the call or on the cache')
  const kept = withStalePeriod(contentType, ttlMs, periodMs)
  if (kept !== undefined) return { ...command, ...kept }
  throw badOption(
    `the content type ${contentType} is reserved or too long for a stale period; leave out \`staleMs\` and \`staleIfErrorMs\``,
  )
}

/** Returns the command that stores an exported entry, or undefined if the entry has expired. */
export function importCommand(
  target: Target,
  key: unknown,
  entry: ExportedEntry,
  options: ImportOptions,
): CountedSet | undefined {
  if (!ArrayBuffer.isView(entry?.value))
    throw badOption('the entry must have a `value` of bytes, as `exportEntry` returns')
  const { value, contentType, expiresAt, tags } = entry
  if (expiresAt !== undefined && !Number.isSafeInteger(expiresAt))
    throw badOption(`\`expiresAt\` must be an integer number of milliseconds since 1970, not ${shown(expiresAt)}`)
  const ttlMs = expiresAt === undefined ? undefined : expiresAt - Date.now()
  if (ttlMs !== undefined && ttlMs <= 0) return undefined
  const { cache, limits } = target
  const encoded = encode(value, { contentType, limits })
  // Build the command as one object literal. Spreading the result of `setCommand` instead makes `ringhold restore` a
  // quarter slower.
  return {
    type: 'set',
    cache,
    key: storedKeyOf(key, limits),
    value: encoded.value,
    contentType: encoded.contentType,
    ttlMs,
    neverExpires: ttlMs === undefined,
    tags: tags && packTags(tags),
    condition: conditionOf(options),
    ack: ackOf(options),
    minCopies: minCopiesOf(options),
  }
}

export function deleteCommand(
  { cache, limits }: Target,
  key: unknown,
  options: DeleteOptions,
): WithMinCopies<DeleteCommand> {
  return {
    type: 'delete',
    cache,
    key: storedKeyOf(key, limits),
    condition: conditionOf(options),
    ack: ackOf(options),
    minCopies: minCopiesOf(options),
  }
}

export function incrementCommand(target: Target, key: unknown, by: unknown, options: CountOptions): IncrementCommand {
  const { cache, limits } = target
  const { initial, min, max, ttlMs = target.ttlMs } = options
  if (options.ttlMs !== undefined) checkTtlMs(options.ttlMs, Date.now)
  return {
    type: 'increment',
    cache,
    key: storedKeyOf(key, limits),
    by: integerOf(by, 'the amount to add or subtract'),
    initial: initial === undefined ? undefined : integerOf(initial, '`initial`'),
    min: min === undefined ? undefined : integerOf(min, '`min`'),
    max: max === undefined ? undefined : integerOf(max, '`max`'),
    ttlMs,
    ack: ackOf(options),
  }
}

export function touchCommand<Type extends TouchCommand['type']>(
  type: Type,
  target: Target,
  key: unknown,
  options: TouchOptions,
): WithMinCopies<TouchCommand> & { readonly type: Type } {
  const { cache, limits } = target
  const { ttlMs = target.ttlMs } = options
  if (type === 'get-and-touch') checkAnswered('getAndTouch', options)
  if (ttlMs === undefined) {
    throw new RingholdError('RINGHOLD_BAD_OPTION', {
      detail: 'a touch needs `ttlMs`, on the call or on the cache handle',
      advice: "Pass the new TTL, or `ttlMs: null` to apply the nodes' default TTL or else remove the expiry.",
    })
  }
  if (options.ttlMs !== undefined && ttlMs !== null) checkTtlMs(ttlMs, Date.now)
  return {
    type,
    cache,
    key: storedKeyOf(key, limits),
    ttlMs: ttlMs ?? undefined,
    condition: conditionOf(options),
    ack: ackOf(options),
    ...copiesCheckOf(options),
  }
}

/**
 * Returns the command fields that enforce `minCopies` for a command that returns a value, such as `take`. The node
 * reports the number of copies in such a reply only on request.
 */
function copiesCheckOf(options: TakeOptions): { minCopies: number | undefined; reportsCopies: boolean } {
  const minCopies = minCopiesOf(options)
  return { minCopies, reportsCopies: minCopies !== undefined }
}

export function takeCommand({ cache, limits }: Target, key: unknown, options: TakeOptions): WithMinCopies<TakeCommand> {
  checkAnswered('take', options)
  return {
    type: 'take',
    cache,
    key: storedKeyOf(key, limits),
    condition: conditionOf(options),
    ack: ackOf(options),
    ...copiesCheckOf(options),
  }
}

/** Builds the set command for one entry of setMany. The entry's options override the call's. */
export function setCommandOf(target: Target, entry: SetEntry, options: SetOptions): CountedSet {
  // Require an array, because the destructuring below would also accept a string and split it into characters.
  if (!Array.isArray(entry)) {
    throw new RingholdError('RINGHOLD_BAD_OPTION', { detail: 'an entry must be [key, value] or [key, value, options]' })
  }
  const [key, value, own] = entry as SetEntry
  if (own === undefined) return setCommand(target, key, value, options)
  const given = Object.entries(own).filter(([, option]) => option !== undefined)
  return setCommand(target, key, value, { ...options, ...Object.fromEntries(given) })
}

/**
 * Converts the argument of a multi-key call to an array. Throws RINGHOLD_BAD_OPTION for a string, whose characters
 * would be treated as keys, and for a plain object, which would be treated as empty.
 */
export function listOf<T>(items: Iterable<T>, what: string): T[] {
  if (typeof items !== 'object' || items === null || !(Symbol.iterator in items)) {
    throw new RingholdError('RINGHOLD_BAD_OPTION', { detail: `${what} must be an array or another iterable` })
  }
  try {
    return Array.from(items)
  } catch (error) {
    throw fromApplication(error)
  }
}

/** Throws RINGHOLD_BAD_OPTION if a call that returns a value would not wait for it. */
function checkAnswered(method: string, { ack }: WriteOptions): void {
  if (ack === 'none') throw badOption(`\`${method}\` cannot return a value with \`ack: 'none'\`; use 'one' or 'all'`)
}

function ackOf({ ack }: WriteOptions): 'one' | 'none' | undefined {
  if (ack === undefined || ack === 'all') return undefined
  if (ack === 'one' || ack === 'none') return ack
  throw new RingholdError('RINGHOLD_BAD_OPTION', { detail: "`ack` must be 'all', 'one' or 'none'" })
}

/** Converts an argument to a 64-bit integer. Rejects fractions and unsafe integers, which would be silently changed. */
function integerOf(value: unknown, what: string): bigint {
  const number = typeof value === 'bigint' ? value : Number.isSafeInteger(value) ? BigInt(value as number) : undefined
  if (number !== undefined && BigInt.asIntN(64, number) === number) return number
  throw badOption(`${what} must be a signed 64-bit integer (use a BigInt above 2^53), not ${shown(value)}`)
}

export function minCopiesOf({ minCopies, ack }: DeleteOptions): number | undefined {
  if (minCopies === undefined) return undefined
  if (!Number.isInteger(minCopies) || minCopies < 1 || minCopies > copiesMax) {
    throw badOption(`\`minCopies\` must be an integer from 1 to ${copiesMax}`)
  }
  if (ack === 'one' || ack === 'none') throw badOption(`\`minCopies\` requires \`ack: 'all'\`, but \`ack\` is '${ack}'`)
  return minCopies
}

function conditionOf({ ifAbsent, ifPresent, ifVersion }: ImportOptions): Condition | undefined {
  // Most writes have no condition, so avoid allocating the array.
  if (!ifAbsent && !ifPresent && ifVersion === undefined) return undefined
  const conditions: Condition[] = []
  if (ifAbsent) conditions.push({ type: 'absent' })
  if (ifPresent) conditions.push({ type: 'present' })
  if (ifVersion !== undefined) conditions.push({ type: 'version', versions: versionsOf(ifVersion) })
  if (conditions.length > 1) throw badCondition('only one of ifAbsent, ifPresent and ifVersion can be set')
  return conditions[0]
}

function versionsOf(ifVersion: unknown): readonly Version[] {
  // Copy the array, because the caller may modify it before the command is sent.
  const versions: unknown[] = Array.isArray(ifVersion) ? ifVersion.slice() : [ifVersion]
  const isUsable = versions.length > 0 && versions.length <= conditionVersionsMax && versions.every(isVersion)
  if (isUsable) return versions as Version[]
  throw badCondition(
    `ifVersion must be a version that a node returned, or an array of 1 to ${conditionVersionsMax} such versions`,
  )
}

function isVersion(value: unknown): value is Version {
  return Number.isSafeInteger(value) && (value as number) >= 0
}

function badCondition(detail: string): RingholdError {
  return new RingholdError('RINGHOLD_BAD_CONDITION', {
    detail,
    advice: 'Use one of `ifAbsent`, `ifPresent` and `ifVersion`, and take the version from an earlier read or write.',
  })
}

/**
 * Returns the key under which an entry is stored. Throws RINGHOLD_BAD_KEY for an invalid key.
 *
 * That is the key itself unless it is longer than nodes accept, such as a URL with a long query. A long key is stored
 * in a shortened form (protocol/long-key.ts).
 */
export function storedKeyOf(key: unknown, limits: Limits): string {
  if (typeof key === 'string' && key.length * utf8BytesPerUnit > limits.keyBytesMax) return shortened(key, limits)
  checkKey(key, limits)
  return key
}

function shortened(key: string, limits: Limits): string {
  checkKey(key, { ...limits, keyBytesMax: longKeyBytesMax })
  const bytes = Buffer.from(key)
  if (bytes.length <= limits.keyBytesMax) return key
  const { createHash } = process.getBuiltinModule('node:crypto')
  return shortenedStartOf(bytes, limits) + createHash('sha256').update(bytes).digest('hex')
}

/**
 * Returns the prefixes that match the stored form of every key that starts with `prefix`.
 *
 * A long key is stored with its end replaced by a hash. If `prefix` extends into that hashed part, the result also
 * matches other long keys that differ only in the hashed part.
 */
export function storedPrefixesOf(prefix: string, limits: Limits): string[] {
  const bytes = Buffer.from(prefix)
  if (bytes.length <= limits.keyBytesMax - digestChars) return [prefix]
  const start = shortenedStartOf(bytes, limits)
  return bytes.length > limits.keyBytesMax ? [start] : [prefix, start]
}
