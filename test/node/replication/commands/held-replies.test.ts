/** Tests that a write which changes nothing holds up no later write, and reports only what has been applied. */
import { type Operation, type Outcome, RingholdError } from '@ringhold/sdk/internal/protocol'
import { operationResultOf } from '#node/operations/typed/commands.js'
import { heldOverheadBytes, heldRepliesBytesMax } from '#node/replication/commands/held-replies.js'
import { defaultReplicationSettings } from '#node/replication/settings.js'
import { test } from '#tap'
import { type Box, busyFleet, type Call, range, resultOf, roundTripMs } from '../busy-key.ts'

const { replicaTimeoutMs } = defaultReplicationSettings
const unknown = { executed: 'unknown' }
const retried = { code: 'RINGHOLD_RING_UNSETTLED', executed: 'no' }
const add = (name: string) => ({ operation: { type: 'memberSet.add', names: [name] } }) as const
const remove = (name: string) => ({ operation: { type: 'memberSet.remove', names: [name] } }) as const
const has = (name: string) => ({ operation: { type: 'memberSet.has', name } }) as const
const consume = (cost: number): Call => ({ operation: { type: 'limiter.consume', limit: 100, periodMs: 60_000, cost } })
const score = (value: number): Call => ({
  operation: { type: 'sortedSet.set', names: ['ada'], scores: [value], only: 'higher' },
})
const increment: Call = { type: 'increment', by: 1n }
const outOfRange: Call = { type: 'increment', by: 1n, max: 0n }
const largeSet = add('x'.repeat(2_000))

function typedResultOf({ operation }: { readonly operation: Operation }, box: Box | undefined): unknown {
  const result = box && resultOf(box)
  return result === undefined || result instanceof RingholdError ? result : operationResultOf(operation, result)
}

/** Returns what a result says, apart from versions and copies. */
function contentOf(result: Outcome | RingholdError | undefined): unknown {
  if (result === undefined || result instanceof RingholdError) return result?.message
  return { ...result, version: 0, copies: 0, ...(result.type === 'hit' && { value: Buffer.from(result.value) }) }
}

/** Starts one call per millisecond. Returns the results, and the round trips that the slowest call has taken. */
function stream(fleet: ReturnType<typeof busyFleet>, calls: readonly Call[]) {
  const { net, a, commandOf } = fleet
  const boxes: Box[] = []
  let slowestMs = 0
  for (let ms = 0; ms < calls.length || boxes.some(({ answer }) => answer === undefined); ms++) {
    const call = calls[ms]
    if (call !== undefined) boxes.push(a.execute(commandOf(call, { client: 1 + (ms % 3) })))
    const oldest = boxes.findIndex(({ answer }) => answer === undefined)
    if (oldest >= 0) slowestMs = Math.max(slowestMs, ms + 1 - oldest)
    if (slowestMs > 30_000) throw new Error('A command received no reply')
    net.run(1)
  }
  return { results: boxes.map(resultOf).map(contentOf), roundTrips: slowestMs / roundTripMs }
}

/** Returns a fleet whose coordinator has no replica, so that it executes one call after another. */
function alone() {
  const fleet = busyFleet()
  fleet.b.isDown = fleet.c.isDown = true
  fleet.net.setView({ a: 'alive', b: 'dead', c: 'dead' }, ['a'])
  // The first command makes the isolated node wait for its dead peers.
  fleet.run({ type: 'get' })
  return fleet
}

/** The entry at the start, and the calls that are repeated. */
const workloads: Record<string, { before?: Call; calls: (nth: number) => Call[] }> = {
  'repeated members of a small set': { calls: (nth) => [add(`${nth}`), add(`${nth}`)] },
  'repeated members of a large set': { before: largeSet, calls: (nth) => [add(`${nth}`), add(`${nth}`)] },
  'removals of missing members': {
    before: largeSet,
    calls: (nth) => [add(`${nth}`), remove('missing'), remove(`${nth}`), remove(`${nth}`)],
  },
  'scores that are not higher': { calls: (nth) => [score(nth), score(nth - 1)] },
  'denials of a rate limiter': { calls: () => [consume(1), consume(100)] },
  'operations that fail': { calls: (nth) => [add(`${nth}`), score(nth)] },
  'Redis commands that change nothing': {
    calls: () => [{ redis: ['INCR'] }, { redis: ['SET', 'other', 'NX', 'GET'] }, { redis: ['PERSIST'] }],
  },
  'increments beyond their bounds': { calls: () => [increment, outOfRange] },
}
for (const [name, { before, calls }] of Object.entries(workloads)) {
  test(`${name} share round trips with other writes, and get the results of sequential calls`, async (t) => {
    const [fleet, model] = [busyFleet(), alone()]
    if (before !== undefined) for (const { run } of [fleet, model]) run(before)
    const all = range(40).flatMap(calls)
    const { results, roundTrips } = stream(fleet, all)
    t.ok(roundTrips <= 2, `the slowest call takes ${roundTrips} round trips`)
    t.strictSame(stream(model, all), { results, roundTrips: 0 })
    const { net, a, b, place } = fleet
    t.strictSame(b.store.read(place, net.now)?.value, a.store.read(place, net.now)?.value)
    t.strictSame(fleet.borrowed(), [])
  })
}

test('forwarded writes that change nothing stay in their batch', async (t) => {
  const { net, c, commandOf, finish } = busyFleet()
  const calls = range(40).map((nth): Call => ({ redis: ['SADD', `${nth >> 1}`] }))
  net.sent.length = 0
  const roundTrips = finish(c.pipeline(calls.map((call) => commandOf(call))))
  const forwards = net.sent.filter(({ request }) => request.type.startsWith('command'))
  t.strictSame([roundTrips, forwards.length], [2, 1])
})

/** Pairs of a write and a later one that changes nothing because of it. */
const pairs: Record<string, { before?: Call; first: Call; second: Call }> = {
  'a small set': { first: add('ada'), second: add('ada') },
  'a large set': { before: largeSet, first: add('ada'), second: add('ada') },
  'a bounded counter': { first: increment, second: { type: 'increment', by: 1n, max: 1n } },
}
for (const [name, { before, first, second }] of Object.entries(pairs)) {
  const start = () => {
    const fleet = busyFleet()
    if (before !== undefined) fleet.run(before)
    const command = fleet.commandOf(second, { client: 8 })
    const boxes = fleet.a.pipeline([fleet.commandOf(first), command.kept()])
    return { ...fleet, command, boxes, held: boxes[1] as Box }
  }

  test(`a reply waits until the write that it shows has been applied (${name})`, async (t) => {
    const { net, held } = start()
    net.run(roundTripMs - 1)
    t.equal(held.answer, undefined)
    net.run(1)
    t.not(held.answer, undefined)
  })

  test(`a reply fails with the write that it shows, and its retry runs again (${name})`, async (t) => {
    const { a, b, boxes, command, finish, send, borrowed } = start()
    const restores = [a, b].flatMap(({ store }) => {
      const { overwriteRanges, writeIfNewer } = store
      Object.assign(store, { overwriteRanges: () => false, writeIfNewer: () => 'full' })
      return () => Object.assign(store, { overwriteRanges, writeIfNewer })
    })
    finish(boxes)
    t.match(boxes.map(resultOf), [unknown, retried])
    for (const restore of restores) restore()
    t.match(send([command]), [{ copies: 2 }], 'the retry is a write')
    t.strictSame(borrowed(), [])
  })

  test(`a reply fails if the node was paused while it was held (${name})`, async (t) => {
    const { a, boxes, finish, borrowed } = start()
    a.perform(a.engine.woke(a.moment))
    finish(boxes)
    t.match(boxes.map(resultOf), [unknown, retried])
    t.strictSame(borrowed(), [])
  })
}

test('a Redis or HTTP write that has changed nothing runs again after a pause, also if it was forwarded', async (t) => {
  const { net, a, c, commandOf, finish, borrowed } = busyFleet()
  for (const node of [a, c]) {
    const sadd = commandOf({ redis: ['SADD', node.name] })
    const overHttp = Object.assign(commandOf(add(node.name)), { client: 0, sequence: 0 })
    const first = a.execute(commandOf(add(node.name)))
    const boxes = node.pipeline([Object.assign(sadd, { retryMs: 1_000 }), overHttp])
    net.run(roundTripMs - 1)
    t.ok(a.engine.borrowed.heldReplyBytes)
    a.perform(a.engine.woke(a.moment))
    finish(boxes)
    t.match([first, ...boxes].map(resultOf), [unknown, { type: 'hit' }, { type: 'hit' }])
    t.match(typedResultOf(add(node.name), boxes[1]), { added: 0 })
  }
  t.strictSame(borrowed(), [])
})

test('the writes of a stream without idempotency keys keep their order through a pause', async (t) => {
  const { a, commandOf, finish } = busyFleet()
  const batch = [add('ada'), remove('ada')].map((call) => Object.assign(commandOf(call), { client: -1, sequence: 0 }))
  const boxes = a.pipeline([commandOf(add('ada')), ...batch])
  a.perform(a.engine.woke(a.moment))
  finish(boxes)
  t.equal(typedResultOf(has('ada'), a.execute(commandOf(has('ada')))), false)
})

test('a result that was not reported because of a pause is not kept for a retry', async (t) => {
  const { net, a, commandOf, finish, run } = busyFleet()
  const command = commandOf(add('ada'), { client: 8 })
  const boxes = a.pipeline([commandOf(add('ada')), command.kept()])
  a.perform(a.engine.woke(a.moment))
  finish(boxes)
  net.run(500)
  run(remove('ada'))
  const retry = a.execute(command)
  finish([retry])
  t.match(typedResultOf(add('ada'), retry), { added: 1 })
})

test('a client reads what its held reply shows, and other clients do not wait', async (t) => {
  const { a, commandOf, finish } = busyFleet()
  const read = (client: number) => commandOf(has('ada'), { client })
  const boxes = a.pipeline([commandOf(add('ada')), commandOf(add('ada'), { client: 8 }), read(9), read(8)])
  t.equal(typedResultOf(has('ada'), boxes[2]), false)
  finish(boxes)
  t.equal(typedResultOf(has('ada'), boxes[3]), true)
})

test('no other attempt of a write takes effect while its reply is held, or afterwards', async (t) => {
  const { a, commandOf, finish, send } = busyFleet()
  const command = commandOf(add('ada'), { client: 8 })
  const others = [add('grace'), add('ada'), remove('ada')].map((call) => commandOf(call))
  const boxes = a.pipeline([...others.slice(0, 2), command.kept(), ...others.slice(2), command.kept()])
  finish(boxes)
  const [first, second] = [boxes[2], boxes[4]] as [Box, Box]
  t.match(typedResultOf(add('ada'), first), { added: 0 })
  t.strictSame([resultOf(second), ...send([command])], [resultOf(first), resultOf(first)])
  t.equal(typedResultOf(has('ada'), a.execute(commandOf(has('ada')))), false)
})

test('a retry gets no result before the write on which it rests has been applied', async (t) => {
  const { a, commandOf } = busyFleet()
  const command = commandOf(add('ada'), { client: 8 })
  t.strictSame(a.pipeline([commandOf(add('ada')), command.kept(), command]).map(resultOf), Array(3).fill(undefined))
})

test('a command that the receiver of a reply starts gets its reply too', async (t) => {
  const { net, a, commandOf, borrowed } = busyFleet()
  let replies = 0
  const next = () => {
    while (replies < 5) {
      const done = { succeed: () => ++replies && next(), fail: t.error }
      if (a.engine.execute(commandOf(add('ada')), 'plain', a.moment, done) === undefined) return
      replies++
    }
  }
  next()
  a.perform(a.engine.takeEffects())
  net.run(roundTripMs)
  t.strictSame([replies, borrowed()], [5, []])
})

test('a reply is not held for a write that has ended before an earlier one', async (t) => {
  const { net, a, link, commandOf, finish, run, borrowed } = busyFleet({ copies: 3 })
  net.fate = ({ from, to }) => (from === 'c' || to === 'c' ? 'lost' : link.fate)
  run(add('first'))
  net.run(replicaTimeoutMs)
  // The silent replica is due for another try, so the second write waits for it, and the third does not.
  const boxes = a.pipeline([add('second'), add('third')].map((call) => commandOf(call)))
  net.run(roundTripMs)
  t.strictSame(
    boxes.map(({ answer }) => answer !== undefined),
    [false, true],
  )
  const box = a.execute(commandOf(add('third')))
  finish([...boxes, box])
  t.match(typedResultOf(add('third'), box), { added: 0, size: 3 })
  t.strictSame(borrowed(), [])
})

test('beyond the memory for held replies, writes that change nothing wait and keep their order', async (t) => {
  const { a, commandOf, finish, borrowed } = busyFleet()
  const calls = [add('first'), ...range(heldRepliesBytesMax / heldOverheadBytes).map(() => add('first')), add('last')]
  const boxes = a.pipeline([...calls, remove('first')].map((call) => commandOf(call)))
  const { heldReplyBytes = 0, waiting = 0 } = a.engine.borrowed
  t.ok(heldReplyBytes <= heldRepliesBytesMax && heldReplyBytes > heldRepliesBytesMax - 2 * heldOverheadBytes)
  t.ok(waiting > 2)
  finish(boxes)
  const sizes = calls.map((call, at) => (typedResultOf(call, boxes[at]) as { size: number }).size)
  t.strictSame([new Set(sizes.slice(0, -1)), sizes.at(-1), borrowed()], [new Set([1]), 2, []])
})
