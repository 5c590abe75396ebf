import { EventEmitter } from 'node:events'
import { listedClientsMax } from '#node/http/admin/clients-route.js'
import { userAgentCharsMax } from '#node/http/http-clients.js'
import type { ClientsReply } from '#node/index.js'
import { ClientList } from '#node/observability/client-list.js'
import { clientNameBytesMax, libraryCharsMax } from '#node/resp/commands/connection.js'
import { requestBytesMax } from '#node/resp/wire/parser.js'
import { until } from '#support/until.ts'
import { test } from '#tap'
import { addNode } from '../../integration/in-process-fleet.ts'
import { deafSocket, RedisClient } from '../resp/redis-client.ts'

class FakeSocket extends EventEmitter {
  remoteAddress = '::1'
  remotePort = 4_000
  writableLength = 0
  destroyed = false
}

test('the rate covers only the last seconds, and a closed connection leaves the list', async (t) => {
  let now = 0
  const clients = new ClientList(() => now)
  const socket = new FakeSocket()
  const record = clients.of(socket, 'sdk')
  const run = (perSecond: number): number[] => {
    for (let second = 0; second < 12; second++) {
      now += 1_000
      record.commands += perSecond
      clients.tick()
    }
    return [record.commandsPerSecond(now), record.idleMs(now)]
  }
  t.strictSame([...run(500), ...run(3), ...run(0)], [500, 0, 3, 0, 0, 12_000])
  t.equal(record.address, '[::1]:4000')
  socket.emit('close')
  t.strictSame([...clients.values()], [])
})

test('the lists of 10,000 connections, and the names in them, stay within their limits', async (t) => {
  const node = await addNode(t, [], 'n1', { respPort: 0 })
  const records = Array.from({ length: 10_000 }, () => node.clients.of(new FakeSocket(), 'sdk'))
  const list = (limit: number) =>
    fetch(`${node.clientUrl}/v1/clients?limit=${limit}`, { headers: { 'user-agent': 'a '.repeat(999) } })
  Object.assign(records[9_000] as object, { commands: 500, subscriptions: 3, outbox: { unsentBytes: 70 } })
  const { connections, clients } = (await (await list(listedClientsMax)).json()) as ClientsReply
  t.strictSame([connections.sdk, clients.length, clients[0]?.commands], [10_000, listedClientsMax, 500])
  t.hasStrict(clients[0], { subscriptions: 3, unreadBytes: 70 })
  t.equal((await list(listedClientsMax + 1)).status, 400)

  const redis = new RedisClient(t, node.respPort)
  const text = String((await redis.all(`CLIENT SETINFO lib-name ${'x'.repeat(999)}`, 'CLIENT LIST'))[1])
  t.equal(text.match(/ interface=sdk /g)?.length, 10_000)
  t.ok(text.includes(` name=${'a_'.repeat(userAgentCharsMax / 2)} `))
  t.ok(text.includes(` lib-name=${'x'.repeat(libraryCharsMax)} `))
  records.push(...Array.from({ length: 3_000 }, () => node.clients.of(new FakeSocket(), 'sdk')))
  for (const record of records) record.name = 'n'.repeat(clientNameBytesMax)
  t.match(await redis.all('CLIENT LIST', 'CLIENT LIST ID 7 99999'), [
    `limit of ${requestBytesMax} bytes`,
    /^id=7 .*\n$/,
  ])
})

test('a client that does not read is first by unread bytes, and CLIENT LIST shows the state of each', async (t) => {
  const node = await addNode(t, [], 'n1', { respPort: 0 })
  const [redis, other] = [new RedisClient(t, node.respPort), new RedisClient(t, node.respPort)]
  await redis.one(['SET', 'big', 'v'.repeat(500_000)])
  const deaf = await deafSocket(t, node.respPort)
  deaf.write(`CLIENT SETNAME deaf\r\n${'GET big\r\n'.repeat(100)}`)
  const first = await until(async () => {
    const { clients } = (await (await fetch(`${node.clientUrl}/v1/clients?sort=unread&limit=1`)).json()) as ClientsReply
    return clients.find(({ unreadBytes }) => unreadBytes > 0)
  }, 'replies pile up')
  t.hasStrict(first, { name: 'deaf', interface: 'redis', address: `127.0.0.1:${deaf.localPort}` })
  const [id] = await other.all('CLIENT ID', 'SELECT 3', 'MULTI', 'GET k')
  const [, , , inExec] = await redis.all('HELLO 3', 'MULTI', `CLIENT LIST ID ${id}`, 'EXEC')
  t.match(inExec, [/^txt:id=\d+ .* flags=x db=3 .* multi=1 .* cmd=get .* tot-cmds=4 .*\n$/])
  t.strictSame(await redis.all('CLIENT LIST TYPE pubsub', 'CLIENT LIST TYPE x', 'CLIENT LIST ID x', 'CLIENT LIST x'), [
    'txt:',
    "-ERR Unknown client type 'x'",
    '-ERR Invalid client ID',
    '-ERR syntax error',
  ])
})

test('CLIENT INFO has exactly the fields of Redis 7.2, because some clients reject any others', async (t) => {
  const node = await addNode(t, [], 'n1', { respPort: 0 })
  const info = String(await new RedisClient(t, node.respPort).one('CLIENT INFO'))
  t.equal(
    info.replace(/=\S*/g, ''),
    'id addr laddr fd name age idle flags db sub psub ssub multi qbuf qbuf-free argv-mem multi-mem rbs rbp obl oll ' +
      'omem tot-mem events cmd user redir resp lib-name lib-ver\n',
  )
})
