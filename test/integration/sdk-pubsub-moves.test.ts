/** Tests the SDK's pub/sub while nodes stop, crash, fall silent or decline it. */
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { promisify } from 'node:util'
import type { CacheNode } from '#node/index.js'
import { Ringhold, type RingholdOptions } from '#sdk/index.js'
import { channelProtocol } from '#sdk/protocol/index.js'
import { patienceMs, until } from '#support/until.ts'
import { type Test, test } from '#tap'
import { addNode, agree, startFleet } from './in-process-fleet.ts'

function clientOf(t: Test, nodes: string, options: Partial<RingholdOptions> = {}): Ringhold {
  const client = new Ringhold({ nodes, timeoutMs: patienceMs, connectTimeoutMs: patienceMs, ...options })
  t.teardown(() => client.destroy())
  return client
}

async function listen(client: Ringhold, failOpen?: { failOpen: true; timeoutMs: number }): Promise<unknown[]> {
  const seen: unknown[] = []
  await client.subscribe('news', ({ value }) => seen.push(value), { onGap: () => seen.push('gap'), ...failOpen })
  return seen
}

/** Starts a proxy for a node. It can decline the upgrade to pub/sub, refuse it as not ready, or fall silent. */
async function proxyOf(t: Test, node: CacheNode) {
  const upgraded: Socket[] = []
  const sockets: Socket[] = []
  const proxy = {
    url: '',
    refusal: undefined as number | undefined,
    silence: () => {
      for (const socket of upgraded) socket.unpipe()
    },
  }
  const server = createServer((client) => {
    sockets.push(client.on('error', () => undefined))
    client.once('data', (head) => {
      const isPubSub = head.includes(channelProtocol)
      if (isPubSub && proxy.refusal) return void client.end(`HTTP/1.1 ${proxy.refusal} No\r\ncontent-length: 0\r\n\r\n`)
      const inner = connect(Number(new URL(node.clientUrl).port), '127.0.0.1').on('error', () => undefined)
      sockets.push(inner)
      if (isPubSub) upgraded.push(inner)
      inner.write(head)
      client.pipe(inner).pipe(client)
    })
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  t.teardown(() => {
    server.close()
    for (const socket of sockets) socket.destroy()
  })
  proxy.url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  return proxy
}

test('a rolling restart loses, repeats and reorders nothing, and no publish fails', async (t) => {
  const nodes = await startFleet(t, 3)
  const subscribers = nodes.map(({ clientUrl }) => clientOf(t, clientUrl))
  const seen = await Promise.all(subscribers.map((client) => listen(client)))
  const publisher = clientOf(t, nodes[0]?.clientUrl as string)
  const results: Promise<unknown>[] = []
  const timer = setInterval(() => {
    for (let at = 0; at < 5; at++) results.push(publisher.publish('news', results.length).then(() => 'sent', String))
  }, 5)
  t.teardown(() => clearInterval(timer))
  for (const name of ['n1', 'n2', 'n3']) {
    const before = results.length
    await until(() => seen.every(({ length }) => length > before), 'messages flow')
    await nodes.shift()?.stop()
    nodes.push(await addNode(t, nodes, name))
    await agree(nodes)
  }
  clearInterval(timer)
  t.strictSame(new Set(await Promise.all(results)), new Set(['sent']))
  await until(() => seen.every((values) => values.includes(results.length - 1)), 'the last message has arrived')
  for (const values of seen) t.equal(values.join(), [...results.keys()].join())
})

test('a client copes with nodes that fail', async (t) => {
  t.jobs = 4
  void t.test('a crash of the node is a gap, after which messages arrive again', async (t) => {
    const [crashing, other] = (await startFleet(t, 2)) as [CacheNode, CacheNode]
    const client = clientOf(t, crashing.clientUrl)
    const seen = await listen(client)
    await client.publish('news', 1)
    await crashing.cut()
    await until(() => client.stats().pubsub.url === other.clientUrl, 'the client has moved')
    await until(async () => (await client.publish('news', 2)) === 1, 'the subscription is confirmed')
    t.match(seen.join(), /^1(,gap)+,2/)
  })

  void t.test('a planned move to a node with another view of the fleet is a gap', async (t) => {
    const [isolated, other] = (await startFleet(t, 2)) as [CacheNode, CacheNode]
    isolated.pubsub.broker.viewChanged(new Map())
    isolated.pubsub.broker.viewChanged = () => undefined
    const seen = await listen(clientOf(t, isolated.clientUrl))
    isolated.pubsub.announceLeave()
    await until(() => seen.length > 0, 'the gap is reported')
    await clientOf(t, other.clientUrl).publish('news', 1)
    await until(() => seen.includes(1), 'the message has arrived')
    t.strictSame(seen, ['gap', 1])
  })

  void t.test('a silent connection is replaced, and its message is not sent again', async (t) => {
    const node = await addNode(t, [], 'n1')
    const proxy = await proxyOf(t, node)
    const client = clientOf(t, proxy.url, { addressMap: () => proxy.url })
    const seen = await listen(client)
    proxy.silence()
    await t.rejects(client.publish('news', 1), { code: 'RINGHOLD_CONNECTION_LOST', executed: 'unknown' })
    await until(() => seen.length > 0, 'the gap is reported')
    await client.publish('news', 2)
    t.strictSame([seen, node.pubsub.broker.stats.published], [['gap', 2], 2])
  })

  void t.test('a node that declines pub/sub is skipped, and calls fail or fail open if none accepts', async (t) => {
    const node = await addNode(t, [], 'n1')
    const proxy = await proxyOf(t, node)
    const addressMap = () => proxy.url
    proxy.refusal = 426
    t.equal(await clientOf(t, `${proxy.url} ${node.clientUrl}`, { addressMap }).publish('news', 1), 0)
    const client = await clientOf(t, proxy.url, { addressMap }).connect()
    await t.rejects(client.publish('news', 1), { code: 'RINGHOLD_UNSUPPORTED' })
    await t.rejects(listen(client), { code: 'RINGHOLD_UNSUPPORTED' })

    proxy.refusal = 503
    const waiting = await clientOf(t, proxy.url, { addressMap }).connect()
    await t.rejects(waiting.subscribe('news', { timeoutMs: 20 }), { code: /^RINGHOLD_(NO_NODES|TIMEOUT)$/ })
    t.equal(await waiting.publish('news', 1, { timeoutMs: 20, failOpen: true }), 0)
    const seen = await listen(waiting, { timeoutMs: 20, failOpen: true })
    proxy.refusal = undefined
    await until(() => seen.length > 0, 'the subscription is confirmed')
    await waiting.publish('news', 2)
    t.strictSame(seen, ['gap', 2])
  })

  void t.test('a subscription keeps the process alive, and an idle publisher does not', async (t) => {
    const node = await addNode(t, [], 'n1')
    const program = `
      const { Ringhold } = await import(${JSON.stringify(import.meta.resolve('#sdk/index.js'))})
      const client = new Ringhold({ nodes: '${node.clientUrl}', timeoutMs: 60000, connectTimeoutMs: 60000 })
      const subscription = await client.subscribe('news')
      setTimeout(() => subscription.close(), 200).unref()
      await subscription.closed
      console.log(await client.publish('news', 1))`
    const options = { env: {}, timeout: patienceMs }
    const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', program], options)
    t.equal(stdout, '0\n')
  })
})
