/** Parses the ranges of sorted sets, by rank, by score or by member, and finds the ranks that they cover. */

import type { Arguments } from '../command.ts'
import { parseDouble } from '../wire/double.ts'
import { CommandError, syntaxError } from '../wire/errors.ts'
import type { Request } from '../wire/request.ts'
import { amountOf } from './counters.ts'
import { longDoubleChars } from './long-double.ts'
import { ranksOf, type StoredMembers } from './stored-members.ts'

export type RangeKind = 'rank' | 'score' | 'lex'

/** Returns the first rank of a range, and the rank after its last. */
export type Range = (set: StoredMembers) => readonly [from: number, to: number]

/** Returns the number of members that come before one end of a range. */
type Bound = (set: StoredMembers) => number

/** The arguments of `ZRANGE`, or of one of its older forms. */
export interface RangeQuery {
  readonly hasScores: boolean
  /** Returns the selected ranks, in the order of the reply. */
  readonly ranksIn: (set: StoredMembers) => number[]
}

/** Parses the range in arguments 2 and 3, or throws Redis' error. A reversed range starts with its highest member. */
export function sortedRangeOf(call: Arguments, kind: RangeKind, isReversed = false): Range {
  if (kind === 'rank') return rankRangeOf(Number(amountOf(call, 2)), Number(amountOf(call, 3)), isReversed)
  const boundOf = kind === 'score' ? scoreBoundOf : memberBoundOf
  const lower = boundOf(call.request, isReversed ? 3 : 2, false)
  const upper = boundOf(call.request, isReversed ? 2 : 3, true)
  return (set) => {
    const from = lower(set)
    return [from, Math.max(from, upper(set))]
  }
}

/** Parses a range and its options. An older form of `ZRANGE` has a fixed kind and direction. */
export function rangeQueryOf(call: Arguments, fixed?: { kind: RangeKind; isReversed: boolean }): RangeQuery {
  const { request } = call
  let { kind, isReversed }: { kind?: RangeKind; isReversed?: boolean } = fixed ?? {}
  let [hasScores, offset, limit] = [false, 0, -1]
  for (let index = 4; index < request.count; index++) {
    if (request.is(index, 'withscores')) hasScores = true
    else if (request.is(index, 'limit') && index + 2 < request.count) {
      offset = Number(amountOf(call, ++index))
      limit = Number(amountOf(call, ++index))
    } else if (isReversed === undefined && request.is(index, 'rev')) isReversed = true
    else if (kind === undefined && request.is(index, 'byscore')) kind = 'score'
    else if (kind === undefined && request.is(index, 'bylex')) kind = 'lex'
    else throw syntaxError()
  }
  kind ??= 'rank'
  if (kind === 'rank' && limit !== -1)
    throw new CommandError('ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX')
  if (kind === 'lex' && hasScores)
    throw new CommandError('ERR syntax error, WITHSCORES not supported in combination with BYLEX')
  const range = sortedRangeOf(call, kind, isReversed)
  const skipped = kind === 'rank' ? 0 : offset < 0 ? Number.POSITIVE_INFINITY : offset
  const ranksIn = (set: StoredMembers): number[] => {
    const [from, to] = range(set)
    const count = Math.min(to - from - skipped, limit < 0 ? set.size : limit)
    if (count <= 0) return []
    return isReversed
      ? ranksOf(to - skipped - count, to - skipped).reverse()
      : ranksOf(from + skipped, from + skipped + count)
  }
  return { hasScores, ranksIn }
}

/** A negative position counts from the end, and `stop` is inclusive. */
function rankRangeOf(start: number, stop: number, isReversed: boolean): Range {
  return ({ size }) => {
    const from = Math.max(0, start < 0 ? size + start : start)
    const to = Math.min(size, 1 + (stop < 0 ? size + stop : stop))
    if (from >= to) return [0, 0]
    return isReversed ? [size - to, size - from] : [from, to]
  }
}

function scoreBoundOf(request: Request, index: number, isUpper: boolean): Bound {
  const text = request.text(index, longDoubleChars)
  const isExclusive = text.startsWith('(')
  // Unlike a score, a bound may have leading white space, and counts as 0 if it is empty.
  const number = isExclusive ? text.slice(1) : text
  const score = number === '' ? 0 : parseDouble(number.replace(/^[ \t-\r]+/, ''))
  if (Number.isNaN(score) || text.length === longDoubleChars) throw new CommandError('ERR min or max is not a float')
  const isEqualBefore = isUpper !== isExclusive
  return (set) => set.search((rank) => (isEqualBefore ? set.scoreOf(rank) <= score : set.scoreOf(rank) < score))
}

/** As in Redis, a range of members is meaningful only if all members have the same score. */
function memberBoundOf(request: Request, index: number, isUpper: boolean): Bound {
  if (request.is(index, '-')) return () => 0
  if (request.is(index, '+')) return ({ size }) => size
  const prefix = request.text(index, 1)
  if (prefix !== '(' && prefix !== '[') throw new CommandError('ERR min or max not valid string range item')
  const isEqualBefore = isUpper !== (prefix === '(')
  return (set) =>
    set.search((rank) => {
      const order = set.compare(rank, request.bytes, request.from(index) + 1, request.to(index))
      return isEqualBefore ? order <= 0 : order < 0
    })
}
