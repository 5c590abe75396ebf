import { type DeadlineFacts, deadlineOf, type IterationFacts, type JobFacts, never } from '#sdk/call/deadline.js'
import { test } from '#tap'

/** The times of the latest answers. They differ, so that a result shows which one has counted. */
const [node, keys, own, ahead, any] = [10, 20, 30, 40, 50]
const small: IterationFacts = {
  ...{ isBurst: false, isOverload: false },
  ...{ calls: 249, bytes: 1_048_575, readBytes: 0, progress: { atMs: own }, aheadMs: never },
}
const slow = { ...small, calls: 250 }
const burst = { ...small, calls: 1_000, isBurst: true }
const behind = (iteration: IterationFacts) => ({ ...iteration, aheadMs: ahead })
const one = (iteration: IterationFacts): JobFacts => ({ kind: 'iteration', iteration, progress: iteration.progress })
const many = (iteration: IterationFacts): JobFacts => ({ kind: 'multi-key', iteration, progress: { atMs: keys } })

const settings = { timeoutMs: 2_000, hasDefaultTimeout: true }
const explicit = { settings: { timeoutMs: 2_000 } }
const failOpen = { waitsFor: 'own job' } as const
const perKey = { ...explicit, waitsFor: 'nothing' } as const

const begun = (job?: JobFacts) => ({ state: 'begun', settings, job, nodeMs: any }) as const
const updating = (iteration: IterationFacts) => ({ state: 'updating', settings, iteration }) as const
const waiting = (job: JobFacts) => ({ state: 'waiting', settings, job, anyNodeMs: any, isBehindBurst: false }) as const
const waitingBehind = (job: JobFacts) => ({ ...waiting(job), isBehindBurst: true })

const rows: [name: string, facts: DeadlineFacts, restartMs: number, timeoutMs?: number][] = [
  ['a single call', begun(), never],
  ['a small job', begun(one(small)), never],
  ['many calls', begun(one(slow)), own],
  ['many bytes', begun(one({ ...small, readBytes: 1 })), own],
  ['a burst', begun(one(burst)), own],
  ['a small job behind a burst', begun(one(behind(small))), ahead],
  ['a burst behind another', begun(one(behind(burst))), ahead],
  ['a silent node', { ...begun(one(behind(burst))), nodeMs: node }, node],
  ['a call without a node behind a burst', { state: 'plain', settings, job: one(behind(small)) }, ahead],
  ['a busy key or a rate limit', { ...begun(many(behind(burst))), state: 'throttled' }, never],
  ['overload', begun(one({ ...behind(burst), isOverload: true })), never],
  ['an explicit timeout', { ...begun(one(behind(burst))), ...explicit }, never],
  ['a multi-key call', begun(many(small)), keys],
  ['a multi-key call behind a burst', begun(many(behind(small))), ahead],
  ['a multi-key call under overload', begun(many({ ...burst, isOverload: true })), keys],
  ['a multi-key call with an explicit timeout', { ...begun(many(behind(burst))), ...explicit }, keys],
  ['many updates', updating(slow), never],
  ['a burst of updates', updating({ ...burst, isOverload: true }), own],
  ['an update behind a burst', updating(behind(small)), ahead],
  ['an update with an explicit timeout', { ...updating(behind(burst)), ...explicit }, never],
  ['a waiting call', waiting(one(burst)), any, 3_000],
  ['a waiting call with an explicit timeout', { ...waiting(one(burst)), ...explicit }, never],
  ['a waiting key with an explicit timeout', { ...waiting(many(burst)), ...explicit }, any],
  ['a read with failOpen behind a burst', { ...begun(one(behind(small))), ...failOpen }, never],
  ['many such reads', { ...begun(one(behind(slow))), ...failOpen }, own],
  ['a burst of such reads', { ...begun(one(behind(burst))), ...failOpen }, ahead],
  ['a getMany with failOpen behind a burst', { ...begun(many(behind(small))), ...failOpen }, keys],
  ['one that is a burst', { ...begun(many(behind(burst))), ...failOpen }, ahead],
  ['one with its own failOpen and timeout', { ...begun(many(behind(burst))), ...perKey }, never],
  ['a waiting key with failOpen', { ...waiting(many(small)), ...failOpen }, any, 3_000],
  ['one behind a burst', { ...waitingBehind(many(small)), ...failOpen }, never],
  ['one of a burst behind another', { ...waitingBehind(many(burst)), ...failOpen }, any, 3_000],
  ['one with its own failOpen and timeout', { ...waitingBehind(many(burst)), ...perKey }, never],
]

test('a timeout restarts only with the answers to the work that its call waits for', async (t) => {
  for (const [name, facts, restartMs, timeoutMs = 2_000] of rows)
    t.strictSame(deadlineOf(facts), { restartMs, timeoutMs }, name)
})
