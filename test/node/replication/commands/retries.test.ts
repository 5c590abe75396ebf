/** Tests the replies to retried writes, and how a node reports writes that did not reach every replica. */
import { type ByteCommand, type Outcome, RingholdError } from '@ringhold/sdk/internal/protocol'
import { dataParts } from '#node/replication/data-parts.js'
import { NodeCommand } from '#node/replication/node-command.js'
import { defaultReplicationSettings } from '#node/replication/settings.js'
import { test } from '#tap'
import { SmallNet, type SmallNetOptions, type SmallNode } from '../small-net.ts'

type Fields<T = ByteCommand> = T extends ByteCommand ? Omit<T, 'cache' | 'key'> : never

const { replicaTimeoutMs } = defaultReplicationSettings
const increment: Fields = { type: 'increment', by: 1n }
const set: Fields = { type: 'set', value: Buffer.from('1'), contentType: 'text/plain' }
const refused = { code: 'RINGHOLD_OWNER_TIMEOUT', executed: 'unknown' }

function fleet(names: string[], options: SmallNetOptions = {}) {
  const net = new SmallNet(names, { parts: dataParts, ...options })
  net.setView(net.all)
  net.run(1_500)
  const key = net.keyOf('a', names.slice(0, 2))
  const commandOf = (fields: Fields, sequence: number, client = 1) => {
    const command = NodeCommand.of({ cache: 'default', key: Buffer.from(key), ...fields } as ByteCommand)
    return Object.assign(command, { client, sequence })
  }
  const send = (node: SmallNode, ...rest: Parameters<typeof commandOf>): Outcome | RingholdError => {
    const box = node.execute(commandOf(...rest))
    for (let ms = 0; box.answer === undefined && ms < 5_000; ms++) net.run(1)
    if (box.answer === undefined) throw new Error('The command received no reply')
    return box.answer instanceof RingholdError ? box.answer : box.answer.outcome
  }
  return { net, key, send, a: net.node('a'), b: net.node('b') }
}

test('a retry reports the copies that exist, before and after a failover', async (t) => {
  for (const fields of [
    set,
    increment,
    { type: 'touch' },
    { type: 'delete' },
    { type: 'take', reportsCopies: true },
  ] satisfies Fields[]) {
    const { net, send, a, b } = fleet(['a', 'b', 'c'])
    send(a, set, 1)
    const first = send(a, fields, 2)
    t.match(first, { copies: 2 })
    t.strictSame(send(a, fields, 2), first, `${fields.type} at the coordinator`)
    t.strictSame(send(net.node('c'), fields, 2), first, 'through another node')
    a.isDown = true
    t.strictSame(send(b, fields, 2), { ...first, copies: 1 }, 'at the replica, which has the only copy')
    net.setView({ a: 'dead', b: 'alive', c: 'alive' }, ['b', 'c'])
    t.strictSame(send(b, fields, 2), first, 'once there is a new replica')
  }
})

test('a retry counts a copy that was made after the first attempt', async (t) => {
  const { net, key, send, a, b } = fleet(['a', 'b'])
  net.fate = () => 'lost'
  t.match(send(a, increment, 1), { value: 1n, copies: 1 })
  t.match(send(a, increment, 1), { value: 1n, copies: 1 })
  net.fate = () => 1
  net.run(2 * replicaTimeoutMs)
  t.match(send(a, increment, 1), { value: 1n, copies: 2 })
  t.equal(b.storedValue(key), '1')
})

test('a retry that is no longer in the deduplication table is rejected by the coordinator and by the replica', async (t) => {
  const { key, send, a, b } = fleet(['a', 'b'], { settings: { dedupWritesMax: 4 } })
  send(a, increment, 1)
  for (let sequence = 1; sequence <= 4; sequence++) send(a, increment, sequence, 2)
  t.match(send(a, increment, 1), refused)
  t.match(send(a, increment, 2), { value: 6n }, 'the next write of that client is executed')
  t.match(send(a, increment, 1, 3), { value: 7n }, 'and so is the first write of a new client')
  t.match(send(a, { type: 'lease', lease: 5, ttlMs: 100, waitMs: 0 }, 1), { type: 'accepted' })
  a.isDown = true
  t.match(send(b, increment, 1), refused)
  t.equal(b.storedValue(key), '7')
})

test('a joining coordinator rejects retries whose outcomes were not included in the handover', async (t) => {
  for (const settings of [{ dedupWritesMax: 2 }, { dedupHandoverMax: 2 }]) {
    const { net, key, send, a } = fleet(['a'], { settings })
    for (let sequence = 1; sequence <= 3; sequence++) send(a, increment, sequence)
    const b = net.add('b')
    net.setView({ a: 'leaving', b: 'alive' })
    net.run(500)
    t.match(send(b, increment, 1), refused, JSON.stringify(settings))
    t.match(send(b, increment, 3), { value: 3n })
    t.equal(b.storedValue(key), '3')
  }
})

test('a retried conditional get-and-touch returns the original value, or fails if it was overwritten', async (t) => {
  const { send, a } = fleet(['a', 'b'])
  const { version } = send(a, set, 1) as { version: number }
  const fields: Fields = { type: 'get-and-touch', condition: { type: 'version', versions: [version] } }
  const first = send(a, fields, 2)
  t.match(first, { type: 'hit' })
  t.strictSame(send(a, fields, 2), first)
  send(a, set, 3)
  t.match(send(a, fields, 2), refused)
})

test('a forwarded write whose reply was lost is not reported as unexecuted by a later refusal', async (t) => {
  const { net, key, send, a, b } = fleet(['a', 'b', 'c'])
  let attempts = 0
  net.fate = ({ request, isReply }) => {
    if (request.type !== 'commands' || !isReply) return 1
    if (++attempts > 1) return 1
    a.isDown = true
    return 'lost'
  }
  const refusal = new RingholdError('RINGHOLD_OVERLOADED')
  const receive = b.engine.receive.bind(b.engine)
  b.engine.receive = (requestId, envelope, request, moment) =>
    request.type === 'command'
      ? [
          {
            type: 'reply',
            requestId,
            envelope: { ...envelope, from: 'b' },
            reply: { type: 'refused', error: refusal },
          },
        ]
      : receive(requestId, envelope, request, moment)
  t.match(send(net.node('c'), increment, 1), { code: 'RINGHOLD_OVERLOADED', executed: 'unknown' })
  t.equal(b.storedValue(key), '1')
})

test('a token is under-replicated while it has a hint', async (t) => {
  const { net, key, send, a, b } = fleet(['a', 'b'])
  t.equal(a.engine.status.underReplicatedTokens, 0)
  net.fate = () => 'lost'
  for (const sequence of [1, 2]) send(a, set, sequence)
  t.match(a.engine.status, { hints: 2, underReplicatedTokens: 1 })
  net.fate = () => 1
  net.run(3 * replicaTimeoutMs)
  t.match(a.engine.status, { hints: 0, underReplicatedTokens: 0 })
  t.equal(b.storedValue(key), '1')
})

test('a token stays under-replicated when the replica refuses its hint', async (t) => {
  const { net, send, a, b } = fleet(['a', 'b'])
  net.fate = () => 'lost'
  send(a, set, 1)
  b.store.writeIfNewer = () => 'full'
  net.fate = () => 1
  while (a.engine.status.hints > 0) net.run(1)
  t.equal(a.engine.status.underReplicatedTokens, 1)
})

test('hints for a dead node stop counting once the new replica has the token', async (t) => {
  const { net, send, a, b } = fleet(['a', 'b', 'c'])
  b.isDown = true
  send(a, set, 1)
  net.setView({ a: 'alive', b: 'dead', c: 'alive' }, ['a', 'c'])
  net.run(5_000)
  t.match(a.engine.status, { hints: 1, underReplicatedTokens: 0 })
})

test('a token is under-replicated at the replica that has taken it over', async (t) => {
  const { send, a, b } = fleet(['a', 'b'])
  a.isDown = true
  t.match(send(b, set, 1), { copies: 1 })
  t.equal(b.engine.status.underReplicatedTokens, 1)
})
