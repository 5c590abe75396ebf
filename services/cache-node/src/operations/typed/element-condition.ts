/** Checks the condition of a typed write on its one element. */
import { collectionTypes, elementFingerprintOf, type OperationHead } from '@ringhold/sdk/internal/protocol'
import type { KeyState } from '../key-state.ts'
import { StoredHash } from '../types/stored-hash.ts'
import { StoredMembers } from '../types/stored-members.ts'
import type { Request } from '../wire/request.ts'

/** A step between names that skips the element's value or score, if it has one. */
const step = 2

/** Returns the fingerprint of the stored element that a request names. */
export function storedFingerprintOf(key: KeyState, request: Request, { type }: OperationHead): number {
  if (type.startsWith('hash.')) {
    const hash = new StoredHash(key)
    return elementFingerprintOf(hash.get(hash.find(request, step)) ?? undefined)
  }
  const isSorted = type.startsWith('sortedSet.')
  const set = new StoredMembers(key, isSorted ? collectionTypes.zset : collectionTypes.set)
  const offset = set.find(request, step).offsets[0] ?? -1
  return elementFingerprintOf(offset < 0 ? undefined : isSorted ? set.scoreAt(offset) : 0)
}
