/** Tests a node without seeds, which waits for the members that may list it. */
import { once } from 'node:events'
import { connect } from 'node:net'
import { text } from 'node:stream/consumers'
import { newNode, type StartNodeOptions } from '#node/start-node.js'
import { freePorts } from '#support/free-ports.ts'
import { until } from '#support/until.ts'
import { type Test, test } from '#tap'
import { endNode } from '../node/end-node.ts'
import { addNode, agree, settle } from './in-process-fleet.ts'

/** Starts a node without seeds, and resolves as soon as it listens. */
async function listeningNode(t: Test, peerPort: number, options: StartNodeOptions = {}) {
  const node = newNode({ name: 'first', port: 0, peerPort, respPort: 0, logLevel: 'silent' }, options)
  t.teardown(() => endNode(node))
  const started = node.start()
  await until(() => node.clientUrl !== '', 'the node listens', { everyMs: 1 })
  return { node, started }
}

async function increment(port = 0): Promise<string> {
  return text(connect(port, '127.0.0.1').end('INCR count\r\n'))
}

test('a node without seeds holds the commands of its clients until it has waited for a fleet', async (t) => {
  const [peerPort = 0] = await freePorts(1)
  const { node } = await listeningNode(t, peerPort)
  t.equal(node.readiness(node.clock.now()), 'joining')
  const hungUp = once(
    connect(node.respPort ?? 0, '127.0.0.1')
      .end()
      .resume(),
    'close',
  )
  const [reply, counted] = await Promise.all([
    fetch(`${node.clientUrl}/v1/caches/default/keys/key`, { method: 'PUT', body: 'value' }),
    increment(node.respPort),
  ])
  t.equal(reply.status, 201)
  t.equal(counted, ':1\r\n')
  await hungUp
})

test('a node that is still looking for its fleet after `holdMsMax` refuses the commands that it has held', async (t) => {
  const [peerPort = 0] = await freePorts(1)
  const { node, started } = await listeningNode(t, peerPort, { membershipSettings: { seedRetryMs: 3_000 } })
  started.catch(() => {})
  const reply = await fetch(`${node.clientUrl}/v1/caches/default/keys/key`, { method: 'PUT', body: 'value' })
  t.match([reply.status, await reply.json()], [503, { code: 'RINGHOLD_NOT_READY' }])
})

test('a restarted first node continues the counters of the fleet that lists it', async (t) => {
  const [peerPort = 0] = await freePorts(1)
  const first = await addNode(t, [], 'first', { peerPort, respPort: 0, joinTimeoutMs: 0 })
  const second = await addNode(t, [first], 'second')
  await agree([first, second])
  await settle([first, second])
  t.equal(await increment(first.respPort), ':1\r\n')
  await first.cut()
  await agree([second])
  const { node, started } = await listeningNode(t, peerPort)
  t.equal(await increment(node.respPort), ':2\r\n')
  await started
})
