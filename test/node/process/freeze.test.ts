import { once } from 'node:events'
import { connect } from 'node:net'
import { Ringhold } from '@ringhold/sdk'
import { keyPath, ringOf, type Topology } from '@ringhold/sdk/internal/protocol'
import { startProcess } from '#support/node-process.ts'
import { patienceMs, until } from '#support/until.ts'
import { test } from '#tap'
import { send } from '../http/wire.ts'

const topology = async (url: string): Promise<Topology> =>
  JSON.parse((await send(url, { path: '/v1/topology' })).body.toString())
const statusOf = async (url: string, name: string): Promise<string | undefined> =>
  (await topology(url)).members.find((member) => member.name === name)?.status

test('a frozen node that resumes after being declared dead never serves stale values', async (t) => {
  const first = await startProcess(t, { env: { RINGHOLD_NAME: 'a' } }).ready()
  const frozen = startProcess(t, { env: { RINGHOLD_NAME: 'b', RINGHOLD_SEEDS: first.peer } })
  const { client } = await frozen.ready()
  const third = await startProcess(t, { env: { RINGHOLD_NAME: 'c', RINGHOLD_SEEDS: first.peer } }).ready()
  await until(async () => {
    const views = await Promise.all([first.client, client, third.client].map(topology))
    return views.every(({ ring, members }) => ring === views[0]?.ring && members.length === 3)
  }, 'the three nodes agree on the ring')
  const ring = ringOf(await topology(first.client))
  const keys = Array.from({ length: 200 }, (_, at) => `k${at}`).filter(
    (key) => ring.coordinator(ring.token(key)) === 'b',
  )
  const put = (key: string, body: string) => send(first.client, { method: 'PUT', path: keyPath('default', key), body })
  for (const key of keys) t.equal((await put(key, 'old')).status, 201)

  frozen.signal('SIGSTOP')
  const isDead = async () => (await statusOf(first.client, 'b')) === 'dead'
  await until(isDead, 'node a declares the frozen node dead', { everyMs: 100 })
  for (const key of keys) {
    await until(async () => (await put(key, 'new')).status < 300, 'a surviving node accepts the write')
  }
  // Send the reads before the node resumes, so that they are waiting in its first event-loop iteration.
  const asked = keys.slice(0, 20).map((key) => send(client, { path: keyPath('default', key) }))
  frozen.signal('SIGCONT')
  const replies = await Promise.all(asked)
  t.ok(replies.every(({ body }) => body.toString() !== 'old'))
  await until(async () => (await statusOf(first.client, 'b')) === 'alive', 'the frozen node is alive again')
  for (const key of keys) {
    for (const url of [first.client, client, third.client]) {
      t.not((await send(url, { path: keyPath('default', key) })).body.toString(), 'old')
    }
  }
})

test('while a node is paused, replicas answer its reads and take its writes, and it serves nothing stale afterwards', async (t) => {
  const first = await startProcess(t, { env: { RINGHOLD_NAME: 'a' } }).ready()
  const paused = startProcess(t, { env: { RINGHOLD_NAME: 'b', RINGHOLD_SEEDS: first.peer } })
  const { client } = await paused.ready()
  await until(async () => (await statusOf(first.client, 'b')) === 'alive', 'the nodes have met')
  await using cache = await Ringhold.connect({ nodes: [first.client], timeoutMs: patienceMs })
  await until(() => Object.keys(cache.stats().nodes).length === 2, 'the client knows both nodes')
  const keys = Array.from({ length: 40 }, (_, at) => `k${at}`).filter((key) => cache.ownerOf(key) === 'b')
  const [key, other] = keys as [string, string]
  for (const each of keys) await send(client, { method: 'PUT', path: keyPath('default', each), body: 'old' })
  const stats = async () => JSON.parse((await send(first.client, { path: '/v1/stats' })).body.toString())
  // A replica answers only once its coordinator has confirmed that it is in sync, so try short pauses until then.
  await until(async () => {
    paused.signal('SIGSTOP')
    const reads = [
      cache.getBytes(other).then((entry) => entry?.value),
      send(first.client, { path: keyPath('default', other) }).then(({ body }) => body),
    ]
    const { replicaReads } = await stats()
    await Promise.race([Promise.all(reads), new Promise((resolve) => setTimeout(resolve, 400))])
    const hasAnswered = (await stats()).replicaReads >= replicaReads + 2
    if (!hasAnswered) paused.signal('SIGCONT')
    return (await Promise.all(reads)).every((value) => Buffer.from(value ?? []).toString() === 'old') && hasAnswered
  }, 'the replica answers a hedged read from the client and one from its own HTTP API')
  t.ok(cache.stats().hedgeWins > 0)
  t.match(await cache.set(key, 'new'), { stored: true, copies: 1 })
  const asked = send(client, { path: keyPath('default', key) })
  paused.signal('SIGCONT')
  t.not((await asked).body.toString(), 'old')
  t.equal(await cache.get(key), 'new')
})

test('a write or clear has no effect if its client disconnected while the node was paused', async (t) => {
  const node = startProcess(t, { env: { RINGHOLD_NAME: 'a' } })
  const { client } = await node.ready()
  const { hostname, port } = new URL(client)
  const paths = Array.from({ length: 20 }, (_, at) => keyPath('default', `late-${at}`))
  const clears = {
    whole: 'DELETE /v1/caches/whole/keys?all=true',
    prefixed: 'DELETE /v1/caches/prefixed/keys?prefix=k',
    tagged: 'POST /v1/caches/tagged/tags/t/invalidate',
  }
  const kept = Object.keys(clears).map((cache) => keyPath(cache, 'kept'))
  for (const path of kept) await send(client, { method: 'PUT', path, headers: { 'cache-tags': 't' }, body: 'x' })
  const head = `HTTP/1.1\r\nHost: ${hostname}:${port}\r\n`
  const requests = [
    ...paths.map((path) => `PUT ${path} ${head}Content-Length: 1\r\n\r\nx`),
    ...Object.values(clears).map((line) => `${line} ${head}\r\n`),
  ]
  node.signal('SIGSTOP')
  for (const request of requests) {
    const socket = connect(Number(port), hostname)
    await once(socket, 'connect')
    socket.end(request)
    await once(socket, 'finish')
    socket.destroy()
  }
  // Keep the node paused for longer than any scheduling delay on a busy machine.
  await new Promise((resolve) => setTimeout(resolve, 500))
  node.signal('SIGCONT')
  await until(async () => (await send(client, { path: '/readyz' })).status === 200, 'the node is ready')
  for (const path of paths) t.equal((await send(client, { path })).status, 404)
  for (const path of kept) t.equal((await send(client, { path })).status, 200, path)
})
