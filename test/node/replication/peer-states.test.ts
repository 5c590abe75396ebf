import { RestartWatcher } from '#node/replication/peer-states.js'
import { test } from '#tap'
import { Peers } from './peers.ts'

test('a slow request makes a peer silent, failed probes make it unresponsive, and any message ends both', async (t) => {
  const { peers, context } = new Peers({ names: ['a', 'b'] }).node('a').parts
  const sentAt = context.now
  context.now += 300
  t.equal(peers.stateOf('b'), 'responding')
  peers.requestIsSlow('b', sentAt)
  t.equal(peers.stateOf('b'), 'silent')
  t.strictSame(context.effects, [{ type: 'probe', member: 'b', isReported: false }])
  t.ok(peers.probesFailed('b', context.now))
  t.equal(peers.stateOf('b'), 'unresponsive')
  peers.received('b', 'request')
  t.equal(peers.stateOf('b'), 'responding')
  t.notOk(peers.probesFailed('b', sentAt), 'probes that are older than the message prove nothing')
})

test("a probe after a client's report does not delay one after this node's own requests", async (t) => {
  const { peers, context } = new Peers({ names: ['a', 'b'] }).node('a').parts
  for (const isReported of [true, true, false, false, true]) peers.probe('b', isReported)
  t.strictSame(context.effects, [
    { type: 'probe', member: 'b', isReported: true },
    { type: 'probe', member: 'b', isReported: false },
  ])
})

test('a replica that failed a write is tried once per timeout, until it replies', async (t) => {
  const { peers, context } = new Peers({ names: ['a', 'b'] }).node('a').parts
  const peer = peers.get('b')
  const twoWrites = () => [peers.admitsWrite(peer), peers.admitsWrite(peer)]
  peers.writeFailed(peer)
  t.strictSame(twoWrites(), [false, false])
  context.now += context.settings.replicaTimeoutMs
  t.strictSame(twoWrites(), [true, false])
  peers.received('b', 'reply')
  t.strictSame(twoWrites(), [true, true])
})

test('a watcher reports each restart of a peer once', async (t) => {
  const fleet = new Peers({ names: ['a', 'b', 'c'] })
  const watcher = new RestartWatcher(fleet.node('a').parts.peers)
  t.strictSame(watcher.takeRestarted(['b', 'c']), [])
  fleet.start('b')
  fleet.status('b', 'alive')
  t.strictSame(watcher.takeRestarted(['b', 'c']), ['b'])
  t.strictSame(watcher.takeRestarted(['b', 'c']), [])
})
