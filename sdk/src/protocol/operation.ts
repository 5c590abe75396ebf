/**
 * Typed operations: the calls on a hash, a set, a sorted set or a rate limiter, which the key's coordinator runs in one
 * atomic step. The SDK and the HTTP API describe them with the same objects, and validate them with the same code.
 */
import { badOption } from './bad-option.ts'
import { checkTtlMs } from './key.ts'
import { ttlMsMax } from './limits.ts'

/** The name of a field or a member. For the strings that stand for binary names, see element-names.ts. */
export type ElementName = string | Uint8Array

/** The settings of every write to a collection. */
export interface ChangeSettings {
  /** The TTL of a key that the write creates. Default: that of the cache. */
  readonly ttlMs?: number | undefined
  /** Whether an existing key gets that TTL too. */
  readonly renewTtl?: boolean | undefined
  /** Tags to add to the key, as encoded by `packTags`. */
  readonly tags?: Uint8Array | undefined
  /** Whether to change nothing if the key does not exist. */
  readonly ifPresent?: boolean | undefined
  /** Whether to replicate the key even if it stays the same, so that the result has its number of copies. */
  readonly countsCopies?: boolean | undefined
}

/** The members that a write to a sorted set removes afterwards. */
export interface TrimSettings {
  readonly keepHighest?: number | undefined
  readonly removeBelow?: number | undefined
}

/** A range of scores, which includes both ends. */
export interface ScoreRange {
  readonly min?: number | undefined
  readonly max?: number | undefined
}

export interface RangeSettings extends ScoreRange {
  readonly descending?: boolean | undefined
  readonly offset?: number | undefined
  readonly limit?: number | undefined
}

/** A token bucket that holds `burst` tokens (default: `limit`), and gains `limit` tokens per `periodMs`. */
export interface BucketSettings {
  readonly limit: number
  readonly periodMs: number
  readonly burst?: number | undefined
  /** The tokens to take. Default: 1. With 0, the operation only reads. */
  readonly cost?: number | undefined
}

type Named = { readonly name: ElementName }
type ManyNamed = { readonly names: readonly ElementName[] }
type Adding = Named & { readonly by?: number | undefined }

/** The arguments of each operation. `values` and `scores` have one element for each of the `names`. */
interface OperationArguments {
  'hash.get': Named
  'hash.getAll': unknown
  'hash.set': ManyNamed & ChangeSettings & { readonly values: readonly (string | Uint8Array)[] }
  'hash.increment': Adding & ChangeSettings
  'hash.remove': ManyNamed & ChangeSettings
  'memberSet.has': Named
  'memberSet.getAll': unknown
  'memberSet.count': unknown
  'memberSet.add': ManyNamed & ChangeSettings
  'memberSet.remove': ManyNamed & ChangeSettings
  'sortedSet.get': Named & Pick<RangeSettings, 'descending'>
  'sortedSet.range': RangeSettings
  'sortedSet.count': ScoreRange
  'sortedSet.set': ManyNamed &
    ChangeSettings &
    TrimSettings & { readonly scores: readonly number[]; readonly only?: 'higher' | 'lower' | undefined }
  'sortedSet.increment': Adding & ChangeSettings & TrimSettings
  'sortedSet.remove': ManyNamed & ChangeSettings
  'limiter.consume': BucketSettings
}

export type OperationType = keyof OperationArguments

/** One operation on a key. */
export type Operation<Type extends OperationType = OperationType> = {
  [Each in Type]: { readonly type: Each } & OperationArguments[Each]
}[Type]

/** The settings that an operation of any type may have. */
export interface OperationSettings extends ChangeSettings, TrimSettings, RangeSettings, Omit<BucketSettings, Policy> {
  readonly type: OperationType
  readonly by?: number | undefined
  readonly only?: 'higher' | 'lower' | undefined
  readonly periodMs?: number | undefined
}
type Policy = 'limit' | 'periodMs'

/** What the operations of one type have in common. */
export interface OperationKind {
  readonly type: OperationType
  /** The wire code, which never changes. */
  readonly code: number
  /** Which settings apply: `RangeSettings`, `ChangeSettings` and `TrimSettings`, or `BucketSettings`. */
  readonly role: 'reads' | 'changes' | 'limits'
  /** The elements that it names: none, one, any number, or any number with a value or a score each. */
  readonly elements: 'none' | 'name' | 'names' | 'values' | 'scores'
}

const rows: readonly [OperationType, OperationKind['role'], OperationKind['elements']][] = [
  ['hash.get', 'reads', 'name'],
  ['hash.getAll', 'reads', 'none'],
  ['hash.set', 'changes', 'values'],
  ['hash.increment', 'changes', 'name'],
  ['hash.remove', 'changes', 'names'],
  ['memberSet.has', 'reads', 'name'],
  ['memberSet.getAll', 'reads', 'none'],
  ['memberSet.count', 'reads', 'none'],
  ['memberSet.add', 'changes', 'names'],
  ['memberSet.remove', 'changes', 'names'],
  ['sortedSet.get', 'reads', 'name'],
  ['sortedSet.range', 'reads', 'none'],
  ['sortedSet.count', 'reads', 'none'],
  ['sortedSet.set', 'changes', 'scores'],
  ['sortedSet.increment', 'changes', 'name'],
  ['sortedSet.remove', 'changes', 'names'],
  ['limiter.consume', 'limits', 'none'],
]

/** All types of operation, indexed by their wire code. */
export const operationKinds: readonly OperationKind[] = rows.map(([type, role, elements], code) => ({
  type,
  code,
  role,
  elements,
}))
const kindsByType = new Map(operationKinds.map((kind) => [kind.type, kind]))

export function operationKindOf(type: OperationType): OperationKind {
  return kindsByType.get(type) as OperationKind
}

/** Returns whether an operation can change its key. It then needs write permission, and otherwise read permission. */
export function isWriteOperation({ type, cost }: OperationSettings): boolean {
  return type === 'limiter.consume' ? cost !== 0 : operationKindOf(type).role === 'changes'
}

/** Throws RINGHOLD_BAD_OPTION or RINGHOLD_BAD_TTL if a setting of an operation is invalid. */
export function checkOperation(settings: OperationSettings): void {
  const { role } = operationKindOf(settings.type)
  if (role === 'changes') checkChange(settings)
  else if (role === 'reads') checkRange(settings)
  else checkBucket(settings)
}

function checkChange({ type, ttlMs, renewTtl, ifPresent, by, only, keepHighest, removeBelow }: OperationSettings) {
  if (ttlMs !== undefined) checkTtlMs(ttlMs)
  checkBoolean(renewTtl, 'renewTtl')
  checkBoolean(ifPresent, 'ifPresent')
  checkNumber(by, 'by')
  if (type === 'hash.increment' && by !== undefined && !Number.isFinite(by)) throw invalid('by', 'a finite number', by)
  if (only !== undefined && only !== 'higher' && only !== 'lower') throw invalid('only', "'higher' or 'lower'", only)
  if (keepHighest !== undefined && keepHighest !== Number.POSITIVE_INFINITY) checkCount(keepHighest, 'keepHighest', 1)
  checkNumber(removeBelow, 'removeBelow')
}

function checkRange({ descending, min, max, offset, limit }: OperationSettings): void {
  checkBoolean(descending, 'descending')
  checkNumber(min, 'min')
  checkNumber(max, 'max')
  if (offset !== undefined) checkCount(offset, 'offset', 0)
  if (limit !== undefined && limit !== Number.POSITIVE_INFINITY) checkCount(limit, 'limit', 0)
}

function checkBucket({ limit, periodMs, burst = limit, cost = 1 }: OperationSettings): void {
  checkCount(limit, 'limit', 1)
  checkCount(periodMs, 'periodMs', 1)
  checkCount(burst, 'burst', 1)
  checkCount(cost, 'cost', 0)
  if (cost > burst) throw badOption(`a \`cost\` of ${cost} is never allowed, because \`burst\` is only ${burst}`)
  if ((burst / limit) * periodMs > ttlMsMax)
    throw badOption(`the limiter would take more than ${ttlMsMax} ms to refill; lower \`periodMs\` or \`burst\``)
}

function checkBoolean(value: unknown, name: string): void {
  if (value !== undefined && typeof value !== 'boolean') throw invalid(name, 'true or false', value)
}

function checkNumber(value: unknown, name: string): void {
  if (value !== undefined && (typeof value !== 'number' || Number.isNaN(value))) throw invalid(name, 'a number', value)
}

function checkCount(value: unknown, name: string, least: number): asserts value is number {
  if (!Number.isSafeInteger(value) || (value as number) < least)
    throw invalid(name, `an integer of at least ${least}`, value)
}

function invalid(name: string, expected: string, value: unknown): Error {
  const shown = typeof value === 'string' ? JSON.stringify(value.slice(0, 80)) : value
  const isObject = typeof value === 'object' && value !== null
  return badOption(`\`${name}\` must be ${expected}, not ${isObject ? 'an object' : String(shown)}`)
}
