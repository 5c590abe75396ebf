/** The invariants of the write path, and what a broken one does to other commands. */
import { assert, FrameWriter, RingholdError, writeOutcome } from '@ringhold/sdk/internal/protocol'
import { DeferredResult } from '#node/replication/commands/command-result.js'
import { Write } from '#node/replication/commands/in-flight-write.js'
import { reduced } from '#node/replication/counts.js'
import { ObjectPool } from '#node/replication/object-pool.js'
import { Ownership, type TokenState } from '#node/replication/ownership/ownership.js'
import { defaultReplicationSettings as settings } from '#node/replication/settings.js'
import { sharedParts } from '#node/replication/shared-parts.js'
import { HybridClock } from '#node/store/hybrid-clock.js'
import { brokenInvariantsOf, withoutPoison } from '#support/self-checks.ts'
import { test } from '#tap'
import { PoisoningMemory } from '../../sim/replication/messages.ts'
import { SmallNet, type SmallNetOptions, type SmallNode } from './small-net.ts'

const setOf = (key: string, value = 'x') =>
  ({ type: 'set', cache: 'default', key: Buffer.from(key), value: Buffer.from(value), contentType: 'a/b' }) as const
const borrowedOf = ({ engine }: SmallNode) => Object.entries(engine.borrowed).filter(([, count]) => count !== 0)
const newPool = () => new ObjectPool(() => new Write(() => {}))

function fleet(options: SmallNetOptions = {}) {
  const net = new SmallNet(['a', 'b', 'c'], { settings: { claimTokensMax: 16_384 }, ...options })
  net.setView(net.all)
  net.run(100)
  return { net, a: net.node('a'), c: net.node('c'), keys: [0, 1, 2].map((nth) => net.keyOf('a', ['a', 'b'], nth)) }
}

test('an object that is returned twice is not handed out twice', async (t) => {
  withoutPoison(t)
  const pool = newPool()
  const write = pool.take()
  pool.give(write)
  t.same(await brokenInvariantsOf(() => pool.give(write)), ['an object returns to its pool once'])
  t.equal(pool.take(), write)
  t.not(pool.take(), write)
  t.same(await brokenInvariantsOf(() => pool.give(write)), [], 'it may return again after it was taken')
})

test('with poisoning, every use of a returned object or of its parts fails', async (t) => {
  const pool = newPool()
  const write = pool.take()
  const { location } = write
  pool.give(write)
  const uses = [() => write.slot, () => write.copies++, () => write.clear(), () => location.key, () => pool.give(write)]
  uses.push(() => void Object.assign(write, { slot: 1 }))
  for (const use of uses) t.equal((await brokenInvariantsOf(() => t.throws(use))).length, 1)
  t.ok(pool.take() !== write)
})

test('a count that would become negative is reported, and stops at 0', async (t) => {
  t.equal(reduced(2, 2, 'things'), 0)
  t.same(await brokenInvariantsOf(() => t.equal(reduced(1, 2, 'things'), 0)), ['the count of things is not negative'])
})

test('a second completion of a command does not reach its client', async (t) => {
  const received: string[] = []
  const done = new DeferredResult()
  done.deliverTo({ succeed: ({ by }) => received.push(by), fail: ({ code }) => received.push(code) })
  done.succeed({ outcome: { type: 'accepted' }, by: 'a' })
  t.same(await brokenInvariantsOf(() => done.fail(new RingholdError('RINGHOLD_TIMEOUT'))), ['a command completes once'])
  t.same(received, ['a'])
})

test('a ring token is held only after a claim, and failed over only from another node', async (t) => {
  const { store } = new SmallNet(['a']).node('a')
  const parts = sharedParts({ self: 'a', seed: 1, store, clock: new HybridClock('a'), settings, random: () => 0 })
  const brokenBy = async (...states: TokenState[]) => {
    const ownership = new Ownership(parts)
    return (await brokenInvariantsOf(() => states.map((state) => ownership.set(0, state)))).length
  }
  t.equal(await brokenBy('provisional', 'claiming', 'held', 'claiming', 'none'), 0)
  t.equal(await brokenBy('held'), 1)
  t.equal(await brokenBy('provisional', 'held'), 1)
  t.equal(await brokenBy('claiming', 'provisional'), 1)
})

test("a failed assertion in one write's receiver does not affect the other writes of its batch", async (t) => {
  const { net, a, keys } = fleet()
  const acknowledged: string[] = []
  for (const key of keys) {
    const done = new DeferredResult()
    const succeed = () => {
      assert(key !== keys[0], 'planted')
      acknowledged.push(key)
    }
    done.deliverTo({ succeed, fail: t.error })
    a.engine.execute(setOf(key), 'plain', a.moment, done)
  }
  a.perform(a.engine.takeEffects())
  t.same(await brokenInvariantsOf(() => net.run(10)), ['planted'])
  t.same(acknowledged, keys.slice(1))
  t.same(borrowedOf(a), [])
})

const endings: Record<string, (net: SmallNet, a: SmallNode) => void> = {
  'the replica replies': () => {},
  'the replica is silent': (net) => Object.assign(net, { fate: () => 'lost' }),
  'the replica refuses the connection': (net) => Object.assign(net.node('b'), { isDown: true }),
  'the replica is declared dead': (net) => net.setView({ a: 'alive', b: 'dead', c: 'alive' }),
  'the store is emptied': (_net, a) => a.perform(a.engine.dropEverything(a.moment)),
}
for (const [ending, happen] of Object.entries(endings))
  test(`writes and their queues return everything when ${ending}`, async (t) => {
    const memory = new PoisoningMemory()
    const limits = { claimTokensMax: 16_384, replicationBytesMax: 1, largeModifiedBytes: 1 }
    const { net, a, keys } = fleet({ memory, settings: limits })
    const large = 'x'.repeat(40_000)
    for (const key of keys) a.set(key, large)
    net.run(10)
    const touchOf = (key: string) =>
      ({ type: 'touch', cache: 'default', key: Buffer.from(key), ttlMs: 60_000 }) as const
    const boxes = a.pipeline(keys.flatMap((key) => [touchOf(key), setOf(key, large), touchOf(key)]))
    const kinds = borrowedOf(a).map(([what]) => what)
    t.same(
      [kinds, memory.borrowed.size > 0],
      [['writes', 'keyQueues', 'largeModifies', 'waiting', 'awaitedBytes'], true],
    )
    happen(net, a)
    net.run(10_000)
    t.ok(boxes.every(({ answer }) => answer !== undefined))
    t.same([borrowedOf(a), memory.borrowed.size], [[], 0])
  })

/** Each function turns the frame that answers one command into a malformed reply to a batch of several. */
const malformed: Record<string, (frame: Uint8Array) => Uint8Array> = {
  'leaves out commands': (frame) => frame,
  'ends within a frame': (frame) => Buffer.concat([frame, frame.subarray(0, 6)]),
  'answers a command twice': (frame) => Buffer.concat([frame, frame]),
}
for (const [fault, framesOf] of Object.entries(malformed))
  test(`if the reply to a forwarded batch ${fault}, its commands and later batches complete`, async (t) => {
    const { net, c, keys } = fleet()
    const answers: string[] = []
    const done = { succeed: ({ by }: { by: string }) => answers.push(by), fail: t.error }
    for (const key of keys) c.engine.execute(setOf(key), 'plain', c.moment, done)
    const { id } = c.engine.takeEffects()[0] as { id: number }
    const writer = new FrameWriter()
    writeOutcome(writer, 0, { type: 'created', version: 1, copies: 2 })
    const reply = { type: 'answers', frames: framesOf(writer.bytes) } as const
    const receive = () => c.perform(c.engine.requestCompleted(id, { type: 'reply', reply }, c.moment))
    if (fault === 'answers a command twice') t.throws(receive, { code: 'RINGHOLD_BAD_REPLY' })
    else receive()
    const later = c.get(keys[0] as string)
    net.run(10)
    t.match(later.answer, { outcome: { type: 'miss' } })
    net.run(200)
    t.same(answers, ['a', 'a', 'a'])
    t.same(borrowedOf(c), [])
  })
