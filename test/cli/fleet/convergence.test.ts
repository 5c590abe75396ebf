import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { waitForConvergence, waitForReadiness } from '#cli/fleet/convergence.js'
import { patienceMs } from '#support/until.ts'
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

const patiently = { deadlineMs: patienceMs, token: undefined }

test('the wait for convergence does not depend on readiness, so that it does not delay a restore', async (t) => {
  let probes = 0
  const nodes = await fakeNodes(t, () => ++probes > 0)
  t.match(await waitForConvergence(nodes, patiently), { length: 1 })
  t.equal(probes, 0)
})

test('the wait for readiness goes on until the nodes are ready', async (t) => {
  let probes = 0
  const nodes = await fakeNodes(t, () => ++probes >= 3)
  t.equal(await waitForReadiness(() => nodes, patiently), true)
  t.equal(probes, 3)
})

test('the wait for readiness leaves out a node that stops meanwhile', async (t) => {
  let hasStopped = false
  const nodes = await fakeNodes(t, () => {
    hasStopped = true
    return false
  })
  t.equal(await waitForReadiness(() => (hasStopped ? [] : nodes), patiently), true)
})

test('the wait for readiness ends at its deadline, and when it is aborted', async (t) => {
  const stop = new AbortController()
  const nodes = await fakeNodes(t, () => {
    stop.abort()
    return false
  })
  t.equal(await waitForReadiness(() => nodes, { ...patiently, signal: stop.signal }), false)
  t.equal(await waitForReadiness(() => nodes, { ...patiently, deadlineMs: 0 }), false)
})
