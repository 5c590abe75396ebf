/** Tests the SDK's writes on real nodes that crash, restart or are suspended, and that forward its commands. */

import type { CacheNode } from '#node/index.js'
import { DeferredResult } from '#node/replication/commands/command-result.js'
import { Ringhold } from '#sdk/index.js'
import { patienceMs, until } from '#support/until.ts'
import { test } from '#tap'
import { addNode, settle, startFleet } from './in-process-fleet.ts'

const transports = ['stream', 'post'] as const

/** Makes a node execute its next command without ever answering it. Resolves when it has done so. */
function loseNextReply({ executor }: CacheNode): Promise<void> {
  const begin = executor.begin.bind(executor)
  return new Promise((resolve) => {
    executor.begin = (...input) => {
      begin(...input)
      resolve()
      return new DeferredResult()
    }
  })
}

for (const transport of transports) {
  test(`after the only node has restarted, a set is retried and an increment is not (${transport})`, async (t) => {
    const node = await addNode(t, [], 'n1')
    await using client = await Ringhold.connect({ nodes: [node.clientUrl], transport, timeoutMs: patienceMs })
    await client.increment('count')
    const lost = loseNextReply(node)
    const calls = Promise.allSettled([client.increment('count'), client.set('key', 1)])
    await lost
    await node.cut()
    await addNode(t, [], 'n1', { port: Number(new URL(node.clientUrl).port) })
    t.match(await calls, [{ reason: { code: 'RINGHOLD_OWNER_TIMEOUT', executed: 'unknown' } }, { status: 'fulfilled' }])
    t.strictSame(await client.getMany(['count', 'key']), [undefined, 1])
  })

  test(`pipelined increments count once when the node that forwards them crashes (${transport})`, async (t) => {
    const nodes = await startFleet(t, 3)
    await settle(nodes)
    const urls = nodes.map(({ clientUrl }) => clientUrl)
    await using client = await Ringhold.connect({ nodes: urls, transport, routing: 'forwarded', timeoutMs: patienceMs })
    const keys = Array.from({ length: 20 }, (_, at) => `count:${at}`)
    const rounds = 50
    const increments = Promise.all(
      Array.from({ length: rounds }, () => keys.map((key) => client.increment(key))).flat(),
    )
    const counts = Promise.all(keys.map((key) => client.get(key)))
    const forwarder = () => nodes.find(({ counters }) => counters.forwarded > 0)
    await until(() => forwarder() !== undefined, 'a node forwards', { everyMs: 1 })
    await forwarder()?.cut()
    await increments
    t.strictSame(new Set(await counts), new Set([rounds]))
    t.ok(client.stats().retries > 0)
  })
}

test('a write meets its deadline after the machine was suspended', async (t) => {
  const node = await addNode(t, [], 'n1')
  await using client = await Ringhold.connect({ nodes: [node.clientUrl], timeoutMs: patienceMs })
  await client.set('key', 1)
  node.clock.skip(2 * patienceMs)
  t.match(await client.set('key', 2), { stored: true })
})
