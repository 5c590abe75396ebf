import { once } from 'node:events'
import { createServer } from 'node:http'
import { askFleet } from '#cli/diagnosis/ask-fleet.js'
import { surveyFleet } from '#cli/fleet/survey.js'
import { startNode } from '#node/index.js'
import { test } from '#tap'
import { endNode } from '../../node/end-node.ts'

/** Starts two seeds: `n1`, which reports `n2` with a status, and `n2`, which does not reply by itself. */
async function seedsWith(t, status) {
  const node = await startNode({ name: 'n1', port: 0, peerPort: 0, logLevel: 'silent' })
  t.teardown(() => endNode(node))
  const topology = await (await fetch(`${node.clientUrl}/v1/topology`)).json()
  const silent = { requests: 0, onRequest: (_count, _response) => {} }
  const servers = [
    createServer((_, response) => response.end(JSON.stringify(topology))),
    createServer((_, response) => silent.onRequest(++silent.requests, response)),
  ]
  const seeds = []
  for (const server of servers) {
    await once(server.listen(0, '127.0.0.1'), 'listening')
    t.teardown(() => server.close().closeAllConnections())
    seeds.push(`http://127.0.0.1:${server.address().port}`)
  }
  const [own] = topology.members
  topology.members = [
    { ...own, url: seeds[0] },
    { ...own, name: 'n2', url: seeds[1], status },
  ]
  return { seeds, silent, topology }
}

test('a dead seed does not get the whole timeout, and a diagnosis says why it is left out', async (t) => {
  const { seeds, silent } = await seedsWith(t, 'dead')
  const { missing } = await askFleet(seeds, { timeoutMs: 3_600_000 }, async () => 'an answer')
  t.strictSame(missing, [{ node: 'n2', cause: 'unreachable', detail: 'the fleet has declared it dead' }])
  t.ok(silent.requests <= 1)
})

test("a slow member at a dead member's address gets the whole timeout", async (t) => {
  const { seeds, silent, topology } = await seedsWith(t, 'dead')
  topology.members.push({ ...topology.members[1], name: 'n3', status: 'alive' })
  silent.onRequest = (count, response) => count > 1 && response.end(JSON.stringify({ ...topology, node: 'n3' }))
  const { members } = await surveyFleet(seeds, { timeoutMs: 3_600_000 })
  t.strictSame(
    members.map(({ view }) => view?.node),
    ['n1', undefined, 'n3'],
  )
})

test('a survey ends its requests to an address whose signal has aborted', async (t) => {
  const { seeds, silent } = await seedsWith(t, 'alive')
  const signalFor = (url) => (url === seeds[1] ? AbortSignal.abort(new DOMException('', 'TimeoutError')) : undefined)
  const { members } = await surveyFleet(seeds, { timeoutMs: 3_600_000, signalFor })
  t.strictSame([members.map(({ silence }) => silence), silent.requests], [[undefined, 'timed out'], 0])
})
