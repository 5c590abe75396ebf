/** Adds to and pops from one set with 200 connections, while its coordinator crashes. */
import { test } from 'tap'
import { Ringhold } from '#sdk/index.js'
import { until } from '#support/until.js'
import { RedisClient } from '../node/resp/redis-client.ts'
import { type RespNode, replicated, startNodes } from './servers.ts'

test('a crash of the coordinator loses no member of a set, and pops none twice', async (t) => {
  const nodes = await startNodes(t, 3)
  await replicated(nodes)
  const sdk = await Ringhold.connect({ nodes: nodes.map(({ url }) => url) })
  const coordinator = sdk.ring?.coordinator(sdk.ring.token('jobs'))
  await sdk.close()
  const crashing = nodes.find(({ process }) => process.name === coordinator) as RespNode
  // No client connects to the coordinator, so every call in flight is retried by a node.
  const ports = nodes.filter((node) => node !== crashing).map(({ port }) => port)

  const [added, mayBeAdded] = [new Set<string>(), new Set<string>()]
  const popped: string[] = []
  const errors: string[] = []
  let unknownPops = 0
  let isStopped = false
  t.teardown(() => {
    isStopped = true
  })
  const call = async (_: unknown, id: number): Promise<void> => {
    const client = new RedisClient(t, ports[id % ports.length])
    for (let round = 0; !isStopped; round++) {
      const member = `m${id}:${round}`
      const reply = await client.one(`SADD jobs ${member}`)
      if (reply === 1) added.add(member)
      else {
        mayBeAdded.add(member)
        errors.push(`${reply}`)
      }
      const taken = await client.one('SPOP jobs')
      if (`${taken}`.startsWith('m')) popped.push(`${taken}`)
      else if (taken !== null) {
        unknownPops++
        errors.push(`${taken}`)
      }
    }
  }
  const callers = Array.from({ length: 200 }, call)
  const progress = (goal = popped.length + 2_000) => until(() => popped.length >= goal, 'the clients have popped')
  await progress()
  await crashing.process.end('SIGKILL')
  await progress()
  isStopped = true
  await Promise.all(callers)

  const members = [...popped, ...((await new RedisClient(t, ports[0]).one('SMEMBERS jobs')) as string[])]
  const seen = new Set(members)
  const lost = [...added].filter((member) => !seen.has(member))
  t.comment(`${added.size} added, ${popped.length} popped, ${errors.length} errors`)
  t.strictSame(
    [...new Set(errors)].filter((error) => !error.endsWith('may have taken effect.')),
    [],
  )
  t.equal(seen.size, members.length, 'no member was popped twice, or is still there after it was popped')
  t.ok(
    members.every((member) => added.has(member) || mayBeAdded.has(member)),
    'every member was added',
  )
  t.ok(lost.length <= unknownPops, `${lost.length} members are gone, and ${unknownPops} pops had an unknown outcome`)
})
