/** Tests how the commands of clients that do not know the ring are forwarded in batches. */
import { type ByteCommand, RingholdError } from '@ringhold/sdk/internal/protocol'
import { answerBytesMax } from '#node/replication/commands/batch-execution.js'
import { batchedBytesMax } from '#node/replication/commands/forward-batches.js'
import { lateAfterMs } from '#node/replication/commands/late-writes.js'
import { NodeCommand } from '#node/replication/node-command.js'
import { defaultReplicationSettings as settings } from '#node/replication/settings.js'
import { test } from '#tap'
import { commandsIn, operationOf } from '../operations.ts'
import { type Answer, SmallNet } from '../small-net.ts'

const placeOf = (key: string) => ({ cache: 'default', key: Buffer.from(key) })
const get = (key: string): ByteCommand => ({ type: 'get', ...placeOf(key) })
const set = (key: string, value = 'x') =>
  ({ type: 'set', ...placeOf(key), value: Buffer.from(value), contentType: 'text/plain' }) as const

function fleet(names = ['a', 'b', 'c']) {
  const net = new SmallNet(names, { settings: { claimTokensMax: 16_384 } })
  net.setView(net.all)
  net.run(100)
  const keysOf = (owners: string[], length: number) => Array.from({ length }, (_, nth) => net.keyOf('c', owners, nth))
  /** Returns the forwarding requests since the last call, each as its receiver, type and number of commands. */
  const forwards = () =>
    net.sent
      .splice(0)
      .filter(({ request }) => commandsIn(request).length > 0)
      .map(({ to, request }) => `${to} ${request.type} ${commandsIn(request).length}`)
  return { net, keysOf, forwards, a: net.node('a'), c: net.node('c') }
}

function typeOf({ answer }: { answer: Answer | undefined }): string | undefined {
  return answer instanceof RingholdError ? answer.code : answer?.outcome.type
}

test('many forwarded commands take one request per coordinator, and reads travel apart from writes', async (t) => {
  const { net, keysOf, forwards, c } = fleet()
  const keys = [...keysOf(['a', 'b'], 20), ...keysOf(['b', 'a'], 30)]
  const boxes = c.pipeline(keys.flatMap((key) => [get(key), set(key)]))
  net.run(4)
  t.strictSame(forwards().sort(), ['a commands 20', 'a commands 20', 'b commands 30', 'b commands 30'])
  t.strictSame(
    boxes.map(typeOf),
    keys.flatMap(() => ['miss', 'created']),
  )
})

test('a command that must wait is declined, and does not hold back its batch', async (t) => {
  const { net, keysOf, forwards, a, c } = fleet()
  const [busy = '', free = ''] = keysOf(['a', 'b'], 2)
  net.fate = () => 40
  a.set(busy, 'first')
  net.fate = () => 1
  const boxes = c.pipeline([{ ...set(busy, 'second'), condition: { type: 'present' } }, set(free)])
  net.run(10)
  t.strictSame(boxes.map(typeOf), [undefined, 'created'])
  net.run(40)
  t.strictSame(boxes.map(typeOf), ['replaced', 'created'])
  t.strictSame(forwards(), ['a commands 2', 'a command 1'])
})

test('a paused replica holds back only the writes that need it', async (t) => {
  const { net, c } = fleet(['a', 'b', 'c', 'd'])
  const [slow, quick] = [net.keyOf('c', ['a', 'b']), net.keyOf('c', ['a', 'd'])]
  net.fate = ({ to }) => (to === 'b' ? 'lost' : 1)
  const boxes = c.pipeline([set(slow), set(quick), get(slow)])
  net.run(10)
  t.strictSame(boxes.map(typeOf), [undefined, 'created', 'miss'])
  net.run(settings.replicaTimeoutMs + 40)
  t.match(boxes[0]?.answer, { outcome: { type: 'created', copies: 1 } })
})

test("reads beyond the byte limit of a batch's reply are forwarded again on their own", async (t) => {
  const { net, keysOf, forwards, a, c } = fleet()
  const keys = keysOf(['a', 'b'], 5)
  const value = 'x'.repeat(Math.floor(0.3 * answerBytesMax))
  for (const key of keys) a.set(key, value)
  net.run(5)
  const boxes = c.pipeline(keys.map(get))
  net.run(5)
  t.strictSame(forwards(), ['a commands 5', 'a command 1', 'a command 1'])
  for (const { answer } of boxes) t.match(answer, { outcome: { type: 'hit', value: { length: value.length } } })
})

test('a large write is forwarded on its own, after the batch that was begun before it', async (t) => {
  const { net, keysOf, forwards, a, c } = fleet()
  const [key = ''] = keysOf(['a', 'b'], 1)
  const large = 'x'.repeat(batchedBytesMax + 1)
  c.pipeline([set(key, 'x'.repeat(batchedBytesMax - 100)), set(key, large)])
  net.run(5)
  t.strictSame(forwards(), ['a commands 1', 'a command 1'])
  t.equal(a.storedValue(key), large)
})

test('a lost reply to a batch applies no write twice, even if the coordinator then crashes', async (t) => {
  for (const crashes of [false, true]) {
    const { net, keysOf, a, c } = fleet()
    const [key = ''] = keysOf(['a', 'b'], 1)
    net.fate = ({ request, isReply }) => (request.type === 'commands' && isReply ? 'lost' : 1)
    const boxes = c.pipeline([{ type: 'increment', ...placeOf(key), by: 1n }, operationOf(placeOf(key), [['INCR']])])
    net.run(10)
    a.isDown = crashes
    net.run(settings.plainTimeoutMs)
    t.strictSame(boxes.map(typeOf), ['counted', 'hit'])
    t.equal(net.node('b').storedValue(key), '2')
  }
})

test('a guarded write that arrives late loses to a later write, but runs if its key has not changed', async (t) => {
  for (const value of ['in a batch', 'on its own'.repeat(batchedBytesMax)]) {
    const { net, keysOf, a, c } = fleet()
    const [changed = '', unchanged = ''] = keysOf(['a', 'b'], 2)
    const guard = { version: c.engine.versionAt(c.moment.wallMs), lateAt: net.now + lateAfterMs }
    net.fate = () => 2 * lateAfterMs
    const boxes = c.pipeline(
      [changed, unchanged].map((key) => Object.assign(NodeCommand.of(set(key, value)), { guard })),
    )
    net.fate = () => 1
    net.run(lateAfterMs)
    a.set(changed, 'later')
    net.run(2 * lateAfterMs)
    t.strictSame(boxes.map(typeOf), ['condition-failed', 'created'])
    t.equal(a.storedValue(changed), 'later')
  }
})
