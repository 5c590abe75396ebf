/** The commands on one set. A set is one entry (stored-members.ts). */
import { collectionTypes, hashFieldsMax } from '@ringhold/sdk/internal/protocol'
import type { Arguments, Command } from '../command.ts'
import type { KeyState } from '../key-state.ts'
import { syntaxError, tooManyElements } from '../wire/errors.ts'
import type { Reply } from '../wire/reply.ts'
import { limited, popCountOf, reading, scanOf, variadic, writing } from './collections.ts'
import { amountOf } from './counters.ts'
import type { NamedMember } from './member-order.ts'
import { NameSet } from './name-set.ts'
import { ranksOf, StoredMembers } from './stored-members.ts'

const type = collectionTypes.set

const scan = scanOf(read, (set, matches) =>
  set.list(ranksOf(0, set.size).filter((rank) => matches(set.memberOf(rank)))),
)

export const setCommands: readonly Command[] = [
  { name: 'sadd', ...writing, ...variadic(type, -3, add), summary: 'Adds members to a set, and counts the new ones.' },
  {
    name: 'srem',
    ...writing,
    ...variadic(type, -3, remove),
    summary: 'Removes members from a set, and deletes the key with the last one.',
  },
  { name: 'spop', ...writing, ...variadic(type, -2, pop), summary: 'Removes and returns random members of a set.' },
  { name: 'srandmember', ...reading, ...variadic(type, -2, sample), summary: 'Returns random members of a set.' },
  {
    name: 'smembers',
    arity: 2,
    ...reading,
    summary: 'Lists the members of a set.',
    apply: (key) => {
      const set = read(key)
      return set.list(ranksOf(0, set.size), 'set')
    },
  },
  {
    name: 'sismember',
    arity: 3,
    ...reading,
    summary: 'Returns whether a set has a member.',
    apply: (key, call) => has(key, call)[0] as number,
  },
  { name: 'smismember', ...reading, ...variadic(type, -3, has), summary: 'Returns whether a set has each member.' },
  {
    name: 'scard',
    arity: 2,
    isPeek: true,
    ...reading,
    summary: 'Counts the members of a set.',
    apply: (key) => read(key).size,
  },
  {
    name: 'sscan',
    ...reading,
    ...variadic(type, -3, scan),
    summary: 'Lists the members of a set that match a pattern.',
  },
]

function read(key: KeyState): StoredMembers {
  key.read()
  return new StoredMembers(key, type)
}

function add(key: KeyState, { request }: Arguments): number {
  const set = new StoredMembers(key, type)
  const ranks = set.namedRanks(request)
  const names = new NameSet(request.bytes, ranks.length, key.keyHash)
  const added: NamedMember[] = []
  for (let index = 2; index < request.count; index++) {
    const from = request.from(index)
    const to = request.to(index)
    if (ranks[index - 2] === -1 && names.add(from, to) === added.length) added.push({ from, to, score: 0 })
  }
  set.add(request, added, [], 'overwrite')
  return added.length
}

function remove(key: KeyState, { request }: Arguments): number {
  const set = new StoredMembers(key, type)
  return set.remove([...new Set(set.namedRanks(request))].filter((rank) => rank >= 0))
}

function has(key: KeyState, { request }: Arguments): number[] {
  const set = read(key)
  return set.namedRanks(request).map((rank) => (rank < 0 ? 0 : 1))
}

function pop(key: KeyState, { request }: Arguments): Reply {
  const count = popCountOf(request)
  const set = new StoredMembers(key, type)
  const ranks = distinctRanks(key, set.size, count ?? 1)
  set.remove(ranks)
  return count === undefined ? firstOf(set, ranks) : set.list(ranks, 'set')
}

/** Runs `SRANDMEMBER`. A negative count asks for that many members, which may repeat. */
function sample(key: KeyState, call: Arguments): Reply {
  if (call.request.count > 3) throw syntaxError()
  const count = call.request.count === 2 ? undefined : Number(amountOf(call))
  const set = read(key)
  if (count === undefined) return firstOf(set, distinctRanks(key, set.size, 1))
  if (count >= 0 || set.size === 0) return set.list(distinctRanks(key, set.size, count))
  if (-count > hashFieldsMax) throw tooManyElements(type, `the reply would have ${-count}`, false)
  return limited(set.list(Array.from({ length: -count }, () => randomBelow(key, set.size))), 'ask for fewer members')
}

function firstOf(set: StoredMembers, [rank]: readonly number[]): Uint8Array | null {
  return rank === undefined ? null : set.memberOf(rank)
}

/** Draws up to `count` distinct ranks below `size`, with Floyd's sampling algorithm. */
function distinctRanks(key: KeyState, size: number, count: number): number[] {
  const ranks = new Set<number>()
  for (let last = Math.max(0, size - count); last < size; last++) {
    const rank = randomBelow(key, last + 1)
    ranks.add(ranks.has(rank) ? last : rank)
  }
  return [...ranks]
}

function randomBelow({ random }: KeyState, limit: number): number {
  return Math.floor(random() * limit)
}
