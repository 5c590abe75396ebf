/** What the handles of hashes, sets and sorted sets share: their key, their options and the results of their writes. */

import type { CacheContext } from '../cache-context.ts'
import { rejectionOf } from '../call/failed-calls.ts'
import { type CallOptions, type CallSettings, checkNames, givenSettings, noOptions } from '../call-options.ts'
import { listOf, minCopiesOf, storedKeyOf } from '../commands.ts'
import { badOption } from '../protocol/bad-option.ts'
import { checkTtlMs, ifElementOption, type Operation, type OperationType, packTags } from '../protocol/index.ts'
import { type OperationCall, sendWrite, writeDecoder } from './send.ts'

/** The options of every write to a hash, a set or a sorted set. They apply in the same atomic step as the write. */
export interface ChangeOptions extends CallOptions {
  /**
   * The TTL of the whole key in milliseconds, if the write creates the key. An existing key keeps its expiry, unless
   * `renewTtl` is set. Default: `ttlMs` of the cache, or no expiry.
   */
  readonly ttlMs?: number | undefined
  /** Restarts the TTL of an existing key, even if no element changes. Without any TTL, it is RINGHOLD_BAD_TTL. */
  readonly renewTtl?: boolean | undefined
  /** Tags for `invalidateTag`, which are added to those of the key. A key can have 128. */
  readonly tags?: readonly string[] | undefined
  /** Writes only if the key exists, whatever elements it has, so that a late write cannot recreate an ended session. */
  readonly ifPresent?: boolean | undefined
  /**
   * The minimum number of nodes that must store the key. With fewer, the call rejects with RINGHOLD_TOO_FEW_COPIES, but
   * the write has taken effect. Default: no minimum.
   */
  readonly minCopies?: number | undefined
}

/** The defaults for the calls of a handle. A call's own options override them. */
export type CollectionOptions = Omit<ChangeOptions, 'signal'>

/** The result of a write to a hash, a set or a sorted set. Its numbers are undefined unless it is `stored`. */
export type ChangeResult<Result = unknown> =
  | ({
      /** It is also true if the elements were already as the call wanted them. */
      readonly stored: true
      /** The number of fields or members afterwards. At 0, the key is deleted. */
      readonly size: number
      /**
       * The number of nodes that have stored the change. It is 0 if there was nothing to change, as when a member
       * existed already, and does not mean that data is lost. With `minCopies`, the copies are counted then too.
       */
      readonly copies: number
    } & Result)
  | ({
      readonly stored: false
      /**
       * 'condition': `ifPresent` was set, and the key does not exist. 'unreachable': the call failed open, and may still
       * have taken effect. Without `failOpen`, an outage rejects the call instead.
       */
      readonly reason: 'condition' | 'unreachable'
    } & { readonly [Field in keyof Result | 'size' | 'copies']?: never })

/** The options that only some writes have. */
interface OwnOptions {
  readonly [ifElementOption]?: number | undefined
  readonly only?: 'higher' | 'lower' | undefined
  readonly keepHighest?: number | undefined
  readonly removeBelow?: number | undefined
}

/** The arguments of a write of any type. */
interface Elements {
  readonly name?: string
  readonly by?: number
  readonly names?: readonly string[]
  readonly values?: readonly (string | Uint8Array)[]
  readonly scores?: readonly number[]
}

export const readNames: ReadonlySet<string> = new Set(['timeoutMs', 'signal', 'failOpen'])
export const defaultNames: ReadonlySet<string> = new Set([
  ...['timeoutMs', 'failOpen'],
  ...['ttlMs', 'renewTtl', 'tags', 'ifPresent', 'minCopies'],
])
export const changeNames: ReadonlySet<string> = new Set([...defaultNames, 'signal'])

const changeDecoder = writeDecoder<ChangeResult>(Object.freeze({ stored: false, reason: 'unreachable' }))

/** The key of a handle, together with the handle's defaults. */
export class Collection<Defaults extends CollectionOptions = CollectionOptions> {
  readonly context: CacheContext
  readonly key: string
  readonly defaults: Defaults
  /** The settings of a call without options. */
  readonly settings: CallSettings

  /** Throws RINGHOLD_BAD_KEY, or RINGHOLD_BAD_OPTION for a default that is not among `names`. */
  constructor(context: CacheContext, key: unknown, defaults: Defaults, names = defaultNames) {
    const hasDefaults = (defaults as CallOptions) !== noOptions
    if (hasDefaults) checkNames(defaults, names, 'a handle')
    this.context = context
    this.key = storedKeyOf(key, context.target.limits)
    this.defaults = defaults
    this.settings = hasDefaults ? givenSettings(defaults, context.settings) : context.settings
  }

  /** Validates the names of a call's options, and applies the defaults to its settings. */
  call(options: CallOptions, names = readNames): OperationCall {
    if (options === noOptions) return this
    checkNames(options, names, 'this call')
    return { context: this.context, key: this.key, settings: givenSettings(options, this.settings) }
  }

  /** Runs the code that checks a call's arguments and sends it. If that throws, the call gets a failed trace. */
  send<Result>(command: OperationType, start: () => Promise<Result>): Promise<Result> {
    try {
      return start()
    } catch (error) {
      throw rejectionOf(error, { command, cache: this.context.target.cache, key: this.key })
    }
  }

  change<Result>(
    type: OperationType,
    { name, by, names, values, scores }: Elements,
    options: ChangeOptions & OwnOptions,
    optionNames = changeNames,
  ): Promise<ChangeResult<Result>> {
    const call = this.call(options, optionNames)
    const defaults: CollectionOptions & OwnOptions = this.defaults
    const { ttlMs = defaults.ttlMs, renewTtl = defaults.renewTtl, tags = defaults.tags, only, removeBelow } = options
    const { ifPresent = defaults.ifPresent, keepHighest = defaults.keepHighest } = options
    if (ttlMs !== undefined) checkTtlMs(ttlMs, Date.now)
    const minCopies = minCopiesOf(options) ?? minCopiesOf(defaults)
    // One literal for all types gives V8 one object shape.
    const operation = {
      type,
      name,
      by,
      names,
      values,
      scores,
      ttlMs: ttlMs ?? this.context.target.ttlMs,
      renewTtl,
      tags: tags === undefined ? undefined : packTags(tags),
      ifPresent,
      ifElement: options[ifElementOption],
      countsCopies: minCopies !== undefined && minCopies > 1,
      only,
      keepHighest: optionNames.has('keepHighest') ? keepHighest : undefined,
      removeBelow,
    }
    return sendWrite(call, operation as Operation, changeDecoder, minCopies) as Promise<ChangeResult<Result>>
  }
}

/** Returns one name, or the names in an iterable, as an array. */
export function namesOf(names: string | Iterable<string>, what: string): string[] {
  if (typeof names === 'string') return [names]
  return listOf(names, `${what}, unless it is one string,`)
}

/** Returns the pairs in an iterable such as a Map, or the properties of a plain object. */
export function pairsOf<Value>(given: unknown, what: string): (readonly [name: string, value: Value])[] {
  const isIterable = typeof given === 'object' && given !== null && Symbol.iterator in given
  if (!isIterable && Object.prototype.toString.call(given) === '[object Object]') return Object.entries(given as object)
  const pairs = isIterable ? Array.from(given as Iterable<unknown>) : undefined
  if (pairs?.every(Array.isArray)) return pairs as [string, Value][]
  throw badOption(`${what} must be a plain object, a Map, or another iterable of pairs`)
}

export function unchanged<Result>(result: Result): Result {
  return result
}
