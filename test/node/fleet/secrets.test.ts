import { test } from 'tap'
import { send } from '../http/wire.ts'
import { asker as gossipAsker } from '../peers/gossip-peer.ts'
import { keyringOf } from '../peers/peer-listener.ts'
import { addNode, agree } from './in-process-fleet.ts'

const [secret, other] = ['the-secret-of-the-fleet', 'the-secret-of-another']

test('a node that cannot prove itself changes neither members nor ring', async (t) => {
  const first = await addNode(t, [], 'n1', { secrets: [secret] })
  const second = await addNode(t, [first], 'n2', { secrets: [secret] })
  await agree([first, second])
  const before = [first.ring.checksum, ...first.view.keys()]
  const stranger = await addNode(t, [first, second], 'n3', { secrets: [other], weight: 100, joinTimeoutMs: 300 })
  t.strictSame([...stranger.view.keys()], ['n3'], 'it is alone')
  for (const secrets of [[], [other]]) {
    const { ask } = gossipAsker(t, { keyring: keyringOf(secrets) })
    t.equal(await ask(first.peerUrl), 'failed', 'nothing that it says is heard')
  }
  t.strictSame([first.ring.checksum, ...first.view.keys()], before)
})

test('the port for peers answers probes without a secret, and has no route for entries', async (t) => {
  const node = await addNode(t, [], 'n1', { secrets: [secret] })
  const paths = ['/livez', '/readyz', '/v1/topology', '/v1/caches/default/keys']
  const statuses = await Promise.all(paths.map(async (path) => (await send(node.peerUrl, { path })).status))
  t.strictSame(statuses, [200, 200, 404, 404])
})

test('while a fleet gets a secret, nodes without one, with it and with a newer one are one fleet', async (t) => {
  const isInsecure = true
  const first = await addNode(t, [], 'n1', { isInsecure })
  const second = await addNode(t, [first], 'n2', { isInsecure, secrets: [secret] })
  const third = await addNode(t, [second], 'n3', { isInsecure, secrets: [other, secret] })
  await agree([first, second, third])
})
