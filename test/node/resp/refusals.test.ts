import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'tap'
import { lineOf } from '#node/auth/token-list.js'
import { commands } from '#node/resp/commands/table.js'
import { probeNames, unsupportedNames } from '#node/resp/commands/unsupported.js'
import { called } from '../../cli/ringhold.ts'
import { addNode } from '../../integration/in-process-fleet.ts'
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
