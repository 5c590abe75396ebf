/** Compares the replies to a corpus of scripts on three nodes and on a real Redis. */

import { Connection, type Reply } from '#support/resp-connection.ts'
import t, { test } from '#tap'
import { run } from '../node/operations/lua/run.ts'
import { corpus, corpusArguments, numberArguments } from './script-corpus.ts'
import { replicated, startNodes, startRedis } from './servers.ts'

const [server, nodes] = await Promise.all([startRedis(t), startNodes(t, 3)])
await replicated(nodes)

/** Returns what later versions and Valkey have kept of a reply of Redis 7.0: the class of an error, and a number's value. */
function essenceOf(source: string, reply: Reply): unknown {
  if (typeof reply !== 'string') return reply
  if (reply.startsWith('-')) return reply.split(' ')[0]
  return numberArguments.includes(source) ? Number(reply.slice(1)) : reply
}

test('scripts convert numbers, replies and errors as in Redis', async (t) => {
  const redis = await Connection.open(server.port)
  const connections = await Promise.all(nodes.map(({ port }) => Connection.open(port)))
  for (const connection of [redis, ...connections]) t.teardown(() => connection.close())
  const isExact = `${await redis.send('INFO', 'server')}`.includes('redis_version:7.0.')

  for (const protocol of ['2', '3']) {
    for (const connection of [redis, ...connections]) await connection.send('HELLO', protocol)
    for (const [index, source] of [...corpus, ...numberArguments].entries()) {
      const command = ['EVAL', source, '1', `key:${protocol}:${index}`, ...corpusArguments]
      const node = connections[index % connections.length] as Connection
      const replies = await Promise.all([node.send(...command), redis.send(...command)])
      const [found, wanted] = replies.map((reply) => JSON.stringify(isExact ? reply : essenceOf(source, reply)))
      t.equal(found, wanted, `RESP${protocol}: ${JSON.stringify(source)}`)
    }
  }

  const versions = 'return string.format("%s %06x", redis.REDIS_VERSION, redis.REDIS_VERSION_NUM)'
  for (const connection of [redis, connections[0] as Connection]) {
    const [, version = ''] = /redis_version:(\S+)/.exec(`${await connection.send('INFO', 'server')}`) ?? []
    const number = Buffer.from(version.split('.').map(Number)).toString('hex')
    t.equal(await connection.send('EVAL', versions, '0'), `$${version} ${number}`, 'scripts see the version of INFO')
  }
})

test("every part of Redis' Lua either exists, or is counted when a script fails for lack of it", async (t) => {
  const redis = await Connection.open(server.port)
  const ours = await Connection.open(nodes[0]?.port as number)
  for (const connection of [redis, ours]) t.teardown(() => connection.close())
  const listing = `local names = {}
    for name, value in pairs(_G) do
      names[#names + 1] = name
      if type(value) == 'table' and name ~= '_G' then
        for member in pairs(value) do names[#names + 1] = name .. '.' .. member end
      end
    end
    return ' ' .. table.concat(names, ' ')`
  const namesOn = async (each: Connection) => `${await each.send('EVAL', listing, '0')}`.split(' ').slice(1)
  const present = await namesOn(ours)
  const absent = (await namesOn(redis)).filter((name) => !present.includes(name))
  t.ok(absent.includes('redis.acl_check_cmd'))
  for (const name of absent) {
    const error = t.throws(() => run(`${name}()`))
    t.match(error, { refusal: /^lua:/ }, name)
  }
})
