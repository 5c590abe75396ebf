import { test } from '#tap'
import { called } from '../../../cli/ringhold.ts'
import { addNode } from '../../../integration/in-process-fleet.ts'
import { RedisClient } from '../../resp/redis-client.ts'

const advice = 'Ringhold has no lists or streams, so keep job queues in Redis'
const first = (name: string) => new RegExp(`^-ERR the script uses ${name}\\. ${advice}`)
const twoKeys = "redis.call('INCR', KEYS[1]) redis.call('SET', KEYS[2], 1)"

test('a refused script that names a list or stream command says so first, and so does doctor', async (t) => {
  const node = await addNode(t, [], 'n1', { respPort: 0 })
  const redis = new RedisClient(t, node.respPort)
  const script = `local rcall = redis.call ${twoKeys} rcall("LPUSH", KEYS[2], 1)`
  t.match(await redis.one(['EVAL', script, '2', 'q:id', 'q:wait']), first('LPUSH'), 'without a hash tag')
  t.match(await redis.one(['EVAL', script, '2', '{q}:id', '{q}:wait']), first('LPUSH'), 'with one')
  await redis.one('SELECT 16')
  t.match(await redis.one(['EVAL', script, '2', '{q}:id', '{q}:wait']), first('LPUSH'), 'in a group')
  t.match(await redis.one(['EVAL', `${twoKeys} redis.call('xAdd')`, '2', 'a', 'b']), first('XADD'))
  const passed = ['EVAL', "local other = 'LLEN' return redis.pcall(ARGV[1], KEYS[1], 1)", '1', 'a', 'rpush']
  t.match(await redis.one(passed), first('RPUSH'), 'the command that was called')
  t.match(await redis.one('BRPOP a 1'), new RegExp(`^-ERR unknown command 'BRPOP', .* ${advice}`))
  t.strictSame(node.resp?.refusedCommands, { lpush: 3, xadd: 1, rpush: 1, brpop: 1 })
  const { stdout } = await called(['doctor', '--seeds', node.clientUrl], {})
  t.match(stdout, advice)
  t.notMatch(stdout, /hash tag/)
})

test('other scripts and other errors get no advice about queues', async (t) => {
  const redis = new RedisClient(t, (await addNode(t, [], 'n1', { respPort: 0 })).respPort)
  for (const rest of ['', "-- not 'LPUSH'", '--[=[\n]] "LPUSH" ]=]', 'local llen = "lpushed"'])
    t.match(await redis.one(['EVAL', `${twoKeys} ${rest}`, '2', 'a', 'b']), /^-ERR a script may access only one/, rest)
  const unreached = "if ARGV[1] then redis.call('LPUSH', KEYS[1], 1) end"
  t.equal(await redis.one(['EVAL', `${unreached} return 7`, '1', 'a']), 7)
  t.notMatch(await redis.one(['EVAL', `${unreached} error('mine')`, '1', 'a']), /queues/)
  t.match(await redis.one(['EVAL', `${unreached} ${twoKeys}`, '2', 'a', 'b']), /queues.* common hash tag/)
})
