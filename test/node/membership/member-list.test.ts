import * as fc from 'fast-check'
import { MemberList } from '#node/membership/member-list.js'
import type { Member, View } from '#sdk/membership/member.js'
import { test } from '#tap'
import { holds } from '../../property.ts'
import { mergeViews } from '../../sdk/membership/merge-views.ts'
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
  await holds(t, 'in any order', property)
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
