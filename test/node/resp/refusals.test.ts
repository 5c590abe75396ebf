import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'tap'
import { lineOf } from '#node/auth/token-list.js'
import { commands } from '#node/resp/commands/table.js'
import { probeNames, unsupportedNames } from '#node/resp/commands/unsupported.js'
import { scriptBytesMax } from '#node/resp/lua/limits.js'
import { called } from '../../cli/ringhold.ts'
import { addNode, agree } from '../../integration/in-process-fleet.ts'
import { listenerOn, RedisClient } from './redis-client.ts'

test('no supported command is listed as unsupported', async (t) => {
  const names = commands.flatMap((each) => [each, ...(each.subcommands ?? [])]).map(({ name }) => name)
  t.strictSame(
    names.filter((name) => unsupportedNames.has(name) || probeNames.has(name)),
    [],
  )
})

test('refused commands appear by name in the statistics, the metrics and the CLI', async (t) => {
  const node = await addNode(t, [], 'n1', { respPort: 0 })
  const client = new RedisClient(t, node.respPort)
  const get = async (path: string): Promise<string> => (await fetch(node.clientUrl + path)).text()
  const counts = async (): Promise<unknown> => JSON.parse(await get('/v1/stats')).refusedCommands

  const probes = ['CLIENT MAINT_NOTIFICATIONS ON', 'CLUSTER NODES', 'SUBSCRIBE __Booksleeve_MasterChanged']
  for (const reply of await client.all(...probes, 'GET', 'INCRBY k x')) t.match(reply, /^-ERR /)
  t.strictSame(await counts(), {}, 'probes and ordinary errors do not count')

  t.match(await client.one('SADD k a'), /^-ERR unknown command 'SADD'/)
  await client.all('MULTI', 'sAdd k a', 'EXEC', 'CONFIG SET save 1', 'SUBSCRIBE news')
  await client.all('__proto__', 'CLIENT x', ...Array.from({ length: 998 }, (_, at) => `made-up-${at}`))
  t.strictSame(await counts(), { sadd: 2, 'config|set': 1, subscribe: 1, other: 1_000 })
  t.match(await get('/metrics'), '\nringhold_resp_refused_commands_total{command="sadd"} 2\n')
  const { stdout } = await called(['stats', '--seeds', node.clientUrl], {})
  t.match(stdout, /REFUSED REDIS COMMAND +COUNT\nother +1,000\nsadd +2\n/)
})

test("a refused script counts at the client's node, wherever it ran", async (t) => {
  const coordinator = await addNode(t, [], 'n1', { respPort: 0 })
  const node = await addNode(t, [coordinator], 'n2', { respPort: 0 })
  await agree([coordinator, node])
  const keys = Array.from({ length: 100 }, (_, at) => `k${at}`)
  const key = keys.find((each) => node.ring.coordinator(node.ring.token(each)) === 'n1') as string
  const client = new RedisClient(t, node.respPort)
  const script = (rest: string): string[] => ['EVAL', `redis.call('GET', KEYS[1]) ${rest}`, '1', key]

  for (const reply of await client.all(script('error("mine")'), `EVALSHA ${'0'.repeat(40)} 0`)) t.match(reply, /^-/)
  t.strictSame(node.resp?.refusedCommands, {}, "a script's own error and NOSCRIPT do not count")

  await client.all('MULTI', script("redis.call('GET', 'second')"), 'EXEC')
  await client.all(script("redis.call('ZADD', KEYS[1], 1, 'a')"), script("redis.call('KEYS', '*')"))
  await client.all(script('while true do end'), script(' '.repeat(scriptBytesMax)))
  t.strictSame(node.resp?.refusedCommands, { 'script:keys': 1, zadd: 1, 'script:command': 1, 'script:limit': 2 })
  t.strictSame(coordinator.resp?.refusedCommands, {})

  const without = await addNode(t, [], 'n3', { respPort: 0, runsScripts: false })
  await new RedisClient(t, without.respPort).one(script(''))
  t.strictSame(without.resp?.refusedCommands, { 'script:off': 1 })
})

test('the first refusal of each name is logged without its arguments, if the client is authenticated', async (t) => {
  const tokens = join(t.testdir(), 'tokens')
  writeFileSync(tokens, lineOf('shop', 'shop-token', ['write']))
  const lines: unknown[] = []
  const logger = { warn: (fields: unknown) => void lines.push(fields) }
  const listener = await listenerOn(t, await addNode(t, [], 'n1', { tokens }), { logger })
  const client = new RedisClient(t, listener.port)
  for (const command of ['LPOP k', 'AUTH shop-token', 'WATCH k', 'CLIENT SETNAME cart', 'WATCH k', 'secret'])
    await client.one(command)
  t.strictSame(lines, [
    { command: 'watch', client: undefined, address: '127.0.0.1' },
    { command: 'other', client: 'cart', address: '127.0.0.1' },
  ])
  t.strictSame(listener.stats.refusedCommands, { watch: 2, other: 1 })
})
