/** Tests that a command with many members does little work before it is refused, and that the size check is exact. */
import { collectionTypes } from '@ringhold/sdk/internal/protocol'
import * as fc from 'fast-check'
import { Group } from '#node/operations/groups/group.js'
import { applyInGroup } from '#node/operations/groups/group-commands.js'
import { KeyState } from '#node/operations/key-state.js'
import { dataCommandOf } from '#node/operations/table.js'
import { inStoredOrder } from '#node/operations/types/member-order.js'
import { namedWork } from '#node/operations/types/stored-collection.js'
import type { Reply } from '#node/operations/wire/reply.js'
import { latin1Of, Request } from '#node/operations/wire/request.js'
import type { Slices } from '#node/operations/wire/slices.js'
import { test } from '#tap'
import { contextAt } from '../context.ts'

const urls = (count: number, first = 0): string[] =>
  Array.from({ length: count }, (_, at) => 'p'.repeat(80) + String(((first + at) * 2_654_435_761) >>> 0).padStart(10))
const pairs = (members: string[]): string[] => members.flatMap((member) => ['0', member])

function stateOf(valueBytesMax: number, group?: Group): KeyState {
  const settings = { replyBytesMax: 0, valueBytesMax, defaultTtlMs: undefined, protocol: 2, cache: 'c' } as const
  return new KeyState(group, settings, contextAt(0))
}

function requestOf(words: readonly string[]): Request {
  let at = 0
  const offsets = words.flatMap(({ length }) => {
    at += length
    return [at - length, at]
  })
  return new Request(Buffer.from(words.join(''), 'latin1'), 0, offsets)
}

/** Runs a command, and leaves its CPU cost in `state.work`. */
function run(state: KeyState, ...words: string[]): Reply {
  const request = requestOf(words)
  const command = dataCommandOf(request)
  state.work = 0
  if (state.entry instanceof Group) return applyInGroup(state, command, request)
  return command.apply?.(state, { command, request }) as Reply
}

test('a large SADD is refused after one pass over its members and the set', async (t) => {
  const [stored, named] = [urls(1_000), urls(9_000, 500)]
  const set = stateOf(100_000)
  run(set, 'SADD', 'k', ...stored)
  t.strictSame(
    run(set, 'SMISMEMBER', 'k', ...named),
    named.map((_, at) => Number(at < 500)),
  )
  t.throws(() => run(set, 'SADD', 'k', ...named), /the value is 893000 bytes/)
  t.ok(set.work < 1_000 * named.length, `${set.work} units`)
})

test('a ZADD is refused before it orders its members, also if only its group is full', async (t) => {
  const members = pairs(urls(500))
  const unchanging = stateOf(100_000)
  t.equal(run(unchanging, 'ZADD', 'k', 'XX', ...members), 0)
  const [small, grouped] = [stateOf(1_000), stateOf(100_000, Group.open(undefined, 0))]
  run(grouped, 'SET', 'other', 'x'.repeat(90_000))
  t.throws(() => run(small, 'ZADD', 'k', ...members), /the value is 51000 bytes/)
  t.throws(() => run(grouped, 'ZADD', 'k', ...members), /would have 141042 bytes together/)
  // Opening a member of a group costs less than 1,000 units.
  const checkWork = unchanging.work + 500 * namedWork + 1_000
  for (const { work } of [small, grouped]) t.ok(work < checkWork, `${work} against ${checkWork}`)
})

test('repeated and existing members do not count against the size limit', async (t) => {
  const members = urls(10)
  const repeated = Array.from({ length: 50 }, () => members).flat()
  for (const [name, { tailBytes }, argumentsOf] of [
    ['SADD', collectionTypes.set, (names: string[]) => names],
    ['ZADD', collectionTypes.zset, pairs],
  ] as const) {
    const bytes = 10 * (94 + tailBytes)
    for (const state of [stateOf(bytes), stateOf(bytes + 19, Group.open(undefined, 0))]) {
      t.equal(run(state, name, 'k', ...argumentsOf(members.slice(0, 4))), 4)
      t.equal(run(state, name, 'k', ...argumentsOf(repeated)), 6)
      t.equal(run(state, name, 'k', ...argumentsOf(repeated)), 0)
      t.throws(() => run(state, name, 'k', ...argumentsOf([''])), { code: 'RINGHOLD_VALUE_TOO_LARGE' })
    }
  }
})

test('sorting reads a shared prefix about once per member', async (t) => {
  const request = requestOf(urls(1_000).map((url, at) => `${at % 3}${url}`))
  let reads = 0
  const counted = new Proxy(request.bytes, {
    get: (bytes, at) => {
      reads++
      return bytes[Number(at)]
    },
  })
  const members = Array.from({ length: 1_000 }, (_, at) => ({ from: request.from(at), to: request.to(at), score: 0 }))
  inStoredOrder(counted, members)
  t.ok(reads < 3 * request.bytes.length, `${reads} reads of ${request.bytes.length} bytes`)
})

test('commands with many members agree with a sorted list', async () => {
  const name = fc.array(fc.constantFrom('\0', 'a', '\xff'), { maxLength: 4 }).map((letters) => letters.join(''))
  const scored = fc.array(fc.tuple(name, fc.constantFrom(-1, 0, 1)), { minLength: 1, maxLength: 40, size: 'max' })
  const listed = (reply: Reply) => (reply as Slices).toArray().map((member) => latin1Of(member as Uint8Array))
  const agrees = (one: unknown, other: unknown): boolean => JSON.stringify(one) === JSON.stringify(other)
  const property = fc.property(fc.array(scored, { maxLength: 4 }), (commands) => {
    const [set, ranked, scores] = [stateOf(10_000), stateOf(10_000), new Map<string, number>()]
    return commands.every((members) => {
      const names = members.map(([each]) => each)
      const known = names.map((each) => Number(scores.has(each)))
      for (const [each, score] of members) scores.set(each, score)
      const found = run(set, 'SMISMEMBER', 'k', ...names)
      run(set, 'SADD', 'k', ...names)
      run(ranked, 'ZADD', 'k', ...members.flatMap(([each, score]) => [`${score}`, each]))
      const byName = [...scores.keys()].sort()
      const byScore = [...byName].sort((one, other) => (scores.get(one) as number) - (scores.get(other) as number))
      const stored = [listed(run(set, 'SMEMBERS', 'k')), listed(run(ranked, 'ZRANGE', 'k', '0', '-1'))]
      return agrees([found, ...stored], [known, byName, byScore])
    })
  })
  await fc.assert(property)
})
