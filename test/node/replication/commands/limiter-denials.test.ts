/** Tests that a fleet counts each denied limiter call once, however its reply comes about. */
import { encodeKeyBatch, encodeOperation } from '@ringhold/sdk/internal/protocol'
import { attachKeyBatch } from '#node/operations/key-batch-request.js'
import { test } from '#tap'
import { busyFleet, resultOf, setTo } from '../busy-key.ts'

const consume = (cost: number, limit = 3) =>
  ({ operation: { type: 'limiter.consume', limit, periodMs: 3_600_000, cost } }) as const

function start() {
  const fleet = busyFleet()
  const { a, b, c, commandOf } = fleet
  const batchOf = (...costs: number[]) => {
    const commands = costs.map((cost) => {
      const { operation } = consume(cost)
      const request = encodeOperation(operation)
      return {
        type: 'set',
        cache: '',
        key: '',
        contentType: '',
        value: request,
        typed: { operation, request },
      } as const
    })
    const command = commandOf({ ...setTo(''), value: encodeKeyBatch(commands) })
    attachKeyBatch(command, undefined)
    return command
  }
  return { ...fleet, batchOf, denials: () => [a, b, c].map(({ counters }) => counters.limiterDenials) }
}

for (const [route, node] of [
  ['direct', 'a'],
  ['forwarded', 'c'],
] as const)
  test(`single, held and batched denials count at the coordinator, and their retries do not (${route})`, async (t) => {
    const fleet = start()
    const { commandOf, batchOf, send, denials } = fleet
    const steps = [
      ['held behind a write', [commandOf(consume(1)), commandOf(consume(3)), batchOf(3, 3)], 3],
      ['in a batch that writes', [batchOf(3, 1, 1, 1)], 5],
      ['in a batch that only denies', [batchOf(1, 1, 1)], 8],
      ['alone', [commandOf(consume(1))], 9],
      ['with a limit of 0', [commandOf(consume(1, 0))], 10],
      ['a cost of 0 is not a denial', [commandOf(consume(0))], 10],
    ] as const
    for (const [name, commands, count] of steps)
      for (const attempt of ['first attempt', 'retry']) {
        send(commands, fleet[node])
        t.strictSame(denials(), [count, 0, 0], `${name}: ${attempt}`)
      }
    t.equal(fleet.a.counters.sets, 3, 'the allowed calls count as sets')
  })

test('a held denial that runs again after a pause counts once', async (t) => {
  const { net, a, commandOf, finish, send, denials } = start()
  const first = commandOf(consume(3))
  const denied = commandOf(consume(1))
  const boxes = a.pipeline([first, denied.kept()])
  a.perform(a.engine.woke(a.moment))
  finish(boxes)
  t.match(boxes.map(resultOf)[1], { executed: 'no' })
  net.run(500)
  send([denied])
  t.strictSame(denials(), [1, 0, 0])
})

test('the denials of a batch whose write is refused do not count', async (t) => {
  const { a, b, batchOf, send, denials } = start()
  for (const { store } of [a, b]) Object.assign(store, { writeIfNewer: () => 'full' })
  t.type(send([batchOf(3, 1, 1)])[0], Error)
  t.strictSame(denials(), [0, 0, 0])
})
