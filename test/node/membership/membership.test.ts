import * as fc from 'fast-check'
import { Detector } from '#node/membership/detector.js'
import {
  Membership,
  type MembershipEffect,
  type MembershipOptions,
  type PeerMessage,
} from '#node/membership/membership.js'
import type { Gossip } from '#node/membership/messages/message.js'
import { SeedName } from '#node/membership/seeds.js'
import { defaultSettings } from '#node/membership/settings.js'
import type { Member } from '#sdk/membership/member.js'
import { test } from '#tap'
import { holds } from '../../property.ts'
import { seededRandom } from '../../sim/random.ts'
import { anyMessage, gossipFrom, memberOf } from './members.ts'

const selfUrls = { client: 'http://self:7001', peer: 'http://self:7101' }

/** Creates a `Membership` for the node 'self'. Without seeds, it forms a fleet by itself when started. */
function membershipOf(options: Partial<MembershipOptions> = {}): Membership {
  return new Membership({
    self: { name: 'self', urls: selfUrls, zone: '', weight: 1, instance: 'i-self' },
    fleet: { name: 'test', copies: 2 },
    seeds: [],
    ...(options.seeds === undefined && { joinTimeoutMs: 0 }),
    random: seededRandom(1),
    ...options,
  })
}

/** Returns a started node that has received gossip from each of the given members. */
function runningWith(...members: Member[]): Membership {
  const membership = membershipOf()
  membership.start(0)
  for (const member of members) passLinkTests(membership, membership.receive(1, gossipFrom(member), 0), 0)
  return membership
}

/** Answers the node's tests of its links, as peers that reach it. */
function passLinkTests(membership: Membership, effects: readonly MembershipEffect[], now: number): void {
  for (const { id, to, message } of only(effects, 'exchange')) {
    if (message.type !== 'probe') continue
    const peer = [...membership.view.values()].find(({ urls }) => urls.peer === to) as Member
    const target = { member: message.from, heartbeat: message.heartbeat }
    const reply = { ...gossipFrom(peer), type: 'probed', outcome: 'reply', target } as const
    passLinkTests(membership, membership.completeExchange(id, { type: 'reply', message: reply }, now), now)
  }
}

function only<T extends MembershipEffect['type']>(
  effects: readonly MembershipEffect[],
  type: T,
): Extract<MembershipEffect, { type: T }>[] {
  return effects.filter((effect): effect is Extract<MembershipEffect, { type: T }> => effect.type === type)
}

function answerOf(effects: readonly MembershipEffect[]): Gossip {
  return only(effects, 'reply')[0]?.message as Gossip
}

test('a node that groups by hash tag refuses gossip with another setting, even from a member', async (t) => {
  const membership = membershipOf({ fleet: { name: 'test', copies: 2, grouping: 5 } })
  const other = memberOf('other')
  const answerTo = (gossip: Gossip) => answerOf(membership.receive(1, gossip, 0))
  membership.start(0)
  t.match(answerTo(gossipFrom(memberOf('new'), { grouping: 5, rumours: [{ member: other }] })), { grouping: 5 })
  for (const gossip of [gossipFrom(other), gossipFrom(other, { grouping: 6 })])
    t.match(answerTo(gossip), { type: 'refusal', code: 'RINGHOLD_WRONG_FLEET' })
})

test('gossip with another fleet name or replication factor is rejected and changes nothing', async (t) => {
  const membership = runningWith()
  for (const other of [{ fleet: 'other' }, { copies: 3 }]) {
    const effects = membership.receive(7, gossipFrom(memberOf('a'), other), 10)
    t.match(effects, [{ type: 'reply', requestId: 7, message: { type: 'refusal', code: 'RINGHOLD_WRONG_FLEET' } }])
    t.equal(effects.length, 1)
    t.equal(membership.view.size, 1)
  }
  t.match(membership.receive(8, { type: 'refusal', code: 'RINGHOLD_INTERNAL', detail: '' }, 10), [
    { type: 'reply', requestId: 8, message: { type: 'refusal', code: 'RINGHOLD_BAD_REQUEST' } },
  ])
})

test('a suspected node refutes in its response, and does not treat the suspicion as a death', async (t) => {
  const membership = runningWith(memberOf('a'))
  const effects = membership.receive(
    2,
    gossipFrom(memberOf('a'), { rumours: [{ member: { ...membership.self, status: 'suspect' } }] }),
    10,
  )
  t.match(answerOf(effects).from, { name: 'self', status: 'alive', incarnation: 2 })
  t.same(only(effects, 'declared-dead'), [])
  t.equal(only(effects, 'view').length, 1)
})

test('a node that learns it was declared dead emits declared-dead before it sends the refutation', async (t) => {
  const membership = runningWith(memberOf('a'), memberOf('b'))
  const effects = membership.receive(
    2,
    gossipFrom(memberOf('a'), { rumours: [{ member: { ...membership.self, status: 'dead' } }] }),
    200,
  )
  const types = effects.map(({ type }) => type)
  t.ok(types.includes('declared-dead') && types.includes('reply') && types.includes('exchange'))
  t.ok(types.indexOf('declared-dead') < types.indexOf('reply'))
  t.ok(types.indexOf('declared-dead') < types.indexOf('exchange'))
  t.equal(answerOf(effects).from.incarnation, 1, 'the refutation waits for a link test')
  passLinkTests(membership, effects, 200)
  const again = membership.receive(
    3,
    gossipFrom(memberOf('b'), { rumours: [{ member: { ...membership.self, status: 'dead', incarnation: 1 } }] }),
    300,
  )
  t.equal(answerOf(again).from.incarnation, 2)
  t.same(only(again, 'declared-dead'), [], 'once for each incarnation')
})

test('a member that refuted a suspicion is notified that it was declared dead in the meantime', async (t) => {
  const a = memberOf('a')
  const membership = runningWith(a, memberOf('b'))
  membership.receive(2, gossipFrom(memberOf('b'), { rumours: [{ member: { ...a, status: 'dead' } }] }), 100)
  const effects = membership.receive(3, gossipFrom({ ...a, incarnation: 2 }), 200)
  t.match(
    answerOf(effects).rumours[0]?.member,
    { name: 'a', status: 'dead', incarnation: 1 },
    'the notice is in the response',
  )
  const toA = only(effects, 'exchange').filter(({ to }) => to === a.urls.peer)
  t.match(
    toA[0]?.message,
    { rumours: [{ member: { name: 'a', status: 'dead', incarnation: 1 } }] },
    'the notice is also sent immediately',
  )
  const paged = membership.receive(4, gossipFrom({ ...a, incarnation: 2 }, { page: { after: '' } }), 300)
  t.match(answerOf(paged).rumours[0]?.member, { name: 'a', status: 'dead' }, 'the notice is in a push/pull page')
  const toB = membership.receive(5, gossipFrom(memberOf('b')), 300)
  t.notOk(
    answerOf(toB).rumours.some(({ member }) => member.status === 'dead'),
    'other members do not receive the notice',
  )

  const receiver = runningWith(memberOf('b'))
  receiver.receive(6, gossipFrom(memberOf('b'), { rumours: [{ member: { ...receiver.self, status: 'suspect' } }] }), 10)
  t.equal(receiver.self.incarnation, 2)
  const heard = receiver.receive(
    7,
    gossipFrom(memberOf('b'), { rumours: [{ member: { ...receiver.self, status: 'dead', incarnation: 1 } }] }),
    20,
  )
  t.equal(only(heard, 'declared-dead').length, 1, 'the notified node emits declared-dead')
  t.equal(receiver.self.incarnation, 2, 'its incarnation is not incremented again')
})

test('a sender with an outdated record receives the newer one in the response', async (t) => {
  const membership = runningWith(memberOf('a'), memberOf('b', { incarnation: 4 }))
  let told = true
  // Queued broadcasts are piggybacked on every response, so send requests until the queue has drained.
  for (let request = 0; told && request < 100; request++) {
    told = answerOf(membership.receive(request, gossipFrom(memberOf('a')), 10)).rumours.some(
      ({ member }) => member.name === 'b',
    )
  }
  t.notOk(told)
  const effects = membership.receive(200, gossipFrom(memberOf('a'), { rumours: [{ member: memberOf('b') }] }), 20)
  t.match(answerOf(effects).rumours, [{ member: { name: 'b', incarnation: 4 } }])
})

test('an indirect probe goes only to a known member at its known address, and gets exactly one response', async (t) => {
  const target = memberOf('b')
  const membership = runningWith(memberOf('a'), target)
  const { rumours: _, heartbeats: __, digest: ___, ...envelope } = gossipFrom(memberOf('a'))
  const probe = { ...envelope, type: 'probe', deadlineMs: 1_000 } as const
  const elsewhere = membership.receive(2, { ...probe, target: { name: 'b', peer: 'http://169.254.169.254' } }, 10)
  t.match(only(elsewhere, 'reply'), [{ requestId: 2, message: { type: 'probed', outcome: 'unknown' } }])
  const effects = membership.receive(3, { ...probe, target: { name: 'b', peer: target.urls.peer } }, 10)
  t.same(only(effects, 'reply'), [])
  const [exchange] = only(effects, 'exchange').filter(
    ({ to, deadlineMs }) => to === target.urls.peer && deadlineMs === 800,
  )
  t.ok(exchange, 'the probe uses 80% of the timeout of the requester')
  for (let now = 100; now < 800; now += 100) t.same(only(membership.tick(now), 'reply'), [])
  const late = [...membership.tick(800), ...membership.tick(900)]
  t.match(only(late, 'reply'), [{ requestId: 3, message: { type: 'probed', outcome: 'silent' } }])
  const reply = membership.completeExchange(exchange?.id ?? 0, { type: 'reply', message: gossipFrom(target) }, 950)
  t.same(only(reply, 'reply'), [])
})

test('hints trigger at most one probe or push/pull per second', async (t) => {
  const a = memberOf('a')
  const membership = runningWith(a)
  // Starting the node queues urgent gossip broadcasts. Tick once to send them now, so that the assertions below do not
  // count them.
  membership.tick(99)
  const hint = (now: number): number => only(membership.disconnected(a.urls.peer, now), 'exchange').length
  t.equal(hint(100), 1)
  t.equal(hint(110), 0)
  t.equal(only(membership.disconnected('http://unknown:1', 120), 'exchange').length, 0)
  t.equal(only(membership.suspectRing(a.urls.peer, 130), 'exchange').length, 1)
  t.equal(only(membership.suspectRing(a.urls.peer, 140), 'exchange').length, 0)
})

test('a node with late ticks lengthens its timeouts until its ticks are on time again', async (t) => {
  const membership = runningWith(memberOf('a'))
  const { tickIntervalMs } = defaultSettings
  membership.tick(tickIntervalMs)
  t.equal(membership.healthMultiplier, 1)
  let now = 10 * tickIntervalMs
  membership.tick(now)
  t.equal(membership.healthMultiplier, 2)
  for (let tick = 0; tick < 20; tick++) {
    now += tickIntervalMs
    membership.tick(now)
  }
  t.equal(membership.healthMultiplier, 1)
})

test('a stopped node emits no more effects, except that it rejects requests', async (t) => {
  const membership = membershipOf({ seeds: ['http://seed:1'] })
  t.match(only(membership.start(0), 'look-up'), [{ host: 'seed' }])
  const [exchange] = only(membership.lookedUp('seed', ['10.0.0.1'], 10), 'exchange')
  t.equal(exchange?.to, 'http://10.0.0.1:1')
  const message = { type: 'refusal', code: 'RINGHOLD_WRONG_FLEET', detail: 'This is fleet other' } as const
  const refused = membership.completeExchange(exchange?.id ?? 0, { type: 'reply', message }, 20)
  t.match(only(refused, 'stop'), [{ error: { code: 'RINGHOLD_WRONG_FLEET', message: /fleet other/ } }])
  t.match(membership.receive(9, gossipFrom(memberOf('a')), 2_000), [
    { type: 'reply', requestId: 9, message: { type: 'refusal' } },
  ])
  t.same([membership.tick(2_100), membership.leave(2_200)], [[], []])
  t.equal(membership.readiness(2_200), 'fenced')
})

test('the constructor throws for a member record that peers would reject', async (t) => {
  const self = { name: 'self', urls: selfUrls, zone: '', weight: 1, instance: 'i' }
  const rows: Partial<typeof self>[] = [
    { name: '' },
    { weight: 0 },
    { weight: 101 },
    { urls: { ...selfUrls, peer: 'self:7101' } },
  ]
  for (const wrong of rows)
    t.throws(() => membershipOf({ self: { ...self, ...wrong } }), TypeError, JSON.stringify(wrong))
  t.throws(() => membershipOf({ fleet: { name: 'f'.repeat(300), copies: 2 } }), TypeError, 'an overlong fleet name')
})

test('for arbitrary input, each request gets exactly one response and the state stays bounded', async (t) => {
  const settings = { membersMax: 12, exchangesMax: 20, indirectProbesMax: 4 }
  const input = fc.oneof(
    { weight: 4, arbitrary: anyMessage.map((message) => ({ type: 'receive' as const, message: ours(message) })) },
    {
      weight: 2,
      arbitrary: fc.record({ type: fc.constant('tick' as const), ms: fc.constantFrom(100, 100, 300, 4_000) }),
    },
    {
      weight: 2,
      arbitrary: fc.record({
        type: fc.constant('settle' as const),
        message: fc.option(anyMessage.map(ours), { nil: undefined }),
      }),
    },
  )
  const property = fc.property(fc.array(input, { maxLength: 60 }), fc.nat(), (inputs, seed) => {
    const membership = membershipOf({ settings, random: seededRandom(seed), seeds: seed % 2 ? ['http://seed:1'] : [] })
    const requests: number[] = []
    const answers: number[] = []
    const open: number[] = []
    let now = 0
    let stopped = false
    const take = (effects: readonly MembershipEffect[]): void => {
      for (const effect of effects) {
        if (effect.type === 'reply') answers.push(effect.requestId)
        if (effect.type === 'exchange') open.push(effect.id)
        if (effect.type === 'stop') stopped = true
      }
    }
    take(membership.start(now))
    for (const [index, step] of inputs.entries()) {
      if (step.type === 'tick') {
        now += step.ms
        take(membership.tick(now))
      } else if (step.type === 'receive') {
        requests.push(index)
        take(membership.receive(index, step.message, now))
      } else {
        const id = open.shift()
        if (id !== undefined)
          take(
            membership.completeExchange(
              id,
              step.message ? { type: 'reply', message: step.message } : { type: 'failed' },
              now,
            ),
          )
      }
      if (membership.view.size > settings.membersMax || open.length > inputs.length * 20) return false
    }
    for (const end = now + 20_000; now < end && !stopped; now += 100) take(membership.tick(now))
    // A node that is shutting down may leave requests for indirect probes unanswered.
    return stopped || (answers.length === requests.length && new Set(answers).size === requests.length)
  })
  await holds(t, 'any inputs', property, 400)
})

test('requests in flight stay within their limit, and no member is suspected without a probe', async (t) => {
  const members = Array.from({ length: 30 }, (_, index) => memberOf(`node-${index}`))
  const membership = membershipOf({ settings: { exchangesMax: 2 } })
  membership.start(0)
  for (const [index, member] of members.entries()) membership.receive(index, gossipFrom(member), 0)
  let sent = 0
  // This test allows only two gossip requests in flight. They are never answered, so the first two requests block
  // further ones until the node discards them.
  for (let now = 100; now <= defaultSettings.probeTimeoutMs; now += 100)
    sent += only(membership.tick(now), 'exchange').length
  t.ok(sent <= 2, `${sent} exchanges`)
  t.ok([...membership.view.values()].every(({ status }) => status === 'alive'))
})

/**
 * Rewrites a generated message to belong to the test fleet. About one in ten also gets the name of the node under test.
 */
function ours(message: PeerMessage): PeerMessage {
  if (message.type === 'refusal') return message
  const name = message.from.weight % 10 === 0 ? 'self' : message.from.name
  return { ...message, fleet: 'test', copies: 2, from: { ...message.from, name } }
}

test('a request for an indirect probe beyond the limit immediately gets the outcome unknown', async (t) => {
  const target = memberOf('b')
  const membership = runningWith(memberOf('a'), target)
  const { rumours: _, heartbeats: __, digest: ___, ...envelope } = gossipFrom(memberOf('a'))
  const probe = {
    ...envelope,
    type: 'probe',
    deadlineMs: 1_000,
    target: { name: 'b', peer: target.urls.peer },
  } as const
  const { indirectProbesMax } = defaultSettings
  const effects = Array.from({ length: indirectProbesMax + 1 }, (_, id) => membership.receive(id, probe, 10)).flat()
  const answers = only(effects, 'reply')
  t.equal(answers.length, 1)
  t.match(answers, [{ requestId: indirectProbesMax, message: { type: 'probed', outcome: 'unknown' } }])
})

test('a seed name with too many addresses uses a random sample of them', async (t) => {
  const seed = new SeedName('http://seed:7101', { dueAt: 0, pauseMs: 0 })
  const addresses = Array.from({ length: 200 }, (_, at) => `127.0.0.${at + 1}`)
  const random = seededRandom(1)
  const samples = [1, 2].map(() => {
    seed.found(addresses, random)
    return seed.urls ?? []
  })
  t.strictSame(
    samples.map((urls) => new Set(urls).size),
    [64, 64],
  )
  t.ok(new Set(samples.flat()).size > 64)
})

/** Returns a node whose view has long been stable, and a function that ticks it while its only peer replies or not. */
function stableWith(peer: Member) {
  const membership = runningWith(peer)
  const clock = { now: 0 }
  const tick = (isAnswered = true) => {
    clock.now += defaultSettings.tickIntervalMs
    const effects = membership.tick(clock.now)
    if (isAnswered && clock.now % 400 === 0)
      membership.receive(1, gossipFrom(peer, { heartbeat: clock.now }), clock.now)
    for (const { id, message } of isAnswered ? only(effects, 'exchange') : []) {
      const reply = gossipFrom(peer, { heartbeat: clock.now, digest: (message as Gossip).digest })
      membership.completeExchange(id, { type: 'reply', message: reply }, clock.now)
    }
    return effects
  }
  while (clock.now < 2 * defaultSettings.reconnectMs) tick()
  return { membership, clock, tick }
}

test('a stable node does its periodic work only with the gossip rounds, until a request is unanswered', async (t) => {
  const { membership, tick } = stableWith(memberOf('a'))
  const checks = t.capture(Detector.prototype, 'tick', Detector.prototype.tick)
  for (let ticks = 0; ticks < 60; ticks++) tick()
  const rounds = checks().length
  t.ok(rounds >= 10 && rounds <= 12, `${rounds} of 60 ticks`)
  t.equal(membership.healthMultiplier, 1, 'the other ticks do not count as a stall')
  while (only(tick(false), 'exchange').length === 0);
  checks()
  for (let ticks = 0; ticks < 5; ticks++) tick(false)
  t.equal(checks().length, 5)
})

test('a stable node notices a pause between two gossip rounds', async (t) => {
  const { membership, clock, tick } = stableWith(memberOf('a'))
  while (only(tick(), 'exchange').length === 0);
  clock.now += defaultSettings.fenceAfterMs
  t.equal(only(tick(false), 'woke').length, 1)
  t.equal(membership.readiness(clock.now), 'fenced')
})
