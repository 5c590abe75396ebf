/** The typed operations on a sorted set. */
import { collectionTypes, float64At, type OperationHead, RingholdError } from '@ringhold/sdk/internal/protocol'
import type { KeyState } from '../key-state.ts'
import { inStoredOrder, type NamedMember } from '../types/member-order.ts'
import { StoredMembers } from '../types/stored-members.ts'
import type { Request } from '../wire/request.ts'
import { removeNamed } from './member-sets.ts'
import { absentResult, bytesResult, numbersResult } from './results.ts'

const type = collectionTypes.zset

export function getScore(key: KeyState, request: Request, { descending }: OperationHead): Uint8Array {
  const set = new StoredMembers(key, type)
  const offset = set.find(request, 1).offsets[0] as number
  if (offset < 0) return absentResult
  const rank = set.rankAt(offset)
  return numbersResult(set.scoreAt(offset), descending ? set.size - 1 - rank : rank)
}

export function getRange(key: KeyState, _: Request, head: OperationHead): Uint8Array {
  const { descending, offset, limit } = head
  const set = new StoredMembers(key, type)
  const [from, to] = ranksBetween(set, head)
  const count = Math.min(to - from - offset, limit)
  if (count <= 0) return absentResult
  const lowest = descending ? to - offset - count : from + offset
  const firstRank = descending ? set.size - to + offset : lowest
  return bytesResult(set.elements(lowest, lowest + count), numbersResult(firstRank))
}

export function countRange(key: KeyState, _: Request, head: OperationHead): Uint8Array {
  const [from, to] = ranksBetween(new StoredMembers(key, type), head)
  return numbersResult(to - from)
}

/** Returns the first rank in a range of scores, and the rank after the last. */
function ranksBetween(set: StoredMembers, { min, max }: OperationHead): [from: number, to: number] {
  const from = set.search((rank) => set.scoreOf(rank) < min)
  const to = set.search((rank) => set.scoreOf(rank) <= max)
  return [from, Math.max(from, to)]
}

export function setScores(key: KeyState, request: Request, head: OperationHead): Uint8Array {
  const set = new StoredMembers(key, type)
  const { count, presentCount, named, indexes, offsets } = set.find(request, 2)
  const before = Array.from({ length: count }, (_, member) => scoreAt(set, offsets[member] as number))
  // A request may name a member several times, and each score then sees the result of the earlier ones.
  const after = [...before]
  for (let nth = 0; nth < named.length; nth++) {
    const member = named[nth] as number
    const score = float64At(request.bytes, request.from(3 + 2 * nth))
    const current = after[member]
    if (current === undefined || head.only === undefined || score > current === (head.only === 'higher'))
      after[member] = score
  }
  const change = new ScoreChange(set, request)
  for (let member = 0; member < count; member++)
    if (after[member] !== before[member])
      change.put(indexes[member] as number, offsets[member] as number, after[member] as number)
  return numbersResult(change.apply(head, 'overwrite'), count - presentCount)
}

export function incrementScore(key: KeyState, request: Request, head: OperationHead): Uint8Array {
  const set = new StoredMembers(key, type)
  const offset = set.find(request, 1).offsets[0] as number
  const before = scoreAt(set, offset)
  const score = (before ?? 0) + head.by
  if (Number.isNaN(score))
    throw new RingholdError('RINGHOLD_OUT_OF_RANGE', {
      detail: `adding ${head.by} to the score ${before} gives NaN`,
      advice: 'Set the score instead.',
    })
  const change = new ScoreChange(set, request)
  if (score !== before) change.put(2, offset, score)
  return numbersResult(change.apply(head, 'update'), score)
}

export function removeScores(key: KeyState, request: Request): Uint8Array {
  return removeNamed(new StoredMembers(key, type), request)
}

function scoreAt(set: StoredMembers, offset: number): number | undefined {
  return offset < 0 ? undefined : set.scoreAt(offset)
}

/**
 * New scores together with the trimming that follows them. The value is rewritten once, and only the trimmed result
 * must be within the limits, so a full sorted set still accepts a write that trims it.
 */
class ScoreChange {
  readonly #set: StoredMembers
  readonly #request: Request
  readonly #additions: NamedMember[] = []
  readonly #removed = new Set<number>()

  constructor(set: StoredMembers, request: Request) {
    this.#set = set
    this.#request = request
  }

  /** Gives the member in an argument a new score. `offset` is its place in the stored value, or -1 for a new member. */
  put(index: number, offset: number, score: number): void {
    this.#additions.push({ from: this.#request.from(index), to: this.#request.to(index), score })
    if (offset >= 0) this.#removed.add(this.#set.rankAt(offset))
  }

  /** Trims and stores the sorted set, and returns its new size. */
  apply({ keepHighest, removeBelow }: OperationHead, effect: 'update' | 'overwrite'): number {
    const set = this.#set
    const removed = this.#removed
    let additions = this.#additions.filter(({ score }) => score >= removeBelow)
    for (let rank = 0; rank < set.size && set.scoreOf(rank) < removeBelow; rank++) removed.add(rank)
    const excess = set.size - removed.size + additions.length - keepHighest
    if (excess > 0) additions = this.#withoutLowest(additions, excess)
    if (additions.length === 0) set.remove([...removed])
    else set.add(this.#request, additions, [...removed], effect)
    return set.size - removed.size + additions.length
  }

  /** Removes the lowest `count` of the stored members and the additions. Returns the additions that are left. */
  #withoutLowest(additions: NamedMember[], count: number): NamedMember[] {
    const set = this.#set
    const { bytes } = this.#request
    const sorted = inStoredOrder(bytes, additions)
    const precedes = (rank: number, { from, to, score }: NamedMember): boolean =>
      set.scoreOf(rank) === score ? set.compare(rank, bytes, from, to) < 0 : set.scoreOf(rank) < score
    let [rank, dropped] = [0, 0]
    for (let left = count; left > 0; left--) {
      while (this.#removed.has(rank)) rank++
      const next = sorted[dropped]
      if (next === undefined || (rank < set.size && precedes(rank, next))) this.#removed.add(rank)
      else dropped++
    }
    return sorted.slice(dropped)
  }
}
