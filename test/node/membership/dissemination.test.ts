import fc from 'fast-check'
import { test } from 'tap'
import { Heartbeats } from '#node/membership/heartbeats.js'
import { MemberList } from '#node/membership/member-list.js'
import { reactionTo } from '#node/membership/own-record.js'
import { PeerOrder, sample, shuffle } from '#node/membership/peer-order.js'
import type { Member } from '#sdk/membership/member.js'
import { mergeViews, type View } from '#sdk/membership/member.js'
import { holds } from '../../property.ts'
import { seededRandom } from '../../sim/random.ts'
import { anyMember, memberOf } from './members.ts'

function memberListOf(options: { membersMax?: number; rememberMs?: number } = {}): MemberList {
  return new MemberList({ self: memberOf('self'), membersMax: 100, rememberMs: 1_000, ...options })
}

test('a member list merges like mergeViews, and its digest does not depend on the order of records', async (t) => {
  const records = fc.array(
    fc
      .tuple(anyMember, fc.constantFrom('a', 'b', 'c'), fc.integer({ min: 1, max: 3 }))
      .map(([member, name, incarnation]) => ({ ...member, name, incarnation })),
    { maxLength: 15 },
  )
  const orders = records.chain((list) =>
    fc.tuple(fc.constant(list), fc.shuffledSubarray(list, { minLength: list.length })),
  )
  const property = fc.property(orders, ([list, shuffled]) => {
    const [one, other] = [memberListOf(), memberListOf()]
    for (const record of list) one.merge(record, { now: 0, adoptGone: true })
    for (const record of shuffled) other.merge(record, { now: 0, adoptGone: true })
    const expected = list.reduce<View>(
      (view, record) => mergeViews(view, new Map([[record.name, record]])),
      new Map([['self', one.self]]),
    )
    const sorted = (view: Iterable<[string, Member]>): string => JSON.stringify([...view].sort())
    return (
      one.digest === other.digest && sorted(one.view) === sorted(expected) && sorted(other.view) === sorted(expected)
    )
  })
  holds(t, 'in any order', property)
})

test('the digest changes with any field of a live member, and ignores dead members', async (t) => {
  const digestWith = (record: Member): number => {
    const memberList = memberListOf()
    memberList.merge(record, { now: 0, adoptGone: true })
    return memberList.digest
  }
  const record = memberOf('a')
  const others = [
    { incarnation: 2 },
    { status: 'suspect' as const },
    { instance: 'x' },
    { weight: 2 },
    { zone: 'z' },
    { name: 'b' },
  ]
  for (const change of others) t.not(digestWith({ ...record, ...change }), digestWith(record), JSON.stringify(change))
  t.equal(digestWith({ ...record, status: 'dead' }), memberListOf().digest)
})

test('dead and left members are kept for rememberMs, and unknown ones are added only by a push/pull', async (t) => {
  const memberList = memberListOf()
  const dead = memberOf('a', { status: 'dead' })
  t.equal(memberList.merge(dead, { now: 0 }).type, 'unwanted', 'an unknown dead member in regular gossip')
  t.equal(memberList.merge(dead, { now: 0, adoptGone: true, ageMs: 1_000 }).type, 'unwanted', 'too old')
  t.equal(memberList.merge(dead, { now: 0, adoptGone: true, ageMs: 400 }).type, 'newer')
  t.equal(memberList.goneMs('a', 100), 500)
  t.same(
    [...memberList.dead()].map(({ name }) => name),
    ['a'],
  )
  t.equal(memberList.merge(memberOf('a'), { now: 100 }).type, 'older', 'old gossip')
  t.same(memberList.forget(599), [])
  t.same(memberList.forget(600), ['a'])
  t.equal(memberList.get('a'), undefined)
  memberList.merge(memberOf('b'), { now: 0 })
  t.equal(
    memberList.merge(memberOf('b', { status: 'left' }), { now: 0 }).type,
    'newer',
    'a known member that left is updated',
  )
  t.same([...memberList.live], ['self'])
  t.equal(
    memberList.merge(memberOf('b', { incarnation: 2 }), { now: 0 }).type,
    'newer',
    'a higher incarnation revives the member',
  )
  t.equal(memberList.goneMs('b', 0), undefined)
})

test('a full member list evicts the oldest dead member for a new one, but never a live member', async (t) => {
  const memberList = memberListOf({ membersMax: 3 })
  memberList.merge(memberOf('a', { status: 'dead' }), { now: 0, adoptGone: true })
  memberList.merge(memberOf('b'), { now: 0 })
  t.equal(memberList.merge(memberOf('c'), { now: 0 }).type, 'newer')
  t.same(memberList.names, ['b', 'c', 'self'])
  t.equal(memberList.merge(memberOf('d'), { now: 0 }).type, 'unwanted')
  t.equal(
    memberList.merge(memberOf('c', { incarnation: 2 }), { now: 0 }).type,
    'newer',
    'known members are still updated',
  )
})

test('a heartbeat is accepted only if it is higher and belongs to the current incarnation of a known member', async (t) => {
  const heartbeats = new Heartbeats(500)
  t.notOk(heartbeats.merge(['a', 1, 5], 0), 'not known')
  heartbeats.begin('a', 1, 0)
  heartbeats.begin('b', 1, 0)
  t.ok(heartbeats.merge(['a', 1, 5], 100))
  t.notOk(heartbeats.merge(['a', 1, 5], 200), 'the same')
  t.notOk(heartbeats.merge(['a', 1, 4], 200), 'a lower one')
  t.notOk(heartbeats.merge(['a', 2, 9], 200), 'another incarnation')
  t.equal(heartbeats.progressedAt('a'), 100)
  t.ok(heartbeats.merge(['b', 1, 1], 300))
  t.same(
    [...heartbeats.newest()],
    [
      ['b', 1, 1],
      ['a', 1, 5],
    ],
    'the newest first',
  )
  t.ok(heartbeats.merge(['a', 1, 6], 400))
  t.same(
    [...heartbeats.newest()],
    [
      ['a', 1, 6],
      ['b', 1, 1],
    ],
  )
  heartbeats.begin('a', 2, 500)
  t.same([...heartbeats.newest()], [['b', 1, 1]], 'heartbeats of an earlier incarnation are discarded')
  for (let beat = 2; beat < 5_000; beat++) heartbeats.merge(['b', 1, beat], beat * 500)
  t.ok(Math.abs(heartbeats.refreshMs - 500) < 5, `measured: ${heartbeats.refreshMs} ms`)
  heartbeats.forget('b')
  t.same([...heartbeats.newest()], [])
})

test('every peer is selected once per pass, including new members', async (t) => {
  const random = seededRandom(7)
  const peers = Array.from({ length: 10 }, (_, index) => `node-${index}`)
  const order = new PeerOrder(random)
  const selections = new Map<string, number>()
  for (let round = 0; round < 50; round++) {
    for (const name of order.next(2, peers, () => true)) selections.set(name, (selections.get(name) ?? 0) + 1)
  }
  t.same(new Set(selections.values()), new Set([10]), '100 selections, 10 for each peer')
  order.next(2, peers, () => true)
  order.add('node-new')
  const rest = [...order.next(5, peers, () => true), ...order.next(4, peers, () => true)]
  t.ok(rest.includes('node-new'))
  t.same(
    order.next(3, ['a', 'b'], (name) => name !== 'a'),
    ['b'],
    'only accepted peers are returned',
  )
  t.same(
    order.next(3, [], () => true),
    [],
  )
})

test('shuffle and sample neither lose nor duplicate elements', async (t) => {
  const property = fc.property(fc.uniqueArray(fc.nat()), fc.nat({ max: 9 }), fc.nat(), (list, count, seed) => {
    const random = seededRandom(seed)
    const drawn = sample([...list], count, { random, accept: (one) => one % 2 === 0 })
    const even = list.filter((one) => one % 2 === 0)
    const isValid = new Set(drawn).size === drawn.length && drawn.every((one) => even.includes(one))
    return (
      isValid &&
      drawn.length === Math.min(count, even.length) &&
      shuffle([...list], random)
        .sort()
        .join() === [...list].sort().join()
    )
  })
  holds(t, 'any list', property)
})

test('a node ignores, refutes or contests a record with its name, depending on the process and the incarnation', async (t) => {
  const self = memberOf('node-1', { incarnation: 5, instance: 'm' })
  const elsewhere = { client: 'http://other:1', peer: 'http://other:2' }
  const past = { instance: 'a' }
  const rival = { instance: 'z', urls: elsewhere }
  const joining = { status: 'joining' as const, incarnation: 1 }
  const rows: [name: string, self: Partial<Member>, heard: Partial<Member>, type: string, incarnation?: number][] = [
    ['its own record', {}, {}, 'ignore'],
    ['an older record of this process', {}, { incarnation: 4, status: 'suspect' }, 'ignore'],
    ['suspected', {}, { status: 'suspect' }, 'refute', 6],
    ['declared dead', {}, { status: 'dead' }, 'refute', 6],
    ['declared dead in a higher incarnation', {}, { status: 'dead', incarnation: 9 }, 'refute', 10],
    ['declared dead in an earlier incarnation', {}, { status: 'dead', incarnation: 4 }, 'was-dead', 4],
    ['an earlier run at this address, with a higher incarnation', {}, { ...past, incarnation: 7 }, 'refute', 8],
    ['an earlier run at this address, with a lower incarnation', {}, { ...past, incarnation: 3 }, 'ignore'],
    [
      'an earlier run that died at another address',
      {},
      { ...past, urls: elsewhere, status: 'dead', incarnation: 7 },
      'refute',
      8,
    ],
    ['another process with a higher record', {}, rival, 'name-conflict'],
    ['another process with a lower record', {}, { ...rival, instance: 'b' }, 'name-conflict'],
    ['another process that is joining', {}, { ...rival, status: 'joining', incarnation: 9 }, 'ignore'],
    [
      'another running process, while this node is joining',
      joining,
      { ...rival, instance: 'a', incarnation: 1 },
      'name-conflict',
    ],
    ['both are joining, and the other record is higher', joining, { ...rival, ...joining }, 'name-conflict'],
    [
      'both are joining, and the other record is lower',
      joining,
      { ...rival, instance: 'b', ...joining },
      'name-conflict',
    ],
    ['its own joining record, gossiped back', joining, { incarnation: 1 }, 'ignore'],
    ['any record while this node is leaving', { status: 'leaving' }, { status: 'dead' }, 'ignore'],
    ['any record after this node has left', { status: 'left' }, { status: 'suspect', incarnation: 9 }, 'ignore'],
  ]
  for (const [name, own, heard, type, incarnation] of rows) {
    const reaction = reactionTo({ ...self, ...own }, { ...self, ...heard })
    t.match(reaction, { type, ...(incarnation && { incarnation }) }, name)
  }
  t.match(reactionTo(self, { ...self, status: 'dead' }), { declaredDead: true })
  t.match(reactionTo(self, { ...self, status: 'suspect' }), { declaredDead: false })
  t.match(
    reactionTo({ ...self, ...joining }, { ...self, ...past, status: 'dead' }),
    { declaredDead: false },
    'a joining node has no entries that could be stale',
  )
})
