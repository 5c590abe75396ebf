/** Runs a rate-limit script on one key from 200 connections, while nodes restart or crash. */
import t, { type Test, test } from 'tap'
import { Ringhold } from '#sdk/index.js'
import { startProcess } from '#support/node-process.js'
import { until } from '#support/until.js'
import { RedisClient } from '../node/resp/redis-client.ts'
import { type RespNode, replicated, startNodes } from './servers.ts'

const nodes = await startNodes(t, 3)
await replicated(nodes)
const script = `
  local used = (redis.call('GET', KEYS[1]) or 0) + 1
  if used == 1 then redis.call('SET', KEYS[1], used, 'PX', ARGV[1]) else redis.call('SET', KEYS[1], used, 'KEEPTTL') end
  redis.call('PUBLISH', 'counts', used)
  return {used, redis.call('PTTL', KEYS[1])}`
/** No client loads the script again, so the fleet has to keep it. */
const sha = await new RedisClient(t, nodes[0]?.port).one(['SCRIPT', 'LOAD', script])

/** Calls the script during `disturb`, and checks the counts. Returns the errors, and how many failed calls counted. */
async function countThrough(t: Test, key: string, disturb: (progress: () => Promise<unknown>) => Promise<void>) {
  const counts: number[] = []
  const failures: string[] = []
  let isStopped = false
  const stop = (): void => {
    isStopped = true
  }
  t.teardown(stop)
  const call = async (_: unknown, at: number): Promise<void> => {
    // Like a load balancer, a client connects to another node when it loses its connection.
    const connect = (): RedisClient => new RedisClient(t, nodes[at % nodes.length]?.port)
    for (let client = connect(); !isStopped; ) {
      const reply = await client.one(`EVALSHA ${sha} 1 ${key} 3600000`)
      if (Array.isArray(reply)) counts.push(reply[0] as number)
      else failures.push(`${reply}`)
      if (reply === 'closed') client = connect()
    }
  }
  const callers = Array.from({ length: 200 }, call)
  const progress = (goal = counts.length + 1_000) => until(() => counts.length >= goal, 'the clients have counted')
  await progress()
  await disturb(progress)
  stop()
  await Promise.all(callers)
  const stored = Number(await new RedisClient(t, nodes[0]?.port).one(`GET ${key}`))
  const errors = failures.filter((failure) => failure !== 'closed')
  const unanswered = stored - counts.length
  t.comment(`${counts.length} replies, ${errors.length} errors, ${failures.length - errors.length} lost connections`)
  t.strictSame(
    [...new Set(errors)].filter((error) => !error.endsWith('may have taken effect.')),
    [],
  )
  t.equal(new Set(counts).size, counts.length, 'no count was given out twice')
  t.ok(
    counts.every((count) => count <= stored),
    'no count was lost',
  )
  t.ok(unanswered <= failures.length, `${unanswered} calls counted without a reply`)
  return { answered: counts.length, unanswered, errors }
}

test('a rolling restart keeps the script, and counts each call once', async (subtest) => {
  const { unanswered, errors } = await countThrough(subtest, 'restarted', async (progress) => {
    for (let left = nodes.length; left > 0; left--) {
      const { process: old, port } = nodes.shift() as RespNode
      await old.end('SIGTERM')
      const { peer } = await (nodes[0] as RespNode).process.ready()
      const started = startProcess(t, {
        env: { RINGHOLD_NAME: old.name, RINGHOLD_RESP_PORT: `${port}`, RINGHOLD_SEEDS: peer },
      })
      nodes.push({ process: started, url: (await started.ready()).client, port })
      await replicated(nodes)
      await progress()
    }
  })
  subtest.ok(unanswered <= errors.length, 'a connection that a stopping node closes has no executed call')
})

test('a crash of the coordinator loses no count or message, and doubles none', async (t) => {
  const sdk = await Ringhold.connect({ nodes: nodes.map(({ url }) => url) })
  const coordinator = sdk.ring?.coordinator(sdk.ring.token('crashed'))
  await sdk.close()
  // No client connects to the coordinator, so every call in flight is retried by a node.
  const [crashing] = nodes.splice(
    nodes.findIndex(({ process }) => process.name === coordinator),
    1,
  )
  const published = async (): Promise<number> => {
    let sum = 0
    for (const { url } of nodes)
      sum += ((await (await fetch(`${url}/v1/stats`)).json()) as { pubsub: { published: number } }).pubsub.published
    return sum
  }
  const before = await published()
  const { answered } = await countThrough(t, 'crashed', async (progress) => {
    await (crashing as RespNode).process.end('SIGKILL')
    await progress()
  })
  t.equal((await published()) - before, answered, 'each answered call has published one message')
})
