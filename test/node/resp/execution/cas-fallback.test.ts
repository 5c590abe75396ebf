/** Tests Redis commands whose coordinator refuses operations, as one of version 0.2.0 does. */
import tap, { type Test, test } from 'tap'
import { Ringhold } from '#sdk/index.js'
import { RingholdError } from '#sdk/protocol/index.js'
import { addNode } from '../../../integration/in-process-fleet.ts'
import { RedisClient, type Value } from '../redis-client.ts'
import { Interceptor, type Rule } from './interceptor.ts'

const node = await addNode(tap, [], 'n1', { respPort: 0 })
const redis = new RedisClient(tap, node.respPort)
const unsupported = new RingholdError('RINGHOLD_UNSUPPORTED', { executed: 'no' })
const oldNode: Rule = (_, { operation }) => (operation === undefined ? undefined : unsupported)

/** Returns a function that runs a command, and lets another client run `between` after its read and before its write. */
function racer(t: Test): (command: string, between: string) => Promise<Value> {
  const port = new Interceptor(t, node, oldNode)
  const other = new RedisClient(t, node.respPort)
  return async (command, between) => {
    port.rule = (key, each) => oldNode(key, each) ?? (each.isWrite ? 'hold' : undefined)
    const reply = redis.one(command)
    await port.held()
    port.rule = oldNode
    await other.one(between)
    port.release()
    return reply
  }
}

test('commands get the same replies as from a coordinator that runs operations', async (t) => {
  const commands = [
    ...['EXISTS k', 'MULTI', 'SET k 0 EX 100 NX', 'INCR k', 'EXEC', 'INCRBY k 5', 'APPEND k 0', 'PERSIST k', 'TTL k'],
    ...['MULTI', 'DECR k', 'EXPIRE k 100', 'EXEC', 'PERSIST k', 'EXPIRE k 100', 'PERSIST k', 'INCRBYFLOAT k 0.5'],
    ...['INCR k', 'GETSET k x', 'SETNX k y', 'GETDEL k', 'GETDEL k', 'GET k'],
  ]
  const run = async (): Promise<Value[]> => {
    const replies: Value[] = []
    for (const command of commands) replies.push(await redis.one(command))
    return replies
  }
  const expected = await run()
  new Interceptor(t, node, oldNode)
  t.strictSame(await run(), expected)
})

test('a write between the read and the write of a command is not lost', async (t) => {
  const race = racer(t)
  t.equal(await race('APPEND text c', 'SET text ab'), 3)
  t.equal(await race('GETDEL text', 'SET text new'), 'new')
  t.equal(await race('SETNX count 9', 'SET count 1'), 0)
  t.equal(await race('INCR count', 'SET count 10'), 11)
  t.equal(await race('EXPIRE count 100', 'SET count 20'), 1)
  t.equal(await race('EXPIRE count 200', 'DEL count'), 0)
  t.strictSame(await redis.one('MGET text count'), [null, null])
})

test('concurrent commands on one key each take effect once, and keep its tags', async (t) => {
  const sdk = await Ringhold.connect({ nodes: [node.clientUrl], timeoutMs: 60_000 })
  t.teardown(() => sdk.destroy())
  await sdk.cache('default').set('hot', '', { tags: ['tag'] })
  new Interceptor(t, node, oldNode)
  const clients = Array.from({ length: 20 }, () => new RedisClient(t, node.respPort))
  t.equal(new Set(await Promise.all(clients.map((client) => client.one('APPEND hot x')))).size, 20)
  t.equal(await redis.one('STRLEN hot'), 20)
  await sdk.cache('default').invalidateTag('tag')
  t.equal(await redis.one('GET hot'), null)
})

test('a write that fails is reported, and does not block its key', async (t) => {
  const failure = new RingholdError('RINGHOLD_OWNER_TIMEOUT')
  const port = new Interceptor(t, node, (key, each) => oldNode(key, each) ?? (each.isWrite ? failure : undefined))
  t.match(await redis.one('APPEND failing x'), /may have taken effect/)
  port.rule = oldNode
  t.equal(await redis.one('APPEND failing x'), 1)
})
