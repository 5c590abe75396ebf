/** Tests how peer connections behave when their limits are reached. */

import { pendingMax } from '#node/peers/peer-server.js'
import type { PeerReply, PeerRequest } from '#node/replication/wire/messages.js'
import { until } from '#support/until.ts'
import { test } from '#tap'
import { envelope, peerListener, requester } from './peer-listener.ts'

const request: PeerRequest = { type: 'compare', digests: [] }
const noted: PeerReply = { type: 'noted' }

test('a node refuses requests of peers while too many await their replies', async (t) => {
  const replies: ((reply: PeerReply) => void)[] = []
  const { url } = await peerListener(t, (_request, reply) => replies.push(reply))
  const { ask } = requester(t, url)
  const [first] = Array.from({ length: pendingMax }, () => ask(request))
  t.match(await ask(request), { message: { reply: { type: 'refused', error: { code: 'RINGHOLD_OVERLOADED' } } } })
  t.equal(replies.length, pendingMax)
  replies[0]?.(noted)
  await first
  const next = ask(request)
  ;(await until(() => replies[pendingMax], 'the node accepts a request again'))(noted)
  t.match(await next, { message: { reply: noted } })
})

test('a request fails at once when too many are in flight to one peer', async (t) => {
  const { url } = await peerListener(t, () => {})
  const settled: [id: number, type: string][] = []
  const { link } = requester(t, url, { onCompleted: (id, { type }) => settled.push([id, type]) })
  for (let id = 1; id <= 131_073; id++) link.send(id, { envelope, request })
  t.equal(link.size, 131_072)
  await until(() => settled.length > 0, 'the last request has failed')
  t.strictSame(settled[0], [131_073, 'failed'])
})

test('a request that a peer never answers fails, although the peer answers others', async (t) => {
  const { url } = await peerListener(t, ({ type }, reply) => type === 'compare' && reply(noted))
  const { link, ask } = requester(t, url)
  const ignored = ask({ type: 'evict', keyVersions: [] })
  for (let second = 0; second <= 60; second++) {
    await ask(request)
    t.equal(link.size, 1)
    link.tick()
  }
  t.strictSame(await ignored, { type: 'failed' })
})
