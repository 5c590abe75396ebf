import { once } from 'node:events'
import { type IncomingMessage, request } from 'node:http'
import Fastify from 'fastify'
import { EventSource } from 'undici'
import { eventsRoute, followersMax } from '#node/http/admin/events-route.js'
import type { CacheNode } from '#node/node.js'
import type { EventLog, LoggedEvent } from '#node/observability/event-log.js'
import { until } from '#support/until.ts'
import { type Test, test } from '#tap'
import { addNode, agree, startFleet } from '../../../integration/in-process-fleet.ts'
import { send } from '../wire.ts'

/** Opens a node's event stream. The connection is closed when the test ends. */
function open(t: Test, url: string, headers: Record<string, string> = {}): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => {
    const asked = request(`${url}/v1/events`, { headers, agent: false }, (reply) => {
      reply.on('error', () => {})
      resolve(reply)
    }).on('error', reject)
    t.teardown(() => asked.destroy())
    asked.end()
  })
}

/** Parses an event stream into an array that grows as events arrive. */
function read(reply: IncomingMessage): LoggedEvent[] {
  const events: LoggedEvent[] = []
  let text = ''
  reply.on('data', (chunk) => {
    const blocks = `${text}${chunk}`.split('\n\n')
    text = blocks.pop() as string
    for (const block of blocks) {
      const [, id, type, data] = /^id: (.+)\nevent: (.+)\ndata: (.+)$/.exec(block) ?? []
      if (data !== undefined) events.push({ ...JSON.parse(data), id, type })
    }
  })
  return events
}

test('the event stream reports changes, and resumes after Last-Event-ID', async (t) => {
  const nodes = await startFleet(t, 1)
  const [first] = nodes as [CacheNode]
  const reply = await open(t, first.clientUrl)
  t.match([reply.statusCode, reply.headers['content-type']], [200, /^text\/event-stream/])
  const events = read(reply)
  const waitForEvent = (what: Record<string, unknown>) =>
    until(
      () => events.find((event) => Object.entries(what).every(([name, value]) => Reflect.get(event, name) === value)),
      `${JSON.stringify(what)} is reported`,
    )
  nodes.push(await addNode(t, nodes, 'n2'))
  await agree(nodes)
  const joined = await waitForEvent({ type: 'member', name: 'n2', status: 'alive' })
  await waitForEvent({ type: 'ring', ring: first.ring.checksum, members: 2 })
  await send(first.clientUrl, { method: 'DELETE', path: '/v1/caches/pages/keys?all=true' })
  const cut = await waitForEvent({ type: 'cut', cache: 'pages' })

  const later = read(await open(t, first.clientUrl, { 'last-event-id': joined.id }))
  await until(() => later.some(({ id }) => id === cut.id), 'the later events are replayed')
  t.notOk(later.some(({ id }) => id === joined.id))

  const ended = new Promise((resolve) => reply.once('end', resolve))
  await first.stop()
  await ended
})

const retained: LoggedEvent = { id: 'a-1', time: '', node: 'n', type: 'cut', cache: 'pages' }

/** Starts a server for the events route, with a fake event log whose subscribers the test calls directly. */
async function listening(t: Test) {
  const followers = new Set<(event: LoggedEvent) => void>()
  const events: Pick<EventLog, 'since' | 'follow'> = {
    since: (id) => (id === retained.id ? [] : [retained]),
    follow: (follower) => {
      followers.add(follower)
      return () => followers.delete(follower)
    },
  }
  const app = Fastify({ return503OnClosing: false }).register(eventsRoute, { events, whenRevoked: () => () => {} })
  t.teardown(() => app.close())
  const hooks = { whileClosing: async () => {} }
  app.register(async (later) => later.addHook('preClose', () => hooks.whileClosing()))
  return { app, hooks, followers, url: await app.listen({ host: '127.0.0.1', port: 0 }) }
}

/** Connects an EventSource, and returns the IDs that it receives and its state after the first stream has ended. */
async function pollOnce(url: string): Promise<{ ids: string[]; willReconnect: boolean }> {
  const source = new EventSource(`${url}/v1/events`)
  const ids: string[] = []
  source.addEventListener('cut', (event) => ids.push((event as MessageEvent).lastEventId))
  await once(source, 'error')
  const willReconnect = source.readyState === EventSource.CONNECTING
  source.close()
  return { ids, willReconnect }
}

test('event subscribers are limited, and a disconnect frees a slot', async (t) => {
  const { followers, url } = await listening(t)
  const replies: IncomingMessage[] = []
  for (let at = 0; at < followersMax; at++) replies.push(await open(t, url))
  t.strictSame(await pollOnce(url), { ids: [retained.id], willReconnect: true })
  const { body } = await send(url, { path: '/v1/events', headers: { 'last-event-id': retained.id } })
  t.match(body.toString(), /^retry: 5000\n\n: this node has the maximum of 64 event subscribers.*\n\n$/)
  t.equal(followers.size, followersMax)
  replies[0]?.destroy()
  await until(() => followers.size < followersMax, 'the node has noticed the disconnect')
  await open(t, url)
  t.equal(followers.size, followersMax)
})

test('an EventSource that connects during shutdown keeps reconnecting', async (t) => {
  const { app, hooks, url } = await listening(t)
  let polled: unknown
  hooks.whileClosing = async () => {
    polled = await pollOnce(url)
  }
  await app.close()
  t.strictSame(polled, { ids: [retained.id], willReconnect: true })
})

test('a subscriber that does not read is disconnected', async (t) => {
  const { followers, url } = await listening(t)
  const slow = await open(t, url)
  slow.pause()
  const event: LoggedEvent = { id: 'a-1', time: '', node: 'n', type: 'cut', cache: 'c'.repeat(100_000) }
  await until(() => {
    for (const notify of followers) notify(event)
    return followers.size === 0
  }, 'the subscriber is disconnected')
})
