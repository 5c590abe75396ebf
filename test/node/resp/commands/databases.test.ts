/** Tests the databases 16 to 31, which group keys by hash tag, on two nodes that have no per-cache settings. */
import { join } from 'node:path'
import { RingholdError } from '#sdk/protocol/index.js'
import tap, { type Test, test } from '#tap'
import { fleetOf } from '../../../cli/backup/backup-fleet.ts'
import { stateFolder } from '../../../cli/ringhold.ts'
import { RedisClient, roundTtls, type Value } from '../redis-client.ts'

const { nodes, run, client: sdk } = await fleetOf(tap, 2, { respPort: 0 })
const connect = (t: Test, at = 0) => new RedisClient(t, nodes[at]?.respPort)
const sorted = (reply: Value | undefined) => (reply as string[]).toSorted()
const both = ['EVAL', "return redis.call('INCR', KEYS[1]) + redis.call('INCR', KEYS[2])", '2', '{a}1', '{a}2']
const refused = /^-ERR a script may access only one key/

async function storedKeysOf(cache: string): Promise<string[]> {
  const keys: string[] = []
  for await (const key of sdk.cache(cache).keys()) keys.push(key)
  return keys.sort()
}

test('only the numbers 16 to 31 group keys, until the next SELECT or RESET', async (t) => {
  for (const at of [0, 1]) {
    const client = connect(t, at)
    const replyIn = async (...commands: string[]) => (await client.all(...commands, both)).at(-1)
    for (const database of ['0', '15', 'db16']) t.match(await replyIn(`SELECT ${database}`), refused, database)
    for (const database of ['16', '31']) t.equal(await replyIn(`SELECT ${database}`, 'FLUSHDB'), 2, database)
    t.equal(await replyIn('SELECT 32', 'HELLO 2'), 4, 'a refused SELECT and HELLO keep the database')
    t.match(await replyIn('RESET'), refused)
  }
})

test('a SELECT inside MULTI decides for the commands after it, also within one cache', async (t) => {
  const client = connect(t)
  await client.all('SELECT 17', 'MULTI', 'SET {a}1 10', 'SELECT db17', 'SET {a}1 plain', 'SELECT 17', both)
  t.strictSame(await client.one('EXEC'), ['+OK', '+OK', '+OK', '+OK', 12])
  t.strictSame((await client.all('MULTI', 'SELECT db17', 'DISCARD', 'GET {a}1')).at(-1), '11')
  t.strictSame((await client.all('MULTI', 'SELECT db17', 'EXEC', 'GET {a}1')).at(-1), 'plain')
  t.equal(await sdk.cache('db17').get('{a}1'), 'plain')
})

test("commands on a group and on the group's own entry do not run as one operation", async (t) => {
  const client = connect(t)
  const commands = ['SELECT 18', 'INCR {a}1', 'SELECT db18', 'EXISTS {ringhold:group}a', 'SELECT 18', 'INCR {a}1']
  t.strictSame((await client.all('MULTI', ...commands, 'EXEC')).at(-1), ['+OK', 1, '+OK', 1, '+OK', 2])
})

test("no command on a group's own entry changes the TTLs of its keys", async (t) => {
  const client = connect(t)
  const group = '{ringhold:group}a'
  await client.all('SELECT 30', 'SET {a}1 v EX 1000', 'SET {a}2 v', 'SET {b}1 v', 'SELECT db30')
  const script = ['EVAL', "return redis.call('PERSIST', KEYS[1])", '1', group]
  for (const command of [`PERSIST ${group}`, `EXPIRE ${group} 5000`, `GETEX ${group} PERSIST`, script])
    t.match(await client.one(command), /^-ERR this entry holds a group of keys/, `${command}`)
  t.strictSame(await client.all('SELECT 30', 'MGET {a}1 {a}2', 'PERSIST {a}1'), ['+OK', ['v', 'v'], 1])
  await client.all('EXPIRE {a}1 1000', 'SELECT db30')
  const harmless = await client.all('EXPIRE {ringhold:group}b 1000', 'PERSIST {ringhold:group}b', `EXPIRE ${group} 0`)
  t.strictSame(harmless, [1, 1, 1], 'the TTL of a group without TTLs can change, and any group can be deleted')
  await client.one('FLUSHDB')
})

test('a script on keys without a common hash tag is told to add one', async (t) => {
  for (const tag of ['', '{}']) {
    const [, reply] = await connect(t).all('SELECT 16', [...both.slice(0, 3), `${tag}1`, `${tag}2`])
    t.match(reply, /only one key.*give them a common hash tag/, tag)
  }
})

test('the CLI says that it does not reach the keys inside groups', async (t) => {
  const client = connect(t)
  const clear = () => run('clear', '--cache', 'db29', '--prefix', 'rl:')
  await client.all('SELECT 29', 'MSET rl:{ada}:hits 1 rl:plain 1')
  t.match(await clear(), { code: 0, stderr: /except Redis keys that are grouped.*SCAN and DEL/ })
  t.strictSame(await client.one('KEYS *'), ['rl:{ada}:hits'])
  t.match(await run('get', 'rl:{ada}:hits', '--cache', 'db29'), { code: 3, stderr: '"{ringhold:group}ada"' })
  t.notMatch((await run('get', 'rl:{}:{ada}', '--cache', 'db29')).stderr, /hash tag/)
  await client.one('DEL rl:{ada}:hits')
  t.match(await clear(), { code: 0, stderr: /^deleted no keys in cache "db29", [^\n]*\n$/ })
})

test('a clear by prefix succeeds although the CLI cannot look for groups afterwards', async (t) => {
  const refuse = () => Promise.reject(new RingholdError('RINGHOLD_INTERNAL'))
  const listings = nodes.map(({ scans }) => t.capture(scans, 'keys', refuse))
  await sdk.cache('db28').set('rl:plain', 1)
  t.match(await run('clear', '--cache', 'db28', '--prefix', 'rl:'), { code: 0, stderr: /in cache "db28"\n$/ })
  t.not(listings.flatMap((calls) => calls()).length, 0)
  t.equal(await sdk.cache('db28').get('rl:plain'), undefined)
})

test('listings, RENAME and commands on several keys see the keys inside groups', async (t) => {
  const client = connect(t, 1)
  await client.all('SELECT 19', 'MSET {a}1 v {a}2 v plain v', 'RENAME {a}2 {b}2')
  t.strictSame(await client.all('MSETNX {a}3 v {a}4 v', 'DBSIZE', 'KEYS {b}*'), [1, 5, ['{b}2']])
  const [, scanned] = (await client.one('SCAN 0 COUNT 100')) as Value[]
  t.strictSame(sorted(scanned), ['plain', '{a}1', '{a}3', '{a}4', '{b}2'])
  t.strictSame(await storedKeysOf('db19'), ['plain', '{ringhold:group}a', '{ringhold:group}b'])
})

test('FLUSHALL clears every numbered database, whichever is selected', async (t) => {
  const client = connect(t)
  const inEach = (command: string) => client.all(...[0, 15, 16, 31].flatMap((number) => [`SELECT ${number}`, command]))
  const sizes = async () => (await inEach('DBSIZE')).filter((reply) => reply !== '+OK')
  for (const flush of ['SELECT 0,FLUSHALL', 'SELECT db20,FLUSHALL', 'MULTI,SELECT 20,FLUSHALL,SELECT 21,EXEC']) {
    await inEach('SET {a}1 v')
    t.notOk((await sizes()).includes(0))
    await client.all(...flush.split(','))
    t.strictSame(await sizes(), [0, 0, 0, 0], flush)
  }
})

test('CONFIG GET, INFO and CLIENT LIST show the databases by their numbers', async (t) => {
  const client = connect(t)
  t.strictSame(await client.one('CONFIG GET databases'), ['databases', '32'])
  const id = await client.one('CLIENT ID')
  t.match((await client.all('SELECT 22', 'SET k v', `CLIENT LIST ID ${id}`))[2], / db=22 .* cache=db22 /)
  t.match((await client.all('SELECT db22', `CLIENT LIST ID ${id}`))[1], / db=0 .* cache=db22 /)
  t.match((await client.all('SELECT db2', 'CLIENT INFO'))[1], / db=2 /)
  t.match(`${await client.one('INFO keyspace')}${await connect(t, 1).one('INFO keyspace')}`, 'db22:keys=1,')
})

test('a backup restores database 16, and keys with JSON in database 0 are never grouped', async (t) => {
  const [plain, grouping] = [connect(t), connect(t, 1)]
  const jsonKeys = ['page:{"user":{"id":1},"page":1}', 'page:{"user":{"id":1},"page":2}']
  const file = join(stateFolder(t), 'backup.jsonl.gz')
  await grouping.all('SELECT 16', 'FLUSHALL', 'SET {a}1 5 EX 3600', 'HSET {a}h f v', 'SADD {b}s m', 'SET plain v')
  await plain.one(['MSET', ...jsonKeys.flatMap((key) => [key, key])])
  t.match(await run('backup', file), { code: 0 })
  t.strictSame(await grouping.all('FLUSHALL', 'DBSIZE'), ['+OK', 0])
  t.match(await run('restore', file), { code: 0 })
  const replies = await grouping.all('DBSIZE', 'TTL {a}1', 'TTL {a}h', 'HGET {a}h f', 'SMEMBERS {b}s', both)
  t.strictSame(roundTtls(replies), [4, 3_600, -1, 'v', ['m'], 7])
  t.strictSame(await plain.one(['MGET', ...jsonKeys]), jsonKeys)
  t.strictSame(await storedKeysOf('default'), jsonKeys)
})
