import { once } from 'node:events'
import type { AddressInfo, Socket } from 'node:net'
import { createServer } from 'node:net'
import { until } from '#support/until.ts'
import { test } from '#tap'
import { echo, framed, gossipPeer, type Reply, requester, say } from './gossip-peer.ts'
import { keyringOf } from './peer-listener.ts'

test('a gossip connection stays open and is reused for later requests', async (t) => {
  const peer = await gossipPeer(t, echo)
  const { ask, traffic } = requester(t)
  t.equal(await ask(peer.url, 'été'), 'été, you say')
  for (const said of ['one', 'two', 'three']) t.equal(await ask(peer.url, said), `${said}, you say`)
  t.equal(peer.connections(), 1)
  const bytes = (text: string) => Buffer.byteLength(JSON.stringify(say(text)))
  t.equal(traffic.bytesSent, bytes('été') + bytes('one') + bytes('two') + bytes('three'))
  t.equal(traffic.bytesReceived, traffic.bytesSent + 4 * Buffer.byteLength(', you say'))
})

test('a slow request does not delay other requests to the same peer', async (t) => {
  const held: Reply[] = []
  const peer = await gossipPeer(t, (said, reply) => (said === 'slow' ? held.push(reply) : echo(said, reply)))
  const { ask } = requester(t)
  const slow = ask(peer.url, 'slow')
  t.equal(await ask(peer.url, 'quick'), 'quick, you say')
  await until(() => held.length > 0, 'the peer has received the request')
  held[0]?.(say('at last'))
  t.equal(await slow, 'at last')
  await ask(peer.url)
  t.equal(peer.connections(), 2, 'no third connection is opened')
})

test('a refused connection is reported as refused, and a broken one as failed', async (t) => {
  const { ask } = requester(t)
  const gone = createServer()
  await new Promise<void>((resolve) => gone.listen(0, '127.0.0.1', resolve))
  const { port } = gone.address() as AddressInfo
  gone.close()
  await once(gone, 'close')
  t.equal(await ask(`http://127.0.0.1:${port}`), 'refused')
  const peer = await gossipPeer(t, () => {
    for (const socket of peer.sockets) socket.destroy()
  })
  t.equal(await ask(peer.url), 'failed')
})

test('a request fails if the server is not ready or does not speak the gossip protocol', async (t) => {
  const { ask } = requester(t)
  const starting = await gossipPeer(t, undefined)
  t.equal(await ask(starting.url), 'failed')
  const other = await gossipPeer(t, echo)
  other.server.removeAllListeners('upgrade')
  other.server.on('request', (_request, response) => response.end('what?'))
  t.equal(await ask(other.url), 'failed')
})

test('a malformed or unsolicited reply closes its connection', async (t) => {
  const { ask, lost } = requester(t)
  const peer = await gossipPeer(t, () => {
    for (const socket of peer.sockets) socket.write(Buffer.alloc(32, 0xff))
  })
  t.equal(await ask(peer.url), 'failed')
  const eager = await gossipPeer(t, (_said, reply) => {
    reply(say('once'))
    setImmediate(() => {
      for (const socket of eager.sockets) socket.write(framed(say('twice')))
    })
  })
  t.equal(await ask(eager.url), 'once')
  await until(() => eager.sockets.size === 0, 'the connection is closed')
  t.strictSame(lost, [], 'connections that this node closed are not reported as lost')
})

test('a lost connection is reported, whether it was busy or idle', async (t) => {
  for (const isBusy of [true, false]) {
    let isAsked = false
    const peer = await gossipPeer(t, (said, reply) => {
      isAsked = true
      if (!isBusy) echo(said, reply)
    })
    const { ask, lost } = requester(t)
    const ended = ask(peer.url)
    await until(() => isAsked, 'the peer has received the request')
    if (!isBusy) await ended
    for (const socket of peer.sockets) socket.end()
    await until(() => lost.length > 0, 'the lost connection is reported')
    t.strictSame(lost, [peer.url])
    t.equal(await ended, isBusy ? 'failed' : 'hello, you say')
  }
})

test('a request that times out closes its connection, which is not reported as lost', async (t) => {
  const peer = await gossipPeer(t, () => {})
  const { ask, links, lost } = requester(t)
  const ended = ask(peer.url)
  await until(() => peer.gossip.size === 1, 'the connection is established')
  await until(() => {
    links.tick()
    return peer.sockets.size === 0
  }, 'the request has timed out')
  t.equal(await ended, 'failed')
  t.strictSame(lost, [])
})

test('an idle connection is closed and not reported as lost', async (t) => {
  const peer = await gossipPeer(t, echo)
  const { ask, links, lost } = requester(t)
  await ask(peer.url)
  for (let looks = 0; looks < 100; looks++) {
    if (looks % 50 === 0) await ask(peer.url)
    links.tick()
  }
  t.equal(peer.connections(), 1)
  for (let looks = 0; looks < 20; looks++) links.tick()
  await until(() => peer.sockets.size === 0, 'the connection is closed')
  t.strictSame(lost, [])
})

test('a link to a former peer completes its request, then closes and is not reported as lost', async (t) => {
  const held: Reply[] = []
  const peer = await gossipPeer(t, (_said, reply) => held.push(reply))
  const { ask, links, lost } = requester(t)
  const ended = ask(peer.url)
  await until(() => held.length > 0, 'the peer has received the request')
  links.keepOnly(new Set())
  links.tick()
  held[0]?.(say('done'))
  t.equal(await ended, 'done')
  links.tick()
  await until(() => peer.sockets.size === 0, 'the connection is closed')
  t.strictSame(lost, [])
})

test('keepOnly keeps the links to current peers open', async (t) => {
  const peer = await gossipPeer(t, echo)
  const { ask, links } = requester(t)
  await ask(peer.url)
  links.keepOnly(new Set([peer.url]))
  await ask(peer.url)
  t.equal(peer.connections(), 1)
})

test('after destroy, no callback is called for requests in flight or for later requests', async (t) => {
  const peer = await gossipPeer(t, () => {})
  const { ask, links, lost } = requester(t)
  const heard: string[] = []
  ask(peer.url).then((outcome) => heard.push(outcome))
  await until(() => peer.gossip.size === 1, 'the connection is established')
  links.destroy()
  ask(peer.url).then((outcome) => heard.push(outcome))
  await until(() => peer.sockets.size === 0, 'the connection is closed')
  t.strictSame([heard, lost], [[], []])
  t.equal(peer.connections(), 1)
})

test('a request fails if the upgrade does not complete within the connect timeout', async (t) => {
  const sockets: Socket[] = []
  const silent = createServer((socket) => sockets.push(socket))
  await new Promise<void>((resolve) => silent.listen(0, '127.0.0.1', resolve))
  t.teardown(() => {
    silent.close()
    for (const socket of sockets) socket.destroy()
  })
  const { port } = silent.address() as AddressInfo
  const { ask } = requester(t, { connectTimeoutMs: 50 })
  t.equal(await ask(`http://127.0.0.1:${port}`), 'failed')
})

test('an idle connection that is closed for a newer secret is reported, so that it can be replaced', async (t) => {
  const peer = await gossipPeer(t, echo)
  const keyring = keyringOf([], { isInsecure: true })
  const outdated: string[] = []
  const { ask, links, lost } = requester(t, { keyring, onOutdated: (url) => outdated.push(url) })
  await ask(peer.url)
  keyring.replace(['a newer secret'])
  for (let second = 0; second < 3; second++) links.tick()
  await until(() => outdated.length > 0, 'the close is reported')
  t.equal(await ask(peer.url), 'hello, you say')
  t.strictSame([outdated, lost, peer.connections()], [[peer.url], [], 2])
})
