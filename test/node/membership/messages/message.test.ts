import * as fc from 'fast-check'
import { MembershipCore } from '#node/membership/core.js'
import { MessageBuilder } from '#node/membership/message-builder.js'
import {
  fleetIdsMax,
  type Gossip,
  jsonBytes,
  messageBytesMax,
  missingWritesMax,
  updateBytes,
  utf8Bytes,
} from '#node/membership/messages/message.js'
import { parsePeerMessage } from '#node/membership/messages/parse-message.js'
import { settingsOf } from '#node/membership/settings.js'
import { test } from '#tap'
import { holds } from '../../../property.ts'
import { anyMember, anyMessage, gossipFrom, memberOf } from '../members.ts'

function afterParsing(message: unknown): unknown {
  return JSON.parse(JSON.stringify(message))
}

test('a valid message survives a JSON round trip unchanged', async (t) => {
  const property = fc.property(anyMessage, (message) => {
    const read = parsePeerMessage(afterParsing(message))
    return (
      read !== undefined &&
      JSON.stringify(afterParsing(read), sortKeys) === JSON.stringify(afterParsing(message), sortKeys)
    )
  })
  await holds(t, 'round trip', property)
})

test('arbitrary input is rejected, and parsing never throws', async (t) => {
  const damaged = fc.tuple(anyMessage, fc.nat(), fc.anything()).map(([message, at, junk]) => {
    const copy = afterParsing(message) as Record<string, unknown>
    const keys = Object.keys(copy)
    copy[keys[at % keys.length] ?? 'type'] = junk
    return copy
  })
  await holds(
    t,
    'junk',
    fc.property(fc.anything(), (junk) => parsePeerMessage(junk) === undefined),
  )
  await holds(
    t,
    'one corrupted field',
    fc.property(damaged, (copy) => {
      parsePeerMessage(copy)
      return true
    }),
  )
})

test('a message with any field out of range is rejected', async (t) => {
  const from = memberOf('node-1')
  const rows: [name: string, message: unknown][] = [
    ['empty name', gossipFrom({ ...from, name: '' })],
    ['name too long', gossipFrom({ ...from, name: 'n'.repeat(256) })],
    ['record too long', gossipFrom({ ...from, name: '\u0001'.repeat(255), instance: '\u0001'.repeat(128) })],
    ['URL too long', gossipFrom({ ...from, urls: { ...from.urls, peer: 'http://host/'.padEnd(256, 'p') } })],
    ['zone too long', gossipFrom({ ...from, zone: 'z'.repeat(129) })],
    ['URL of another scheme', gossipFrom({ ...from, urls: { ...from.urls, peer: 'file:///etc/passwd' } })],
    ['URL with credentials', gossipFrom({ ...from, urls: { ...from.urls, peer: 'http://user:word@host' } })],
    ['URL with an invalid port', gossipFrom({ ...from, urls: { ...from.urls, peer: 'http://host:70000' } })],
    ['URL with an invalid host', gossipFrom({ ...from, urls: { ...from.urls, peer: 'http://[::1' } })],
    ['URL with a trailing slash', gossipFrom({ ...from, urls: { ...from.urls, peer: 'http://host:1/' } })],
    ['negative echo delay', { ...gossipFrom(from), echoInMs: -1 }],
    ['too many replicas', { ...gossipFrom(from), missingWrites: Array(missingWritesMax + 1).fill('node-2') }],
    ['incarnation 0', gossipFrom({ ...from, incarnation: 0 })],
    ['incarnation too high to increment', gossipFrom({ ...from, incarnation: Number.MAX_SAFE_INTEGER })],
    ['incarnation with a fraction', gossipFrom({ ...from, incarnation: 1.5 })],
    ['unknown status', gossipFrom({ ...from, status: 'undead' as never })],
    ['weight 0', gossipFrom({ ...from, weight: 0 })],
    ['weight above the maximum', gossipFrom({ ...from, weight: 101 })],
    ['fleet too long', gossipFrom(from, { fleet: 'f'.repeat(300) })],
    ['too many fleet IDs', gossipFrom(from, { fleetIds: Array(fleetIdsMax + 1).fill('a') })],
    ['a fleet ID that no header can carry', gossipFrom(from, { fleetIds: ['a\nb'] })],
    ['negative heartbeat', gossipFrom(from, { heartbeat: -1 })],
    ['too many accusers', gossipFrom(from, { rumours: [{ member: from, accusers: ['a', 'b', 'c', 'd', 'e'] }] })],
    ['too many member updates', gossipFrom(from, { rumours: Array(2_000).fill({ member: from }) })],
    ['heartbeat tuple too short', gossipFrom(from, { heartbeats: [['a', 1] as never] })],
    ['an array instead of an object', []],
    ['nothing', null],
  ]
  t.ok(parsePeerMessage(gossipFrom(from)), 'the unmodified message is accepted')
  for (const [name, message] of rows) t.equal(parsePeerMessage(afterParsing(message)), undefined, name)
})

test('every message carries the version in its envelope, and an unreadable one invalidates no message', async (t) => {
  const [self, fleet] = [memberOf('a'), { name: 'test', copies: 2 }]
  const core = new MembershipCore({ self, fleet, version: '0.9.0', settings: settingsOf(), random: () => 0.5 })
  const builder = new MessageBuilder(core)
  for (const message of [builder.gossip('b'), builder.page('', '').message, builder.probe(memberOf('b'))])
    t.hasStrict(parsePeerMessage(afterParsing(message)), { version: '0.9.0', from: self })
  for (const version of [undefined, null, 9, '', 'next', '1.0', ['1.0.0'], '1.0.0\n', '1.0.0-'.padEnd(129, 'x')])
    t.strictSame(parsePeerMessage(afterParsing({ ...gossipFrom(self), version })), gossipFrom(self), `${version}`)
})

test('unknown properties and __proto__ are dropped from a message', async (t) => {
  const json = JSON.stringify(gossipFrom(memberOf('node-1')))
  const read = parsePeerMessage(JSON.parse(json.replace('{', '{"__proto__":{"polluted":true},"extra":1,')))
  t.ok(read)
  t.notOk(Object.hasOwn(read as object, 'extra'))
  t.equal((read as unknown as Record<string, unknown>).polluted, undefined)
  t.equal(({} as Record<string, unknown>).polluted, undefined)
})

test('JSON sizes are measured exactly', async (t) => {
  await holds(
    t,
    'UTF-8',
    fc.property(fc.string({ unit: 'grapheme' }), (text) => utf8Bytes(text) === Buffer.byteLength(text)),
  )
  await holds(
    t,
    'JSON',
    fc.property(fc.jsonValue(), (value) => jsonBytes(value) === Buffer.byteLength(JSON.stringify(value))),
  )
  const update = fc.record(
    { member: anyMember, accusers: fc.array(fc.string()), ageMs: fc.nat() },
    { requiredKeys: ['member'] },
  )
  await holds(
    t,
    'rumours',
    fc.property(update, (one) => updateBytes(one) === Buffer.byteLength(JSON.stringify(one))),
  )
})

test('no message exceeds 16 KiB, regardless of the number of members and the characters in their names', async (t) => {
  const fit = anyMember.filter((member) => parsePeerMessage(gossipFrom(member)) !== undefined)
  const fleets = fc.tuple(fit, fc.array(fit, { minLength: 60, maxLength: 150 }))
  const property = fc.property(fleets, fc.nat({ max: 200 }), ([self, members], leads) => {
    const core = new MembershipCore({
      self,
      fleet: { name: 'ü'.repeat(60), copies: 2 },
      version: '0.9.0-'.padEnd(128, 'x'),
      settings: settingsOf(),
      random: () => 0.5,
    })
    core.fleetIds = Array.from({ length: fleetIdsMax }, (_, index) => String(index).padStart(64, '0'))
    for (const member of members) {
      if (member.name === self.name) continue
      core.memberList.merge(member, { now: 0, adoptGone: true })
      core.heartbeats.begin(member.name, member.incarnation, 0)
      core.heartbeats.merge([member.name, member.incarnation, 2 ** 50], 0)
      core.broadcasts.add(member.name)
    }
    const builder = new MessageBuilder(core)
    const names = members.map(({ name }) => name)
    const messages = [builder.gossip('', names.slice(0, leads)), builder.gossip('')]
    for (let after: string | undefined = ''; after !== undefined;) {
      const { message, next } = builder.page(after, names[0])
      messages.push(message)
      if (next !== undefined && next <= after) return false
      after = next
    }
    return messages.every((message) => Buffer.byteLength(JSON.stringify(message)) <= messageBytesMax)
  })
  await holds(t, 'gossip and pages', property, 40)
})

test('the pages of a push/pull contain every record exactly once, in order', async (t) => {
  const core = new MembershipCore({
    self: memberOf('node-500'),
    fleet: { name: 'test', copies: 2 },
    settings: settingsOf(),
    random: () => 0.5,
  })
  for (let index = 100; index < 400; index++) core.memberList.merge(memberOf(`node-${index}`), { now: 0 })
  const builder = new MessageBuilder(core)
  const read: string[] = []
  let pages = 0
  for (let after: string | undefined = ''; after !== undefined; pages++) {
    const { message, next } = builder.page(after, undefined)
    read.push(...message.rumours.map(({ member }) => member.name))
    after = next
  }
  t.same(read, core.memberList.names)
  t.ok(pages > 1 && pages < 10, `${pages} pages for ${read.length} records`)
})

test('broadcasts with the fewest transmissions go first, and each stops at the retransmit limit', async (t) => {
  const core = new MembershipCore({
    self: memberOf('node-0'),
    fleet: { name: 'test', copies: 2 },
    settings: settingsOf(),
    random: () => 0.5,
  })
  for (const name of ['node-1', 'node-2', 'node-3']) core.memberList.merge(memberOf(name), { now: 0 })
  const builder = new MessageBuilder(core)
  const names = (): string[] => builder.gossip('').rumours.map(({ member }) => member.name)
  core.broadcasts.add('node-1')
  t.same(names(), ['node-1'])
  core.broadcasts.add('node-2')
  t.same(names(), ['node-2', 'node-1'], 'the newer one has been sent less often')
  let sent = 2
  while (names().includes('node-1')) sent++
  t.equal(sent, 9, '3 × ceil(log2(4 + 1)) times')
  t.equal(core.broadcasts.size, 0, 'the first message without node-1 was the ninth transmission of node-2')
})

function sortKeys(_key: string, value: unknown): unknown {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return value
  return Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1)))
}

test("a sender's previous record is reused only if every field is unchanged", async (t) => {
  const known = memberOf('a')
  const parsed = (changes: object) => parsePeerMessage(afterParsing(gossipFrom({ ...known, ...changes })), known)
  t.equal((parsed({}) as Gossip).from, known)
  const other = memberOf('b', { incarnation: 2, status: 'leaving', zone: 'z', weight: 2 })
  const urls = Object.entries(other.urls).map(([kind, url]) => ['urls', { ...known.urls, [kind]: url }] as const)
  for (const [field, value] of [...Object.entries(other), ...urls]) {
    t.strictSame((parsed({ [field]: value }) as Gossip).from, { ...known, [field]: value })
    t.equal(parsed({ [field]: null }), undefined)
  }
})
