import { RingholdError } from '#sdk/protocol/index.js'
import { until } from '#support/until.ts'
import tap, { type Test, test } from '#tap'
import { addNode } from '../../../integration/in-process-fleet.ts'
import { Interceptor } from '../execution/interceptor.ts'
import { listenerOn, RedisClient, type Value, type Words } from '../redis-client.ts'

const node = await addNode(tap, [], 'n1', { respPort: 0 })

async function connect(t: Test, database = 0) {
  const listener = await listenerOn(t, node, {})
  const [redis, other] = [new RedisClient(t, listener.port), new RedisClient(t, listener.port)]
  for (const client of [redis, other]) await client.all(`SELECT ${database}`, 'FLUSHDB')
  const exec = async (...commands: Words[]) => (await redis.all('MULTI', ...commands, 'EXEC')).at(-1) as Value
  return { redis, other, exec, refusals: () => listener.stats.refusedCommands }
}

test('EXEC runs only if the watched key is unchanged', async (t) => {
  for (const database of [0, 16]) {
    const { redis, other, exec } = await connect(t, database)
    const after = async (change: string): Promise<Value> => {
      await redis.all('SET {k} 1', 'WATCH {k}')
      await other.one(change)
      await redis.one('WATCH {k}')
      return exec('INCR {k}', 'PING')
    }
    for (const change of ['SET {k} 1', 'DEL {k}', 'EXPIRE {k} 99', 'FLUSHDB'])
      t.equal(await after(change), null, change)
    for (const none of ['GET {k}', 'SET {k} 2 NX', 'SET b 1']) t.strictSame(await after(none), [2, '+PONG'], none)
  }
})

test('a missing key counts as changed only if it exists at EXEC', async (t) => {
  const { redis, exec } = await connect(t)
  await redis.all('WATCH k', 'SET k 1', 'DEL k')
  t.strictSame(await exec(), [])
  await redis.all('HELLO 3', 'WATCH k', 'SET k 1')
  t.equal(await exec(), '_')
})

test('a watch covers a whole group, and notices the expiry of a key', async (t) => {
  const { redis, exec } = await connect(t, 16)
  await redis.all('WATCH {t}a {t}b')
  t.strictSame(await exec('MSET {t}a 1 {t}b 2', 'RENAME {t}b {t}c'), ['+OK', '+OK'])
  await redis.all('WATCH {t}a', 'INCR {t}c')
  t.equal(await exec('GET {t}a'), null)
  for (const key of ['{t}a', 'plain']) {
    const watches = async () =>
      (await redis.all('UNWATCH', `SET ${key} 1 PX 30`, `WATCH ${key}`, `EXISTS ${key}`))[3] === 1
    await until(watches, 'the key is watched before it expires')
    await until(async () => (await redis.one(`EXISTS ${key}`)) === 0, 'the key expires')
    t.equal(await exec(`SET ${key} 2`), null)
  }
})

test('UNWATCH, RESET and the end of a transaction end the watch', async (t) => {
  const { redis, exec } = await connect(t)
  for (const ending of ['UNWATCH', 'RESET', 'MULTI,DISCARD', 'MULTI,EXEC', 'MULTI,GET,EXEC', 'MULTI,EXEC now']) {
    await redis.all('WATCH k', 'SET k 1', ...ending.split(','))
    t.strictSame(await exec('GET k'), ['1'], ending)
  }
  await redis.all('WATCH k', 'SET k 1', 'EXEC', 'DISCARD')
  t.equal(await exec('UNWATCH', 'WATCH k'), null)
})

test('a WATCH of a second entry is refused and counted, and changes nothing', async (t) => {
  const { redis, exec, refusals } = await connect(t)
  t.match(await redis.one('WATCH {t}a {t}b'), /^-ERR .*one hash tag/)
  t.strictSame(await exec('INCR a', 'INCR b'), [1, 1])
  t.match(await redis.all('WATCH a a', 'WATCH b', 'INCR a'), [/OK/, /only one key/, 2])
  t.equal(await exec('INCR a'), null)
  t.strictSame(refusals(), { 'watch:keys': 2 })
})

test('a watched transaction that is not one atomic batch is refused and counted before any write', async (t) => {
  const { redis, exec, refusals } = await connect(t)
  const times = (count: number, command: Words) => new Array<Words>(count).fill(command)
  const large = ['SET', 'k', 'x'.repeat(2 ** 20)]
  const outside = [['SET b 1'], ['DEL k b'], ['SELECT 1'], ['FLUSHDB']]
  for (const rest of [...outside, times(8, large), [large, ...times(8, 'GET k')], times(4_000, 'INCRBYFLOAT k 1')]) {
    await redis.one('WATCH k')
    t.match(await exec('SET k 1', ...rest), /^-EXECABORT/)
    t.equal(await redis.one('EXISTS k b'), 0)
  }
  t.strictSame(refusals(), { 'watch:exec': 7 })
  await redis.one('WATCH k')
  t.ok(((await exec(large, 'GET k')) as string[])[1] === large[2], 'a large reply within the limit is fine')
})

test('an aborted transaction publishes nothing', async (t) => {
  const { redis, other, exec } = await connect(t)
  await other.one('SUBSCRIBE c')
  await redis.all('WATCH k', 'INCR k')
  t.equal(await exec('PUBLISH c aborted'), null)
  await redis.one('WATCH k')
  t.strictSame(await exec('INCR k', 'PUBLISH c committed'), [2, 1])
  t.strictSame(await other.next(), ['message', 'c', 'committed'])
})

test('pipelined commands on the key wait for the reply to WATCH', async (t) => {
  const { redis, other } = await connect(t)
  const port = new Interceptor(t, node, () => 'hold')
  const replies = redis.all('WATCH k', 'GET k', 'GET end', 'MULTI', 'INCR k', 'EXEC')
  t.strictSame(await port.held(2), ['k', 'end'])
  port.rule = undefined
  await other.one('SET k 5')
  port.release()
  t.strictSame(await replies, ['+OK', '5', null, '+OK', '+QUEUED', [6]])
})

test('after a node failure, EXEC neither runs unguarded nor looks like a success', async (t) => {
  const { redis, exec } = await connect(t)
  const failing = () => new RingholdError('RINGHOLD_OWNER_TIMEOUT')
  const port = new Interceptor(t, node, failing)
  t.match(await redis.one('WATCH k'), /Try again later/)
  port.rule = undefined
  t.equal(await exec('INCR k'), null)
  await redis.one('WATCH k')
  port.rule = failing
  t.match(JSON.stringify(await exec('INCR k')), /^"-ERR .*may have taken effect/)
})

test('only the coordinator answers the reads between WATCH and EXEC', async (t) => {
  const { redis, exec } = await connect(t)
  const hedgeable: string[] = []
  new Interceptor(t, node, (key, command) => {
    if (!command.isWrite && !command.needsCoordinator) hedgeable.push(key)
    return undefined
  })
  for (const words of ['GET before', 'WATCH k', 'GET k', 'MGET k other', 'HGET k field']) await redis.one(words)
  await exec('INCR k')
  await redis.one('GET after')
  t.strictSame(hedgeable, ['before', 'after'])
})
