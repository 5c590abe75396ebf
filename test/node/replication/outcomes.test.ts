import assert from 'node:assert'
import fc from 'fast-check'
import { test } from 'tap'
import { answerBytesMax, overheadBytes } from '#node/replication/base/kept-answers.js'
import { handedOverMax, keptMs, Outcomes, outcomesMax } from '#node/replication/base/outcomes.js'
import { TokenSet } from '#node/replication/base/token-set.js'
import { versionsPerMs } from '#node/store/hybrid-clock.js'
import { holds } from '../../property.ts'

const someClients = fc.constantFrom(1, 2, Number.MAX_SAFE_INTEGER)
const anyIdentity = fc.record({ client: someClients, sequence: fc.integer({ min: 1, max: 2_000 }) })

test('what was noted is found with its outcome, as long as it is young', async (t) => {
  holds(
    t,
    'all is found',
    fc.property(fc.array(anyIdentity, { minLength: 300, maxLength: 1_500 }), (identities) => {
      const outcomes = new Outcomes()
      const versions = new Map<string, number>()
      for (const [version, identity] of identities.entries()) {
        versions.set(`${identity.client}/${identity.sequence}`, version + 1)
        outcomes.settle(outcomes.note(identity, 7, version + 1, 'under way'), 'replaced')
      }
      for (const identity of identities) {
        const number = outcomes.find(identity)
        assert.strictEqual(outcomes.versionOf(number), versions.get(`${identity.client}/${identity.sequence}`))
        assert.strictEqual(outcomes.typeOf(number), 'replaced')
      }
      assert.strictEqual(outcomes.find({ client: 3, sequence: 1 }), 0)
    }),
    50,
  )
})

test('what is old makes room, and of what is young there is a most', async (t) => {
  const slow = new Outcomes()
  for (let sequence = 1; sequence <= 1_000; sequence++) {
    slow.note({ client: 1, sequence }, 0, sequence, 'created')
    slow.tick(sequence * keptMs)
  }
  t.equal(slow.find({ client: 1, sequence: 1 }), 0)
  t.not(slow.find({ client: 1, sequence: 1_000 }), 0)
  const quick = new Outcomes()
  for (let sequence = 1; sequence <= outcomesMax + 1; sequence++) quick.note({ client: 1, sequence }, 0, 1, 'created')
  t.equal(quick.find({ client: 1, sequence: 1 }), 0)
  t.not(quick.find({ client: 1, sequence: 2 }), 0)
})

test('a write that came to nothing is not known, and what another node knows is learnt once', async (t) => {
  const [first, second] = [new Outcomes(), new Outcomes()]
  first.settle(first.note({ client: 1, sequence: 1 }, 7, 10, 'under way'), undefined)
  first.note({ client: 1, sequence: 2 }, 7, 20, 'under way')
  first.note({ client: 1, sequence: 3 }, 7, 30, 'deleted')
  first.note({ client: 1, sequence: 4 }, 8, 40, 'created')
  const known = first.of(TokenSet.of([7]))
  t.strictSame(known, [{ client: 1, sequence: 3, token: 7, version: 30, type: 'deleted', answer: undefined }])
  for (const _ of [1, 2]) second.learn(known)
  t.strictSame(second.of(TokenSet.of([7])), known)
})

test('an outcome gets old with time, however far versions leap', async (t) => {
  const outcomes = new Outcomes()
  const hour = 3_600_000 * versionsPerMs
  for (let sequence = 1; sequence <= 1_000; sequence++)
    outcomes.note({ client: 1, sequence }, 7, sequence * hour, 'created')
  for (const now of [0, keptMs - 1]) outcomes.tick(now)
  t.equal(outcomes.of(TokenSet.of([7])).length, 1_000)
  outcomes.tick(keptMs)
  t.strictSame(outcomes.of(TokenSet.of([7])), [])
})

test('a count is told again as it was', async (t) => {
  const anyCount = fc.record({
    value: fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n }),
    created: fc.boolean(),
    version: fc.maxSafeNat(),
    ttlMs: fc.option(fc.nat(), { nil: undefined }),
  })
  const outcomes = new Outcomes()
  const isKept = fc.property(anyIdentity, anyCount, (identity, count) => {
    const answer = { type: 'counted', copies: 1, ...count } as const
    outcomes.note({ ...identity, answer }, 7, count.version, 'replaced')
    assert.deepStrictEqual(outcomes.answerOf(outcomes.find(identity)), answer)
  })
  holds(t, 'counts are kept', isKept)
  for (let sequence = 1; sequence <= outcomesMax; sequence++) outcomes.note({ client: 9, sequence }, 7, 1, 'created')
  const last = outcomes.find({ client: 9, sequence: outcomesMax })
  t.equal(outcomes.answerOf(last), undefined, 'the write that has its place now is no count')
})

test('a touch is told again as one, also by a replica to which the entry was new', async (t) => {
  const outcomes = new Outcomes()
  const answer = { type: 'replaced', version: 5, copies: 1 } as const
  t.strictSame(outcomes.answerOf(outcomes.note({ client: 1, sequence: 1, answer }, 7, 5, 'created')), answer)
})

test('values that were taken make room for newer ones, and go with their outcomes', async (t) => {
  const outcomes = new Outcomes()
  const value = new Uint8Array(answerBytesMax / 2 - overheadBytes)
  const answer = { type: 'hit', value, contentType: 'text/plain', version: 1 } as const
  const numbers = [1, 2, 3].map((sequence) => outcomes.note({ client: 1, sequence, answer }, 7, 1, 'deleted'))
  const areKept = () => numbers.map((number) => outcomes.answerOf(number) === answer)
  t.strictSame(areKept(), [false, true, true])
  for (let sequence = 1; sequence < outcomesMax; sequence++) outcomes.note({ client: 2, sequence }, 7, 1, 'created')
  outcomes.tick(0)
  t.strictSame(areKept(), [false, false, true])
})

test('of a token in heavy use the newest outcomes are handed over, and those of other tokens all the same', async (t) => {
  const outcomes = new Outcomes()
  outcomes.note({ client: 2, sequence: 1 }, 8, 1, 'created')
  for (let sequence = 1; sequence <= handedOverMax + 5; sequence++)
    outcomes.note({ client: 1, sequence }, 7, 1, 'created')
  const handed = outcomes.of(TokenSet.of([7, 8]))
  t.equal(handed.length, handedOverMax + 1)
  t.match(handed.slice(0, 2), [{ token: 8 }, { token: 7, sequence: 6 }])
})
