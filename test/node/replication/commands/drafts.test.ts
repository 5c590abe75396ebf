/** Tests how changes to large values are replicated as patches, and how much of a value a command touches. */
import { collectionTypes, type Hit, packTags, RingholdError } from '@ringhold/sdk/internal/protocol'
import * as fc from 'fast-check'
import { operate } from '#node/operations/operate.js'
import { groupType } from '#node/operations/types/values.js'
import { decodeResult } from '#node/operations/wire/program.js'
import { draftRecordBytesMax } from '#node/replication/commands/draft.js'
import { indexBytesMax } from '#node/replication/commands/large-values.js'
import type { OperationEntry } from '#node/replication/commands/operation.js'
import { NodeCommand } from '#node/replication/node-command.js'
import { defaultReplicationSettings as settings } from '#node/replication/settings.js'
import type { ReplicatedRecord } from '#node/replication/wire/messages.js'
import type { Change } from '#node/store/store.js'
import { test } from '#tap'
import { sampledRuns } from '../../../sample.ts'
import { groupOperationOf, operationOf, type RedisCommand } from '../operations.ts'
import { type Answer, type Fate, SmallNet, type SmallNetOptions, type SmallNode } from '../small-net.ts'
import { recordsIn } from '../wire/apply.ts'

const cache = 'default'
const hashBytes = 100_000
const range = (count: number) => Array.from({ length: count }, (_, at) => at)
const hashOf = (fields: number, bytes: number): RedisCommand => [
  'HSET',
  ...range(fields).flatMap((at) => [`field-${at}`, '0'.repeat(bytes)]),
]

/** Starts a fleet in which `a` coordinates a hash of about `hashBytes`. Its buffers start with stale bytes. */
function fleet(options: SmallNetOptions = {}) {
  const borrowed = new Set<Uint8Array>()
  const take = (bytes: number) => [...borrowed.add(new Uint8Array(bytes).fill(0xdb))].at(-1) as Uint8Array
  const memory = { take, give: (buffer: Uint8Array) => void borrowed.delete(buffer.fill(0xdb)) }
  const names = ['a', 'b', 'c'].slice(0, options.copies ?? 2)
  const net = new SmallNet(names, { memory, ...options, settings: { claimTokensMax: 16_384, ...options.settings } })
  net.setView(net.all)
  net.run(100)
  const [a, b] = [net.node('a'), net.node('b')]
  const placeOf = (nth: number) => {
    const key = net.keyOf('a', names, nth)
    return { token: a.engine.ring.token(key), cache, key: Buffer.from(key) }
  }
  const place = placeOf(0)
  const write = (command: RedisCommand, sequence = 0) =>
    Object.assign(operationOf(place, [command]), { client: sequence, sequence })
  const run = (command: NodeCommand) => {
    const box = a.execute(command)
    net.run(5)
    return box
  }
  const stored = (node: SmallNode, at = place) => node.store.change(at, net.now) as Change & { type: 'entry' }
  const link: { fate: Fate } = { fate: 1 }
  const sent: string[] = []
  net.fate = ({ request, isReply }) => {
    if (request.type === 'apply' && !isReply) sent.push(recordsIn(request).map(kindOf).join(' '))
    return link.fate
  }
  /** Returns the kind of each record in each replication request since the last call. */
  const requests = () => sent.splice(0)
  const areEqual = () => names.every((name) => Buffer.compare(stored(a).value, stored(net.node(name)).value) === 0)
  run(write(hashOf(1_000, 100)))
  requests()
  return { net, link, a, b, place, placeOf, write, run, stored, requests, areEqual, borrowed }
}

function kindOf(record: ReplicatedRecord): string {
  if (record.type === 'tombstone') return 'tombstone'
  return record.version === 0 ? 'receipt' : record.value.length < hashBytes ? 'patch' : 'whole'
}

function replyOf({ answer }: { answer: Answer | undefined }): unknown {
  if (answer === undefined || answer instanceof RingholdError || answer.outcome.type !== 'hit') return answer
  return decodeResult(answer.outcome.value)[0]
}

/** Counts the bytes that are copied out of a node's store, and those that are written to it whole. */
function copiesOf({ store }: SmallNode): { read: number; written: number } {
  const copies = { read: 0, written: 0 }
  const { readRange, writeIfNewer } = store
  store.readRange = (...given) => {
    copies.read += given[2] - given[1]
    readRange.apply(store, given)
  }
  store.writeIfNewer = (...given) => {
    copies.written += given[2].value.length
    return writeIfNewer.apply(store, given)
  }
  return copies
}

/** Returns the total size of the byte arrays that `run` constructs, apart from views of existing memory. */
function bytesAllocatedBy(run: () => unknown): number {
  const original = Uint8Array
  let bytes = 0
  globalThis.Uint8Array = new Proxy(original, {
    construct(target, given) {
      const array: Uint8Array = Reflect.construct(target, given)
      if (array.buffer !== given[0]) bytes += array.length
      return array
    },
  })
  try {
    run()
  } finally {
    globalThis.Uint8Array = original
  }
  return bytes
}

const increment: RedisCommand = ['HINCRBY', 'count', '1']

test('commands on large collections and groups give the replies and the bytes of a plain copy, on every owner', async (t) => {
  const { net, a, b, placeOf, run, stored, borrowed } = fleet()
  const name = fc.nat(70).map((at) => `member-${at}`.padEnd(at % 7 === 0 ? 12 : 330, '.'))
  const [text, score] = [fc.string({ maxLength: 3 }), fc.nat(80).map(String)]
  const of = (command: string, ...rest: (fc.Arbitrary<string> | string)[]) =>
    fc.tuple(...[command, ...rest].map((part) => (typeof part === 'string' ? fc.constant(part) : part)))
  const names = range(64).map((at) => `member-${at}`.padEnd(330, '.'))
  const kinds = [
    {
      fill: ['HSET', ...names.flatMap((each) => [each, 'ab'])],
      writes: [
        of('HSET', name, text),
        of('HSET', name, text, name, text),
        of('HDEL', name, name),
        of('HSETNX', name, 'n'),
      ],
      reads: [of('HGET', name), of('HMGET', name, name, name), of('HLEN'), of('HGETALL')],
    },
    {
      fill: ['SADD', ...names],
      writes: [of('SADD', name, name), of('SREM', name, name), of('SPOP')],
      reads: [of('SISMEMBER', name), of('SCARD'), of('SMEMBERS'), of('SRANDMEMBER')],
    },
    {
      fill: ['ZADD', ...names.flatMap((each, at) => [String(at), each])],
      writes: [of('ZADD', score, name), of('ZINCRBY', score, name), of('ZREM', name), of('ZPOPMIN'), of('ZPOPMAX')],
      reads: [of('ZSCORE', name), of('ZRANK', name), of('ZRANGEBYSCORE', score, score), of('ZRANGE', '0', '2')],
    },
  ]
  const others = [of('PERSIST'), of('PEXPIRE', '100000000'), of('INCR')]
  const context = () => ({ ...a.moment, random: () => 0.5, keyHash: a.store.keyHash })
  for (const [nth, { fill, writes, reads }] of [...kinds, ...kinds].entries()) {
    const place = placeOf(1 + nth)
    const isGroup = nth >= kinds.length
    // A group's expiry gets slack, which the plain copy lacks.
    const command = fc.oneof(...writes, ...writes, ...reads, ...(isGroup ? [] : others)) as fc.Arbitrary<unknown>
    const member = fc.constantFrom('one', 'two', 'three')
    const program = fc.tuple(member, fc.array(command as fc.Arbitrary<RedisCommand>, { minLength: 1, maxLength: 8 }))
    const commandOf = (key: string, commands: RedisCommand[], isWrite = true) =>
      isGroup ? groupOperationOf(place, key, commands, isWrite) : operationOf(place, commands, isWrite)
    const rounds = fc.array(fc.tuple(fc.array(program, { maxLength: 5 }), member, fc.oneof(...reads)), { maxLength: 6 })
    let model: OperationEntry | undefined
    const expected = (each: NodeCommand) => {
      const { entry, reply } = operate(each.operation as Uint8Array, model, context())
      model = entry && {
        value: entry.value,
        valueBytes: entry.valueBytes,
        contentType: entry.contentType,
        expiresAt: entry.expiresAt,
      }
      return Buffer.from(reply)
    }
    const isRight = (reply: Buffer, { answer }: { answer: Answer | undefined }) =>
      answer !== undefined && 'outcome' in answer && answer.outcome.type === 'hit' && reply.equals(answer.outcome.value)
    const property = fc.property(rounds, (all) => {
      for (const each of ['one', 'two'].map((key) => commandOf(key, [['DEL'], fill as unknown as RedisCommand])))
        if (!isRight(expected(each), run(each))) return false
      return all.every(([programs, key, read]) => {
        const commands = programs.map((each) => commandOf(...each))
        const replies = commands.map(expected)
        const boxes = a.pipeline(commands)
        net.run(15)
        const last = commandOf(key, [read as unknown as RedisCommand], false)
        const hasBytes = [a, b].every((node) => Buffer.compare(stored(node, place).value, model?.value as Buffer) === 0)
        return (
          hasBytes &&
          boxes.every((box, at) => isRight(replies[at] as Buffer, box)) &&
          isRight(expected(last), run(last))
        )
      })
    })
    await t.resolves(fc.assert(property, { numRuns: sampledRuns(40) }), `${fill[0]}${isGroup ? ' in a group' : ''}`)
  }
  t.equal(borrowed.size, 0)
})

test('commands on a large value that a client has malformed do the same as on a plain copy', async (t) => {
  const { a, b, placeOf, run, stored } = fleet()
  const place = placeOf(1)
  const itemOf = (text: string) => Buffer.concat([Buffer.from(Uint32Array.of(text.length).buffer), Buffer.from(text)])
  const name = fc.constantFrom('a', 'b', 'c', 'long'.repeat(400), 'huge'.repeat(4_200))
  const { hash, set, zset } = collectionTypes
  const kinds: { contentType: string; tail: Buffer; commandsOf: (name: string) => RedisCommand[] }[] = [
    {
      ...hash,
      tail: itemOf('1'),
      commandsOf: (each) => [
        ['HGET', each],
        ['HSET', each, 'new'],
        ['HDEL', each],
      ],
    },
    {
      ...set,
      tail: Buffer.alloc(0),
      commandsOf: (each) => [
        ['SISMEMBER', each],
        ['SADD', each, 'bb'],
        ['SREM', each],
      ],
    },
    {
      ...zset,
      tail: Buffer.alloc(8),
      commandsOf: (each) => [
        ['ZRANK', each],
        ['ZADD', '1', each],
        ['ZREM', each],
      ],
    },
    {
      contentType: groupType,
      tail: Buffer.concat([Buffer.alloc(10), itemOf('1')]),
      commandsOf: () => [['GET'], ['DEL'], ['SET', 'x'.repeat(900)]],
    },
  ]
  const values = fc.tuple(fc.array(name, { minLength: 1, maxLength: 6 }), fc.constantFrom(0, 0, 0, 1))
  const steps = fc.array(fc.tuple(name, fc.constantFrom(0, 0, 1, 2)), { maxLength: 8, size: 'max' })
  for (const { contentType, tail, commandsOf } of kinds) {
    const property = fc.property(values, steps, name, ([names, missingBytes], picks, member) => {
      const whole = Buffer.concat(names.flatMap((each) => [itemOf(each), tail]))
      const value = whole.subarray(0, whole.length - missingBytes)
      run(NodeCommand.of({ type: 'set', ...place, value, contentType }))
      const commands = picks.map(([each, nth]) => commandsOf(each)[nth] as RedisCommand)
      const command = groupOperationOf(place, contentType === groupType ? member : undefined, commands)
      const context = { ...a.moment, random: () => 0.5, keyHash: a.store.keyHash }
      const before = { value, valueBytes: value.length, contentType, expiresAt: undefined }
      const { entry, reply, isWritten } = operate(command.operation as Uint8Array, before, context)
      const { outcome } = run(command).answer as { outcome: Hit }
      const expected = Buffer.from((isWritten ? entry?.value : value) ?? [])
      const hasBytes = [a, b].every((node) => expected.equals(stored(node, place).value ?? Buffer.alloc(0)))
      return hasBytes && Buffer.compare(reply, outcome.value) === 0
    })
    // From the fifth search on, the names of a group are looked up in a table, which has each name once.
    const repeated = [['a', 'a', 'long'.repeat(400), 'b'], 0] as [string[], 0]
    const searches = [0, 0, 0, 0, 1].map((nth) => ['b', nth] as ['b', 0 | 1])
    await t.resolves(fc.assert(property, { numRuns: sampledRuns(150), examples: [[repeated, searches, 'b']] }))
  }
  t.equal(a.engine.awaitedBytes, 0)
})

test('a small command reads a few bytes, and a write copies the value once and sends only its change', async (t) => {
  const { net, a, b, place, write, run, stored, areEqual } = fleet()
  run(write(['HSET', 'field-1', '1'.repeat(100)]))
  const [atA, atB] = [copiesOf(a), copiesOf(b)]
  t.equal(String(replyOf(run(operationOf(place, [['HSTRLEN', 'field-900']], false)))), '100')
  t.ok(atA.read < 200, `a read copies ${atA.read} bytes`)
  net.sent.length = 0
  run(write(['HSET', 'field-500', '2'.repeat(100)]))
  run(write(['PERSIST']))
  t.ok(atA.read < 2.5 * hashBytes)
  t.strictSame([atA.written, atB], [0, { read: 0, written: 0 }], 'a value that keeps its size is changed in place')
  for (const at of range(20)) run(write(['HSET', `new-${at}`, 'x']))
  t.ok(Math.max(atA.written, atB.read, atB.written) < 2.5 * hashBytes, 'so is one that grows within its slack')
  t.equal(b.store.stats(net.now).bytesByKind.values, stored(b).value.length)
  run(write(['HDEL', 'field-3']))
  run(write(['PEXPIRE', '100000']))
  for (const { request } of net.sent) if (request.type === 'apply') t.ok(request.records.length < 300)
  t.ok(areEqual())
})

test('the commands after a change share one more buffer, and their replies survive later changes', async (t) => {
  const { a, place, run, areEqual, borrowed } = fleet()
  const [taken, allocated] = [
    t.capture(borrowed, 'add', borrowed.add),
    t.capture(a.store, 'allocate', a.store.allocate),
  ]
  const commands = range(10).flatMap((at): RedisCommand[] => [
    ['HSET', 'field-0', String(at).repeat(at + 1)],
    ['HGET', 'field-0'],
  ])
  const { outcome } = run(operationOf(place, commands)).answer as { outcome: Hit }
  t.strictSame(
    decodeResult(outcome.value).map((reply) => String(reply instanceof Uint8Array ? Buffer.from(reply) : reply)),
    range(10).flatMap((at) => ['0', String(at).repeat(at + 1)]),
  )
  t.ok(taken().length <= 3, 'the coordinator borrows two buffers, and the replica at most one')
  t.strictSame(
    allocated().filter(({ args }) => args[0] > hashBytes / 2),
    [],
  )
  t.strictSame([areEqual(), borrowed.size], [true, 0])
})

test('a command that follows a change copies a large field only if it replies with that field', async (t) => {
  const { a, net, place, write, run } = fleet()
  const fieldBytes = 50_000
  run(write(['HSET', 'large', 'x'.repeat(fieldBytes)]))
  const costOf = (reads: RedisCommand[]) => {
    const command = operationOf(place, [increment, ...reads])
    const bytes = bytesAllocatedBy(() => a.execute(command))
    net.run(5)
    return bytes
  }
  const times = (count: number, name: string) => range(count).map((): RedisCommand => [name, 'large'])
  const once = costOf(times(1, 'HEXISTS'))
  t.ok(costOf([...times(10, 'HEXISTS'), ...times(10, 'HSTRLEN')]) < once + fieldBytes, 'the field is not copied')
  t.ok(costOf(times(2, 'HGET')) > once + 2 * fieldBytes, 'the copies for replies are counted')
})

test('a preview returns its buffer before the next draft borrows one', async (t) => {
  const { a, net, place, write, borrowed, areEqual } = fleet()
  a.execute(write(increment))
  const counts: number[] = []
  borrowed.add = (buffer) => {
    counts.push(borrowed.size + 1)
    return Set.prototype.add.call(borrowed, buffer)
  }
  const box = a.execute(operationOf(place, [increment, ['HGET', 'count']]))
  t.strictSame(counts, [2, 2], 'the preview, and then the open draft, is the only buffer beside the sent draft')
  net.run(5)
  t.strictSame([replyOf(box), areEqual(), borrowed.size], [2, true, 0])
})

test('a collection with tags is changed in place too, and keeps them', async (t) => {
  const { net, a, b, place, write, run, stored, areEqual } = fleet()
  const tagged = { ...stored(a), version: stored(a).version + 1, tags: packTags(['users']) }
  for (const { store } of [a, b]) store.apply(place, tagged, net.now)
  const copies = copiesOf(b)
  run(write(['HSET', 'field-0', '1'.repeat(100)]))
  t.strictSame([copies.written, stored(b).tags, areEqual()], [0, tagged.tags, true])
  t.equal(Buffer.from(stored(b).value.subarray(15, 116)).toString('latin1'), `${'1'.repeat(100)}\x07`)
})

test('a change to one key of a large group is a small patch, also if it extends the expiry of the group', async (t) => {
  const { net, placeOf, run, stored, a, b } = fleet()
  const place = placeOf(1)
  const set = (key: string, ...more: string[]) => groupOperationOf(place, key, [['SET', 'x'.repeat(50), ...more]])
  for (const hasLastingKey of [false, true]) {
    if (hasLastingKey) run(set('lasting'))
    for (const at of range(40)) run(set(`key-${at}`, 'PX', '5000'))
    net.sent.length = 0
    run(set('key-7', 'PX', '5000'))
    const sizes = net.sent.flatMap(({ request }) => (request.type === 'apply' ? request.records.length : []))
    t.ok(sizes.length === 1 && (sizes[0] as number) < 250, `the request has ${sizes} bytes`)
    t.strictSame(stored(b, place).value, stored(a, place).value)
    const left = (key: string) => replyOf(a.execute(groupOperationOf(place, key, [['PTTL']], false)))
    t.strictSame([left('key-7'), left('key-39')], [4_995, 4_990])
  }
})

test('the writes that arrive while a patch is in flight share one patch, and a replica answers their retries', async (t) => {
  const { net, a, b, write, requests, areEqual, borrowed } = fleet()
  const send = (node: SmallNode) => node.pipeline(range(5).map((at) => write(increment, at + 1)))
  const first = send(a)
  net.run(4)
  t.strictSame(requests(), ['patch', 'patch receipt receipt receipt'])
  t.strictSame(first.map(replyOf), [1, 2, 3, 4, 5])
  t.ok(areEqual())
  t.equal(borrowed.size + a.engine.awaitedBytes, 0)
  a.isDown = true
  const retries = send(b)
  net.run(100)
  for (const [at, { answer }] of retries.entries()) t.match(answer, { ...first[at]?.answer, by: 'b' })
})

test('a collection that is written without a pause alternates between two buffers', async (t) => {
  const { net, a, write, areEqual, borrowed, stored } = fleet()
  const buffers = new Set<Uint8Array>()
  const before = stored(a).value.length
  for (const at of range(40)) {
    a.execute(write(['HSET', `new-${at + 10}`, 'x']))
    for (const buffer of borrowed) buffers.add(buffer)
    net.run(1)
  }
  net.run(5)
  t.strictSame([buffers.size, borrowed.size, stored(a).value.length, areEqual()], [2, 0, before + 40 * 15, true])
})

test('a replica without the base gets the whole value and all receipts before the writes are acknowledged', async (t) => {
  const { net, link, a, b, place, write, run, stored, requests, areEqual } = fleet({ copies: 3 })
  link.fate = 10
  const send = (node: SmallNode) => node.pipeline(range(3).map((at) => write(increment, at + 1)))
  const boxes = send(a)
  net.run(15)
  b.store.discard(place, stored(b).version, net.now)
  net.run(44)
  t.strictSame(boxes.map(replyOf), [1, undefined, undefined])
  net.run(1)
  t.strictSame(boxes.map(replyOf), [1, 2, 3])
  t.strictSame(requests().slice(2), ['patch receipt', 'patch receipt', 'whole receipt'])
  link.fate = 1
  run(write(['HSET', 'next', '1']))
  t.strictSame(requests(), ['patch', 'patch'], 'both replicas accept the next patch')
  t.ok(areEqual())
  a.isDown = true
  const retries = send(b)
  net.run(100)
  t.strictSame(retries.map(replyOf), [1, 2, 3])
})

test('a replica keeps no receipt for a patch that it could not apply', async (t) => {
  const { net, link, a, b, place, write, stored } = fleet()
  link.fate = 10
  a.pipeline(range(3).map((at) => write(increment, at + 1)))
  net.run(15)
  b.store.discard(place, stored(b).version, net.now)
  net.run(20)
  a.isDown = true
  const retry = b.execute(write(increment, 2))
  net.run(2 * settings.replicaTimeoutMs)
  t.equal(replyOf(retry), 1, 'the retry is executed')
})

test('a replica that has other bytes under the version of the base gets the whole value', async (t) => {
  const { net, b, place, write, run, stored, requests, areEqual } = fleet()
  run(write(increment))
  const other = stored(b)
  other.value[50] = 0x37
  b.store.discard(place, other.version, net.now)
  b.store.apply(place, other, net.now)
  run(write(increment))
  t.strictSame(requests(), ['patch', 'patch', 'whole'])
  t.ok(areEqual())
})

test('a write whose base leaves both stores while it is in flight still stores its whole value', async (t) => {
  const { net, a, b, place, write, stored, areEqual } = fleet()
  const box = a.execute(write(['HSET', 'field-1', '1'.repeat(100)]))
  const { version, value } = stored(a)
  for (const { store } of [a, b]) store.evict(place, version, net.now)
  net.run(5)
  t.strictSame([replyOf(box), stored(a).value.length, areEqual()], [0, value.length, true])
})

test('a replica that has missed many patches gets the value once, and a receipt for each other write', async (t) => {
  const { net, link, a, b, write, requests, areEqual } = fleet()
  link.fate = 'lost'
  const send = (node: SmallNode) => node.pipeline(range(40).map((at) => write(increment, at + 1)))
  send(a)
  net.run(4 * settings.replicaTimeoutMs)
  requests()
  link.fate = 1
  net.run(3 * settings.replicaTimeoutMs)
  const kinds = requests().join(' ').split(' ')
  t.strictSame([kinds.length, kinds.filter((kind) => kind === 'whole').length], [40, 3], 'the first page has three')
  t.ok(areEqual())
  a.isDown = true
  const retries = send(b)
  net.run(100)
  t.strictSame(
    retries.map(replyOf),
    range(40).map((at) => at + 1),
  )
})

test('a write that finds a full draft, or replaces its value, waits for the next round trip', async (t) => {
  const { net, a, write, requests, areEqual } = fleet()
  const half = 'x'.repeat(draftRecordBytesMax / 2)
  const boxes = a.pipeline(range(4).map((at) => write(['HSET', `new-${at}`, half], at + 1)))
  net.run(10)
  t.strictSame(requests(), ['patch', 'patch receipt', 'patch'])
  t.ok(areEqual())
  boxes.push(...a.pipeline([write(increment), write(['DEL']), write(increment)]))
  net.run(10)
  t.strictSame(boxes.map(replyOf), [1, 1, 1, 1, 1, 1, 1])
})

test('the replication account counts the whole values that patches hold', async (t) => {
  const { net, a, placeOf, run, requests } = fleet({ settings: { replicationBytesMax: 2 * hashBytes } })
  const places = range(4).map((at) => placeOf(at + 1))
  for (const place of places) run(operationOf(place, [hashOf(1_000, 100)]))
  requests()
  const boxes = a.pipeline([...places, ...places].map((place) => operationOf(place, [increment])))
  t.strictSame(requests(), ['patch patch'])
  t.ok(a.engine.awaitedBytes > 2 * hashBytes && a.engine.awaitedBytes < 4 * hashBytes)
  net.run(20)
  t.strictSame(boxes.map(replyOf), [1, 1, 1, 1, 2, 2, 2, 2])
  t.equal(a.engine.awaitedBytes, 0)
})

test('a hot collection that fills the replication account lets the other large values have their turn', async (t) => {
  const { net, a, placeOf, write, run } = fleet({ settings: { replicationBytesMax: hashBytes / 2 } })
  const other = placeOf(1)
  run(operationOf(other, [hashOf(1_000, 100)]))
  const keepHot = () => {
    for (const _ of range(8)) {
      a.execute(write(increment))
      net.run(1)
    }
  }
  keepHot()
  const box = a.execute(operationOf(other, [increment]))
  t.equal(replyOf(box), undefined)
  keepHot()
  t.equal(replyOf(box), 1)
})

test('the replies of its writes fill a draft, even if they are not saved for retries', async (t) => {
  const { net, a, place, requests } = fleet()
  a.pipeline(range(4).map(() => operationOf(place, [increment, ['HVALS']])))
  net.run(10)
  t.strictSame(requests(), ['patch', 'patch', 'patch', 'patch'])
})

test('a patch is marked by the top bit of its size', async (t) => {
  const { net, write, run } = fleet()
  net.sent.length = 0
  run(write(increment))
  const sizes = net.sent.flatMap(({ request }) =>
    request.type === 'apply' ? Buffer.from(request.records).readUInt32LE(5) : [],
  )
  t.strictSame(
    sizes.map((size) => size >>> 31),
    [1],
  )
})

test('beyond the memory for indexes, the least recently used collection is read whole again', async (t) => {
  const { net, a, placeOf, run, stored } = fleet()
  const fields = 50_000
  const places = range(Math.ceil(indexBytesMax / (8 * fields))).map((at) => placeOf(at + 1))
  const [oldest, newest] = [places[0], places.at(-1)] as [(typeof places)[0], (typeof places)[0]]
  run(operationOf(oldest, [hashOf(fields, 0)]))
  for (const place of places) a.store.apply(place, stored(a, oldest), net.now)
  const copies = copiesOf(a)
  const readBytes = (place: typeof oldest) => {
    copies.read = 0
    t.equal(replyOf(a.execute(operationOf(place, [['HEXISTS', 'field-9']], false))), 1)
    return copies.read
  }
  for (const place of places) readBytes(place)
  t.ok(readBytes(newest) < 100)
  t.equal(readBytes(oldest), stored(a, oldest).value.length)
})
