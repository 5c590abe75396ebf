/**
 * Tests that commands which one client pipelines to one key have the same results as if it had sent them one at a time.
 */
import * as fc from 'fast-check'
import { dataParts } from '#node/replication/data-parts.js'
import { NodeCommand } from '#node/replication/node-command.js'
import { defaultReplicationSettings as settings } from '#node/replication/settings.js'
import { type ByteCommand, packTags, RingholdError } from '#sdk/protocol/index.js'
import { test } from '#tap'
import { holds } from '../../../property.ts'
import { sampledRuns } from '../../../sample.ts'
import { commandsIn } from '../operations.ts'
import { type Answer, SmallNet, type SmallNode } from '../small-net.ts'

const kinds = ['get', 'set', 'tagged', 'if absent', 'ack one', 'delete', 'take'] as const
type Kind = (typeof kinds)[number]

function commandOf(kind: Kind, key: string, value: string): ByteCommand {
  const place = { cache: 'default', key: Buffer.from(key) }
  if (kind === 'get' || kind === 'delete' || kind === 'take') return { type: kind, ...place }
  const set = { type: 'set', ...place, value: Buffer.from(value), contentType: 'text/plain' } as const
  if (kind === 'tagged') return { ...set, tags: packTags(['tag']) }
  if (kind === 'if absent') return { ...set, condition: { type: 'absent' } }
  return kind === 'ack one' ? { ...set, ack: 'one' } : set
}

/** Returns a function that sends one client's commands for a key to a node. */
function clientOf(node: SmallNode, key: string, client = 4_711) {
  let sequence = 0
  return (kind: Kind, value = '') => {
    const command = NodeCommand.of(commandOf(kind, key, value))
    command.client = client
    if (command.isWrite) command.sequence = ++sequence
    return node.execute(command)
  }
}

function found(answer: Answer | undefined): string {
  if (answer === undefined) return 'no answer'
  if (answer instanceof RingholdError) return answer.code
  return answer.outcome.type === 'hit' ? Buffer.from(answer.outcome.value).toString() : 'nothing'
}

function fleet(): SmallNet {
  const net = new SmallNet(['a', 'b'], { parts: dataParts, settings: { claimTokensMax: 2_048 } })
  net.setView(net.all)
  net.run(100)
  return net
}

test('a forwarded write that is delayed is not reordered with later writes', async (t) => {
  const net = fleet()
  const key = net.keyOf('b', ['b', 'a'])
  const send = clientOf(net.node('a'), key)
  net.fate = () => 20
  send('tagged', 'first')
  net.run(2)
  net.fate = () => 1
  send('set', 'second')
  const otherClient = clientOf(net.node('a'), key, 4_712)('get')
  const otherKey = clientOf(net.node('a'), net.keyOf('b', ['b', 'a'], 1))('get')
  net.run(5)
  t.equal(found(otherClient.answer), 'nothing', 'another client does not wait')
  t.equal(found(otherKey.answer), 'nothing', 'another key does not wait')
  net.run(100)
  t.strictSame([net.node('a').storedValue(key), net.node('b').storedValue(key)], ['second', 'second'])
})

test("writes that are queued behind slow ones time out only at their client's deadline", async (t) => {
  const net = fleet()
  const key = net.keyOf('b', ['b', 'a'])
  net.fate = ({ request }) => (request.type === 'command' ? 0.3 * settings.commandTimeoutMs : 1)
  const writes = [10, 10, 10, 1].map((timeouts, at) => {
    const command = NodeCommand.of(commandOf('set', key, `value ${at}`))
    Object.assign(command, { client: 4_711, sequence: at + 1, dueAt: net.now + timeouts * settings.commandTimeoutMs })
    return net.node('a').execute(command, 'direct')
  })
  net.run(3 * settings.commandTimeoutMs)
  t.match(
    writes.map(({ answer }) => answer),
    [{ by: 'b' }, { by: 'b' }, { by: 'b' }, { executed: 'no' }],
  )
  t.equal(net.node('b').storedValue(key), 'value 2')
})

test('a read between two writes returns the first value', async (t) => {
  const net = fleet()
  const send = clientOf(net.node('a'), net.keyOf('a', ['a', 'b']))
  send('set', 'first')
  const read = send('get')
  send('set', 'second')
  net.run(10)
  t.equal(found(read.answer), 'first')
})

test('a command queued behind a write that must be retried does not execute before that write', async (t) => {
  const net = fleet()
  const key = net.keyOf('b', ['b', 'a'])
  const send = clientOf(net.node('a'), key)
  const coordinator = net.node('b').engine
  const receive = coordinator.receive.bind(coordinator)
  const error = new RingholdError('RINGHOLD_NOT_READY')
  coordinator.receive = (requestId, envelope, request, moment) =>
    commandsIn(request).some(({ tags }) => tags !== undefined)
      ? [{ type: 'reply', requestId, envelope, reply: { type: 'refused', error } }]
      : receive(requestId, envelope, request, moment)
  const first = send('tagged', 'first')
  net.run(settings.plainTimeoutMs / 2)
  const second = send('set', 'second')
  net.run(settings.plainTimeoutMs)
  for (const { answer } of [first, second]) t.match(answer, { retryable: true, executed: 'no' })
  t.equal(net.node('a').storedValue(key), undefined)
  t.equal(net.node('a').engine.status.waiting, 0)
})

test('commands stay in order at any node while a new node takes over the key', async (t) => {
  const step = fc.record({ kind: fc.constantFrom(...kinds), pauseMs: fc.constantFrom(0, 0, 1, 2, 7) })
  const steps = fc.array(step, { minLength: 10, maxLength: 30 })
  const isInOrder = fc.property(fc.constantFrom('a', 'b', 'c'), fc.nat(20), steps, (asked, nth, steps) => {
    const net = fleet()
    net.add('c')
    net.setView(net.all)
    const send = clientOf(net.node(asked), net.keyOf('c', ['c'], nth))
    let value = 'nothing'
    const sent = [...steps, { kind: 'get', pauseMs: 500 } as const].map(({ kind, pauseMs }, at) => {
      const expected = kind === 'get' || kind === 'take' ? value : 'nothing'
      const box = send(kind, String(at))
      if (kind === 'delete' || kind === 'take') value = 'nothing'
      else if (kind !== 'get' && (kind !== 'if absent' || value === 'nothing')) value = String(at)
      net.run(pauseMs)
      return { box, expected }
    })
    return sent.every(({ box, expected }) => found(box.answer) === expected)
  })
  await holds(t, 'each command sees the result of the preceding ones', isInOrder, sampledRuns(25))
})
