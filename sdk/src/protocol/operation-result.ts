/**
 * Encodes and decodes the result of a typed operation, which travels as the value of a hit. It is one of
 *
 *      absent                                   the key or the element does not exist
 *      present · number f64 … · [bytes]         the fields depend on the operation, as listed below
 *      failed · error code and detail as JSON   only between nodes; a client gets an ordinary error
 *
 *      hash.get, hash.getAll, memberSet.getAll    the stored bytes of the field or the collection
 *      memberSet.has                              nothing
 *      memberSet.count, sortedSet.count           count
 *      sortedSet.get                              score · rank
 *      sortedSet.range                            the rank of the first result · the stored bytes of the members
 *      any write to a collection                  size · the number of elements added or removed, or the new value
 *      limiter.consume                            remaining · retryAfterMs · resetAfterMs
 *
 * The result of a write is short enough for the typed arrays of the deduplication table.
 */
import { type CollectionType, collectionTypes, countElements } from './collection-format.ts'
import type { Hit } from './command.ts'
import { bufferOf } from './element-names.ts'
import { RingholdError } from './errors.ts'
import { type HashFields, readHashFields } from './hash-fields.ts'
import { isUtf8 } from './key.ts'
import type { Operation, OperationSettings, OperationType } from './operation.ts'
import { float64At, float64Bytes } from './operation-request.ts'
import { readMembers } from './set-members.ts'

/** The first byte of a result. None of them is a tag of a Redis result. */
export const resultTags = { absent: 128, present: 129, failed: 130 } as const
/** The most bytes that the result of a read has in addition to a stored value. */
export const resultHeadBytesMax = 1 + 3 * float64Bytes

/** The result of a write to a collection. It is not stored if `ifPresent` was set and the key does not exist. */
export type StoredChange<Result> =
  | ({ readonly stored: true; readonly size: number; readonly copies: number } & Result)
  | { readonly stored: false; readonly reason: 'condition' }

/** A member of a sorted set. */
export interface RankedMember {
  readonly member: string
  readonly score: number
  /** The member's position in the whole sorted set, counted from 0 in the order of the call. */
  readonly rank: number
}

export interface BucketResult {
  readonly allowed: boolean
  readonly limit: number
  readonly remaining: number
  readonly retryAfterMs: number
  readonly resetAfterMs: number
}

type Added = StoredChange<{ readonly added: number }>
type Removed = StoredChange<{ readonly removed: number }>
type Incremented = StoredChange<{ readonly value: number }>

/** The result of each operation. A value of a hash is a string if it is UTF-8, and otherwise a view of the hit. */
export interface OperationResults {
  'hash.get': string | Uint8Array | undefined
  'hash.getAll': HashFields
  'hash.set': Added
  'hash.increment': Incremented
  'hash.remove': Removed
  'memberSet.has': boolean
  'memberSet.getAll': Set<string>
  'memberSet.count': number
  'memberSet.add': Added
  'memberSet.remove': Removed
  'sortedSet.get': Omit<RankedMember, 'member'> | undefined
  'sortedSet.range': RankedMember[]
  'sortedSet.count': number
  'sortedSet.set': Added
  'sortedSet.increment': Incremented
  'sortedSet.remove': Removed
  'limiter.consume': BucketResult
}

const unmet = Object.freeze({ stored: false, reason: 'condition' } as const)

/** Decodes the result of an operation that has not failed. */
export function readOperationResult<Type extends OperationType>(
  operation: Operation<Type> & { readonly type: Type },
  hit: Hit,
): OperationResults[Type] {
  return resultOf(operation as OperationSettings, hit) as OperationResults[Type]
}

/** Returns the number of fields or members that a result lists, without decoding them. */
export function countListedElements(type: OperationType, { value }: Hit): number {
  if (value[0] !== resultTags.present) return 0
  const { hash, set, zset } = collectionTypes
  if (type === 'sortedSet.range') return countElements(zset, value.subarray(1 + float64Bytes)) ?? 0
  if (type !== 'hash.getAll' && type !== 'memberSet.getAll') return 0
  return countElements(type === 'hash.getAll' ? hash : set, value.subarray(1)) ?? 0
}

function resultOf(operation: OperationSettings, hit: Hit): OperationResults[OperationType] {
  const bytes = hit.value
  const isPresent = bytes[0] === resultTags.present
  if (!isPresent && bytes[0] !== resultTags.absent) throw malformed()
  switch (operation.type) {
    case 'hash.get':
      if (!isPresent) return undefined
      return isUtf8(bytes, 1) ? bufferOf(bytes).toString('utf8', 1) : bytes.subarray(1)
    case 'hash.getAll':
      return isPresent ? valid(collectionTypes.hash, readHashFields(bytes.subarray(1))) : new Map()
    case 'memberSet.has':
      return isPresent
    case 'memberSet.getAll':
      return isPresent ? (membersOf(collectionTypes.set, bytes.subarray(1)) as Set<string>) : new Set<string>()
    case 'memberSet.count':
    case 'sortedSet.count':
      return numberAt(bytes, 0)
    case 'sortedSet.get':
      return isPresent ? { score: numberAt(bytes, 0), rank: numberAt(bytes, 1) } : undefined
    case 'sortedSet.range':
      return isPresent ? rangeOf(bytes, operation.descending === true) : []
    case 'limiter.consume': {
      const retryAfterMs = numberAt(bytes, 1)
      const limit = operation.limit as number
      const resetAfterMs = numberAt(bytes, 2)
      return { allowed: retryAfterMs === 0, limit, remaining: numberAt(bytes, 0), retryAfterMs, resetAfterMs }
    }
    default:
      return isPresent ? changeOf(operation.type, bytes, hit) : unmet
  }
}

function changeOf(type: OperationType, bytes: Uint8Array, hit: Hit): Added | Removed | Incremented {
  const size = numberAt(bytes, 0)
  const number = numberAt(bytes, 1)
  const copies = hit.copies ?? (hit.version === 0 ? 0 : 1)
  if (type === 'hash.increment' || type === 'sortedSet.increment') return { stored: true, value: number, size, copies }
  if (type.endsWith('.remove')) return { stored: true, removed: number, size, copies }
  return { stored: true, added: number, size, copies }
}

function rangeOf(bytes: Uint8Array, isDescending: boolean): RankedMember[] {
  const firstRank = numberAt(bytes, 0)
  const scores = [...(membersOf(collectionTypes.zset, bytes.subarray(1 + float64Bytes)) as Map<string, number>)]
  if (isDescending) scores.reverse()
  return scores.map(([member, score], at) => ({ member, score, rank: firstRank + at }))
}

function membersOf(type: CollectionType, bytes: Uint8Array): Set<string> | Map<string, number> {
  return valid(type, readMembers(type, bytes))
}

function valid<Elements>(type: CollectionType, elements: Elements | undefined): Elements {
  if (elements === undefined) throw corruptCollection(type)
  return elements
}

/** Returns the error for a value that has the content type of a collection, but not its format. */
export function corruptCollection({ error, contentType, noun }: CollectionType): RingholdError {
  return new RingholdError(error, {
    detail: `the value has the content type ${contentType}, but is not a valid ${noun}`,
  })
}

function numberAt(bytes: Uint8Array, index: number): number {
  const at = 1 + index * float64Bytes
  if (at + float64Bytes > bytes.length) throw malformed()
  return float64At(bytes, at)
}

function malformed(): RingholdError {
  return new RingholdError('RINGHOLD_BAD_REPLY', { detail: 'the result of an operation is malformed' })
}
