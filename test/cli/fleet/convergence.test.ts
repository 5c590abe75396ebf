import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { waitForConvergence } from '#cli/fleet/convergence.js'
import { patienceMs } from '#support/until.js'
import { type Test, test } from '#tap'
import { topologyOf } from './topologies.ts'

/** Starts a fake node that agrees with itself at once, and passes its readiness probe whenever `isReady` says so. */
async function fakeNodes(t: Test, isReady: () => boolean) {
  const server = createServer(({ url }, response) => {
    response.setHeader('content-type', 'application/json')
    if (url !== '/readyz') return response.end(JSON.stringify(topologyOf('a', { a: 'alive' })))
    if (isReady()) return response.end('{}')
    return response.writeHead(503).end(JSON.stringify({ code: 'RINGHOLD_NOT_READY', message: 'joining' }))
  }).listen(0, '127.0.0.1')
  t.teardown(() => server.close().closeAllConnections())
  await once(server, 'listening')
  return [{ name: 'a', url: `http://127.0.0.1:${(server.address() as AddressInfo).port}` }]
}

test('the wait for a new fleet goes on until its nodes are ready', async (t) => {
  let probes = 0
  const nodes = await fakeNodes(t, () => ++probes >= 3)
  t.match(await waitForConvergence(nodes, { deadlineMs: patienceMs, token: undefined }), { length: 1 })
  t.equal(probes, 3)
})

test('a fleet that agrees counts as started if it is still not ready at the deadline', async (t) => {
  const nodes = await fakeNodes(t, () => false)
  t.match(await waitForConvergence(nodes, { deadlineMs: 0, token: undefined }), { length: 1 })
})

test('an abort ends the wait for readiness without a result', async (t) => {
  const stop = new AbortController()
  const nodes = await fakeNodes(t, () => {
    stop.abort()
    return false
  })
  t.equal(await waitForConvergence(nodes, { deadlineMs: patienceMs, token: undefined, signal: stop.signal }), undefined)
})
