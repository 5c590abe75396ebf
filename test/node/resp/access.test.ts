import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { connect } from 'node:tls'
import { pino } from 'pino'
import { makeCertificates } from '#cli/fleet/certificates.js'
import { lineOf } from '#node/auth/token-list.js'
import { commands } from '#node/resp/commands/table.js'
import { defaultRespTimeouts } from '#node/resp/timeouts.js'
import { openTokensFile } from '#support/open-tokens.ts'
import { until } from '#support/until.ts'
import { type Test, test } from '#tap'
import { addNode } from '../../integration/in-process-fleet.ts'
import { encoded, listenerOn, RedisClient } from './redis-client.ts'

const scopes = ['none', 'read', 'write', 'admin'] as const
/** One use of every command that needs authentication, by the scope that it needs. */
const uses = {
  none:
    'PING,ECHO a,SELECT 0,TIME,SLOWLOG LEN,INFO,CLIENT ID,COMMAND COUNT,CONFIG GET save,MULTI,DISCARD,EXEC,SCRIPT HELP,' +
    'UNWATCH,PUBSUB NUMPAT,UNSUBSCRIBE,PUNSUBSCRIBE,SUNSUBSCRIBE',
  read:
    'WATCH k,SUBSCRIBE c,PSUBSCRIBE c,SSUBSCRIBE c,' +
    'EVAL return 0,EVALSHA 0 0,EVAL_RO return 0,EVALSHA_RO 0 0,MEMORY USAGE k,' +
    'HGET h f,HMGET h f,HGETALL h,HEXISTS h f,HLEN h,HSTRLEN h f,HKEYS h,HVALS h,HSCAN h 0,GETRANGE k 0 1,' +
    'SMEMBERS s,SISMEMBER s a,SMISMEMBER s a,SCARD s,SRANDMEMBER s,SSCAN s 0,SINTER s,SUNION s,SDIFF s,' +
    'ZSCORE z a,ZMSCORE z a,ZCARD z,ZCOUNT z 0 1,ZLEXCOUNT z - +,ZRANK z a,ZREVRANK z a,ZSCAN z 0,ZRANGE z 0 1,' +
    'ZREVRANGE z 0 1,ZRANGEBYSCORE z 0 1,ZREVRANGEBYSCORE z 1 0,ZRANGEBYLEX z - +,ZREVRANGEBYLEX z + -,' +
    'GET k,MGET k,STRLEN k,EXISTS k,TOUCH k,TYPE k,TTL k,PTTL k,EXPIRETIME k,PEXPIRETIME k,SCAN 0,KEYS *,DBSIZE',
  write:
    'PUBLISH p 1,SPUBLISH p 1,DELIFEQ k 9,' +
    'HSET h f 1,HSETNX h g 1,HMSET h f 2,HDEL h f,HINCRBY h f 1,HINCRBYFLOAT h f 1,RENAME k r,' +
    'SADD s a,SREM s b,SPOP s 9,ZADD z 1 a,ZINCRBY z 1 a,ZREM z b,ZPOPMIN z,ZPOPMAX z,' +
    'ZREMRANGEBYRANK z 0 1,ZREMRANGEBYSCORE z 0 1,ZREMRANGEBYLEX z - +,' +
    'SET k 2,SETEX k 9 2,PSETEX k 9 2,SETNX n 2,MSETNX n 2,GETSET k 2,GETEX k EX 9,GETDEL k,MSET k 2,APPEND k 2,INCR k,DECR k,' +
    'INCRBY k 2,DECRBY k 2,INCRBYFLOAT k 2,DEL k,UNLINK k,EXPIRE k 9,PEXPIRE k 9,EXPIREAT k 9,PEXPIREAT k 9,PERSIST k',
  admin: 'FLUSHDB,FLUSHALL',
}

async function guardedNode(t: Test, rights: Readonly<Record<string, string>>) {
  const tokens = join(t.testdir(), 'tokens')
  const lines = Object.entries(rights).map(([name, words]) => lineOf(name, `${name}-token`, words.split(' ')))
  writeFileSync(tokens, lines.join('\n'))
  const node = await addNode(t, [], 'n1', { respPort: 0, tokens })
  const clientOf = async (name: string): Promise<RedisClient> => {
    const client = new RedisClient(t, node.respPort)
    t.equal(await client.one(`AUTH ${name}-token`), '+OK')
    return client
  }
  return { node, tokens, clientOf }
}

test('every command needs an access token with its scope, and a refused command changes nothing', async (t) => {
  const names = Object.values(uses).flatMap((list) => list.split(',').map((use) => use.split(' ')[0]?.toLowerCase()))
  t.strictSame(names.sort(), commands.flatMap(({ name, isOpen }) => (isOpen ? [] : name)).sort())
  const { node, clientOf } = await guardedNode(t, Object.fromEntries(scopes.map((scope) => [scope, scope])))
  const admin = await clientOf('admin')
  for (const [rank, holder] of [undefined, ...scopes].entries()) {
    const client = holder === undefined ? new RedisClient(t, node.respPort) : await clientOf(holder)
    // In RESP3, a subscriber can run all other commands.
    await client.one('HELLO 3')
    for (const [at, scope] of scopes.entries()) {
      await admin.all('FLUSHDB', 'SET k 1 EXAT 9000000000')
      const replies = (await client.all(...uses[scope].split(','))).map(String)
      const refusals = replies.filter((reply) => reply.startsWith(holder === undefined ? '-NOAUTH' : '-NOPERM'))
      t.equal(refusals.length, at < rank ? 0 : replies.length, `${holder} runs ${scope} commands`)
      if (at >= rank) t.strictSame(await admin.all('GET k', 'EXPIRETIME k', 'DBSIZE'), ['1', 9e9, 1])
    }
  }
})

test('`write` may run no flush, in a transaction or a script either', async (t) => {
  const { clientOf } = await guardedNode(t, { shop: 'write' })
  const shop = await clientOf('shop')
  await shop.one('SET k 1')
  const sha = await shop.one(['SCRIPT', 'LOAD', 'return 1'])
  for (const flush of ['FLUSHDB', 'FLUSHALL', 'SCRIPT FLUSH']) {
    t.match(await shop.one(flush), /^-NOPERM .*admin/, flush)
    t.match(await shop.all('MULTI', flush, 'EXEC'), [/OK/, /^-/, /^-EXECABORT/])
    t.match(await shop.one(['EVAL', 'return redis.call(unpack(ARGV))', '0', ...flush.split(' ')]), /^-/)
  }
  t.strictSame(await shop.all('GET k', `SCRIPT EXISTS ${sha}`), ['1', [1]])
})

test('scopes per cache and revocation apply, and refusals and clears are audited', async (t) => {
  const { node, tokens, clientOf } = await guardedNode(t, { shop: 'admin db1:read', slow: 'write 1/s' })
  const audited: unknown[] = []
  node.authorizer.audit.refused = (code) => void audited.push(code)
  node.authorizer.audit.done = (...facts) => void audited.push(facts.join(' '))
  const shop = await clientOf('shop')
  t.match(await shop.all('AUTH wrong', 'FLUSHALL', 'FLUSHDB'), [/^-WRONGPASS/, /^-NOPERM/, /OK/])
  t.strictSame(audited, ['RINGHOLD_UNAUTHORIZED', 'RINGHOLD_FORBIDDEN', 'clear default shop'])
  t.match(await shop.all('MULTI', 'SELECT 1', 'SET k 1', 'EXEC'), [/OK/, /QUEUED/, /^-NOPERM/, /^-EXECABORT/])
  const slow = await clientOf('slow')
  t.match(await slow.all('RESET', 'PING', 'HELLO 3', 'HELLO 2 AUTH any slow-token'), [
    /RESET/,
    /NOAUTH/,
    /NOAUTH/,
    ['server'],
  ])
  const { port } = await listenerOn(t, node, { timeouts: { ...defaultRespTimeouts, requestMs: 1, checkMs: 1 } })
  await t.resolves(new RedisClient(t, port).closed, 'a client that does not authenticate is disconnected')
  writeFileSync(tokens, lineOf('slow', 'slow-token', ['write', '1/s']))
  await node.authorizer.files?.reload(pino({ level: 'silent' }))
  await shop.closed
  t.equal(await slow.one('PING'), '+PONG')
})

test('the audit log names a client without an access token by its address', async (t) => {
  const node = await addNode(t, [], 'n1', { respPort: 0, tokens: openTokensFile })
  const audited: string[] = []
  node.authorizer.audit.done = (_type, _cache, by) => void audited.push(by)
  await new RedisClient(t, node.respPort).one('FLUSHDB')
  await fetch(`${node.clientUrl}/v1/caches/default/keys?all=true`, { method: 'DELETE' })
  t.strictSame(audited, ['127.0.0.1', '127.0.0.1'])
})

test('a database that groups hash tags has the permissions of its own cache', async (t) => {
  const flushed = ['default', ...Array.from({ length: 15 }, (_, at) => `db${at + 1}`)].map((cache) => `${cache}:admin`)
  const { clientOf } = await guardedNode(t, { first: flushed.join(' '), limiter: 'db16:write' })
  const [first, limiter] = [await clientOf('first'), await clientOf('limiter')]
  const refused = /^-NOPERM/
  t.match(await limiter.all('SET {a}1 v', 'SELECT 16', 'SET {a}1 v'), [refused, /OK/, /OK/])
  t.match(await first.all('FLUSHALL', 'SELECT 16', 'GET {a}1', 'FLUSHALL'), [/OK/, /OK/, refused, refused])
  t.equal(await limiter.one('GET {a}1'), 'v')
})

test('FLUSHALL needs the databases 0 to 15, and clears the higher ones that the client may clear', async (t) => {
  const adminOf = (...numbers: number[]) => numbers.map((number) => `db${number}:admin`).join(' ')
  const low = adminOf(...Array.from({ length: 15 }, (_, at) => at + 1))
  const rights = { some: `default:admin ${low} ${adminOf(17)} db16:write`, few: `${low} ${adminOf(17)}`, all: 'admin' }
  const { clientOf } = await guardedNode(t, rights)
  const all = await clientOf('all')
  const inEach = async (command: string) =>
    (await all.all(...[1, 16, 17, 18].flatMap((number) => [`SELECT ${number}`, command]))).filter((_, at) => at % 2)
  await inEach('SET k v')
  t.match(await (await clientOf('few')).one('FLUSHALL'), /^-NOPERM/)
  t.strictSame(await inEach('DBSIZE'), [1, 1, 1, 1])
  t.equal(await (await clientOf('some')).one('FLUSHALL'), '+OK')
  t.strictSame(await inEach('DBSIZE'), [0, 1, 0, 1])
})

test('a batch above the rate limit waits and succeeds, and the other clients of its access token are served', async (t) => {
  const { node, clientOf } = await guardedNode(t, { shop: 'write 1000/s' })
  const [batch, other] = [await clientOf('shop'), await clientOf('shop')]
  const keys = Array.from({ length: 1_500 }, (_, at) => `k${at}`)
  const replies = batch.all(['EXISTS', ...keys], ...new Array(100).fill('INCR counter'))
  await until(() => node.resp?.commands === 3, 'the batch has arrived')
  const headers = { authorization: 'Bearer shop-token' }
  t.equal(await other.one('SET k0 1'), '+OK')
  t.equal((await fetch(`${node.clientUrl}/v1/caches/default/keys/k0`, { headers })).status, 200)
  t.strictSame(await replies, [1, ...Array.from({ length: 100 }, (_, at) => at + 1)], 'the batch ran after the SET')
})

test('a revoked access token gets no more of a long reply, with or without TLS', async (t) => {
  const folder = t.testdir({ tokens: ['admin', 'read'].map((name) => lineOf(name, name, [name])).join('\n') })
  await makeCertificates(folder, [['n1']])
  const files = { cert: join(folder, 'n1.pem'), key: join(folder, 'n1-key.pem'), ca: join(folder, 'ca.pem') }
  const tokens = join(folder, 'tokens')
  const node = await addNode(t, [], 'n1', { respPort: 0, tokens, tls: { ...files, isMutual: false, isOptional: true } })
  const port = node.respPort as number
  await new RedisClient(t, port).all('AUTH admin', ['SET', 'k', 'x'.repeat(50_000)])
  const secure = connect({ host: '127.0.0.1', port, servername: 'n1', ca: readFileSync(files.ca) })
  const readers = [new RedisClient(t, port), new RedisClient(t, secure)]
  for (const reader of readers) {
    await reader.one('AUTH read')
    reader.socket.pause().write(encoded(['MGET', ...new Array(5_000).fill('k')]))
  }
  await until(() => node.resp?.commands === 6 && node.unsentBytes > 0, 'the replies wait for the clients')
  writeFileSync(tokens, lineOf('admin', 'admin', ['admin']))
  await node.authorizer.files?.reload(pino({ level: 'silent' }))
  await until(() => node.resp?.connections === 1, 'the node has closed both connections')
  for (const reader of readers) {
    reader.socket.resume()
    await reader.closed
    t.ok(reader.unread.length < 1_000_000, `only the client's own receive buffer is left: ${reader.unread.length}`)
  }
})

test('the Redis port follows the TLS settings of the client port', async (t) => {
  const folder = t.testdir()
  await makeCertificates(folder, [['n1']])
  const files = { cert: join(folder, 'n1.pem'), key: join(folder, 'n1-key.pem'), ca: join(folder, 'ca.pem') }
  const [cert, key, ca] = Object.values(files).map((path) => readFileSync(path))
  for (const isStrict of [true, false]) {
    const tls = { ...files, isMutual: isStrict, isOptional: !isStrict }
    const { respPort: port } = await addNode(t, [], 'n1', { respPort: 0, tls })
    const secure = (identity: object) =>
      new RedisClient(t, connect({ host: '127.0.0.1', port, servername: 'n1', ca, ...identity }))
    t.strictSame(await secure({ cert, key }).all('SET k 1', 'GET k'), ['+OK', '1'])
    t.equal(await secure({}).one('PING'), isStrict ? 'closed' : '+PONG')
    const plain = new RedisClient(t, port)
    t.match(await plain.one('PING'), isStrict ? /requires TLS/ : /PONG/)
    if (!isStrict) t.equal(await plain.one('GET k'), '1')
  }
})
