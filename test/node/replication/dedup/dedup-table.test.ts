import assert from 'node:assert'
import * as fc from 'fast-check'
import { type DedupEntry, DedupTable, halved } from '#node/replication/dedup/dedup-table.js'
import { overheadBytes } from '#node/replication/dedup/saved-replies.js'
import {
  SequenceWatermarks,
  watermarkClientsMax,
  watermarkKeptMs,
} from '#node/replication/dedup/sequence-watermarks.js'
import { RetainedAccount } from '#node/replication/retained-account.js'
import { dedupWritesFor, defaultReplicationSettings } from '#node/replication/settings.js'
import { TokenSet } from '#node/replication/token-set.js'
import { versionsPerMs } from '#node/store/hybrid-clock.js'
import { test } from '#tap'
import { holds } from '../../../property.ts'

const {
  dedupWritesMax: outcomesMax,
  dedupWindowMs: keptMs,
  retainedBytesMax: answerBytesMax,
  dedupHandoverMax: handedOverMax,
} = defaultReplicationSettings

const newTable = (settings = defaultReplicationSettings) =>
  new DedupTable(settings, new RetainedAccount(answerBytesMax))
const someClients = fc.constantFrom(1, 2, Number.MAX_SAFE_INTEGER)
const anyIdempotencyKey = fc.record({ client: someClients, sequence: fc.integer({ min: 1, max: 2_000 }) })

test('the deduplication table returns the outcome of every recent write', async (t) => {
  await holds(
    t,
    'every write is found',
    fc.property(fc.array(anyIdempotencyKey, { minLength: 300, maxLength: 1_500 }), (idempotencyKeys) => {
      const outcomes = newTable()
      const versions = new Map<string, number>()
      for (const [version, identity] of idempotencyKeys.entries()) {
        versions.set(`${identity.client}/${identity.sequence}`, version + 1)
        outcomes.complete(outcomes.add(identity, 7, version + 1, 'in-flight'), 'replaced')
      }
      for (const identity of idempotencyKeys) {
        const number = outcomes.find(identity)
        assert.strictEqual(outcomes.versionOf(number), versions.get(`${identity.client}/${identity.sequence}`))
        assert.strictEqual(outcomes.typeOf(number), 'replaced')
      }
      assert.strictEqual(outcomes.find({ client: 3, sequence: 1 }), 0)
    }),
    50,
  )
})

test('the deduplication table drops entries when they get old or when it is full', async (t) => {
  const slow = newTable()
  for (let sequence = 1; sequence <= 1_000; sequence++) {
    slow.add({ client: 1, sequence }, 0, sequence, 'created')
    slow.tick(sequence * keptMs)
  }
  t.equal(slow.find({ client: 1, sequence: 1 }), 0)
  t.not(slow.find({ client: 1, sequence: 1_000 }), 0)
  const quick = newTable()
  for (let sequence = 1; sequence <= outcomesMax + 1; sequence++) quick.add({ client: 1, sequence }, 0, 1, 'created')
  t.equal(quick.find({ client: 1, sequence: 1 }), 0)
  t.not(quick.find({ client: 1, sequence: 2 }), 0)
})

test('failed and unfinished writes are not exported, and importing an entry twice stores it once', async (t) => {
  const [first, second] = [newTable(), newTable()]
  first.complete(first.add({ client: 1, sequence: 1 }, 7, 10, 'in-flight'), undefined)
  first.add({ client: 1, sequence: 2 }, 7, 20, 'in-flight')
  first.add({ client: 1, sequence: 3 }, 7, 30, 'deleted')
  first.add({ client: 1, sequence: 4 }, 8, 40, 'created')
  const known = first.exportFor(TokenSet.of([7]))
  t.strictSame(known, [{ client: 1, sequence: 3, token: 7, version: 30, type: 'deleted', savedReply: undefined }])
  for (const _ of [1, 2]) second.importEntries(known)
  t.strictSame(second.exportFor(TokenSet.of([7])), known)
})

test('deduplication entries expire by elapsed time, however far versions jump', async (t) => {
  const outcomes = newTable()
  const hour = 3_600_000 * versionsPerMs
  for (let sequence = 1; sequence <= 1_000; sequence++)
    outcomes.add({ client: 1, sequence }, 7, sequence * hour, 'created')
  for (const now of [0, keptMs - 1]) outcomes.tick(now)
  t.equal(outcomes.exportFor(TokenSet.of([7])).length, 1_000)
  outcomes.tick(keptMs)
  t.strictSame(outcomes.exportFor(TokenSet.of([7])), [
    { client: 1, sequence: 1_000, token: 0, version: 0, type: 'watermark' },
  ])
})

test('the saved reply of an increment is returned unchanged', async (t) => {
  const anyCount = fc.record({
    value: fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n }),
    created: fc.boolean(),
    version: fc.maxSafeNat(),
    ttlMs: fc.option(fc.nat(), { nil: undefined }),
  })
  const outcomes = newTable()
  const isKept = fc.property(anyIdempotencyKey, anyCount, (identity, count) => {
    const answer = { type: 'counted', copies: 1, ...count } as const
    outcomes.add({ ...identity, savedReply: answer }, 7, count.version, 'replaced')
    assert.deepStrictEqual(outcomes.savedReplyOf(outcomes.find(identity)), answer)
  })
  await holds(t, 'increment replies are kept', isKept)
  for (let sequence = 1; sequence <= outcomesMax; sequence++) outcomes.add({ client: 9, sequence }, 7, 1, 'created')
  const last = outcomes.find({ client: 9, sequence: outcomesMax })
  t.equal(outcomes.savedReplyOf(last), undefined, 'a write that reuses the slot has no saved reply')
})

test('a retried touch gets its original reply, even from a replica that did not have the entry before', async (t) => {
  const outcomes = newTable()
  const answer = { type: 'replaced', version: 5, copies: 1 } as const
  t.strictSame(
    outcomes.savedReplyOf(outcomes.add({ client: 1, sequence: 1, savedReply: answer }, 7, 5, 'created')),
    answer,
  )
})

test('saved values of takes are dropped for newer ones, and are freed with their deduplication entries', async (t) => {
  const outcomes = newTable()
  const value = new Uint8Array(answerBytesMax / 2 - overheadBytes)
  const answer = { type: 'hit', value, contentType: 'text/plain', version: 1 } as const
  const numbers = [1, 2, 3].map((sequence) =>
    outcomes.add({ client: 1, sequence, savedReply: answer }, 7, 1, 'deleted'),
  )
  const areKept = () => numbers.map((number) => outcomes.savedReplyOf(number) === answer)
  t.strictSame(areKept(), [false, true, true])
  for (let sequence = 1; sequence < outcomesMax; sequence++) outcomes.add({ client: 2, sequence }, 7, 1, 'created')
  outcomes.tick(0)
  t.strictSame(areKept(), [false, false, true])
})

test('a handover includes only the newest outcomes of a busy token, without crowding out other tokens', async (t) => {
  const outcomes = newTable()
  outcomes.add({ client: 2, sequence: 1 }, 8, 1, 'created')
  for (let sequence = 1; sequence <= handedOverMax + 5; sequence++)
    outcomes.add({ client: 1, sequence }, 7, 1, 'created')
  const handed = outcomes.exportFor(TokenSet.of([7, 8]))
  t.equal(handed.length, handedOverMax + 2)
  t.match(handed.at(-1), { type: 'watermark', client: 1, sequence: 5 }, 'a watermark replaces the older outcomes')
  t.match(handed.slice(0, 2), [{ token: 8 }, { token: 7, sequence: 6 }])
})

test('a recorded write is either found or covered by a watermark, even after a shortened handover', async (t) => {
  const anyLimits = fc.record({ dedupWritesMax: fc.integer({ min: 1, max: 600 }), dedupHandoverMax: fc.nat(50) })
  const anyWrites = fc.array(fc.tuple(someClients, fc.nat(3), fc.nat(400)), { maxLength: 700, size: 'max' })
  const neverExecutesTwice = fc.property(anyLimits, anyWrites, (limits, writes) => {
    const settings = { ...defaultReplicationSettings, ...limits }
    const [first, next] = [newTable(settings), newTable(settings)]
    let now = 0
    // Start near the maximum, so that the sequence numbers wrap around during the test.
    const sequenceAt = (at: number) => ((0xffff_ff00 + at) % 0xffff_ffff) + 1
    const idempotencyKeys = writes.map(([client, token, pauseMs], at) => {
      const identity = { client, sequence: sequenceAt(at) }
      assert.ok(!first.mayBeForgotten(identity), 'a new write is not rejected')
      first.add(identity, token, at + 1, 'created')
      now += pauseMs / 4
      first.tick(now)
      return identity
    })
    next.importEntries(halved(first.exportFor(TokenSet.of([0, 1, 2, 3])).concat(spare)))
    for (const table of [first, next]) {
      for (const identity of idempotencyKeys) assert.ok(table.find(identity) !== 0 || table.mayBeForgotten(identity))
    }
  })
  await holds(t, 'no retry is mistaken for a new write', neverExecutesTwice, 100)
})

/**
 * An extra write outcome for the deduplication table. A node may halve the list of outcomes that it hands over to
 * another node. That list also holds per-client markers for forgotten outcomes. This entry ensures that there is always
 * a real outcome to drop.
 */
const spare: DedupEntry = { client: 77, sequence: 1, token: 0, version: 1, type: 'created' }

test('a sequence watermark lasts one to two generations, which end by time or by the number of clients', async (t) => {
  const timed = new SequenceWatermarks()
  timed.raise(1, 5)
  for (const now of [0, watermarkKeptMs, watermarkKeptMs + 1]) timed.tick(now)
  t.strictSame([timed.covers(1, 5), timed.covers(1, 6)], [true, false])
  timed.tick(2 * watermarkKeptMs + 1)
  t.notOk(timed.covers(1, 5))
  const crowded = new SequenceWatermarks()
  for (let client = 1; client <= 2 * watermarkClientsMax; client++) crowded.raise(client, 5)
  t.ok(crowded.covers(1, 5))
  crowded.raise(2 * watermarkClientsMax + 1, 5)
  t.strictSame([crowded.covers(1, 5), crowded.all().length], [false, watermarkClientsMax + 1])
})

test('the deduplication table scales with the memory of the node, within bounds', async (t) => {
  const sizes = [16, 512, 1_024, 2_048, 65_536].map((mebibytes) => dedupWritesFor(mebibytes * 1_048_576))
  t.strictSame(sizes, [262_144, 262_144, 524_288, 1_048_576, 1_048_576])
})

test('a held result is not handed over, and gives way to an execution on another node', async (t) => {
  const table = newTable()
  const key = { client: 9, sequence: 1 }
  const number = table.add(key, 7, 0, 'held')
  t.strictSame(table.exportFor(TokenSet.of([7])), [])
  table.importEntries([{ ...key, token: 7, version: 5, type: 'replaced' }])
  table.complete(number, undefined)
  t.equal(table.typeOf(table.find(key)), 'replaced')
})
