import { incompleteWriteMs, RecentWrites } from '#sdk/fleet/recent-writes.js'
import { Ringhold, type RingholdOptions } from '#sdk/index.js'
import { HedgeBudget, hedgeBurstMax, requestsPerHedge } from '#sdk/protocol/hedge-budget.js'
import { patienceMs, until } from '#support/until.ts'
import { type Test, test } from '#tap'
import { fakeFleet, testEachTransport } from '../fake-fleet.ts'
import type { Exchange } from '../fake-session.ts'

const hit = (text: string) =>
  ({ type: 'hit', value: Buffer.from(text), contentType: 'text/plain; charset=utf-8', version: 1 }) as const

/** Starts two nodes. The coordinator of the key 'k' holds back its commands, and the replica answers hedged reads. */
async function slowFleet(t: Test, options: Partial<RingholdOptions> = {}) {
  const fleet = await fakeFleet(t, 2)
  const coordinator = fleet.owner('k')
  const replica = fleet.members.find((node) => node !== coordinator) as typeof coordinator
  const [held, hedges]: [Exchange[], Exchange[]] = [[], []]
  coordinator.onCommand = (exchange) => held.push(exchange) > 0
  replica.onCommand = (exchange) => {
    if (exchange.isHedge) hedges.push(exchange)
    return true
  }
  const cache = await Ringhold.connect({ nodes: fleet.urls, timeoutMs: patienceMs, ...options })
  t.teardown(() => cache.destroy())
  return { cache, coordinator, held, hedges }
}

/** Waits until a call that began before this one would have been hedged. */
async function outlastHedgeDelay(cache: Ringhold): Promise<void> {
  await cache.lookup('k', { timeoutMs: 300 }).catch(() => {})
}

testEachTransport('a slow read is also sent to a replica, and the first answer wins', async (t, transport) => {
  const { cache, held, hedges } = await slowFleet(t, { transport })
  const read = cache.get('k')
  await until(() => hedges.length === 1, 'the read is hedged')
  t.match(hedges[0]?.command, { isDuplicate: true }, 'only the coordinator counts the read')
  hedges[0]?.answer(hit('from the replica'))
  t.equal(await read, 'from the replica')
  held[0]?.answer(hit('too late'))
  t.match(cache.stats(), { hedgedReads: 1, hedgeWins: 1, inFlight: 0, failures: 0, retries: 0 })
})

testEachTransport('a read that the replica declines is answered by the coordinator', async (t, transport) => {
  const { cache, held, hedges } = await slowFleet(t, { transport })
  const read = cache.get('k')
  await until(() => hedges.length === 1 && held.length === 1, 'the read is hedged')
  hedges[0]?.answer({ type: 'held' })
  held[0]?.answer(hit('from the coordinator'))
  t.equal(await read, 'from the coordinator')
  t.match(cache.stats(), { hedgedReads: 1, hedgeWins: 0, inFlight: 0 })
})

test('a read of a silent node goes to the replica first', async (t) => {
  const { cache, coordinator, hedges } = await slowFleet(t)
  const requests = () => cache.stats().nodes[coordinator.name]?.requests
  let read: Promise<unknown> = Promise.resolve()
  await until(() => {
    coordinator.deaf = true
    const before = requests()
    read = cache.get('k')
    // The earlier reads are still in flight when the client is destroyed.
    read.catch(() => {})
    return requests() === before
  }, 'a read is not sent to the coordinator')
  const { hedgedReads } = cache.stats()
  await until(() => hedges.length >= hedgedReads, 'the replica has the read')
  t.ok(
    hedges.some(({ command }) => !('isDuplicate' in command)),
    'the replica counts the read',
  )
  for (const hedge of hedges) hedge.answer(hit('x'))
  t.equal(await read, 'x')
})

test('hedges that the replica declines use up the budget, even if the coordinator is silent', async (t) => {
  const { cache, coordinator, hedges } = await slowFleet(t)
  const read = () => void cache.get('k').catch(() => {})
  const requests = () => cache.stats().nodes[coordinator.name]?.requests
  await until(() => {
    // Repeat this, because a stream that is still connecting resumes its socket.
    coordinator.deaf = true
    const before = requests()
    read()
    return requests() === before
  }, 'a read is not sent to the coordinator')
  let declined = 0
  await until(() => {
    for (const hedge of hedges.splice(0)) {
      hedge.answer({ type: 'held' })
      declined++
    }
    const before = cache.stats().hedgedReads
    for (let count = 0; count < 20; count++) read()
    return declined >= hedgeBurstMax && cache.stats().hedgedReads === before
  }, 'reads are not hedged any more')
  t.ok(declined < 3 * hedgeBurstMax, `${declined} hedges were declined`)
})

test('a key is not hedged while the client has a write of it in flight, or after a write with one copy', async (t) => {
  const { cache, held } = await slowFleet(t)
  const write = cache.set('k', 'new')
  await outlastHedgeDelay(cache)
  held.find(({ command }) => command.type === 'set')?.answer({ type: 'created', version: 2, copies: 1 })
  await write
  await outlastHedgeDelay(cache)
  t.equal(cache.stats().hedgedReads, 0)
})

test('hedgeAfterMs: 0 turns hedging off', async (t) => {
  const { cache } = await slowFleet(t, { hedgeAfterMs: 0 })
  await outlastHedgeDelay(cache)
  t.equal(cache.stats().hedgedReads, 0)
})

test('a write blocks hedging until it has ended with all copies, or for a while after it has ended without', async (t) => {
  const writes = new RecentWrites()
  for (const token of [1, 2]) writes.began(token)
  t.strictSame([writes.blocks(1, 0), writes.blocks(3, 0)], [true, false])
  writes.ended(1, true, () => 0)
  writes.ended(2, false, () => 0)
  t.strictSame([writes.blocks(1, 0), writes.blocks(2, 0), writes.blocks(2, incompleteWriteMs)], [false, true, false])
  writes.began(-1)
  t.ok(writes.blocks(3, 0), 'a write that began before the ring was known blocks all tokens')
})

test('the hedge budget allows a burst, and then one hedge for every fifty requests', async (t) => {
  const budget = new HedgeBudget()
  let hedges = 0
  for (; budget.allows(1_000_000); hedges++) budget.spend()
  t.equal(hedges, hedgeBurstMax)
  t.notOk(budget.allows(1_000_000 + requestsPerHedge - 1))
  t.ok(budget.allows(1_000_000 + requestsPerHedge + 1))
})
