import { test } from '#tap'
import { send } from '../node/http/wire.ts'
import { requester as gossipAsker } from '../node/peers/gossip-peer.ts'
import { keyringOf } from '../node/peers/peer-listener.ts'
import { addNode, addWaitingNode, agree } from './in-process-fleet.ts'

const [secret, other] = ['the-secret-of-the-fleet', 'the-secret-of-another']

test('a node that fails authentication changes neither the member list nor the ring', async (t) => {
  const first = await addNode(t, [], 'n1', { secrets: [secret] })
  const second = await addNode(t, [first], 'n2', { secrets: [secret] })
  await agree([first, second])
  const before = [first.ring.checksum, ...first.view.keys()]
  const outsider = await addWaitingNode(t, [first, second], 'n3', { secrets: [other], weight: 100 })
  t.strictSame([...outsider.view.keys()], ['n3'], 'the unauthenticated node stays alone')
  for (const secrets of [[], [other]]) {
    const { ask } = gossipAsker(t, { keyring: keyringOf(secrets) })
    t.equal(await ask(first.peerUrl), 'failed', 'its gossip is rejected')
  }
  t.strictSame([first.ring.checksum, ...first.view.keys()], before)
})

test('only a ready seed with another secret, or with none, keeps a node from starting alone', async (t) => {
  for (const secrets of [[secret], []]) {
    const ready = await addNode(t, [], 'n1', { secrets })
    const rejected = await addWaitingNode(t, [ready], 'n2', { secrets: [other] })
    t.match(await (await fetch(`${rejected.clientUrl}/readyz`)).json(), { status: 503, detail: /RINGHOLD_SECRET/ })
    const alone = await addNode(t, [rejected], 'n3', { secrets, joinTimeoutMs: 100 })
    t.equal(alone.self?.status, 'alive')
  }
})

test('the peer port answers health checks without a secret, and has no data routes', async (t) => {
  const node = await addNode(t, [], 'n1', { secrets: [secret] })
  const paths = ['/livez', '/readyz', '/v1/topology', '/v1/caches/default/keys?limit=9']
  const statuses = await Promise.all(paths.map(async (path) => (await send(node.peerUrl, { path })).status))
  t.strictSame(statuses, [200, 200, 404, 404])
})

test('during a secret rollout, nodes with no secret, the old secret and a newer secret form one fleet', async (t) => {
  const isInsecure = true
  const first = await addNode(t, [], 'n1', { isInsecure })
  const second = await addNode(t, [first], 'n2', { isInsecure, secrets: [secret] })
  const third = await addNode(t, [second], 'n3', { isInsecure, secrets: [other, secret] })
  await agree([first, second, third])
})
