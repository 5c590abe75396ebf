/** Exchanges gossip frames with the encoder and decoder of the previous release. */
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { Membership, type PeerMessage } from '#node/membership/membership.js'
import { type GossipProtocol, gossipProtocol } from '#node/peers/gossip-protocol.js'
import { release } from '#node/release.js'
import type { Test } from '#tap'
import { memberOf } from '../node/membership/members.ts'
import { releasedBuild, releases } from './released-build.ts'

interface Build {
  readonly Membership: typeof Membership
  readonly gossipProtocol: typeof gossipProtocol
}

function transmitted(message: PeerMessage, from: GossipProtocol, to: GossipProtocol): PeerMessage {
  const [writer, reader] = [from.newWriter(), to.newReader('RINGHOLD_BAD_REQUEST')]
  writer.request(0, message)
  reader.feed(writer.take())
  reader.next()
  return reader.request()
}

function nodeOf(build: Build, name: string) {
  const options = { fleet: { name: 'test', copies: 2 }, version: release, seeds: [], random: () => 0.5 }
  const membership = new build.Membership({ self: memberOf(name), ...options })
  membership.start(0)
  return { membership, protocol: build.gossipProtocol({ bytesSent: 0, bytesReceived: 0 }) }
}

export async function checkReleasedGossip(t: Test): Promise<void> {
  const dist = join(await releasedBuild(releases.previous), 'services/cache-node/dist')
  const load = (file: string) => import(pathToFileURL(join(dist, file)).href)
  const released: Build = { ...(await load('membership/membership.js')), ...(await load('peers/gossip-protocol.js')) }
  const [current, previous] = [nodeOf({ Membership, gossipProtocol }, 'current'), nodeOf(released, 'previous')]
  for (const [sender, receiver] of [
    [current, previous],
    [previous, current],
  ] as const) {
    const { self } = sender.membership
    const envelope = { fleet: 'test', copies: 2, version: release, from: memberOf('third'), heartbeat: 1 }
    const requests: PeerMessage[] = [
      { type: 'gossip', ...envelope, digest: 0, rumours: [], heartbeats: [], page: { after: '' } },
      { type: 'probe', ...envelope, target: { name: self.name, peer: self.urls.peer }, deadlineMs: 1, padding: '.' },
    ]
    for (const request of requests) {
      const reply = sender.membership.receive(1, request, 1).find((effect) => effect.type === 'reply')
      const sent = reply?.message as PeerMessage
      if (sender === current) t.hasStrict(sent, { version: release })
      const read = transmitted(sent, sender.protocol, receiver.protocol)
      t.strictSame({ ...read, version: undefined }, { ...sent, version: undefined }, `${sent.type} from ${self.name}`)
    }
  }
}
