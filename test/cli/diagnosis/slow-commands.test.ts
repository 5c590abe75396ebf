/** Runs `ringhold slowlog` and `ringhold clients` against three real nodes, of which one is paused. */
import { setTimeout as pause } from 'node:timers/promises'
import type { FleetClients } from '#cli/diagnosis/clients.js'
import { type FleetSlowLog, type SlowCommand, waitText } from '#cli/diagnosis/slow-commands.js'
import type { Explanation } from '#node/index.js'
import { Ringhold } from '#sdk/index.js'
import { until } from '#support/until.ts'
import { test } from '#tap'
import { RedisClient } from '../../node/resp/redis-client.ts'
import { type RespNode, replicated, startNodes } from '../../redis/servers.ts'
import { called } from '../ringhold.ts'

test('the slow log and the client list cover all nodes and interfaces', async (t) => {
  const nodes = await startNodes(t, 3)
  await replicated(nodes)
  const [first, second, third] = nodes as [RespNode, RespNode, RespNode]
  const [n1, n2, n3] = nodes.map(({ process }) => process.name)
  const cli = (...words: string[]) => called([...words, '--seeds', second.url], {})
  const slowLog = async (): Promise<FleetSlowLog> =>
    JSON.parse((await cli('slowlog', '--limit', '1000', '--json')).stdout)
  const keyOf = async (prefix: string): Promise<string> => {
    for (let at = 0; ; at++) {
      const reply = await fetch(`${first.url}/v1/explain/default/${encodeURIComponent(prefix + at)}`)
      const { owners } = (await reply.json()) as Explanation
      if (owners[0]?.name === n1 && owners[1]?.name === n3) return prefix + at
    }
  }
  const whilePaused = async ({ process }: RespNode, send: () => Promise<unknown>[]): Promise<void> => {
    process.signal('SIGSTOP')
    await Promise.all([...send(), pause(300).then(() => process.signal('SIGCONT'))])
  }
  const sdk = await Ringhold.connect({ nodes: first.url, clientName: 'checkout', timeoutMs: 30_000 })
  t.teardown(() => sdk.close())
  const [redis, forwarding] = [new RedisClient(t, first.port), new RedisClient(t, second.port)]
  const [a = '', b = '', c = '', d = ''] = await Promise.all(['sdk\x1b[2J\n', 'http', 'redis', 'far'].map(keyOf))
  const put = { method: 'PUT', body: '12345', headers: { 'user-agent': 'importer' } }
  const write = () => [
    sdk.set(a, Buffer.alloc(9)),
    fetch(`${first.url}/v1/caches/default/keys/${b}`, put),
    redis.one(`INCR ${c}`),
    forwarding.one(`SET ${d} v`),
  ]
  await Promise.all([redis.one('CLIENT SETNAME limiter'), ...write()])

  /** Repeats a pause until the log has the wanted lines, because a busy machine can stall the other nodes too. */
  const logged = (node: RespNode, send: () => Promise<unknown>[], wanted: readonly string[]) =>
    until(async () => {
      await whilePaused(node, send)
      const lineOf = (slow: SlowCommand) =>
        `${slow.node} ${slow.client.interface} ${slow.command} ${slow.key}: ${waitText(slow)}`
      const commands = (await slowLog()).commands.filter(({ durationMs }) => durationMs >= 150)
      const found = wanted.map((line) => commands.find((slow) => lineOf(slow) === line))
      if (found.includes(undefined)) throw new Error(commands.map(lineOf).join('\n'))
      return found
    }, `the slow log has ${wanted}`)

  await t.test('writes name the replica that was paused for 300 ms', async (t) => {
    const found = await logged(third, write, [
      `${n1} sdk set ${a}: replica ${n3}`,
      `${n1} http set ${b}: replica ${n3}`,
      `${n1} redis incr ${c}: replica ${n3}`,
      `${n1} peer set ${d}: replica ${n3}`,
      `${n2} redis set ${d}: node ${n1}`,
    ])
    t.hasStrict(found, [
      { bytes: 9, client: { name: 'checkout' } },
      { bytes: 5, client: { name: 'importer' } },
      { client: { name: 'limiter', address: `127.0.0.1:${redis.socket.localPort}` } },
      { client: { name: n2 } },
    ])
    t.match(
      (await cli('slowlog', '--limit', '1000')).stdout,
      new RegExp(String.raw`replica ${n3} +set +default +sdk\\u001b\[2J\\u000a\d+ +9 B +sdk checkout 127`),
    )
    t.match(
      String(await redis.one('SLOWLOG GET -1')),
      new RegExp(`INCR,${c},[^,]* waited-for=replica peer=${n3}\\),127[^,]*,limiter`),
    )
  })

  await t.test('a read on a paused node names the event loop', async (t) => {
    await t.resolves(
      logged(first, () => [pause(20).then(() => redis.one(`GET ${c}`))], [`${n1} redis get ${c}: event loop`]),
    )
  })

  await t.test('the clients of all interfaces are listed with their names', async (t) => {
    const posting = await Ringhold.connect({ nodes: first.url, clientName: 'proxied', transport: 'post' })
    t.teardown(() => posting.close())
    await Promise.all([posting.get(a), ...write()])
    const { clients, connections }: FleetClients = JSON.parse((await cli('clients', '--json')).stdout)
    const active = clients
      .filter(({ commandsPerSecond }) => commandsPerSecond > 0)
      .map((client) => `${client.node} ${client.interface} ${client.name}`)
    for (const wanted of [
      `${n1} sdk checkout`,
      `${n1} sdk proxied`,
      `${n1} redis limiter`,
      `${n2} redis undefined`,
      `${n1} http `,
    ])
      t.match(active.join('\n'), wanted)
    t.equal(connections.redis, 2)
    t.match(await cli('clients', '--limit', '1'), { code: 0, stdout: /2 Redis\n$/, stderr: /has the first 1\./ })
    await t.rejects(Ringhold.connect({ nodes: first.url, clientName: 'two words' }), { code: 'RINGHOLD_BAD_OPTION' })
  })

  await t.test('both commands name a node that does not respond', async (t) => {
    await third.process.end()
    for (const command of ['slowlog', 'clients']) t.match(await cli(command), { code: 4, stderr: `leaves out ${n3}` })
  })
})
