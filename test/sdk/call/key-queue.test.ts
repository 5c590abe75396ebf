import { KeyQueue, type QueuedCall, type WaitResult } from '#sdk/call/order/key-queue.js'
import type { Command } from '#sdk/protocol/index.js'
import { test } from '#tap'

/** Creates a per-key queue with numbered calls of the given types, and records what happens to each call. */
function queueOf(...types: string[]) {
  const calls = types.map((type, number): QueuedCall => ({ number, mayJoinBatch: false, command: { type } as Command }))
  const seen = { alone: [] as number[], sent: [] as number[], ended: [] as number[], over: 0 }
  const queue = new KeyQueue<QueuedCall>(
    () => seen.over++,
    () => undefined,
  )
  const call = (number: number) => calls[number] as QueuedCall
  return {
    seen,
    enter: (number: number) => queue.enter(call(number)),
    fail: (number: number) => queue.failed(call(number)),
    async wait(...numbers: number[]) {
      for (const number of numbers) {
        queue.enter(call(number))
        void queue.wait(call(number)).then((turn: WaitResult) => turn === 'sent' || seen[turn].push(number))
      }
    },
    async leave(number: number, by?: 'coordinator' | 'replica') {
      queue.leave(call(number), by && { isDefault: by === 'coordinator', send: (sent) => seen.sent.push(sent.number) })
    },
  }
}

test('one write goes first, and once it succeeds all queued calls are sent together in their original order', async (t) => {
  const { seen, wait, leave } = queueOf('set', 'set', 'get', 'set')
  await wait(0, 3, 1, 2)
  t.strictSame(seen, { alone: [0], sent: [], ended: [], over: 0 })
  await leave(0, 'coordinator')
  await leave(1, 'coordinator')
  t.strictSame(seen, { alone: [0], sent: [1, 2, 3], ended: [], over: 1 })
})

test('a call that ends while queued releases no other call, and after a failure the next write goes first alone', async (t) => {
  const { seen, wait, leave } = queueOf('set', 'set', 'get', 'set', 'set')
  await wait(0, 1, 2, 3, 4)
  await leave(1)
  t.strictSame(seen, { alone: [0], sent: [], ended: [1], over: 0 })
  await leave(0)
  t.strictSame(seen, { alone: [0, 2], sent: [], ended: [1], over: 0 })
  await leave(2)
  t.strictSame(seen, { alone: [0, 2, 3], sent: [], ended: [1], over: 0 })
})

test('later calls wait for the calls that were sent to a replica, even if those fail there', async (t) => {
  const { seen, wait, leave } = queueOf('set', 'set', 'set', 'set')
  await wait(0, 1, 2)
  await leave(0, 'replica')
  await wait(3, 2)
  t.strictSame(seen, { alone: [0], sent: [1, 2], ended: [], over: 0 })
  await leave(1, 'replica')
  t.strictSame(seen, { alone: [0, 2], sent: [1, 2], ended: [], over: 0 })
})

test('calls wait behind an earlier call that may still be retried', async (t) => {
  const { seen, enter, wait } = queueOf('increment', 'set')
  enter(0)
  await wait(1)
  t.strictSame(seen.alone, [])
  await wait(0)
  t.strictSame(seen.alone, [0])
})

test('a lease request does not block the queue', async (t) => {
  const { seen, wait } = queueOf('lease')
  await wait(0)
  t.strictSame(seen, { alone: [0], sent: [], ended: [], over: 1 })
})

test('a read that is being retried blocks later writes, but not later reads', async (t) => {
  const { seen, fail, wait, leave } = queueOf('get', 'get', 'set')
  fail(0)
  await wait(0, 1, 2)
  await leave(1, 'coordinator')
  t.strictSame(seen.alone, [0, 1])
  await leave(0, 'coordinator')
  t.strictSame(seen.alone, [0, 1, 2])
})

test('waiting calls are sent in runs that can be pipelined, and the queue ends with the last run', async (t) => {
  const { seen, enter, wait, leave } = queueOf('increment', 'set', 'get', 'delete', 'take', 'take', 'get')
  enter(0)
  await wait(1, 2, 3, 4, 5, 6)
  await leave(0, 'coordinator')
  await leave(1, 'coordinator')
  await leave(3, 'coordinator')
  t.strictSame(seen.sent, [1, 2, 3], 'the next run also waits for the read')
  await leave(2, 'coordinator')
  t.strictSame(seen, { alone: [], sent: [1, 2, 3, 4], ended: [], over: 0 })
  await leave(4, 'coordinator')
  t.strictSame(seen, { alone: [], sent: [1, 2, 3, 4, 5, 6], ended: [], over: 1 })
})
