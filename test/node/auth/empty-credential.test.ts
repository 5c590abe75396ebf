import { join } from 'node:path'
import { lineOf } from '#node/auth/token-list.js'
import { type Test, test } from '#tap'
import { addNode } from '../../integration/in-process-fleet.ts'
import { send } from '../http/wire.ts'
import { encoded, RedisClient } from '../resp/redis-client.ts'

/** Starts a node with these further lines in its access token file, and returns the ways to send a credential. */
async function nodeWith(t: Test, lines: string) {
  const tokens = join(t.testdir({ tokens: `${lineOf('app', 'app-token', ['admin'])}\n${lines}` }), 'tokens')
  const node = await addNode(t, [], 'n1', { respPort: 0, tokens })
  const path = '/v1/caches/default/keys/k'
  return {
    http: async (authorization: string, method = 'GET') =>
      (await send(node.clientUrl, { method, path, headers: { authorization } })).status,
    /** Returns the first word of the replies to a command, and to a read and a write after it. */
    redis: async (...command: string[]) => {
      const client = new RedisClient(t, node.respPort)
      const replies = await client.raw(encoded(command) + encoded(['EXISTS', 'k']) + encoded(['DEL', 'k']), 3)
      return replies.map((reply) => (reply[0] === '-' ? reply.split(' ')[0] : 'ok'))
    },
  }
}

const headers = ['', 'Bearer', 'bearer  ']
const commands = [
  ['AUTH', ''],
  ['AUTH', 'default', ''],
  ['HELLO', '2', 'AUTH', 'default', ''],
]

test('an empty credential gets the permissions of anonymous clients, and a wrong one gets none', async (t) => {
  const { http, redis } = await nodeWith(t, 'anonymous read')
  for (const header of headers) t.strictSame([await http(header), await http(header, 'DELETE')], [404, 403], header)
  for (const command of commands) t.strictSame(await redis(...command), ['ok', 'ok', '-NOPERM'], command.join())
  for (const header of ['Bearer wrong', 'Bearerx', 'Basic']) t.equal(await http(header), 401, header)
  for (const password of ['wrong', ' ']) t.equal((await redis('AUTH', password))[0], '-WRONGPASS', password)
})

test('without a line for anonymous clients, an empty credential is refused', async (t) => {
  const { http, redis } = await nodeWith(t, '')
  for (const header of headers) t.equal(await http(header), 401, header)
  for (const command of commands)
    t.strictSame(await redis(...command), ['-WRONGPASS', '-NOAUTH', '-NOAUTH'], command.join())
})
