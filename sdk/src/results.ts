/** The result types of the SDK's methods, and the decoders that convert command outcomes into those results. */

import { copyOf, decodeHit } from './codecs/codec.ts'
import type { CountedSet, ExportedEntry, Target, WithMinCopies } from './commands.ts'
import {
  type DeleteCommand,
  type Deleted,
  freshOf,
  type GetCommand,
  type Hit,
  type IncrementCommand,
  keptOf,
  type Miss,
  type MissReason,
  type OutcomeOf,
  RingholdError,
  type SetCommand,
  staleMsOf,
  type TakeCommand,
  type TouchCommand,
  unpackTags,
  type Version,
} from './protocol/index.ts'
import { keyBusyMark, type ResultDecoder } from './result-decoder.ts'
import type { Reads } from './tracing/reads.ts'

/** The result of `lookup`: the entry, or the reason for the miss. */
export type Lookup<T> =
  | ({ readonly found: true } & Entry<T>)
  | {
      readonly found: false
      /**
       * Why the key is missing. It is undefined if the key never existed or the node no longer remembers the reason,
       * and 'unreachable' if the fleet could not be reached and the call failed open.
       */
      readonly reason: MissReason | 'unreachable' | undefined
    }

/** The result of `set`. */
export type SetResult =
  | {
      readonly stored: true
      /**
       * Whether the key had no value before. After a retry, the previous value may have come from this call's own first
       * attempt.
       */
      readonly created: boolean
      readonly version: Version
      /** The number of nodes that have stored the write. */
      readonly copies: number
    }
  | {
      readonly stored: false
      /**
       * Why the write is not reported as stored. 'condition': `ifAbsent`, `ifPresent` or `ifVersion` did not match.
       * 'unreachable': the fleet could not be reached, and the call failed open or used `ack: 'none'`. 'accepted': a
       * node accepted an `ack: 'none'` write, and its outcome is unknown.
       */
      readonly reason: 'condition' | 'unreachable' | 'accepted'
      /** The key's current version, if the write's condition failed and the key has a value. */
      readonly version: Version | undefined
    }

/** The result of `increment` and `decrement`. */
export interface Count {
  /**
   * The counter's new value. It is a string beyond 2^53, where a number would lose precision. It is NaN if the call
   * failed open or used `ack: 'none'`.
   */
  readonly value: number | string
  /** The remaining TTL in milliseconds, or undefined if the counter does not expire. */
  readonly ttlMs: number | undefined
  /** Whether the key had no value before. */
  readonly created: boolean
}

/** A value with its metadata. */
export interface Entry<T> {
  readonly value: T
  readonly version: Version
  /** The remaining TTL in milliseconds, or undefined if the entry does not expire. */
  readonly ttlMs: number | undefined
  readonly contentType: string
  /** The entry's tags, if it has any. */
  readonly tags?: readonly string[]
  /** The node's role for the key. It is present only if the call used the `node` option. */
  readonly role?: CopyRole
}

/** A node's role for a key. 'stray' means that the node no longer owns the key and will drop its copy. */
export type CopyRole = 'coordinator' | 'replica' | 'stray'

const unknownCount: Count = { value: Number.NaN, ttlMs: undefined, created: false }

/** The result decoders that return values, and therefore depend on the cache's codec. */
export interface ValueDecoders {
  /**
   * Decodes the value of a hit. If the cache has a codec or a schema and decoding fails, it reports the error and
   * returns undefined.
   */
  readonly decode: (hit: Hit) => unknown
  readonly value: ResultDecoder<GetCommand, unknown>
  readonly entry: ResultDecoder<GetCommand, Entry<unknown> | undefined>
  readonly lookup: ResultDecoder<GetCommand, Lookup<unknown>>
  /** Returns the entry and version that a compare-and-set needs. A stale value yields a version but no entry. */
  readonly present: ResultDecoder<
    GetCommand,
    { version?: Version | undefined; entry?: Entry<unknown> | undefined; staleMs?: number | undefined }
  >
  /** Returns the value for commands that both read and modify an entry: `take` and `getAndTouch`. */
  readonly changedValue: ResultDecoder<WithMinCopies<TouchCommand | TakeCommand>, unknown>
}

/**
 * Returns the value decoders for a cache. With a codec or a schema, a value that cannot be decoded counts as a miss and
 * the error is reported.
 */
export function decodersFor(
  { codec, keepsTypes, hasSchema }: Pick<Target, 'codec' | 'keepsTypes'> & { readonly hasSchema: boolean },
  report: (error: RingholdError) => void,
): ValueDecoders {
  if (codec === undefined && !hasSchema) return keepsTypes ? defaultDecoders : jsonDecoders
  return createDecoders((hit) => {
    try {
      const value = decodeHit(hit, codec)
      // A schema may transform its input in place, so it gets a copy of the frozen object that a near cache shares.
      const isShared = hasSchema && typeof value === 'object' && 'decoded' in hit && Object.isFrozen(value)
      return isShared ? structuredClone(value) : value
    } catch (error) {
      report(error as RingholdError)
      return undefined
    }
  })
}

function createDecoders(decode: ValueDecoders['decode']): ValueDecoders {
  const freshValueOf = (outcome: OutcomeOf<GetCommand>) => {
    const fresh = freshOf(outcome)
    return fresh.type === 'hit' ? decode(fresh) : undefined
  }
  const freshEntryOf = (outcome: OutcomeOf<GetCommand>) => {
    const fresh = freshOf(outcome)
    const value = fresh.type === 'hit' ? decode(fresh) : undefined
    return value === undefined ? undefined : entryOf(fresh as Hit, value)
  }
  return {
    decode,
    value: { read: freshValueOf, whenUnreachable: undefined },
    entry: { read: freshEntryOf, whenUnreachable: undefined },
    lookup: {
      read: (outcome) => {
        const entry = freshEntryOf(outcome)
        return entry ? { found: true, ...entry } : { found: false, reason: (freshOf(outcome) as Partial<Miss>).reason }
      },
      whenUnreachable: { found: false, reason: 'unreachable' },
    },
    present: {
      read: (outcome) => ({
        version: outcome.type === 'hit' ? keptOf(outcome).hit.version : undefined,
        entry: freshEntryOf(outcome),
        staleMs: outcome.type === 'hit' ? staleMsOf(outcome.contentType) : undefined,
      }),
      whenUnreachable: {},
    },
    changedValue: {
      read: (outcome, { minCopies }) => {
        if (outcome.type === 'hit') checkCopies(outcome, minCopies)
        return outcome.type === 'hit' || outcome.type === 'miss' ? freshValueOf(outcome) : undefined
      },
      whenUnreachable: undefined,
    },
  }
}

/**
 * The decoders that all caches without a codec share, so that call sites on the hot path always see the same functions.
 */
const defaultDecoders = createDecoders((hit) => decodeHit(hit, undefined, true))
const jsonDecoders = createDecoders((hit) => decodeHit(hit))

export const bytesDecoder: ResultDecoder<GetCommand, Entry<Uint8Array> | undefined> = {
  read: (outcome) => {
    const fresh = freshOf(outcome)
    return fresh.type === 'hit' ? entryOf(fresh, copyOf(fresh.value)) : undefined
  },
  whenUnreachable: undefined,
}
/**
 * Returns the decoder of `exportEntry`. It counts the remaining TTL from `startedAt`, the start of the call, so that a
 * slow reply never extends an entry's life.
 */
export function exportDecoder(startedAt: number): ResultDecoder<GetCommand, ExportedEntry | undefined> {
  return {
    read: (outcome) => {
      if (outcome.type !== 'hit') return undefined
      const { value, contentType, ttlMs, tags } = outcome
      const expiresAt = ttlMs === undefined ? undefined : startedAt + ttlMs
      return { value: Buffer.from(value), contentType, expiresAt, tags: tags && unpackTags(tags) }
    },
    whenUnreachable: undefined,
  }
}
export const presenceDecoder: ResultDecoder<GetCommand, boolean> = {
  read: (outcome) => freshOf(outcome).type === 'hit',
  whenUnreachable: false,
}
export const setDecoder: ResultDecoder<CountedSet, SetResult> = {
  read: setResultOf,
  whenUnreachable: { stored: false, reason: 'unreachable', version: undefined },
}
export const deleteDecoder: ResultDecoder<WithMinCopies<DeleteCommand>, boolean> = {
  read: (outcome, { minCopies }) => {
    if (outcome.type === 'deleted' || outcome.type === 'absent') checkCopies(outcome, minCopies)
    return outcome.type === 'deleted'
  },
  whenUnreachable: false,
}

export const countDecoder: ResultDecoder<IncrementCommand, Count> = {
  read: (outcome) => {
    if (outcome.type === 'accepted') return unknownCount
    const { value, ttlMs, created } = outcome
    const number = Number(value)
    return { value: Number.isSafeInteger(number) ? number : String(value), ttlMs, created }
  },
  whenUnreachable: unknownCount,
  whenKeyBusy: Object.defineProperty({ ...unknownCount }, keyBusyMark, { value: true }),
}
export const touchDecoder: ResultDecoder<WithMinCopies<TouchCommand>, boolean> = {
  read: (outcome, { minCopies }) => {
    if (outcome.type === 'replaced') checkCopies(outcome, minCopies)
    return outcome.type === 'replaced'
  },
  whenUnreachable: false,
}
function entryOf<T>({ version, ttlMs, contentType, tags }: Hit, value: T): Entry<T> {
  const entry = { value, version, ttlMs, contentType }
  return tags === undefined ? entry : { ...entry, tags: unpackTags(tags) }
}

function setResultOf(outcome: OutcomeOf<SetCommand>, { minCopies }: CountedSet): SetResult {
  if (outcome.type === 'accepted') return { stored: false, reason: 'accepted', version: undefined }
  if (outcome.type === 'condition-failed') return { stored: false, reason: 'condition', version: outcome.version }
  const { version, copies } = outcome
  checkCopies(outcome, minCopies)
  return { stored: true, created: outcome.type === 'created', version, copies }
}

/**
 * Throws RINGHOLD_TOO_FEW_COPIES if a write reached fewer than `minCopies` nodes. A result without a version means that
 * nothing was written, and passes the check.
 */
export function checkCopies({ version, copies }: Pick<Deleted | Hit, 'version' | 'copies'>, minCopies = 0): void {
  if (version === undefined || copies === undefined || copies >= minCopies) return
  const detail = `the write reached ${copies} of the ${minCopies} nodes that \`minCopies\` requires`
  throw new RingholdError('RINGHOLD_TOO_FEW_COPIES', { detail, version, copies })
}

/** The error with code RINGHOLD_PARTIAL: some keys of a multi-key call failed, and the others succeeded. */
export class RingholdPartialError extends RingholdError {
  static override [Symbol.hasInstance](value: unknown): boolean {
    return value instanceof RingholdError && value.code === 'RINGHOLD_PARTIAL'
  }

  /** The error for each key that failed. */
  readonly failures: ReadonlyMap<string, RingholdError>
  /** The results of the call in the order of its keys, with undefined for each key that failed. */
  readonly values: readonly unknown[]

  constructor(failures: ReadonlyMap<string, RingholdError>, values: readonly unknown[]) {
    const [cause] = failures.values()
    const detail = `${failures.size} of ${values.length} keys failed; first error: ${cause?.facts.detail ?? cause?.code}`
    const advice = cause && `${cause.advice} \`failures\` lists the keys that failed.`
    super('RINGHOLD_PARTIAL', { detail, advice, cause })
    this.failures = failures
    this.values = values
    // Make these properties non-enumerable. Otherwise Node.js would print the stack trace of every failed key if the
    // error is not caught.
    for (const name of ['failures', 'values']) Object.defineProperty(this, name, { enumerable: false })
  }
}

export type CountingDecoders = ReturnType<typeof countingDecoders>

/** Returns the decoders of a cache's reading methods. The SDK's own reads, as for a lock, are not counted. */
export function countingDecoders(
  reads: Reads,
  { value, entry, lookup, changedValue }: ValueDecoders,
  isValidated: boolean,
) {
  return {
    value: reads.counting(value, { isValidated }),
    entry: reads.counting(entry, { isValidated }),
    changedValue: reads.counting(changedValue, { isValidated }),
    bytes: reads.counting(bytesDecoder),
    lookup: reads.counting(lookup, { outcomeOf: ({ found }) => (found ? 'hit' : 'miss'), isValidated }),
    presence: reads.counting(presenceDecoder, { outcomeOf: (isPresent) => (isPresent ? 'hit' : 'miss') }),
  }
}
