/** What callers get of the outcomes of their commands. */
import { type Codec, copyOf, decodeHit } from './codecs/codec.ts'
import type { CountedSet, WithMinCopies } from './commands.ts'
import type { ResultDecoder } from './engine.ts'
import type { CopyRole } from './own-copy.ts'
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
  type TakeCommand,
  type TouchCommand,
  unpackTags,
  type Version,
} from './protocol/index.ts'

/** Lookup is what a key has, or why it has nothing. */
export type Lookup<T> =
  | ({ readonly found: true } & Entry<T>)
  | {
      readonly found: false
      /**
       * Why the key is missing, as far as the node remembers; undefined: it never was there, or that is forgotten.
       * 'unreachable': the fleet could not be reached, and the client fails open.
       */
      readonly reason: MissReason | 'unreachable' | undefined
    }

/** SetResult is what became of a write. */
export type SetResult =
  | {
      readonly stored: true
      /** Whether the key had no value before. After a retry it may have been this very call that stored the first one. */
      readonly created: boolean
      readonly version: Version
      /** How many nodes hold the write. */
      readonly copies: number
    }
  | {
      readonly stored: false
      /**
       * 'condition': it did not hold. 'unreachable': the fleet could not be reached, and the client fails open, or `ack` is
       * 'none'. 'accepted': with `ack: 'none'` a node has taken the write, and nobody knows more.
       */
      readonly reason: 'condition' | 'unreachable' | 'accepted'
      /** The version that the key has, where the condition did not hold and there is one. */
      readonly version: Version | undefined
    }

/** Count is what a number has become. */
export interface Count {
  /** As text where a number would not be exact, beyond 2^53. NaN: the fleet could not be reached, and the client fails open. */
  readonly value: number | string
  /** Milliseconds left to live; undefined: no expiry. */
  readonly ttlMs: number | undefined
  /** Whether the key had no value before. */
  readonly created: boolean
}

/** Entry is a value with what the fleet knows of it. */
export interface Entry<T> {
  readonly value: T
  readonly version: Version
  /** Milliseconds left to live; undefined: no expiry. */
  readonly ttlMs: number | undefined
  readonly contentType: string
  /** Where it has any. */
  readonly tags?: readonly string[]
  /** What the node is to the key, where only that one was asked. */
  readonly role?: CopyRole
}

const unknownCount: Count = { value: Number.NaN, ttlMs: undefined, created: false }

/** ValueReadings are those that bring values. */
export interface ValueDecoders {
  /** What they get of a hit; undefined: nobody can read it, which was told. */
  readonly decode: (hit: Hit) => unknown
  readonly value: ResultDecoder<GetCommand, unknown>
  readonly entry: ResultDecoder<GetCommand, Entry<unknown> | undefined>
  readonly lookup: ResultDecoder<GetCommand, Lookup<unknown>>
  /** What whoever writes anew has to know: what is stale has a version, and no entry. */
  readonly present: ResultDecoder<GetCommand, { version?: Version | undefined; entry?: Entry<unknown> | undefined }>
  /** Of a command that returns the value and changes the entry. */
  readonly changedValue: ResultDecoder<TouchCommand | TakeCommand, unknown>
}

/** readingsWith returns those of a key space with a codec: what that cannot read is a miss, and told. */
export function readingsWith(codec: Codec | undefined, tell: (error: RingholdError) => void): ValueDecoders {
  if (codec === undefined) return plainReadings
  return readingsBy((hit) => {
    try {
      return decodeHit(hit, codec)
    } catch (error) {
      tell(error as RingholdError)
      return undefined
    }
  })
}

function readingsBy(decode: ValueDecoders['decode']): ValueDecoders {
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
      }),
      whenUnreachable: {},
    },
    changedValue: {
      read: (outcome) => (outcome.type === 'hit' || outcome.type === 'miss' ? freshValueOf(outcome) : undefined),
      whenUnreachable: undefined,
    },
  }
}

/** One for all: what runs with each call is to stay the same function. */
const plainReadings = readingsBy((hit) => decodeHit(hit))

export const bytesReading: ResultDecoder<GetCommand, Entry<Uint8Array> | undefined> = {
  read: (outcome) => {
    const fresh = freshOf(outcome)
    return fresh.type === 'hit' ? entryOf(fresh, copyOf(fresh.value)) : undefined
  },
  whenUnreachable: undefined,
}
export const presenceReading: ResultDecoder<GetCommand, boolean> = {
  read: (outcome) => freshOf(outcome).type === 'hit',
  whenUnreachable: false,
}
export const setReading: ResultDecoder<CountedSet, SetResult> = {
  read: setResultOf,
  whenUnreachable: { stored: false, reason: 'unreachable', version: undefined },
}
export const deleteReading: ResultDecoder<WithMinCopies<DeleteCommand>, boolean> = {
  read: (outcome, { minCopies }) => {
    if (outcome.type === 'deleted' || outcome.type === 'absent') checkCopies(outcome, minCopies)
    return outcome.type === 'deleted'
  },
  whenUnreachable: false,
}

export const countReading: ResultDecoder<IncrementCommand, Count> = {
  read: (outcome) => {
    if (outcome.type === 'accepted') return unknownCount
    const { value, ttlMs, created } = outcome
    const number = Number(value)
    return { value: Number.isSafeInteger(number) ? number : String(value), ttlMs, created }
  },
  whenUnreachable: unknownCount,
}
export const touchReading: ResultDecoder<WithMinCopies<TouchCommand>, boolean> = {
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

/** Throws RINGHOLD_TOO_FEW_COPIES. An outcome without a version wrote nothing, so it needs no copies. */
function checkCopies({ version, copies }: Pick<Deleted, 'version' | 'copies'>, minCopies = 0): void {
  if (version === undefined || copies === undefined || copies >= minCopies) return
  const detail = `the write has ${copies} of the ${minCopies} copies that were asked for`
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
    const [first] = failures as Map<string, RingholdError>
    const detail = `${failures.size} of ${values.length} keys failed, the first: ${first?.[1].message}`
    super('RINGHOLD_PARTIAL', { detail, cause: first?.[1] })
    this.failures = failures
    this.values = values
    // Node.js prints all enumerable properties of an uncaught error, which would include the stack trace of every
    // failed key.
    for (const name of ['failures', 'values', 'facts']) Object.defineProperty(this, name, { enumerable: false })
  }
}
