/**
 * A gossip server with scripted replies, and clients for it. The tests use refusals as payloads, because they are the
 * shortest messages.
 */
import { createServer, type Server } from 'node:http'
import { type AddressInfo, connect, type Socket } from 'node:net'
import type { ExchangeResult } from '#node/membership/effect.js'
import type { PeerMessage } from '#node/membership/membership.js'
import { BufferPool } from '#node/memory/buffer-pool.js'
import { GossipLinks, type GossipLinksOptions } from '#node/peers/gossip-links.js'
import { gossipProtocol } from '#node/peers/gossip-protocol.js'
import { PeerServer } from '#node/peers/peer-server.js'
import type { MessageReader } from '#node/peers/protocol.js'
import { upgradeTo } from '#node/session/upgrade.js'
import { RingholdError } from '#sdk/protocol/index.js'
import { until } from '#support/until.ts'
import type { Test } from '#tap'
import { keyringOf } from './peer-listener.ts'

export const say = (detail: string): PeerMessage => ({ type: 'refusal', code: 'RINGHOLD_INTERNAL', detail })

const pool = new BufferPool(2 ** 20)
const newProtocol = () => gossipProtocol({ bytesSent: 0, bytesReceived: 0 })

/** Returns the text that a test message carries, or the code of an error. */
export const heard = (answer: PeerMessage | RingholdError) =>
  answer instanceof RingholdError ? answer.code : answer.type === 'refusal' ? answer.detail : answer.type

export interface GossipPeer {
  readonly url: string
  readonly port: number
  readonly server: Server
  readonly gossip: PeerServer<PeerMessage, PeerMessage>
  readonly sockets: Set<Socket>
  readonly problems: RingholdError[]
  /** The senders whose last connection has closed. The text of a connection's first request names its sender. */
  readonly closedSenders: string[]
  /** Returns how many connections the server has accepted in total. */
  connections(): number
}

export type Reply = (answer: PeerMessage) => void
type Answer = (said: string, reply: Reply) => void

export const echo: Answer = (said, reply) => reply(say(`${said}, you say`))

export async function gossipPeer(t: Test, answer: Answer | undefined): Promise<GossipPeer> {
  const server = createServer()
  const sockets = new Set<Socket>()
  const problems: RingholdError[] = []
  const closedSenders: string[] = []
  let connections = 0
  server.on('connection', (socket) => {
    connections++
    sockets.add(socket)
    socket.on('close', () => sockets.delete(socket))
  })
  const gossip: PeerServer<PeerMessage, PeerMessage> = new PeerServer({
    protocol: newProtocol(),
    pool,
    keyring: keyringOf([]),
    refusal: () =>
      answer === undefined ? new RingholdError('RINGHOLD_NOT_READY', { retryAfterMs: 1_000 }) : undefined,
    receive: (id, message) => answer?.(heard(message), (reply) => gossip.answer(id, reply)),
    onProblem: (problem) => problems.push(problem),
    senders: { of: heard, onClosed: (sender) => closedSenders.push(sender) },
  })
  upgradeTo(server, [gossip.offer], 'b')
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  t.teardown(() => {
    server.close()
    for (const socket of sockets) socket.destroy()
  })
  const { port } = server.address() as AddressInfo
  return {
    url: `http://127.0.0.1:${port}`,
    port,
    server,
    gossip,
    sockets,
    problems,
    closedSenders,
    connections: () => connections,
  }
}

export interface Requester {
  readonly links: GossipLinks
  readonly lost: string[]
  readonly traffic: { bytesSent: number; bytesReceived: number }
  /** Sends a gossip request. Resolves to the text of the reply, or to 'refused' or 'failed'. */
  ask(url: string, said?: string): Promise<string>
}

export function requester(t: Test, options: Partial<GossipLinksOptions> = {}): Requester {
  const lost: string[] = []
  const traffic = { bytesSent: 0, bytesReceived: 0 }
  const waiting = new Map<number, (settlement: ExchangeResult) => void>()
  let asks = 0
  const links = new GossipLinks({
    protocol: gossipProtocol(traffic),
    pool,
    keyring: keyringOf([]),
    connectTimeoutMs: 5_000,
    onCompleted: (id, settlement) => waiting.get(id)?.(settlement),
    onLost: (peerUrl) => lost.push(peerUrl),
    onProblem: () => {},
    ...options,
  })
  t.teardown(() => links.destroy())
  const ended = (settlement: ExchangeResult) =>
    settlement.type === 'reply' ? heard(settlement.message) : settlement.type
  return {
    links,
    lost,
    traffic,
    ask: (url, said = 'hello') =>
      new Promise((resolve) => {
        waiting.set(++asks, (settlement) => resolve(ended(settlement)))
        links.send(url, asks, say(said))
      }),
  }
}

const upgradeRequest =
  'GET /v1/peer/gossip HTTP/1.1\r\nhost: b\r\nconnection: Upgrade\r\nupgrade: ringhold-gossip/1\r\n\r\n'

/** A raw gossip connection: its socket, the replies received so far, and whether it is closed. */
export interface RawConnection {
  readonly socket: Socket
  readonly said: string[]
  isClosed(): boolean
}

/** Opens a raw socket and sends the gossip upgrade request, followed immediately by `bytes`. */
export async function connectRaw(t: Test, port: number, bytes: Uint8Array = new Uint8Array(0)): Promise<RawConnection> {
  const reader = newProtocol().newReader('RINGHOLD_BAD_REPLY')
  const said: string[] = []
  let head: Buffer | undefined = Buffer.alloc(0)
  const socket = connect(port, '127.0.0.1')
  t.teardown(() => socket.destroy())
  const take = (chunk: Uint8Array) => {
    reader.feed(chunk)
    while (reader.next()) said.push(describeMessage(reader))
  }
  socket.on('data', (chunk: Buffer) => {
    if (head === undefined) return take(chunk)
    head = Buffer.concat([head, chunk])
    const end = head.indexOf('\r\n\r\n')
    if (end < 0) return
    const rest = head.subarray(end + 4)
    head = undefined
    take(rest)
  })
  socket.on('error', () => {})
  socket.write(Buffer.concat([Buffer.from(upgradeRequest), bytes]))
  await until(() => head === undefined || socket.destroyed, 'the upgrade is answered')
  return { socket, said, isClosed: () => socket.readableEnded || socket.destroyed }
}

function describeMessage(reader: MessageReader<PeerMessage, PeerMessage>): string {
  try {
    return heard(reader.reply())
  } catch (error) {
    return heard(error as RingholdError)
  }
}

/** Returns the messages encoded as gossip frames. */
export function framed(...messages: readonly PeerMessage[]): Uint8Array {
  const writer = newProtocol().newWriter()
  for (const message of messages) writer.request(0, message)
  return writer.take()
}
