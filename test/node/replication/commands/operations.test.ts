/** Tests how operations are replicated with group commit, and how their retries are answered. */
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import { decodeResult } from '#node/operations/wire/program.js'
import { groupCommitBytesMax } from '#node/replication/commands/group-commit.js'
import { hintedReplyBytesMax } from '#node/replication/commands/hinted-handoff.js'
import { savedReplyBytesMax } from '#node/replication/commands/operation.js'
import { defaultReplicationSettings as settings } from '#node/replication/settings.js'
import { test } from '#tap'
import { operationOf, type RedisCommand } from '../operations.ts'
import { type Answer, SmallNet } from '../small-net.ts'
import { recordsIn } from '../wire/apply.ts'

const forgotten = { code: 'RINGHOLD_OWNER_TIMEOUT', executed: 'unknown' }

function fleet() {
  const net = new SmallNet(['a', 'b'], { settings: { claimTokensMax: 16_384 } })
  net.setView(net.all)
  net.run(100)
  const key = net.keyOf('a', ['a', 'b'])
  const operation = (command: RedisCommand, sequence = 0) =>
    Object.assign(operationOf({ cache: 'default', key: Buffer.from(key) }, [command]), { client: sequence, sequence })
  /** Returns the number of records in each replication request since the last call. */
  const groups = () => net.sent.splice(0).flatMap(({ request }) => recordsIn(request).length || [])
  return { net, key, operation, groups, a: net.node('a'), b: net.node('b') }
}

function replyOf({ answer }: { answer: Answer | undefined }): unknown {
  if (answer === undefined || answer instanceof RingholdError || answer.outcome.type !== 'hit') return answer
  const [reply] = decodeResult(answer.outcome.value) as unknown[]
  return reply instanceof Uint8Array ? Buffer.from(reply).toString() : reply
}

test('the writes that arrive while a group is in flight share one round trip to the replica', async (t) => {
  const { net, key, operation, groups, a, b } = fleet()
  net.fate = () => 10
  const boxes = a.pipeline([operation(['INCR']), operation(['INCR'])])
  for (let count = 0; count < 5; count++) {
    net.run(1)
    boxes.push(a.execute(operation(['INCR'])))
  }
  t.strictSame(groups(), [2], 'the later writes are held')
  net.run(35)
  t.strictSame(groups(), [5])
  t.strictSame(boxes.map(replyOf), [1, 2, 3, 4, 5, 6, 7])
  t.equal(b.storedValue(key), '7')
})

test('operations on a value that is too large for group commit take one round trip each', async (t) => {
  const { net, operation, groups, a } = fleet()
  const appends = ['x'.repeat(groupCommitBytesMax), 'x', 'x', 'x'].map((suffix) => operation(['APPEND', suffix]))
  const boxes = a.pipeline(appends)
  net.run(10)
  t.strictSame(groups(), [2, 1, 1])
  t.strictSame(
    boxes.map(replyOf),
    [0, 1, 2, 3].map((more) => groupCommitBytesMax + more),
  )
})

test('updates of large values beyond their memory limit wait in order, and those of small values do not', async (t) => {
  const { net, groups, a, b } = fleet()
  const keys = Array.from({ length: 6 }, (_, nth) => net.keyOf('a', ['a', 'b'], nth))
  const [counter, ...large] = keys as [string, ...string[]]
  const on = (key: string, ...command: RedisCommand) =>
    a.execute(operationOf({ cache: 'default', key: Buffer.from(key) }, [command]))
  const bytes = Math.ceil(settings.replicationBytesMax / 3)
  for (const key of keys) on(key, 'SET', key === counter ? '1' : 'x'.repeat(bytes))
  net.run(10)
  groups()
  net.fate = () => 10
  const first = large.map((key) => on(key, 'APPEND', '1'))
  const second = large.map((key) => on(key, 'APPEND', '2'))
  t.equal(groups().length, 3)
  on(counter, 'INCR')
  t.equal(groups().length, 1, 'the counter is replicated at once')
  net.run(45)
  t.strictSame(first.map(replyOf), new Array(5).fill(bytes + 1), 'the keys that waited come before second updates')
  net.run(100)
  t.strictSame(second.map(replyOf), new Array(5).fill(bytes + 2))
  for (const key of large) t.equal(b.storedValue(key)?.slice(-3), 'x12')
  net.fate = () => 10 * settings.replicaTimeoutMs
  const unreplicated = large.map((key) => on(key, 'APPEND', '3'))
  t.ok(a.engine.awaitedBytes > settings.replicationBytesMax)
  net.run(1.5 * settings.replicaTimeoutMs)
  t.strictSame(unreplicated.map(replyOf), new Array(5).fill(bytes + 3), 'a silent replica costs one timeout')
  t.equal(a.engine.awaitedBytes, 0)
})

test('one update of a large value runs while plain writes keep the replication account full', async (t) => {
  const { net, groups, a } = fleet()
  const [plain = '', ...large] = Array.from({ length: 4 }, (_, nth) => net.keyOf('a', ['a', 'b'], nth))
  const bytes = 2 * settings.largeModifiedBytes
  for (const key of large) a.set(key, 'x'.repeat(bytes))
  net.run(10)
  net.fate = () => 100
  for (const _ of [1, 2]) a.set(plain, 'x'.repeat(settings.replicationBytesMax / 2))
  groups()
  net.fate = () => 10
  const boxes = large.map((key) =>
    a.execute(operationOf({ cache: 'default', key: Buffer.from(key) }, [['APPEND', '1']])),
  )
  t.equal(groups().length, 1)
  net.run(70)
  t.ok(a.engine.awaitedBytes >= settings.replicationBytesMax)
  t.strictSame(boxes.map(replyOf), new Array(3).fill(bytes + 1))
})

test('an operation that writes nothing does not answer from a value that is still in flight', async (t) => {
  const { net, operation, a } = fleet()
  net.fate = () => 10
  const boxes = a.pipeline([operation(['SET', 'first']), operation(['SET', 'second', 'NX', 'GET'])])
  net.run(19)
  t.equal(boxes[1]?.answer, undefined)
  net.run(1)
  t.equal(boxes.map(replyOf)[1], 'first')
})

test('the retry of an operation whose reply was too large to save has an unknown outcome', async (t) => {
  for (const bytes of [savedReplyBytesMax - 100, savedReplyBytesMax + 1]) {
    const { net, key, operation, a } = fleet()
    const value = 'x'.repeat(bytes)
    a.set(key, value)
    net.run(5)
    const first = a.execute(operation(['GETDEL'], 1))
    net.run(5)
    t.ok(replyOf(first) === value)
    a.set(key, 'later')
    net.run(5)
    const retried = replyOf(a.execute(operation(['GETDEL'], 1)))
    if (bytes > savedReplyBytesMax) t.match(retried, forgotten)
    else t.ok(retried === value)
    t.equal(a.storedValue(key), 'later')
  }
})

test('a replica that gets operations as hints answers their retries, unless the reply was too large', async (t) => {
  const { net, key, operation, a, b } = fleet()
  net.fate = () => 'lost'
  const commands: RedisCommand[] = [['INCR'], ['INCR'], ['GETSET', 'x'.repeat(hintedReplyBytesMax)], ['GETSET', 'last']]
  const send = (node: typeof a) => commands.map((command, at) => node.execute(operation(command, at + 1)))
  const first = send(a)
  net.run(4 * settings.replicaTimeoutMs)
  net.fate = () => 1
  net.run(2 * settings.replicaTimeoutMs)
  a.isDown = true
  const retries = send(b)
  net.run(100)
  t.strictSame(retries.slice(0, 3).map(replyOf), [1, 2, '2'])
  t.match(retries[0]?.answer, { ...first[0]?.answer, by: 'b' }, 'with its own version')
  t.match(retries[3]?.answer, forgotten)
  t.equal(b.storedValue(key), 'last')
})

test('a counter does not return after a later value has replaced it and expired', async (t) => {
  // The set follows an increment that group commit holds back, or overtakes one on a slow link.
  for (const increments of [2, 1]) {
    const { net, key, operation, a, b } = fleet()
    net.fate = () => 40 / increments
    for (let count = 0; count < increments; count++) {
      a.execute(operation(['INCRBY', '100']))
      net.run(1)
    }
    if (increments === 1) net.fate = () => 1
    const value = Buffer.from('7')
    const set = a.execute({
      type: 'set',
      cache: 'default',
      key: Buffer.from(key),
      value,
      contentType: 'text/plain',
      ttlMs: 5,
    })
    for (let ms = 0; ms < 200 && set.answer === undefined; ms++) net.run(1)
    net.run(25)
    if (increments === 2) t.equal(b.storedValue(key), undefined, 'on the replica')
    const next = a.execute(operation(['INCR']))
    net.run(200)
    t.strictSame([replyOf(next), b.storedValue(key)], [1, '1'])
  }
})
