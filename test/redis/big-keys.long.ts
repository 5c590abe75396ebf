import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { requirePrograms } from '#support/programs.ts'
import { test } from '#tap'
import { RedisClient } from '../node/resp/redis-client.ts'
import { replicated, startNodes } from './servers.ts'

test('redis-cli --memkeys and --bigkeys find the largest keys of the fleet through every node', async (t) => {
  requirePrograms('redis-cli')
  const nodes = await startNodes(t, 2)
  await replicated(nodes)
  const strings = Array.from({ length: 300 }, (_, at) => ['SET', `k${at}`, 'x'.repeat(4 * at)])
  await new RedisClient(t, nodes[0]?.port).all(...strings, 'HSET cart a 1 b 2', 'SADD tags a b c', 'ZADD top 1 a')
  const readOnly = await new RedisClient(t, nodes[0]?.port).one('READONLY')
  t.equal(readOnly, '-ERR This instance has cluster support disabled', 'newer versions of the tool need this reply')
  for (const { port } of nodes) {
    const run = async (flag: string) => (await promisify(execFile)('redis-cli', ['-p', `${port}`, flag])).stdout
    const [memory, lengths] = [await run('--memkeys'), await run('--bigkeys')]
    t.match(memory, /Sampled 303 keys.*k299\W+has 1220 bytes/s)
    t.match(memory, /cart\W+has \d+ bytes/)
    t.match(lengths, /Sampled 303 keys.*k299\W+has 1196 bytes/s)
    t.match(lengths, /cart\W+has 2 fields/)
    t.match(lengths, /tags\W+has 3 members.*top\W+has 1 members|top\W+has 1 members.*tags\W+has 3 members/s)
  }
})
