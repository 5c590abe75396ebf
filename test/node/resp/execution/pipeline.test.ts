import tap, { test } from 'tap'
import { orderedCommandsMax } from '#node/resp/commands/exec.js'
import { defaultRespTimeouts } from '#node/resp/connection.js'
import { stepsMax } from '#node/resp/execution/pipeline.js'
import type { CommandView } from '#sdk/protocol/index.js'
import { until } from '#support/until.js'
import { addNode } from '../../../integration/in-process-fleet.ts'
import { listenerOn, RedisClient } from '../redis-client.ts'
import { Interceptor } from './interceptor.ts'

const node = await addNode(tap, [], 'n1', { respPort: 0 })
const redis = new RedisClient(tap, node.respPort)
const sets = (length: number): string[] => Array.from({ length }, (_, at) => `SET k${at} 1`)

test('a transaction that has begun is completed although its connection is reset, within a time limit', async (t) => {
  const timeouts = { ...defaultRespTimeouts, stuckMs: 60_000 }
  const listener = await listenerOn(t, node, { timeouts })
  const port = new Interceptor(t, node)
  let caller: CommandView['caller']
  const resetDuringExec = async (count: number): Promise<void> => {
    await redis.one('FLUSHDB')
    port.rule = (_, command) => {
      caller = command.caller
      return 'hold'
    }
    const client = new RedisClient(t, listener.port)
    await client.all('MULTI', ...sets(count))
    void client.one('EXEC')
    await port.held()
    client.socket.resetAndDestroy()
    await until(() => listener.stats.connections === 0, 'the node has seen the reset')
    port.rule = undefined
  }
  for (const count of [orderedCommandsMax, 4 * stepsMax]) {
    await resetDuringExec(count)
    port.release()
    await until(() => caller?.destroyed, 'the connection has ended')
    t.equal(await redis.one('DBSIZE'), count)
  }
  timeouts.stuckMs = 1
  await resetDuringExec(2)
  await until(() => caller?.destroyed, 'the node has given up')
  t.throws(() => port.release(), /after its deadline/)
})

test('after a large value, writes and misses restore the concurrency of a pipeline', async (t) => {
  const port = new Interceptor(t, node)
  await redis.one(['SET', 'large', 'x'.repeat(1_000_000)])
  for (const small of ['SET small 1', 'GET missing']) {
    await redis.all('GET large', ...new Array<string>(50).fill(small))
    port.rule = () => 'hold'
    const replies = redis.all(...sets(20))
    t.equal((await port.held(20)).length, 20)
    port.rule = undefined
    port.release()
    await replies
  }
})
