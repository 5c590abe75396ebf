/**
 * Typed operations: the calls on a hash, a set, a sorted set or a rate limiter, which the key's coordinator runs in one
 * atomic step. The SDK and the HTTP API describe them with the same objects.
 */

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
  /** Changes nothing unless the one named element has this fingerprint; see element-condition.ts. */
  readonly ifElement?: number | undefined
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
