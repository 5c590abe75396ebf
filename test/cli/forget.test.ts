import type { CacheNode } from '#node/index.js'
import { until } from '#support/until.ts'
import { test } from '#tap'
import { addNode, agree, settle, startFleet } from '../integration/in-process-fleet.ts'
import { called } from './ringhold.ts'

const cli = (node: CacheNode, ...words: string[]) => called([...words, '--seeds', node.clientUrl], {})

test('a forgotten member stays dead, and is not reported until it has returned and died again', async (t) => {
  const [first, second] = (await startFleet(t, 2)) as [CacheNode, CacheNode]
  t.match(await cli(first, 'forget', 'n2'), { code: 1, stderr: /RINGHOLD_MEMBER_NOT_DEAD/ })
  t.match(await cli(first, 'forget', '../n9'), { code: 2, stderr: /RINGHOLD_MEMBER_NOT_FOUND/ })
  await second.cut()
  await agree([first])
  t.match(await cli(first, 'doctor'), { code: 4, stdout: /`ringhold forget n2`/ })
  for (const time of ['once', 'twice']) t.equal((await cli(first, 'forget', 'n2')).code, 0, time)
  for (const command of ['doctor', 'members', 'stats', 'ring', 'ping', 'clients'])
    t.equal((await cli(first, command)).code, 0, command)
  const { stdout } = await cli(first, 'members')
  t.match(stdout, '1 alive, 1 written off')
  t.notMatch(stdout, /^n2 /m, 'a member that is written off is counted, but not listed')

  const third = await addNode(t, [first], 'n3')
  await agree([first, third])
  await first.stop()
  t.equal(third.view.get('n2')?.status, 'dead')
  t.equal((await cli(third, 'members')).code, 0, 'the write-off outlasts the nodes that received the command')

  const returned = await addNode(t, [third], 'n2')
  await agree([third, returned])
  await returned.cut()
  await agree([third])
  t.equal((await cli(third, 'members')).code, 4)
})

test('a dump warns of dead owners until all are written off, and names only the others', async (t) => {
  const [first, ...others] = (await startFleet(t, 3)) as [CacheNode, ...CacheNode[]]
  await Promise.all(others.map((node) => node.cut()))
  await agree([first])
  await cli(first, 'forget', 'n2')
  t.match((await cli(first, 'dump')).stderr, /only the dead nodes n3 held/)
  await cli(first, 'forget', 'n3')
  const { code, stderr } = await cli(first, 'dump')
  t.strictSame([code, stderr.includes('dead')], [0, false])
})

test('a member whose address another one has taken is written off once all copies are back', async (t) => {
  const first = await addNode(t, [], 'n1', { copies: 3 })
  const second = await addNode(t, [first], 'n2', { copies: 3 })
  await agree([first, second])
  await second.cut()
  await agree([first])
  const successor = await addNode(t, [first], 'n3', { copies: 3, peerPort: Number(new URL(second.peerUrl).port) })
  await agree([first, successor])
  await settle([first, successor])
  t.equal((await cli(first, 'members')).code, 4, 'two nodes cannot hold three copies')
  await agree([first, successor, await addNode(t, [first], 'n4', { copies: 3 })])
  await until(async () => (await cli(first, 'members')).code === 0, 'n2 is written off', { everyMs: 200 })
  t.equal(successor.view.get('n2')?.status, 'dead')
})
