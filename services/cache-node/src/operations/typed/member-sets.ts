/** The typed operations on a set. */
import { collectionTypes } from '@ringhold/sdk/internal/protocol'
import type { KeyState } from '../key-state.ts'
import type { NamedMember } from '../types/member-order.ts'
import { StoredMembers } from '../types/stored-members.ts'
import type { Request } from '../wire/request.ts'
import { absentResult, bytesResult, numbersResult, presentResult } from './results.ts'

const type = collectionTypes.set

export function hasMember(key: KeyState, request: Request): Uint8Array {
  return new StoredMembers(key, type).namedRanks(request)[0] === -1 ? absentResult : presentResult
}

export function getMembers(key: KeyState): Uint8Array {
  const { size, bytes } = new StoredMembers(key, type)
  return size === 0 ? absentResult : bytesResult(bytes)
}

export function countMembers(key: KeyState): Uint8Array {
  return numbersResult(new StoredMembers(key, type).size)
}

export function addMembers(key: KeyState, request: Request): Uint8Array {
  const set = new StoredMembers(key, type)
  const { count, indexes, offsets } = set.find(request, 1)
  const added: NamedMember[] = []
  for (let member = 0; member < count; member++) {
    const index = indexes[member] as number
    if (offsets[member] === -1) added.push({ from: request.from(index), to: request.to(index), score: 0 })
  }
  set.add(request, added, [], 'overwrite')
  return numbersResult(set.size + added.length, added.length)
}

export function removeMembers(key: KeyState, request: Request): Uint8Array {
  return removeNamed(new StoredMembers(key, type), request)
}

/** Removes the members that a request names from a set or a sorted set. */
export function removeNamed(set: StoredMembers, request: Request): Uint8Array {
  const { presentCount, present, offsets } = set.find(request, 1)
  const ranks = Array.from({ length: presentCount }, (_, nth) => set.rankAt(offsets[present[nth] as number] as number))
  return numbersResult(set.size - presentCount, set.remove(ranks))
}
