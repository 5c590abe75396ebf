import type { Topology } from '@ringhold/sdk/internal/protocol'
import Fastify from 'fastify'
import { TopologyFeed, topologyRoute, waitersMax } from '#node/http/admin/topology-route.js'
import { test } from '#tap'

function feedOf() {
  let copies = 1
  const topology = (): Topology => ({ fleet: 'f', ringSeed: 0, copies, tokens: 0, ring: '', node: 'n', members: [] })
  const feed = new TopologyFeed(topology)
  const change = (): void => {
    copies++
    feed.changed()
  }
  return { feed, change }
}

const never = new AbortController().signal
const hourMs = 3_600_000

test('the ETag changes with the topology and only with it', async (t) => {
  const { feed, change } = feedOf()
  const { etag } = feed.current()
  feed.changed()
  t.equal(feed.current().etag, etag)
  change()
  t.not(feed.current().etag, etag)
})

test('all long polls are woken when the topology changes, and only then', async (t) => {
  const { feed, change } = feedOf()
  feed.current()
  const waits = [feed.nextChange(hourMs, never), feed.nextChange(hourMs, never)]
  feed.changed()
  t.equal(feed.waiting, 2)
  change()
  t.equal(feed.waiting, 0)
  await Promise.all(waits)
})

test('an aborted long poll stops waiting', async (t) => {
  const { feed } = feedOf()
  const caller = new AbortController()
  const wait = feed.nextChange(hourMs, caller.signal)
  caller.abort()
  await wait
  t.equal(feed.waiting, 0)
})

test('long polls beyond the limit, or after close, return immediately', async (t) => {
  const { feed } = feedOf()
  const waits = Array.from({ length: waitersMax }, () => feed.nextChange(hourMs, never))
  await feed.nextChange(hourMs, never)
  t.equal(feed.waiting, waitersMax)
  feed.close()
  await Promise.all(waits)
  await feed.nextChange(hourMs, never)
  t.equal(feed.waiting, 0)
})

test('a long poll for the topology is shortened to the limit', async (t) => {
  const feed = new TopologyFeed(() => ({}) as never)
  const waits = t.capture(feed, 'nextChange', async () => {})
  const app = Fastify().register(topologyRoute, { feed, ringChecksum: () => 'ring', whenRevoked: () => () => {} })
  t.teardown(() => app.close())
  const headers = { 'if-none-match': feed.current().etag, prefer: 'wait=3600' }
  t.equal((await app.inject({ url: '/v1/topology', headers })).statusCode, 304)
  t.equal(waits()[0]?.args[0], 30_000)
})
