import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Finding } from '#cli/doctor/finding.js'
import { lineOf } from '#node/auth/token-list.js'
import { scriptBytesMax } from '#node/operations/lua/limits.js'
import { operate } from '#node/operations/operate.js'
import { probeNames, unsupportedNames } from '#node/operations/types/unsupported.js'
import { CommandError } from '#node/operations/wire/errors.js'
import { decodeResult, encodeProgram } from '#node/operations/wire/program.js'
import { Request } from '#node/operations/wire/request.js'
import { commands } from '#node/resp/commands/table.js'
import { channelBytesMax, highestLimits, messageBytesMax } from '#sdk/protocol/index.js'
import { test } from '#tap'
import { called } from '../../cli/ringhold.ts'
import { addNode, agree } from '../../integration/in-process-fleet.ts'
import { contextAt } from '../operations/context.ts'
import { run } from '../operations/lua/run.ts'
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

  const probes = ['CLIENT MAINT_NOTIFICATIONS ON', 'CLUSTER NODES']
  for (const reply of await client.all(...probes, 'GET', 'INCRBY k x')) t.match(reply, /^-ERR /)
  t.strictSame(await counts(), {}, 'probes and ordinary errors do not count')

  t.match(await client.one('LPUSH k a'), /^-ERR unknown command 'LPUSH'/)
  await client.all('MULTI', 'lPush k a', 'EXEC', 'CONFIG SET save 1', 'XADD news')
  await client.all('__proto__', 'CLIENT x', ...Array.from({ length: 998 }, (_, at) => `made-up-${at}`))
  t.strictSame(await counts(), { lpush: 2, 'config|set': 1, xadd: 1, other: 1_000 })
  t.match(await get('/metrics'), '\nringhold_resp_refused_commands_total{command="lpush"} 2\n')
  const { stdout } = await called(['stats', '--seeds', node.clientUrl], {})
  t.match(stdout, /REFUSED REDIS COMMAND +COUNT\nother +1,000\nlpush +2\n/)
})

test('Cluster and Sentinel clients are told what to configure, and only a named master counts', async (t) => {
  const node = await addNode(t, [], 'n1', { respPort: 0 })
  const client = new RedisClient(t, node.respPort)
  const [cluster, sentinel, ping] = await client.all('CLUSTER SLOTS', 'SENTINEL MASTERS', 'PING')
  t.match(cluster, /^-ERR unknown command 'CLUSTER', .*This instance has cluster support disabled.* standalone Redis/)
  t.match(sentinel, /^-ERR unknown command 'SENTINEL', .* standalone Redis/)
  t.match(ping, 'PONG')
  t.strictSame(node.resp?.refusedCommands, {})
  await client.one('SENTINEL get-master-addr-by-name cache')
  t.strictSame(node.resp?.refusedCommands, { sentinel: 1 })
})

test('doctor --strict exits with code 4 after a refusal, which is otherwise a notice', async (t) => {
  const refusals = {
    'commands-refused': ['LPUSH', 'k', 'a'],
    'script-limit': ['EVAL', 'while true do end', '0'],
    'oversized-writes': ['SET', 'k', 'x'.repeat(2 ** 20 + 1)],
    'keyspace-notifications': ['SUBSCRIBE', '__keyevent@0__:expired'],
  }
  for (const [code, command] of Object.entries(refusals)) {
    const node = await addNode(t, [], 'n1', { respPort: 0 })
    const doctor = async (...flags: string[]) => {
      const { code: exitCode, stdout } = await called(['doctor', '--json', '--seeds', node.clientUrl, ...flags], {})
      const { isHealthy, findings } = JSON.parse(stdout) as { isHealthy: boolean; findings: Finding[] }
      return [exitCode, isHealthy, findings.find((finding) => finding.code === code)?.level]
    }
    t.strictSame(await doctor('--strict'), [0, true, undefined], 'other notices, such as too few nodes, do not count')
    await new RedisClient(t, node.respPort).one(command)
    t.strictSame(await doctor(), [0, true, 'notice'], code)
    t.strictSame(await doctor('--strict'), [4, false, 'problem'], code)
  }
})

test('a message that is too large counts as publish:size, and doctor names its limit', async (t) => {
  const node = await addNode(t, [], 'n1', { respPort: 0 })
  const client = new RedisClient(t, node.respPort)
  const largest = 'x'.repeat(messageBytesMax)
  t.equal(await client.one(['PUBLISH', 'news', largest]), 0)
  t.match(await client.one(['PUBLISH', 'c'.repeat(channelBytesMax + 1), 'x']), /^-ERR RINGHOLD_BAD_CHANNEL/)
  t.strictSame(node.resp?.refusedCommands, {})

  const tooLarge = /^-ERR RINGHOLD_MESSAGE_TOO_LARGE/
  for (const name of ['PUBLISH', 'SPUBLISH']) t.match(await client.one([name, 'news', `${largest}x`]), tooLarge)
  t.match((await client.all('MULTI', ['PUBLISH', 'news', `${largest}x`], 'EXEC')).at(-1), [tooLarge])
  const script = `redis.call('PUBLISH', 'news', string.rep('x', ${messageBytesMax + 1}))`
  t.match(await client.one(['EVAL', script, '0']), tooLarge)
  const beyondParser = `*3\r\n$7\r\nPUBLISH\r\n$4\r\nnews\r\n$${highestLimits.valueBytesMax + 1}\r\n`
  t.match(await client.raw(beyondParser), [/^-ERR Protocol error: invalid bulk length/])
  t.strictSame([node.resp?.refusedCommands, node.oversizedWrites.count], [{ 'publish:size': 5 }, 0])

  const { code, stdout } = await called(['doctor', '--strict', '--json', '--seeds', node.clientUrl], {})
  const finding = (JSON.parse(stdout).findings as Finding[]).find((each) => each.code === 'commands-refused')
  t.equal(code, 4)
  t.match(finding, { text: /publish:size \(5\)$/, advice: /messages that exceed the fixed limit of 1\.00 MiB/ })
  t.notMatch(stdout, /valueBytesMax/)
})

test('MSETNX stores one key, and is refused for several, also in a transaction or a script', async (t) => {
  const node = await addNode(t, [], 'n1', { respPort: 0 })
  const client = new RedisClient(t, node.respPort)
  t.strictSame(await client.all('MSETNX lock a', 'MSETNX lock b', 'GET lock'), [1, 0, 'a'])
  const refused = /^-ERR MSETNX got 2 keys, but takes only one/
  t.match(await client.one('MSETNX a 1 b 2'), refused)
  t.match((await client.all('MULTI', 'GET a', 'MSETNX a 1 b 2', 'EXEC')).at(-1), [null, refused])
  t.match(await client.one(['EVAL', "redis.call('MSETNX', KEYS[1], 1, KEYS[2], 2)", '2', 'a', 'b']), refused)
  t.match(await client.one('MSETNX a 1 b'), /^-ERR wrong number of arguments/)
  t.equal(await client.one('EXISTS a b'), 0)
  t.strictSame(node.resp?.refusedCommands, { 'msetnx:keys': 3 })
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
  await client.all(script("redis.call('RPUSH', KEYS[1], 'a')"), script("redis.call('KEYS', '*')"))
  await client.all(script('while true do end'), script(' '.repeat(scriptBytesMax)))
  await client.all(script('os.clock()'))
  t.strictSame(node.resp?.refusedCommands, {
    'script:keys': 1,
    rpush: 1,
    'script:command': 1,
    'script:limit': 2,
    'lua:os': 1,
  })
  t.strictSame(coordinator.resp?.refusedCommands, {})

  const without = await addNode(t, [], 'n3', { respPort: 0, runsScripts: false })
  await new RedisClient(t, without.respPort).one(script(''))
  t.strictSame(without.resp?.refusedCommands, { 'script:off': 1 })
})

test("a script that fails for lack of a part of Redis' Lua is refused under that part's name", async (t) => {
  const refusalOf = (source: string): unknown => {
    const call = (): CommandError => new CommandError('ERR no such command', 'rpush')
    try {
      const reply = run(source, { call })
      return reply instanceof CommandError ? reply.refusal : reply
    } catch (error) {
      return (error as CommandError).refusal
    }
  }
  const rows = [
    ['return _G.server.call("PING")', 'lua:server'],
    ['return os.clock()', 'lua:os'],
    ['redis.acl_check_cmd("GET")', 'lua:redis.acl_check_cmd'],
    ['return redis.VALKEY_VERSION_NUM > 0', 'lua:redis.VALKEY_VERSION_NUM'],
    ['local new = cjson.new return new()', 'lua:cjson.new'],
    ['error("a script of its own")', undefined],
    ['return misspelled', undefined],
    ['return redis.misspelled()', undefined],
    ['return redis[{}] or redis.debug or 7', 7],
    ['if not redis.debug then return redis.error_reply("over the limit") end', undefined],
    ['return redis.pcall("RPUSH")', 'rpush'],
    ['if redis.pcall("RPUSH").err then error("reworded") end', 'rpush'],
    ['redis.pcall("RPUSH") return 7', 7],
    ['error("ERR Script exceeded the patience of its author", 0)', undefined],
  ] as const
  for (const [source, refusal] of rows) t.equal(refusalOf(source), refusal, source)
})

test('a coordinator returns refusal codes, also for a program with unused flags', async (t) => {
  const settings = { replyBytesMax: 999, valueBytesMax: 1, defaultTtlMs: undefined, protocol: 2, cache: 'c' } as const
  const append = { request: new Request(Buffer.from('APPENDkvv'), 0, [0, 6, 6, 7, 7, 9]), from: 2, to: 3 }
  const withoutField = { request: new Request(Buffer.from('HGETk'), 0, [0, 4, 4, 5]), from: 2, to: 2 }
  const program = encodeProgram(settings, [append, withoutField])
  const refusalsOf = (bytes: Uint8Array): unknown[] =>
    (decodeResult(operate(bytes, undefined, contextAt(0)).reply) as CommandError[]).map((each) => each.refusal)
  t.strictSame(refusalsOf(program), ['oversized-write', undefined])
  t.strictSame(refusalsOf(program.fill(128 | 64, 17, 18)), ['oversized-write', undefined])
})

test('the first refusal of each name is logged without its arguments, if the client is authenticated', async (t) => {
  const tokens = join(t.testdir(), 'tokens')
  writeFileSync(tokens, lineOf('shop', 'shop-token', ['write']))
  const lines: unknown[] = []
  const logger = { warn: (fields: unknown) => void lines.push(fields) }
  const listener = await listenerOn(t, await addNode(t, [], 'n1', { tokens }), { logger })
  const client = new RedisClient(t, listener.port)
  for (const command of ['LPOP k', 'AUTH shop-token', 'LLEN k', 'CLIENT SETNAME cart', 'LLEN k', 'secret'])
    await client.one(command)
  t.strictSame(lines, [
    { command: 'llen', client: undefined, address: '127.0.0.1' },
    { command: 'other', client: 'cart', address: '127.0.0.1' },
  ])
  t.strictSame(listener.stats.refusedCommands, { llen: 2, other: 1 })
})
