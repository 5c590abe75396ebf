/**
 * Runs a typed operation at its key's coordinator. Its TTL and tags apply in the same step, and an operation that fails
 * returns its error as the result and changes nothing.
 */
import {
  OperationHead,
  type OperationType,
  packTags,
  RingholdError,
  resultHeadBytesMax,
  unpackTags,
} from '@ringhold/sdk/internal/protocol'
import { tooLarge } from '../../replication/commands/derive.ts'
import type { OperationResult } from '../../replication/commands/operation.ts'
import type { KeyState } from '../key-state.ts'
import { CommandError } from '../wire/errors.ts'
import type { Program } from '../wire/program.ts'
import type { Request } from '../wire/request.ts'
import { storedFingerprintOf } from './element-condition.ts'
import { getField, getFields, incrementField, removeFields, setFields } from './hashes.ts'
import { addMembers, countMembers, getMembers, hasMember, removeMembers } from './member-sets.ts'
import { absentResult, failedResult } from './results.ts'
import { countRange, getRange, getScore, incrementScore, removeScores, setScores } from './sorted-sets.ts'
import { consume } from './token-bucket.ts'

/** Runs an operation on a collection, and returns its result. Its names and values start with argument 2. */
type Apply = (key: KeyState, request: Request, head: OperationHead) => Uint8Array
type CollectionOperation = Exclude<OperationType, 'limiter.consume'>

const table: Readonly<Record<CollectionOperation, Apply>> = {
  'hash.get': getField,
  'hash.getAll': getFields,
  'hash.set': setFields,
  'hash.increment': incrementField,
  'hash.remove': removeFields,
  'memberSet.has': hasMember,
  'memberSet.getAll': getMembers,
  'memberSet.count': countMembers,
  'memberSet.add': addMembers,
  'memberSet.remove': removeMembers,
  'sortedSet.get': getScore,
  'sortedSet.range': getRange,
  'sortedSet.count': countRange,
  'sortedSet.set': setScores,
  'sortedSet.increment': incrementScore,
  'sortedSet.remove': removeScores,
}

export function runTyped(program: Program, key: KeyState, now: number): OperationResult {
  const stored = key.entry
  try {
    const request = program.next()
    if (request === undefined || request.count < 2) throw truncated()
    const head = new OperationHead(request.bytes, request.from(1), request.to(1))
    if (head.type === 'limiter.consume') return consume(head, stored, now)
    if (head.renewTtl && program.defaultTtlMs === undefined)
      throw new RingholdError('RINGHOLD_BAD_TTL', {
        detail: '`renewTtl` needs a `ttlMs`, and the cache has no default',
      })
    if (head.ifElement !== undefined && head.ifElement !== storedFingerprintOf(key, request, head))
      return { isWritten: false, entry: stored, reply: absentResult, hits: 0, misses: 0 }
    const reply = head.ifPresent && stored === undefined ? absentResult : table[head.type](key, request, head)
    if (head.kind.role === 'changes') applySettings(key, head)
    else if (reply.length - resultHeadBytesMax > program.replyBytesMax)
      throw tooLarge(reply.length, program.replyBytesMax)
    else key.read()
    const { isWritten, entry, hits, misses, fullness } = key
    return { isWritten, entry, reply, hits, misses, fullness }
  } catch (thrown) {
    // `Program` reports a malformed request as a reply for the Redis port.
    const error = thrown instanceof CommandError ? truncated() : thrown
    if (!(error instanceof RingholdError)) throw error
    return { isWritten: false, entry: stored, reply: failedResult(error), hits: 0, misses: 0 }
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

function truncated(): RingholdError {
  return new RingholdError('RINGHOLD_BAD_REQUEST', { detail: 'the program of an operation is truncated' })
}
