/** The commands on sorted sets. A sorted set is one entry (stored-members.ts). */
import { collectionTypes } from '@ringhold/sdk/internal/protocol'
import type { Arguments, Command } from '../command.ts'
import type { KeyState } from '../key-state.ts'
import { formatDouble } from '../wire/double.ts'
import { syntaxError, wrongArity } from '../wire/errors.ts'
import { Double, nullArray, Pairs, type Reply } from '../wire/reply.ts'
import { counting, popCountOf, reading, scanOf, variadic, writing } from './collections.ts'
import { addScores, checkAdditions } from './sorted-add.ts'
import { type RangeKind, rangeQueryOf, sortedRangeOf } from './sorted-ranges.ts'
import { ranksOf, StoredMembers } from './stored-members.ts'

const type = collectionTypes.zset
/** The estimated CPU cost of listing one member with its score, and of reading one option, in nanoseconds. */
const pairWork = 2_000
const optionWork = 100
const rangeNames = { rank: 'ranks', score: 'scores', lex: 'names' } as const

const scan = scanOf(
  read,
  (set, matches, key, isNamesOnly) => {
    const ranks = ranksOf(0, set.size).filter((rank) => matches(set.memberOf(rank)))
    // The scores of a scan are strings in both protocols.
    if (!isNamesOnly) return withScores(key, set, ranks, formatDouble)
    key.work += pairWork * ranks.length
    return ranks.map((rank) => set.memberOf(rank))
  },
  'noscores',
)

export const sortedSetCommands: readonly Command[] = [
  {
    name: 'zadd',
    arity: -4,
    isVariadic: true,
    check: checkAdditions,
    ...writing,
    summary: 'Adds members to a sorted set, or changes their scores.',
    apply: addScores,
  },
  { name: 'zincrby', ...counting, summary: 'Adds a number to the score of a member.', apply: addScores },
  {
    name: 'zrem',
    ...writing,
    ...variadic(type, -3, remove),
    summary: 'Removes members from a sorted set, and deletes the key with the last one.',
  },
  {
    name: 'zscore',
    arity: 3,
    ...reading,
    summary: 'Returns the score of a member.',
    apply: (key, call) => scores(key, call)[0] as Reply,
  },
  { name: 'zmscore', ...reading, ...variadic(type, -3, scores), summary: 'Returns the scores of several members.' },
  {
    name: 'zcard',
    arity: 2,
    isPeek: true,
    ...reading,
    summary: 'Counts the members of a sorted set.',
    apply: (key) => read(key).size,
  },
  countCommand('zcount', 'score'),
  countCommand('zlexcount', 'lex'),
  rankCommand('zrank', false),
  rankCommand('zrevrank', true),
  rangeCommand('zrange'),
  rangeCommand('zrevrange', { kind: 'rank', isReversed: true }),
  rangeCommand('zrangebyscore', { kind: 'score', isReversed: false }),
  rangeCommand('zrevrangebyscore', { kind: 'score', isReversed: true }),
  rangeCommand('zrangebylex', { kind: 'lex', isReversed: false }),
  rangeCommand('zrevrangebylex', { kind: 'lex', isReversed: true }),
  removeRangeCommand('zremrangebyrank', 'rank'),
  removeRangeCommand('zremrangebyscore', 'score'),
  removeRangeCommand('zremrangebylex', 'lex'),
  popCommand('zpopmin', false),
  popCommand('zpopmax', true),
  {
    name: 'zscan',
    ...reading,
    ...variadic(type, -3, scan),
    summary: 'Lists the members of a sorted set that match a pattern, with their scores.',
  },
]

function read(key: KeyState): StoredMembers {
  key.read()
  return new StoredMembers(key, type)
}

/** Returns the members with the given ranks, each followed by its score. */
function withScores(
  key: KeyState,
  set: StoredMembers,
  ranks: readonly number[],
  replyOf: (score: number) => Reply = (score) => new Double(score),
): Reply[] {
  const elements: Reply[] = []
  for (const rank of ranks) elements.push(set.memberOf(rank), replyOf(set.scoreOf(rank)))
  key.work += pairWork * ranks.length
  return elements
}

function remove(key: KeyState, { request }: Arguments): number {
  const set = new StoredMembers(key, type)
  const { presentCount, present, offsets } = set.find(request, 1)
  const ranks: number[] = []
  for (let nth = 0; nth < presentCount; nth++) ranks.push(set.rankAt(offsets[present[nth] as number] as number))
  return set.remove(ranks)
}

function scores(key: KeyState, { request }: Arguments): Reply[] {
  const set = read(key)
  const { named, offsets } = set.find(request, 1)
  return Array.from(named, (member) =>
    offsets[member] === -1 ? null : new Double(set.scoreAt(offsets[member] as number)),
  )
}

function countCommand(name: string, kind: RangeKind): Command {
  const apply: Command['apply'] = (key, call) => {
    const [from, to] = sortedRangeOf(call, kind)(read(key))
    return to - from
  }
  return { name, arity: 4, ...reading, summary: `Counts the members in a range of ${rangeNames[kind]}.`, apply }
}

function rankCommand(name: string, isReversed: boolean): Command {
  const apply: Command['apply'] = (key, { request }) => {
    if (request.count > 4) throw wrongArity(name)
    if (request.count === 4 && !request.is(3, 'withscore')) throw syntaxError()
    const set = read(key)
    const offset = set.find(request, 2).offsets[0] as number
    if (offset < 0) return request.count === 4 ? nullArray : null
    const rank = isReversed ? set.size - 1 - set.rankAt(offset) : set.rankAt(offset)
    return request.count === 4 ? [rank, new Double(set.scoreAt(offset))] : rank
  }
  const summary = `Returns the position of a member, counted from the ${isReversed ? 'highest' : 'lowest'} score.`
  return { name, ...reading, ...variadic(type, -3, apply), summary }
}

function rangeCommand(name: string, fixed?: Parameters<typeof rangeQueryOf>[1]): Command {
  const apply: Command['apply'] = (key, call) => {
    key.work += optionWork * call.request.count
    const { hasScores, ranksIn } = rangeQueryOf(call, fixed)
    const set = read(key)
    return hasScores ? new Pairs(withScores(key, set, ranksIn(set))) : set.list(ranksIn(set))
  }
  const range = fixed === undefined ? 'ranks, scores or names' : rangeNames[fixed.kind]
  const summary = `Lists the members in a range of ${range}${fixed?.isReversed ? ', in descending order' : ''}.`
  return { name, ...reading, ...variadic(type, -4, apply), summary }
}

function removeRangeCommand(name: string, kind: RangeKind): Command {
  const apply: Command['apply'] = (key, call) => {
    const range = sortedRangeOf(call, kind)
    const set = new StoredMembers(key, type)
    return set.remove(ranksOf(...range(set)))
  }
  return { name, arity: 4, ...writing, summary: `Removes the members in a range of ${rangeNames[kind]}.`, apply }
}

function popCommand(name: string, isReversed: boolean): Command {
  const apply: Command['apply'] = (key, { request }) => {
    const wanted = popCountOf(request)
    const set = new StoredMembers(key, type)
    const count = Math.min(set.size, wanted ?? 1)
    const ranks = isReversed ? ranksOf(set.size - count, set.size).reverse() : ranksOf(0, count)
    const popped = withScores(key, set, ranks)
    set.remove(ranks)
    return wanted === undefined ? popped : new Pairs(popped)
  }
  const summary = `Removes and returns the members with the ${isReversed ? 'highest' : 'lowest'} scores.`
  return { name, ...writing, ...variadic(type, -2, apply), summary }
}
