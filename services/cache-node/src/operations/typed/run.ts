/**
 * Runs a typed operation at its key's coordinator. Its TTL and tags apply in the same step, and an operation that fails
 * returns its error as the result and changes nothing.
 */
import {
  type CollectionType,
  collectionTypeOf,
  collectionTypes,
  corruptCollection,
  hashFieldsMax,
  OperationHead,
  type OperationType,
  packTags,
  RingholdError,
  resultHeadBytesMax,
  unpackTags,
} from '@ringhold/sdk/protocol'
import { tooLarge } from '../../replication/commands/derive.ts'
import type { OperationEntry, OperationResult } from '../../replication/commands/operation.ts'
import type { KeyState } from '../key-state.ts'
import { CommandError, oversizedWrite, wrongType } from '../wire/errors.ts'
import type { Program } from '../wire/program.ts'
import type { Request } from '../wire/request.ts'
import { getField, getFields, incrementField, removeFields, setFields } from './hashes.ts'
import { addMembers, countMembers, getMembers, hasMember, removeMembers } from './member-sets.ts'
import { absentResult, failedResult } from './results.ts'
import { countRange, getRange, getScore, incrementScore, removeScores, setScores } from './sorted-sets.ts'
import { consume } from './token-bucket.ts'

/** Runs an operation on a collection, and returns its result. Its names and values start with argument 2. */
type Apply = (key: KeyState, request: Request, head: OperationHead) => Uint8Array
type CollectionOperation = Exclude<OperationType, 'limiter.consume'>

const { hash, set, zset } = collectionTypes
const table: Readonly<Record<CollectionOperation, readonly [CollectionType, Apply]>> = {
  'hash.get': [hash, getField],
  'hash.getAll': [hash, getFields],
  'hash.set': [hash, setFields],
  'hash.increment': [hash, incrementField],
  'hash.remove': [hash, removeFields],
  'memberSet.has': [set, hasMember],
  'memberSet.getAll': [set, getMembers],
  'memberSet.count': [set, countMembers],
  'memberSet.add': [set, addMembers],
  'memberSet.remove': [set, removeMembers],
  'sortedSet.get': [zset, getScore],
  'sortedSet.range': [zset, getRange],
  'sortedSet.count': [zset, countRange],
  'sortedSet.set': [zset, setScores],
  'sortedSet.increment': [zset, incrementScore],
  'sortedSet.remove': [zset, removeScores],
}

export function runTyped(program: Program, key: KeyState, now: number): OperationResult {
  const stored = key.entry
  let type: CollectionType | undefined
  try {
    const request = program.next()
    if (request === undefined || request.count < 2) throw truncated()
    const head = new OperationHead(request.bytes, request.from(1), request.to(1))
    if (head.type === 'limiter.consume') return consume(head, stored, now)
    if (head.renewTtl && program.defaultTtlMs === undefined)
      throw new RingholdError('RINGHOLD_BAD_TTL', {
        detail: '`renewTtl` needs a `ttlMs`, and the cache has no default',
      })
    const row = table[head.type]
    type = row[0]
    const reply = head.ifPresent && stored === undefined ? absentResult : row[1](key, request, head)
    if (head.kind.role === 'changes') applySettings(key, head)
    else if (reply.length - resultHeadBytesMax > program.replyBytesMax)
      throw tooLarge(reply.length, program.replyBytesMax)
    else key.read()
    const { isWritten, entry, hits, misses, fullness } = key
    return { isWritten, entry, reply, hits, misses, fullness }
  } catch (error) {
    return { isWritten: false, entry: stored, reply: failedResult(coded(error, type, stored)), hits: 0, misses: 0 }
  }
}

/** Renews the TTL and adds the tags of a key that still exists. A new key has its TTL from the program's settings. */
function applySettings(key: KeyState, { renewTtl, tags, countsCopies }: OperationHead): void {
  const { entry } = key
  if (entry === undefined) return
  if (renewTtl) key.expire(key.settings.defaultTtlMs)
  const merged = tags === undefined ? entry.tags : mergedTags(entry.tags, tags)
  if (merged === entry.tags && (key.isWritten || !countsCopies)) return
  key.retag(merged)
}

/** Returns the union of two lists of tags, which is `own` itself if that has them all. Throws if it is too long. */
function mergedTags(own: Uint8Array | undefined, added: Uint8Array): Uint8Array | undefined {
  if (own === undefined) return new Uint8Array(added)
  if (Buffer.compare(own, added) === 0) return own
  const known = unpackTags(own)
  const missing = unpackTags(added).filter((tag) => !known.includes(tag))
  return missing.length === 0 ? own : packTags([...known, ...missing])
}

/** Converts the errors that stored collections throw for the Redis port. Rethrows a bug. */
function coded(error: unknown, type: CollectionType | undefined, stored: OperationEntry | undefined): RingholdError {
  if (error instanceof RingholdError) return error
  if (!(error instanceof CommandError)) throw error
  if (type === undefined) return truncated()
  if (error.refusal === oversizedWrite) {
    const detail = `the ${type.noun} would have more than ${hashFieldsMax} ${type.elements}, which is the limit`
    return new RingholdError('RINGHOLD_VALUE_TOO_LARGE', { detail, advice: 'Remove some, or use several keys.' })
  }
  if (error !== wrongType) return corruptCollection(type)
  const found = collectionTypeOf(stored?.contentType)?.noun ?? `value of the type ${stored?.contentType}`
  return new RingholdError(type.error, { detail: `the key holds a ${found}, not a ${type.noun}` })
}

function truncated(): RingholdError {
  return new RingholdError('RINGHOLD_BAD_REQUEST', { detail: 'the program of an operation is truncated' })
}
