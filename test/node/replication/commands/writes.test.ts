import { type ByteCommand, type Condition, keepExpiryVersion } from '@ringhold/sdk/internal/protocol'
import { largeRecordBytes } from '#node/replication/commands/replica-logs.js'
import { dataParts } from '#node/replication/data-parts.js'
import { NodeCommand } from '#node/replication/node-command.js'
import { defaultReplicationSettings as settings } from '#node/replication/settings.js'
import { test } from '#tap'
import { retainedBytesFor } from '../bare-parts.ts'
import { SmallNet, type SmallNetOptions, type SmallNode } from '../small-net.ts'
import { recordsIn } from '../wire/apply.ts'

function fleet(names: string[], options: SmallNetOptions = {}): SmallNet {
  const net = new SmallNet(names, options)
  net.setView(net.all)
  net.run(100)
  return net
}

test('a write is readable only once a replica has it, and is acknowledged once all replicas have replied', async (t) => {
  const net = fleet(['a', 'b', 'c'], { copies: 3 })
  const key = net.keyOf('a', ['a', 'b', 'c'])
  const [a, b, c] = ['a', 'b', 'c'].map((name) => net.node(name))
  net.fate = ({ to, isReply }) => (to === 'c' && !isReply ? 40 : 10)
  const box = a?.set(key, 'x')
  for (let ms = 0; ms < 60; ms++) {
    if (a?.storedValue(key) !== undefined) t.equal(b?.storedValue(key) ?? c?.storedValue(key), 'x')
    if (box?.answer !== undefined) t.equal(c?.storedValue(key), 'x', 'the slowest replica has the write')
    net.run(1)
    if (ms === 25) t.equal(a?.storedValue(key), 'x', 'the coordinator applies the write after the first reply')
  }
  t.match(box?.answer, { by: 'a', outcome: { type: 'created', copies: 3 } })
})

test('a conditional set can keep the exact expiry of the entry that it replaces', async (t) => {
  const net = fleet(['a', 'b'])
  const key = net.keyOf('a', ['a', 'b'])
  const [a, b] = [net.node('a'), net.node('b')]
  const place = { token: a.engine.ring.token(key), cache: 'default', key: Buffer.from(key) }
  const expiresAt = net.now + 1_000
  a.set(key, 'first', { ttlMs: 1_000 })
  net.run(300)
  const versions = [a.store.version(place, net.now) as number, keepExpiryVersion]
  b.set(key, 'second', { ttlMs: 1_000, condition: { type: 'version', versions } })
  net.run(20)
  t.strictSame([a.storedValue(key), a.store.read(place, net.now)?.expiresAt], ['second', expiresAt])
  net.run(700)
  t.strictSame([a.storedValue(key), b.storedValue(key)], [undefined, undefined])
})

/** Returns a set command with an idempotency key. Using the same sequence number again simulates a retry. */
function numbered(key: string, value: string, sequence: number, condition?: Condition): NodeCommand {
  const set = { type: 'set' as const, cache: 'default', key: Buffer.from(key), condition }
  const command = NodeCommand.of({ ...set, value: Buffer.from(value), contentType: 'text/plain' })
  command.client = 4_711
  command.sequence = sequence
  return command
}

test('the retry of a write that changed nothing gets the same reply, and leaves a later write alone', async (t) => {
  const value = { value: Buffer.from('early'), contentType: 'text/plain' }
  const cases = [
    [{ type: 'take' }, 'set'],
    [{ type: 'touch', ttlMs: 5 }, 'set'],
    [{ type: 'delete', condition: { type: 'present' } }, 'set'],
    [{ type: 'set', ...value, condition: { type: 'present' } }, 'set'],
    [{ type: 'set', ...value, condition: { type: 'absent' } }, 'delete'],
  ] as const
  for (const [[early, laterType], via] of cases.flatMap((each) => [[each, 'a'] as const, [each, 'b'] as const])) {
    const net = fleet(['a', 'b'])
    const key = net.keyOf('a', ['a'])
    const send = (fields: object, sequence: number) => {
      const command = NodeCommand.of({ cache: 'default', key: Buffer.from(key), ...fields } as unknown as ByteCommand)
      const box = net.node(via).execute(Object.assign(command, { client: 4_711, sequence }))
      net.run(20)
      return box.answer
    }
    if (laterType === 'delete') send({ type: 'set', ...value }, 1)
    const first = send(early, 2)
    send({ type: laterType, ...value, value: Buffer.from('later') }, 3)
    t.strictSame(send(early, 2), first, `${early.type} through ${via}`)
    t.equal(net.node('a').storedValue(key), laterType === 'set' ? 'later' : undefined)
    t.notSame(send(early, 4), first, 'the same command takes effect if it is new')
  }
})

test('a retried write returns its original outcome, whichever node receives it', async (t) => {
  const net = fleet(['a', 'b', 'c'])
  const [a, b, c] = ['a', 'b', 'c'].map((name) => net.node(name)) as [SmallNode, SmallNode, SmallNode]
  const key = net.keyOf('a', ['a', 'b'])
  const again = () => numbered(key, 'first', 1, { type: 'absent' })
  const boxes = [a.execute(again()), a.execute(again())]
  net.run(5)
  const created = { outcome: { type: 'created' } }
  t.match(boxes[0]?.answer, created)
  const version = a.store.version({ token: a.engine.ring.token(key), cache: 'default', key: Buffer.from(key) }, net.now)
  t.match(boxes[1]?.answer, { outcome: { type: 'created', version } }, 'the duplicate waited for the original')
  a.set(key, 'second')
  net.run(5)
  const retried = a.execute(again())
  const forwarded = c.execute(again())
  net.run(5)
  t.match(retried.answer, { outcome: { type: 'created', version } })
  t.match(forwarded.answer, { by: 'a', outcome: { type: 'created', version } })
  a.isDown = true
  net.setView({ a: 'dead', b: 'alive', c: 'alive' }, ['b', 'c'])
  net.run(100)
  const afterCrash = b.execute(again(), 'direct')
  net.run(5)
  t.match(afterCrash.answer, { by: 'b', outcome: { type: 'created', version } }, 'after a crash')
  t.equal(b.storedValue(key), 'second')
})

test('a client reads its own pending write, and other clients do not wait for that write', async (t) => {
  const net = fleet(['a', 'b'])
  const a = net.node('a')
  const key = net.keyOf('a', ['a', 'b'])
  a.set(key, 'old')
  net.run(5)
  const get = (client: number) => {
    const command = NodeCommand.of({ type: 'get', cache: 'default', key: Buffer.from(key) })
    command.client = client
    return a.execute(command)
  }
  const textOf = ({ answer }: ReturnType<typeof get>) => {
    if (answer === undefined || !('outcome' in answer) || answer.outcome.type !== 'hit') return undefined
    return Buffer.from(answer.outcome.value).toString()
  }
  a.execute(numbered(key, 'new', 1))
  const [own, other] = [get(4_711), get(4_712)]
  t.equal(textOf(other), 'old')
  t.equal(own.answer, undefined)
  net.run(5)
  t.equal(textOf(own), 'new')
  a.execute(numbered(key, 'if', 2, { type: 'present' }))
  a.execute(numbered(key, 'if once more', 3, { type: 'present' }))
  const last = get(4_711)
  net.run(10)
  t.equal(textOf(last), 'if once more')
})

test('a node that takes over a token deduplicates writes executed by the previous coordinator', async (t) => {
  const net = new SmallNet(['a', 'b'], { copies: 1 })
  const a = net.node('a')
  net.setView({ a: 'alive' })
  net.run(100)
  t.match(a.execute(numbered('k', 'x', 1)).answer, { outcome: { type: 'created' } })
  const keys = Array.from({ length: 50 }, (_, number) => `key-${number}`)
  for (const [at, key] of keys.entries()) a.execute(numbered(key, 'x', at + 2))
  net.setView(net.all)
  net.run(2_000)
  const b = net.node('b')
  const moved = keys.findIndex((key) => b.engine.ring.coordinator(b.engine.ring.token(key)) === 'b')
  b.execute(numbered(keys[moved] as string, 'y', 1_000))
  t.match(b.execute(numbered(keys[moved] as string, 'x', moved + 2)).answer, { by: 'b', outcome: { type: 'created' } })
  t.equal(b.storedValue(keys[moved] as string), 'y')
})

test('a write does not start after its deadline, even if it was queued in time', async (t) => {
  const net = fleet(['a', 'b'])
  const a = net.node('a')
  const key = net.keyOf('a', ['a', 'b'])
  const write = (condition?: Condition) => {
    const set = { type: 'set' as const, cache: 'default', key: Buffer.from(key), condition }
    const command = NodeCommand.of({ ...set, value: Buffer.from('late'), contentType: 'text/plain' })
    command.dueAt = net.now + 30
    return command
  }
  const inTime = write()
  const late = write()
  const waits = write({ type: 'present' })
  t.equal(a.execute(inTime).answer, undefined, 'the timely write is being replicated')
  net.fate = () => 100
  a.set(key, 'first')
  const box = a.execute(waits)
  net.run(40)
  t.match(a.execute(late).answer, { code: 'RINGHOLD_TIMEOUT', executed: 'no' })
  net.run(200)
  t.match(box.answer, { executed: 'no' }, 'the preceding write took too long')
  t.equal(a.storedValue(key), 'first')
})

test('a write on a single node is acknowledged immediately, with one copy', async (t) => {
  const net = fleet(['a'])
  t.match(net.node('a').set('k', 'x').answer, { outcome: { type: 'created', copies: 1 } })
  t.match(net.node('a').set('k', 'y').answer, { outcome: { type: 'replaced', copies: 1 } })
  t.match(net.node('a').remove('k').answer, { outcome: { type: 'deleted', copies: 1 } })
  t.match(net.node('a').remove('k').answer, { outcome: { type: 'absent' } })
  t.match(net.node('a').get('k').answer, { outcome: { type: 'miss', reason: 'deleted' } })
})

test('writes are replicated as soon as a token gains a second owner', async (t) => {
  const net = new SmallNet(['a', 'b'])
  const a = net.node('a')
  net.setView({ a: 'alive' })
  net.run(100)
  for (let number = 0; number < 50; number++) {
    t.match(a.set(`key-${number}`, 'x').answer, { outcome: { type: 'created', copies: 1 } })
  }
  net.setView(net.all)
  net.run(2_000)
  const key = net.keyOf('a', ['a', 'b'])
  const box = a.set(key, 'y')
  net.run(5)
  t.match(box.answer, { by: 'a', outcome: { type: 'replaced', copies: 2 } })
  t.equal(net.node('b').storedValue(key), 'y')
})

test('the writes of one event-loop iteration are batched into one request per replica', async (t) => {
  const net = fleet(['a', 'b'])
  const a = net.node('a')
  const keys = [0, 1, 2, 3, 4].map((nth) => net.keyOf('a', ['a', 'b'], nth))
  const content = { value: Buffer.from('x'), contentType: 'text/plain' }
  let done = 0
  net.sent.length = 0
  for (const key of keys) {
    const command = { type: 'set' as const, cache: 'default', key: Buffer.from(key), ...content }
    a.engine.execute(command, 'plain', a.moment, { succeed: () => done++, fail: (error) => t.fail(error.message) })
  }
  a.perform(a.engine.takeEffects())
  net.run(5)
  t.equal(net.sent.length, 1)
  t.equal(done, 5)
})

test('a delete is replicated like a value, and leaves a tombstone even if the key was absent', async (t) => {
  const net = fleet(['a', 'b'])
  const key = net.keyOf('a', ['a', 'b'])
  const place = { token: net.node('a').engine.ring.token(key), cache: 'default', key: Buffer.from(key) }
  for (const type of ['absent', 'deleted']) {
    const box = net.node('a').remove(key)
    net.run(5)
    t.match(box.answer, { outcome: { type, copies: 2 } })
    const versions = ['a', 'b'].map((name) => net.node(name).store.version(place, net.now))
    t.ok(versions[0] !== undefined && versions[0] === versions[1], 'both hold the same tombstone')
    net.node('a').set(key, 'x')
    net.run(5)
  }
})

test('an unresponsive replica delays one write, is then skipped, and later receives the missed writes as hints', async (t) => {
  const net = fleet(['a', 'b'])
  const a = net.node('a')
  const keys = [0, 1, 2].map((nth) => net.keyOf('a', ['a', 'b'], nth))
  net.fate = ({ to }) => (to === 'b' ? 'lost' : 1)
  const first = a.set(keys[0] as string, 'x')
  net.run(settings.replicaTimeoutMs - 50)
  t.equal(first.answer, undefined)
  net.run(50 + 2 * settings.tickIntervalMs)
  t.match(first.answer, { outcome: { type: 'created', copies: 1 } })
  t.match(a.set(keys[1] as string, 'y').answer, { outcome: { copies: 1 } }, 'the second write does not wait')
  a.remove(keys[2] as string)
  t.equal(a.engine.status.hints, 3)
  net.fate = () => 1
  net.run(600)
  t.equal(a.engine.status.hints, 0)
  t.same(
    keys.map((key) => net.node('b').storedValue(key)),
    ['x', 'y', undefined],
  )
  t.equal(
    net.node('b').store.missReason({ token: 0, cache: 'default', key: Buffer.from(keys[2] as string) }, 0),
    'deleted',
  )
})

/** Returns a fleet with three copies, in which a skips b and waits for c, and keys that a and b coordinate. */
function fleetThatSkipsB() {
  const net = fleet(['a', 'b', 'c'], { copies: 3 })
  const a = net.node('a')
  const [first, key, otherKey] = [0, 1, 2].map((nth) => net.keyOf('a', ['a', 'b', 'c'], nth)) as [
    string,
    string,
    string,
  ]
  net.fate = ({ to }) => (to === 'b' ? 'refused' : 1)
  a.set(first, 'x')
  net.run(45)
  return { net, a, b: net.node('b'), key, otherKey, keyOfB: net.keyOf('a', ['b', 'a', 'c']) }
}

test('a hint is not replayed while its write still waits for another replica', async (t) => {
  const events: Record<string, (net: SmallNet) => void> = {
    nothing: () => {},
    'the other replica is declared dead': (net) => net.setView({ a: 'alive', b: 'alive', c: 'dead' }, ['a', 'b']),
  }
  for (const [name, happen] of Object.entries(events)) {
    const { net, a, b, key, keyOfB } = fleetThatSkipsB()
    net.fate = ({ to, from }) => (to === 'c' || from === 'c' ? 'lost' : 1)
    a.set(key, 'y')
    t.equal(a.engine.status.hints, 2)
    net.run(20)
    happen(net)
    net.run(20)
    // Any reply from b makes a replay its hints.
    a.get(keyOfB)
    net.run(4 * settings.replicaTimeoutMs)
    t.equal(b.storedValue(key), 'y', name)
  }
})

test('a hint waits for its write even if the coordinator stalls beyond the timeout', async (t) => {
  const { net, a, b, key, keyOfB } = fleetThatSkipsB()
  // After the stall, a reads a reply from b before that of c.
  net.fate = ({ from, isReply }) => (isReply ? (from === 'b' ? 1_100 : 1_101) : 1)
  a.set(key, 'y')
  net.run(260)
  net.fate = ({ isReply }) => (isReply ? 840 : 1)
  a.get(keyOfB)
  a.isPaused = true
  net.run(5)
  net.fate = () => 1
  net.run(838)
  a.isPaused = false
  net.run(4 * settings.replicaTimeoutMs)
  t.equal(b.storedValue(key), 'y')
})

test('the hint of an entry that has expired does not delay later hints', async (t) => {
  const { net, a, b, key, otherKey, keyOfB } = fleetThatSkipsB()
  a.set(otherKey, 'x', { ttlMs: 10 })
  a.set(key, 'y')
  net.run(30)
  net.fate = () => 1
  a.get(keyOfB)
  net.run(20)
  t.equal(b.storedValue(key), 'y')
})

test('hints are limited in size and age, and dropped hints are left to repair', async (t) => {
  const missed: string[] = []
  const { stubParts } = await import('../stub-parts.ts')
  const net = fleet(['a', 'b'], {
    settings: { retainedBytesMax: retainedBytesFor(150), hintMs: 1_000 },
    parts: (dependencies) => {
      const parts = stubParts(dependencies)
      return { ...parts, repair: { ...parts.repair, ownerMissed: (_token, member) => missed.push(member) } }
    },
  })
  const a = net.node('a')
  net.fate = () => 'lost'
  for (const nth of [0, 1, 2, 3]) a.set(net.keyOf('a', ['a', 'b'], nth), 'x')
  net.run(settings.replicaTimeoutMs + 2 * settings.tickIntervalMs)
  t.equal(a.engine.status.hints, 2)
  t.same(missed, ['b', 'b'])
  net.run(2_000)
  t.equal(a.engine.status.hints, 0)
  t.equal(missed.length, 4, 'expired hints are also reported to repair')
})

test('conditional writes of one key are executed one after another', async (t) => {
  const net = fleet(['a', 'b'])
  const a = net.node('a')
  const key = net.keyOf('a', ['a', 'b'])
  net.fate = () => 10
  const boxes = [0, 1, 2].map((value) => a.set(key, `${value}`, { condition: { type: 'absent' } }))
  const last = a.set(key, 'last')
  net.run(100)
  t.match(boxes[0]?.answer, { outcome: { type: 'created', copies: 2 } })
  const { version } = (boxes[0] as { answer: { outcome: { version: number } } }).answer.outcome
  for (const box of boxes.slice(1)) t.match(box.answer, { outcome: { type: 'condition-failed', version } })
  t.match(
    last.answer,
    { outcome: { type: 'replaced' } },
    'an unconditional write queues behind the conditional writes to its key',
  )
  t.equal(a.engine.status.waiting, 0)
})

test('unconditional writes to one key run concurrently, and the last one wins on every node', async (t) => {
  const net = fleet(['a', 'b'])
  const key = net.keyOf('a', ['a', 'b'])
  const delays = [50, 10]
  net.fate = ({ request }) => (request.type === 'apply' ? (delays.shift() ?? 1) : 1)
  const boxes = ['1', '2'].map((value) => net.node('a').set(key, value))
  net.run(200)
  for (const { answer } of boxes) t.match(answer, { outcome: { copies: 2 } })
  t.equal(net.node('a').storedValue(key), '2')
  t.equal(net.node('b').storedValue(key), '2')
})

test('an earlier write in flight is not applied after a later write to the key has been evicted', async (t) => {
  const net = fleet(['a', 'b'])
  const a = net.node('a')
  const key = net.keyOf('a', ['a', 'b'])
  const place = { token: a.engine.ring.token(key), cache: 'default', key: Buffer.from(key) }
  const delays = [20, 60]
  net.fate = ({ request, isReply }) => (request.type === 'apply' && !isReply ? (delays.shift() ?? 90) : 1)
  const boxes = ['1', '2'].map((value) => a.set(key, value))
  a.set(key, '3', { ack: 'one' })
  t.equal(a.storedValue(key), '3')
  t.ok(a.store.evict(place, a.store.version(place, net.now) as number, net.now))
  for (let ms = 0; ms < 80; ms++) {
    net.run(1)
    t.equal(a.storedValue(key), undefined, 'neither of the earlier writes is applied')
  }
  for (const { answer } of boxes) t.match(answer, { outcome: { type: 'replaced', copies: 2 } })
})

test("ack 'one' replies after the local write and ack 'none' before it, and both are replicated afterwards", async (t) => {
  const net = fleet(['a', 'b'])
  const [one, none] = [0, 1].map((nth) => net.keyOf('a', ['a', 'b'], nth)) as [string, string]
  t.match(net.node('a').set(one, 'x', { ack: 'one' }).answer, { outcome: { type: 'created', copies: 1 } })
  t.equal(net.node('a').storedValue(one), 'x')
  t.match(net.node('a').set(none, 'y', { ack: 'none' }).answer, { outcome: { type: 'accepted' } })
  net.run(10)
  t.equal(net.node('b').storedValue(one), 'x')
  t.equal(net.node('a').storedValue(none), 'y')
  t.equal(net.node('b').storedValue(none), 'y')
})

test('a node that was paused or fenced does not acknowledge the writes that were in flight', async (t) => {
  const net = fleet(['a', 'b'])
  const a = net.node('a')
  net.fate = () => 30
  const box = a.set(net.keyOf('a', ['a', 'b']), 'x')
  net.run(10)
  a.perform(a.engine.woke(a.moment))
  net.run(300)
  t.match(box.answer, { code: 'RINGHOLD_OWNER_TIMEOUT', executed: 'unknown' })
  const fenced = a.set(net.keyOf('a', ['a', 'b'], 1), 'x')
  net.run(10)
  a.readiness = 'fenced'
  net.run(300)
  t.match(fenced.answer, { code: 'RINGHOLD_OWNER_TIMEOUT' })
})

test('an entry expires after its TTL on the coordinator and on the replica', async (t) => {
  const net = fleet(['a', 'b'])
  const key = net.keyOf('a', ['a', 'b'])
  net.node('a').set(key, 'x', { ttlMs: 100 })
  net.run(50)
  t.equal(net.node('b').storedValue(key), 'x')
  net.run(55)
  t.equal(net.node('a').storedValue(key), undefined)
  t.equal(net.node('b').storedValue(key), undefined)
})

test('a replicated or queued write copies its buffers, so the caller may reuse them after execute returns', async (t) => {
  const net = fleet(['a', 'b'])
  const [own, foreign] = [net.keyOf('a', ['a', 'b']), net.keyOf('b', ['a', 'b'])]
  const [a, b] = ['a', 'b'].map((name) => net.node(name))
  let done = 0
  for (const text of [own, foreign]) {
    const [key, value] = [Buffer.from(text), Buffer.from('value')]
    const command = { type: 'set' as const, cache: 'default', key, value, contentType: 'text/plain' }
    const waits = { succeed: () => done++, fail: (error: Error) => t.fail(error.message) }
    a?.engine.execute(asBorrowed(command), 'plain', a.moment, waits)
    key.fill(0x7a)
    value.fill(0x7a)
  }
  a?.perform(a.engine.takeEffects())
  net.run(20)
  t.equal(done, 2)
  for (const node of [a, b]) for (const key of [own, foreign]) t.equal(node?.storedValue(key), 'value')
})

/** Returns an allocator that overwrites each buffer on release, to expose use-after-free bugs. */
function poisoningMemory() {
  const lent = new Set<Uint8Array>()
  const take = (bytes: number) => {
    const own = new Uint8Array(bytes)
    lent.add(own)
    return own
  }
  const give = (own: Uint8Array) => {
    if (!lent.delete(own)) throw new Error('A buffer was released twice')
    own.fill(0x21)
  }
  return { lent, take, give }
}

/** A value that is too large for the replication log, and so gets a pooled buffer. */
const large = 'x'.repeat(largeRecordBytes)

/** Marks a command's buffers as borrowed, as a connection does. */
function asBorrowed(command: ByteCommand): NodeCommand {
  return Object.assign(NodeCommand.of(command), { isBorrowed: true })
}

/**
 * Starts a write without sending it to the replicas yet. The command's buffers are then zeroed, as if the connection
 * had reused them.
 */
function begin({ engine, moment }: SmallNode, command: ByteCommand & { type: 'set' }): void {
  const done = { succeed: () => undefined, fail: () => undefined }
  const { key, value } = command
  const borrowed = { ...command, key: Buffer.from(key), value: Buffer.from(value) }
  engine.execute(asBorrowed(borrowed), 'plain', moment, done)
  borrowed.key.fill(0)
  borrowed.value.fill(0)
}

const setOf = (key: string, value: string) => ({
  ...{ type: 'set' as const, cache: 'default', key: Buffer.from(key), value: Buffer.from(value) },
  ...{ contentType: 'text/plain', ttlMs: undefined },
})

test('the buffer of a value is released once, after every replica has replied or timed out', async (t) => {
  const memory = poisoningMemory()
  const net = fleet(['a', 'b', 'c'], { copies: 3, memory })
  const key = net.keyOf('a', ['a', 'b', 'c'])
  const a = net.node('a')
  for (const fateOfC of [40, 'lost' as const]) {
    net.fate = ({ to, isReply }) => (isReply ? 1 : to === 'c' ? fateOfC : 10)
    const value = `${large}${fateOfC}`
    begin(a, setOf(key, value))
    a.perform(a.engine.takeEffects())
    net.run(30)
    t.equal(a.storedValue(key), value, 'the write is applied')
    t.equal(memory.lent.size, 1, 'one replica has not replied yet')
    net.run(settings.replicaTimeoutMs)
    t.equal(memory.lent.size, 0)
    for (const name of ['a', 'b']) t.equal(net.node(name).storedValue(key), value)
    t.equal(net.node('c').storedValue(key), `${large}40`)
  }
})

test('the buffer of a value is released even if the write reaches no replica', async (t) => {
  const memory = poisoningMemory()
  const net = fleet(['a', 'b'], { memory })
  const a = net.node('a')
  net.fate = () => 'lost'
  begin(a, setOf(net.keyOf('a', ['a', 'b'], 0), large))
  begin(a, { ...setOf(net.keyOf('a', ['a', 'b'], 1), large), condition: { type: 'present' } })
  a.perform(a.engine.takeEffects())
  t.equal(memory.lent.size, 1, 'a write whose condition fails needs no buffer')
  net.run(settings.replicaTimeoutMs + 100)
  begin(a, setOf(net.keyOf('a', ['a', 'b'], 2), large))
  a.perform(a.engine.takeEffects())
  t.equal(a.engine.status.hints, 2, 'the replica is skipped')
  t.equal(memory.lent.size, 0)
})

test('a pending replication batch is not flushed by incoming peer messages, but by the next tick at the latest', async (t) => {
  const net = fleet(['a', 'b'])
  const [a, b] = [net.node('a'), net.node('b')]
  const key = net.keyOf('a', ['a', 'b'])
  begin(a, { ...setOf(key, 'x'), ack: 'one' })
  t.ok(a.engine.canDeferFlush)
  b.set(net.keyOf('b', ['b', 'a']), 'y')
  net.run(5)
  t.equal(b.storedValue(key), undefined)
  net.run(settings.tickIntervalMs)
  t.equal(b.storedValue(key), 'x')
  for (let count = 0; count < 100; count++) begin(a, { ...setOf(key, 'x'), ack: 'one' })
  t.notOk(a.engine.canDeferFlush, 'a full batch is not deferred')
})

test('a node that is paused before it replicates a write still sends the correct value', async (t) => {
  const memory = poisoningMemory()
  const net = fleet(['a', 'b'], { memory })
  const a = net.node('a')
  const key = net.keyOf('a', ['a', 'b'])
  begin(a, setOf(key, large))
  net.now += 10 * settings.replicaTimeoutMs
  a.tick()
  t.equal(memory.lent.size, 1)
  net.run(10)
  t.equal(net.node('b').storedValue(key), large)
})

test('writes keep their bytes and their order while the replication log grows and moves on', async (t) => {
  const net = fleet(['a', 'b', 'c'], { copies: 3, memory: poisoningMemory() })
  const a = net.node('a')
  const keys = Array.from({ length: 20 }, (_, nth) => net.keyOf('a', ['a'], nth))
  const last = new Map<string, string>()
  const versions: number[] = []
  net.fate = ({ to, request, isReply }) => {
    // Decode the records now, because a large record's buffer returns to the pool after the reply.
    if (to === 'b' && !isReply) versions.push(...recordsIn(request).map(({ version }) => version))
    return isReply ? 20 : to === 'c' ? 5 : 1
  }
  for (let count = 0; count < 400; count++) {
    const key = keys[(count * 7) % keys.length] as string
    const value = String(count).padEnd(count % 50 === 0 ? largeRecordBytes : (count * 37) % 3_000, key)
    last.set(key, value)
    begin(a, setOf(key, value))
    if (count % 23 === 0) a.perform(a.engine.takeEffects())
  }
  a.perform(a.engine.takeEffects())
  net.run(50)
  for (const node of net.nodes.values())
    t.ok(
      keys.every((key) => node.storedValue(key) === last.get(key)),
      `${node.name} holds the last value of every key`,
    )
  t.equal(versions.length, 400)
  t.ok(versions.every((version, at) => at === 0 || version > (versions[at - 1] as number)))
})

test('a leaving node promptly drops a value that has been overwritten', async (t) => {
  const net = fleet(['a', 'b', 'c'], { parts: dataParts })
  const [a, c] = [net.node('a'), net.node('c')]
  const key = net.keyOf('a', ['a', 'c'])
  a.set(key, 'old')
  net.run(100)
  t.equal(c.storedValue(key), 'old')
  net.fate = ({ from, request }) => (from === 'c' && request.type === 'compare' ? 'lost' : 1)
  net.setView({ ...net.all, c: 'leaving' })
  net.run(50)
  t.equal(c.storedValue(key), 'old', 'the leaving node keeps a value that is still current')
  a.set(key, 'new')
  net.run(50)
  t.equal(c.storedValue(key), undefined)
  t.equal(a.storedValue(key), 'new')
})

test('a leaving node keeps an overwritten value while the new value is under-replicated', async (t) => {
  const net = fleet(['a', 'b', 'c'], { parts: dataParts })
  const [a, c] = [net.node('a'), net.node('c')]
  const key = net.keyOf('a', ['a', 'c'])
  a.set(key, 'old')
  net.run(100)
  net.fate = ({ from, to }) => (to === 'b' || from === 'b' ? 'lost' : 1)
  net.setView({ ...net.all, c: 'leaving' })
  net.run(50)
  const box = a.set(key, 'new')
  net.run(1_000)
  t.match(box.answer, { outcome: { type: 'replaced', copies: 1 } })
  t.equal(c.storedValue(key), 'old')
})
