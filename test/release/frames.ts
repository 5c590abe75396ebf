/**
 * Sample frames of every kind and with every flag, for the client and peer protocols. Nodes of two versions share a
 * fleet during an upgrade, so each frame must keep the exact bytes recorded in released-frames.json. The titles are the
 * keys in that file.
 */

import type { PeerMessage } from '#node/membership/membership.js'
import { gossipProtocol } from '#node/peers/gossip-protocol.js'
import { NodeCommand } from '#node/replication/node-command.js'
import { TokenSet } from '#node/replication/token-set.js'
import type { PeerEnvelope, PeerReply, PeerRequest, ReplicatedRecord } from '#node/replication/wire/messages.js'
import { PeerWriter } from '#node/replication/wire/peer-writer.js'
import { encodeRecords } from '#node/replication/wire/records.js'
import type { Member } from '#sdk/membership/index.js'
import {
  type ByteCommand,
  defaultLimits,
  FrameWriter,
  type Outcome,
  packTags,
  RingholdError,
  writeAsk,
  writeCommand,
  writeError,
  writeHello,
  writeNews,
  writeOutcome,
  writeRing,
  writeSignal,
} from '#sdk/protocol/index.js'
import { applyOf } from '../node/replication/wire/apply.ts'

const bytes = (text: string) => new TextEncoder().encode(text)
const place = { cache: 'sessions', key: bytes('user:42/é') }
const text = { value: bytes('hello'), contentType: 'text/plain; charset=utf-8' }
const versions = [450_110_401_998_888, 7]
const ring = '0721f2759d4e4648'
const tags = packTags(['users', 'ö'])

/** Sample commands by title, as the SDK sends them to a coordinator and as the node decodes them. */
export const commands: Readonly<Record<string, ByteCommand>> = {
  get: { type: 'get', ...place },
  set: { type: 'set', ...place, ...text },
  'set for a time': { type: 'set', ...place, ...text, ttlMs: 600_000 },
  'set of bytes': { type: 'set', ...place, value: new Uint8Array([0, 255]), contentType: 'application/octet-stream' },
  'set of another type': { type: 'set', ...place, value: bytes('<a/>'), contentType: 'text/xml' },
  'set if absent': { type: 'set', ...place, ...text, condition: { type: 'absent' } },
  'set if present': { type: 'set', ...place, ...text, condition: { type: 'present' } },
  'set if version': { type: 'set', ...place, ...text, ttlMs: 1, condition: { type: 'version', versions } },
  'set if not version': { type: 'set', ...place, ...text, condition: { type: 'not-version', versions } },
  'set on one node': { type: 'set', ...place, ...text, ack: 'one' },
  'set without waiting': { type: 'set', ...place, ...text, ack: 'none' },
  delete: { type: 'delete', ...place },
  'delete if version': { type: 'delete', ...place, condition: { type: 'version', versions }, ack: 'one' },
  'get with tags': { type: 'get', ...place, isWhole: true },
  'get without the value': { type: 'get', ...place, omitsValue: true },
  'set with tags': { type: 'set', ...place, ...text, ttlMs: 600_000, tags },
  'set under a lease': { type: 'set', ...place, ...text, condition: { type: 'lease', versions: [77] } },
  increment: { type: 'increment', ...place, by: -3n },
  'increment within bounds': {
    type: 'increment',
    ...place,
    by: 1n,
    initial: 5n,
    min: -9n,
    max: 2n ** 62n,
    ttlMs: 60_000,
  },
  touch: { type: 'touch', ...place, ttlMs: 60_000 },
  'touch without a TTL': { type: 'touch', ...place, ack: 'one' },
  'get and touch': { type: 'get-and-touch', ...place, ttlMs: 60_000 },
  take: { type: 'take', ...place },
  lease: { type: 'lease', ...place, lease: 77, ttlMs: 5_000, waitMs: 1_000 },
  'lease that ends': { type: 'lease', ...place, lease: 77, waitMs: 0, condition: { type: 'lease', versions: [77] } },
}

const version = 450_110_401_998_888

export const outcomes: Readonly<Record<string, Outcome>> = {
  hit: { type: 'hit', ...text, version, ttlMs: 59_000 },
  'hit of another type': { type: 'hit', value: bytes('<a/>'), contentType: 'text/xml', version },
  miss: { type: 'miss' },
  'miss of what was evicted': { type: 'miss', reason: 'evicted' },
  'miss of what was deleted': { type: 'miss', reason: 'deleted' },
  created: { type: 'created', version, copies: 2 },
  replaced: { type: 'replaced', version, copies: 1 },
  deleted: { type: 'deleted', version, copies: 2 },
  absent: { type: 'absent' },
  'condition failed': { type: 'condition-failed', version },
  accepted: { type: 'accepted' },
  'miss of what expired': { type: 'miss', reason: 'expired' },
  'hit with tags': { type: 'hit', ...text, version, ttlMs: 59_000, tags },
  counted: { type: 'counted', value: -7n, ttlMs: 59_000, created: true, version, copies: 2 },
  'lease of another': { type: 'held' },
}

const error = new RingholdError('RINGHOLD_WRONG_OWNER', {
  detail: 'node-2 owns it',
  node: 'node-1',
  owner: 'node-2',
  ring,
})
const hello = { limits: defaultLimits, name: 'node-1', ring }

/** Sample frames for the rest of the client protocol, such as the handshake, errors and invalidation messages. */
export const session: Readonly<Record<string, (writer: FrameWriter) => void>> = {
  hello: (writer) => writeHello(writer, hello),
  error: (writer) => writeError(writer, 7, error),
  ring: (writer) => writeRing(writer, ring),
  goodbye: (writer) => writeSignal(writer, 'goodbye'),
  ping: (writer) => writeSignal(writer, 'ping'),
  pong: (writer) => writeSignal(writer, 'pong'),
  'write with an identity': (writer) =>
    writeCommand(
      writer,
      { type: 'set', ...place, ...text },
      { id: 7, isDirect: true, sequence: 9, sentMs: 100, leftMs: 900 },
    ),
  'get that watches': (writer) =>
    writeCommand(writer, { type: 'get', ...place, watch: { version, heardBy: place } }, { id: 7, isDirect: true }),
  ask: (writer) => writeAsk(writer, 7),
  changed: (writer) => writeNews(writer, { number: 3, hash: 0xdead_beef }),
  cleared: (writer) => writeNews(writer, { number: 4, cache: 'sessions' }),
}

const tokens = TokenSet.of([0, 7, 8, 16_383])
const digest = { token: 527, entries: 3, low: 0xdead_beef, high: 1 }
const entry: ReplicatedRecord = { type: 'entry', ...place, ...text, version, ttlMs: 59_000 }
const tombstone: ReplicatedRecord = { type: 'tombstone', ...place, version, ttlMs: 599_000 }
const idempotencyKey = { client: 450_110_401, sequence: 9 }
const invalidations = [
  { cache: 'sessions', version, ttlMs: 600_000 },
  { cache: 'sessions', tag: 0xdead_beef, version, ttlMs: 600_000, isFirstPhase: true },
]

export const requests: Readonly<Record<string, PeerRequest>> = {
  'peer: execute': { type: 'command', command: { type: 'get', ...place } },
  'peer: execute as a failover': { type: 'command', command: { type: 'delete', ...place }, failover: true },
  'peer: apply': applyOf([entry, { ...entry, ttlMs: undefined }, tombstone]),
  'peer: claim': { type: 'claim', ring, tokens },
  'peer: reclaim': { type: 'announce', tokens },
  'peer: compare': { type: 'compare', digests: [digest] },
  'peer: list': { type: 'list', tokens, cursor: undefined, bytesMax: 65_536 },
  'peer: pull': { type: 'pull', tokens, cursor: 9, bytesMax: 65_536 },
  'peer: fetch': { type: 'fetch', references: [place] },
  'peer: evict': { type: 'evict', keyVersions: [{ ...place, version }] },
  'peer: apply with tags and an identity': applyOf([{ ...entry, tags, idempotencyKey }]),
  'peer: cut': { type: 'invalidate', invalidations },
  'peer: scan': {
    type: 'scan',
    ring,
    cache: 'sessions',
    prefix: bytes('user:'),
    from: { token: 9, after: place.key },
    keysMax: 100,
  },
  'peer: count': {
    type: 'scan',
    ring,
    cache: 'sessions',
    prefix: bytes('user:'),
    from: { token: 9, after: place.key },
    keysMax: 100,
    isCounting: true,
  },
  'peer: execute with a guard': {
    type: 'command',
    command: { type: 'delete', ...place },
    guard: { version, leftMs: 900 },
  },
  'peer: execute a batch': { type: 'commands', client: idempotencyKey.client, frames: bytes('nested frames') },
  'peer: follow': { type: 'follow', number: 3, tokens },
}

/** The idempotency key, deadline and reserved version of a write that a node forwards for a client. */
export const forwarded = { client: 450_110_401, sequence: 9, leftMs: 900, reserved: version - 1_000 }
const forwardedWrite: PeerRequest = {
  type: 'command',
  command: Object.assign(NodeCommand.of({ type: 'set', ...place, ...text }), forwarded),
}

export const replies: Readonly<Record<string, PeerReply>> = {
  'peer: outcome': { type: 'outcome', outcome: { type: 'hit', ...text, version } },
  'peer: refused': { type: 'refused', error },
  'peer: applied': { type: 'applied', results: ['stored', 'too-large', 'full'] },
  'peer: released': { type: 'released', held: tokens, digests: [digest] },
  'peer: other ring': { type: 'other-ring', ring },
  'peer: compared': { type: 'compared', differing: [digest], known: [{ ...digest, token: 9 }] },
  'peer: versions': { type: 'keyVersions', keyVersions: [{ ...place, version }], cursor: 9 },
  'peer: copies': { type: 'records', records: encodeRecords([entry, tombstone]), cursor: undefined },
  'peer: noted': { type: 'noted' },
  'peer: released with what was done': {
    type: 'released',
    held: tokens,
    digests: [digest],
    dedupEntries: [{ ...idempotencyKey, token: 8, version, type: 'replaced' }],
    invalidations,
  },
  'peer: scanned': { type: 'scanned', keys: [place.key], to: 527 },
  'peer: key counts': { type: 'keyCounts', counts: [{ token: 9, count: 70_000 }], to: 527 },
  'peer: answers to a batch': { type: 'answers', frames: bytes('nested frames') },
  'peer: followed': { type: 'followed', isKnown: true, isEmpty: false, entries: 9, tokens },
}

const member: Member = {
  name: 'node-1',
  urls: { client: 'http://127.0.0.1:7001', peer: 'http://127.0.0.1:7101' },
  incarnation: 3,
  status: 'alive',
  zone: 'a',
  weight: 1,
  instance: '5f3a',
}
const from = { fleet: 'ringhold', copies: 2, from: member, heartbeat: 77 }
const other: Member = { ...member, name: 'node-2', status: 'suspect' }

export const gossip = {
  'gossip: news': {
    ...from,
    type: 'gossip',
    digest: 12_345,
    rumours: [
      { member: other, accusers: ['node-3'] },
      { member: { ...other, name: 'node-4', status: 'left' }, ageMs: 5_000 },
    ],
    heartbeats: [['node-2', 3, 76]],
    page: { after: 'node-2' },
  },
  'gossip: probe': { ...from, type: 'probe', target: { name: 'node-2', peer: other.urls.peer }, deadlineMs: 900 },
  'gossip: probed': { ...from, type: 'probed', outcome: 'reply', target: { member: other, heartbeat: 78 } },
  'gossip: refusal': { type: 'refusal', code: 'RINGHOLD_WRONG_FLEET', detail: 'this is the fleet "other"' },
} as const satisfies Record<string, PeerMessage>

export const envelope: PeerEnvelope = { from: 'node-1', incarnation: 3, clock: version }
/** The request ID in the sample frames. The sender chooses it and the reply repeats it. */
export const id = 7

export const gossipFrames = gossipProtocol({ bytesSent: 0, bytesReceived: 0 })
const newWriter = () => new FrameWriter()
const newPeerWriter = () => new PeerWriter()

/** Encodes every sample frame with the current build and returns the hex strings by title. */
export function framesToday(): Record<string, string> {
  return {
    ...written(session, newWriter, (writer, write) => write(writer)),
    ...written(commands, newWriter, (writer, command) => writeCommand(writer, command, { id, isDirect: true })),
    ...written(outcomes, newWriter, (writer, outcome) => writeOutcome(writer, id, outcome)),
    ...written(requests, newPeerWriter, (writer, request) => writer.request(id, { envelope, request })),
    ...written({ 'peer: pass a write on': forwardedWrite }, newPeerWriter, (writer, request) =>
      writer.request(id, { envelope, request }),
    ),
    ...written(replies, newPeerWriter, (writer, reply) => writer.reply(id, { envelope, reply })),
    ...written({ 'peer: noted while busy': { ...envelope, isBusy: true } }, newPeerWriter, (writer, envelope) =>
      writer.reply(id, { envelope, reply: { type: 'noted' } }),
    ),
    ...written(gossip, gossipFrames.newWriter, (writer, message) => writer.request(0, message)),
  }
}

function written<T, Writer extends { take(): Uint8Array }>(
  table: Readonly<Record<string, T>>,
  newWriter: () => Writer,
  write: (writer: Writer, item: T) => void,
): Record<string, string> {
  const frames = Object.entries(table).map(([title, item]) => {
    const writer = newWriter()
    write(writer, item)
    return [title, hexOf(writer.take())] as const
  })
  return Object.fromEntries(frames)
}

/** Formats a frame as hex. Long runs of zero bytes, which are common in token sets, are shortened to `(count)`. */
export function hexOf(frame: Uint8Array): string {
  return Buffer.from(frame)
    .toString('hex')
    .replace(/(?:..)*?((?:00){16,})/g, (run, zeros: string) => `${run.slice(0, -zeros.length)}(${zeros.length / 2})`)
}

/** Parses the output of `hexOf`. */
export function bytesOf(hex: string): Uint8Array {
  const whole = hex.replace(/\((\d+)\)/g, (_, zeros: string) => '00'.repeat(Number(zeros)))
  return new Uint8Array(Buffer.from(whole, 'hex'))
}
