/** Random generators (fast-check arbitraries) for the requests and replies that nodes send to each other. */

import { type ByteCommand, FrameWriter, type Outcome, writeOutcome } from '@ringhold/sdk/internal/protocol'
import * as fc from 'fast-check'
import { type DedupEntry, outcomeTypes } from '#node/replication/dedup/dedup-table.js'
import type { NodeCommand } from '#node/replication/node-command.js'
import { TokenSet } from '#node/replication/token-set.js'
import { writeForwarded } from '#node/replication/wire/forwarded.js'
import type {
  KeyVersion,
  PeerEnvelope,
  PeerReply,
  PeerRequest,
  ReplicatedRecord,
  TokenDigest,
} from '#node/replication/wire/messages.js'
import { encodeRecords } from '#node/replication/wire/records.js'
import { anyCommand, anyError, anyOutcome, anyTags } from '../../../sdk/protocol/frames/arbitraries.ts'
import { operationOf } from '../operations.ts'
import { applyOf } from './apply.ts'

const whole = fc.maxSafeNat()
const u32 = fc.nat({ max: 0xffff_ffff })
const cache = fc.stringMatching(/^[a-z0-9][a-z0-9_-]{0,63}$/)
const key = fc.uint8Array({ minLength: 1, maxLength: 512 })
const token = fc.nat({ max: 16_383 })
const maybe = <T>(arbitrary: fc.Arbitrary<T>) => fc.option(arbitrary, { nil: undefined })
const list = <T>(arbitrary: fc.Arbitrary<T>) => fc.array(arbitrary, { maxLength: 6 })
const type = <T extends string>(name: T) => fc.constant(name)

const named = { client: fc.integer({ min: 1, max: Number.MAX_SAFE_INTEGER }), sequence: u32 }
const anyIdempotencyKey = fc.oneof(fc.record(named), fc.record({ ...named, savedReply: anyOutcome }))
const anyDedupEntry: fc.Arbitrary<DedupEntry> = fc.record({
  ...named,
  ...{ token, version: whole, type: fc.constantFrom(...outcomeTypes), savedReply: maybe(anyOutcome) },
})

const anyRecord: fc.Arbitrary<ReplicatedRecord> = fc.oneof(
  fc.record({
    type: type('entry'),
    cache,
    key,
    version: whole,
    value: fc.uint8Array({ maxLength: 2_000 }),
    contentType: fc.constantFrom('application/octet-stream', 'application/json', 'text/plain', 'a/b'),
    tags: maybe(anyTags),
    ttlMs: maybe(whole),
    idempotencyKey: maybe(anyIdempotencyKey),
  }),
  fc.record({
    type: type('tombstone'),
    cache,
    key,
    version: whole,
    ttlMs: whole,
    idempotencyKey: maybe(anyIdempotencyKey),
  }),
)
const anyKeyReference = fc.record({ cache, key })
const anyKeyVersion: fc.Arbitrary<KeyVersion> = fc.record({ cache, key, version: whole })
const anyDigest: fc.Arbitrary<TokenDigest> = fc.record({ token, entries: u32, low: u32, high: u32 })
const anyFloor = fc.record({ token, version: whole, dropped: whole, ttlMs: u32 })
const anyFloors = fc.array(anyFloor, { minLength: 1, maxLength: 6 })
/** The digests of different ring tokens, some of which have a version floor. */
const anyDigests = fc.uniqueArray(
  fc
    .tuple(anyDigest, maybe(anyFloor))
    .map(([digest, floor]) => (floor ? { ...digest, token: floor.token, floor } : digest)),
  { maxLength: 6, selector: ({ token }) => token },
)
const invalidationFields = { cache, tag: maybe(u32), version: whole, ttlMs: whole }
const anyInvalidation = fc.oneof(
  fc.record(invalidationFields),
  fc.record({ ...invalidationFields, isFirstPhase: fc.constant(true) }),
)
const anyTokens = fc.array(token, { maxLength: 20 }).map((tokens) => TokenSet.of(tokens))
/** Sets on both sides of the size at which a short token set changes from a list to a bitmap. */
const shortOrLongTokens = fc.oneof(
  anyTokens,
  fc.constantFrom(1_023, 1_024, 1_025).map((size) => TokenSet.of(Array.from({ length: size }, (_, at) => 7 * at))),
)
const ring = fc.stringMatching(/^[0-9a-f]{0,16}$/)

/** A get or a set that carries a program, which is opaque to the wire format. */
export const anyOperation: fc.Arbitrary<NodeCommand> = fc
  .record({ cache, key, isWrite: fc.boolean(), operation: fc.uint8Array({ maxLength: 200 }) })
  .map(({ isWrite, operation, ...place }) => Object.assign(operationOf(place, [], isWrite), { operation }))
export const anyForwarded: fc.Arbitrary<ByteCommand> = fc.oneof(anyCommand, anyOperation)

export function forwardedFrames(commands: readonly ByteCommand[]): Uint8Array {
  const writer = new FrameWriter()
  for (const [id, command] of commands.entries()) writeForwarded(writer, command, { id, isDirect: false })
  return writer.take()
}

function answerFrames(outcomes: readonly Outcome[]): Uint8Array {
  const writer = new FrameWriter()
  for (const [id, outcome] of outcomes.entries()) writeOutcome(writer, id, outcome)
  return writer.take()
}

export const anyEnvelope: fc.Arbitrary<PeerEnvelope> = fc.record({
  from: fc.stringMatching(/^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/),
  incarnation: whole,
  clock: whole,
})

export const anyRequest: fc.Arbitrary<PeerRequest> = fc.oneof(
  fc.record({ type: type('command'), command: anyCommand }),
  fc.record({ type: type('command'), command: anyCommand, failover: fc.constant(true) }),
  fc.record({ type: type('command'), command: anyCommand, hedge: fc.constant(true) }),
  fc.record({ type: type('command'), command: anyCommand, guard: fc.record({ version: whole, leftMs: u32 }) }),
  fc.record({ type: type('commands'), client: whole, frames: list(anyForwarded).map(forwardedFrames) }),
  fc.record({ type: type('permit'), ring, incarnation: whole, number: whole, tokens: shortOrLongTokens }),
  fc.record({ type: type('follow'), number: whole, tokens: shortOrLongTokens }),
  list(anyRecord).map(applyOf),
  fc.record({ type: type('claim'), ring, tokens: anyTokens }),
  fc.record({ type: type('invalidate'), invalidations: list(anyInvalidation) }),
  fc.record({ type: type('announce'), tokens: anyTokens }),
  fc.record({ type: type('compare'), digests: anyDigests }),
  fc.record({ type: type('compare'), digests: anyDigests, wantsUnapplied: fc.constant(true as const) }),
  fc.record({
    type: type('verify'),
    digest: anyDigest.map(({ entries, low, high }) => ({ entries, low, high })),
    tokens: anyTokens,
  }),
  fc.record({
    type: fc.constantFrom('list' as const, 'pull' as const),
    tokens: anyTokens,
    cursor: maybe(whole),
    bytesMax: u32,
  }),
  fc.record({ type: type('fetch'), references: list(anyKeyReference) }),
  fc.record({ type: type('evict'), keyVersions: list(anyKeyVersion) }),
  fc.record({
    type: type('scan'),
    ring,
    cache,
    prefix: fc.uint8Array({ maxLength: 512 }),
    from: fc.record({ token, after: maybe(key) }),
    keysMax: u32,
  }),
  fc.record({
    type: type('scan'),
    ring,
    cache,
    prefix: key,
    from: fc.record({ token, after: maybe(key) }),
    keysMax: u32,
    isCounting: fc.constant(true),
  }),
)

export const anyReply: fc.Arbitrary<PeerReply> = fc.oneof(
  fc.record({ type: type('outcome'), outcome: anyOutcome }),
  fc.record({ type: type('answers'), frames: list(anyOutcome).map(answerFrames) }),
  fc.record({
    type: type('applied'),
    results: list(fc.constantFrom('stored' as const, 'too-large' as const, 'full' as const)),
  }),
  fc.record({ type: type('released'), held: anyTokens, digests: anyDigests }),
  fc.record({
    type: type('released'),
    ...{
      held: anyTokens,
      digests: anyDigests,
      dedupEntries: fc.array(anyDedupEntry, { minLength: 1, maxLength: 6 }),
    },
  }),
  fc.record({
    type: type('released'),
    held: anyTokens,
    digests: anyDigests,
    invalidations: fc.array(anyInvalidation, { minLength: 1, maxLength: 6 }),
  }),
  fc.record({ type: type('released'), held: anyTokens, digests: anyDigests, coveredMs: list(u32) }),
  fc.record({ type: type('other-ring'), ring }),
  fc
    .tuple(anyDigests, fc.nat(6))
    .map(([digests, at]) => ({ type: 'compared' as const, differing: digests.slice(0, at), known: digests.slice(at) })),
  fc.record({ type: type('compared'), differing: anyDigests, known: fc.constant([]), unapplied: list(fc.nat(16_383)) }),
  fc.record({ type: type('keyVersions'), keyVersions: list(anyKeyVersion), cursor: maybe(whole) }),
  fc.record({ type: type('records'), records: list(anyRecord).map(encodeRecords), cursor: maybe(whole) }),
  fc.record({ type: type('keyVersions'), keyVersions: list(anyKeyVersion), cursor: maybe(whole), floors: anyFloors }),
  fc.record({
    type: type('records'),
    records: list(anyRecord).map(encodeRecords),
    cursor: maybe(whole),
    floors: anyFloors,
  }),
  fc.record({ type: type('scanned'), keys: list(key), to: token }),
  fc.record({ type: type('keyCounts'), counts: list(fc.record({ token, count: u32 })), to: token }),
  fc.record({ type: type('permitted'), isAccepted: fc.boolean(), takenOver: shortOrLongTokens }),
  fc.record({
    type: type('followed'),
    isKnown: fc.boolean(),
    isEmpty: fc.boolean(),
    entries: whole,
    tokens: shortOrLongTokens,
  }),
  fc.record({ type: type('noted') }),
)

export const anyRefusal = anyError
