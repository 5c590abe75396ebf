/** The soak test's checker must catch every kind of wrong reply, and must allow whatever the guarantees allow. */
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import type { Cache } from '@ringhold/sdk'
import { type Caller, CheckedCache } from '#chaos/soak/checked-cache.ts'
import type { WaitSample } from '#chaos/soak/cpu-waits.ts'
import { Findings, type Retry, RetryableReply } from '#chaos/soak/findings.ts'
import { accountBoundsOf, accountNames, type Collected, type Peaks, steadyPeriodOf } from '#chaos/soak/memory.ts'
import {
  expiryToleranceMs,
  lateEffectMs,
  Model,
  nearCacheLagMs,
  type Result,
  type SoakOperation,
} from '#chaos/soak/model.ts'
import { lastReportIn, reportSuffix, withoutReports } from '#chaos/soak/probe-reports.ts'
import { Random } from '#chaos/soak/random.ts'
import { RedisCache } from '#chaos/soak/redis-cache.ts'
import { RedisClient } from '#chaos/soak/redis-client.ts'
import type { SoakOptions, SoakResult } from '#chaos/soak/run.ts'
import { decodeValue, encodeValue, valueBytesMax } from '#chaos/soak/values.ts'
import { rowsOf } from '#chaos/soak/verdict.ts'
import { test } from '#tap'

/** A model of one key in virtual time, where each clock read advances the time by one millisecond. */
class History {
  nowMs = 0
  readonly model: Model

  constructor({ isEvictable = false } = {}) {
    this.model = new Model({ isEvictable, now: () => ++this.nowMs })
  }

  /** Runs an operation from its beginning to its acknowledgement. */
  run<T>(record: (operation: SoakOperation) => T, result: Result = 'applied'): T {
    const operation = this.model.begin('call')
    const returned = record(operation)
    this.model.end(operation, result)
    return returned
  }

  set(ttlMs?: number): number {
    return this.run((operation) => this.model.write(operation, 'key', { tags: ['a', 'b'], ttlMs }))
  }

  /**
   * Simulates a read that returns the value `id` or misses. Returns the kind of violation that the checker finds, if
   * any.
   */
  read(id: number | 'miss', lagMs = 0): string | undefined {
    const { model } = this
    return this.run((read) =>
      id === 'miss' ? model.checkMiss(read, 'key', lagMs) : model.checkHit(read, 'key', id, lagMs),
    )?.kind
  }
}

const removals: Record<string, (model: Model, operation: SoakOperation) => void> = {
  delete: (model, operation) => model.delete(operation, 'key'),
  invalidation: (model, operation) => model.invalidate(operation, 'b'),
  clear: (model, operation) => model.clear(operation),
}

test('an overwritten value is stale, except in a near cache for one second', async (t) => {
  const history = new History()
  const [first, second] = [history.set(), history.set()]
  t.equal(history.read(second), undefined)
  t.equal(history.read(first), 'stale')
  t.equal(history.read(first, nearCacheLagMs), undefined)
  history.nowMs += nearCacheLagMs
  t.equal(history.read(first, nearCacheLagMs), 'stale')
  t.equal(history.read(second + 1), 'foreign')
})

for (const [name, remove] of Object.entries(removals)) {
  test(`a value may be read during its ${name}, and is resurrected after it`, async (t) => {
    const history = new History()
    const id = history.set()
    t.equal(history.read('miss'), 'lost')
    history.run((operation) => {
      remove(history.model, operation)
      t.strictSame([history.read(id), history.read('miss')], [undefined, undefined])
    })
    t.strictSame([history.read(id), history.read('miss')], ['resurrected', undefined])
    t.notOk(history.run((scan) => history.model.mayExist(scan, 'key')))
    const later = history.set()
    t.strictSame([history.read(later), history.read('miss')], [undefined, 'lost'], 'a later write must stay')
  })

  test(`a write that overlaps the ${name} may stay or go, but a load that began before it must go`, async (t) => {
    const history = new History()
    const { model } = history
    const load = model.beginLoad('load')
    const loaded = model.write(load, 'key', { tags: ['b'] })
    const written = history.run((operation) => {
      remove(model, operation)
      return history.set()
    })
    t.strictSame([history.read(written), history.read('miss')], [undefined, undefined])
    t.not(history.read(loaded), undefined)
  })
}

test('only an evictable cache may miss after the invalidation of another tag', async (t) => {
  for (const isEvictable of [true, false]) {
    const history = new History({ isEvictable })
    const id = history.set()
    history.run((operation) => history.model.invalidate(operation, 'other'))
    t.strictSame([history.read(id), history.read('miss')], [undefined, isEvictable ? undefined : 'lost'])
  }
})

test('a value expires neither early nor late', async (t) => {
  const history = new History()
  const id = history.set(5_000)
  t.strictSame([history.read(id), history.read('miss')], [undefined, 'lost'])
  history.nowMs += 5_000 + expiryToleranceMs
  t.strictSame([history.read(id), history.read('miss')], ['expired', undefined])
})

test('a failed write may have been applied, and supersedes nothing', async (t) => {
  const history = new History()
  const before = history.set()
  const failed = history.run((operation) => history.model.write(operation, 'key'), 'failed')
  history.nowMs += lateEffectMs
  t.strictSame([history.read(before), history.read(failed)], [undefined, undefined])
  history.set()
  t.equal(history.read(failed), 'stale')
})

test('a value is taken once, and a counter neither repeats nor skips a number', async (t) => {
  const history = new History()
  const { model } = history
  const id = history.set()
  const take = model.begin('take')
  t.equal(model.checkTake(take, 'key', id), undefined)
  t.equal(model.checkTake(take, 'key', id)?.kind, 'resurrected')
  t.equal(model.checkIncrements(take, 'key', id, [2, 1, 3]), undefined)
  t.equal(model.checkIncrements(take, 'key', id, [3, 4])?.kind, 'miscounted')
  t.equal(model.checkIncrements(take, 'key', id, [6])?.kind, 'miscounted')
  t.equal(model.checkIncrements(take, 'key', id, [7]), undefined)
})

test('an unanswered increment excuses one skipped number, and only until it can no longer take effect', async (t) => {
  const history = new History()
  const { model } = history
  const id = history.set()
  const count = (...counts: number[]) => history.run((round) => model.checkIncrements(round, 'key', id, counts))?.kind
  model.noteUnansweredIncrement('key')
  t.strictSame([count(1), count(2, 4), count(6)], [undefined, undefined, 'miscounted'])
  model.noteUnansweredIncrement('key')
  t.strictSame([count(7, 7), count(10)], ['miscounted', 'miscounted'])
  history.nowMs += lateEffectMs
  t.strictSame([count(11), count(13)], [undefined, 'miscounted'])
})

test('a history stays short, keeps what a slow read may return, and still rejects what it has dropped', async (t) => {
  const history = new History()
  const rewrite = (): void => {
    for (let round = 0; round < 100; round++) {
      history.nowMs += nearCacheLagMs
      history.set()
    }
  }
  const first = history.set()
  const slow = history.model.begin('slow read')
  rewrite()
  t.equal(history.model.checkHit(slow, 'key', first), undefined)
  history.model.end(slow, 'applied')
  rewrite()
  t.ok(history.model.describe('key').length < 10)
  t.equal(history.read(first), 'stale')
})

test('a value that is changed, truncated or from another key is rejected', async (t) => {
  for (const bytes of [1, 100, valueBytesMax]) t.equal(decodeValue('c/k', encodeValue('c/k', 7, bytes)), 7)
  const value = encodeValue('c/k', 7, 100)
  t.match(decodeValue('other/k', value), { kind: 'foreign' })
  t.match(decodeValue('c/k', value.subarray(0, 99)), { kind: 'corrupt' })
  t.match(decodeValue('c/k', 'text'), { kind: 'corrupt' })
  const flipped = [...value.keys()].map((at) => value.map((byte, index) => (index === at ? byte ^ 1 : byte)))
  t.strictSame(
    flipped.filter((changed) => typeof decodeValue('c/k', changed) === 'number'),
    [],
  )
})

/** Returns a fake client that keeps its entries in a Map and has the bug named by `fault`. */
function callerWith(fault: string): Caller {
  const entries = new Map<string, unknown>()
  const cache = {
    setMany: async (writes: [string, unknown][]) =>
      writes.map(([key, value]) => {
        if (fault !== 'ignores overwrites' || !entries.has(key)) entries.set(key, value)
        return { stored: true, copies: 2 }
      }),
    getMany: async (keys: string[]) => keys.map((key) => (fault === 'loses entries' ? undefined : entries.get(key))),
    deleteMany: async (keys: string[]) => {
      if (fault === 'refuses deletes') throw new Error('refused')
      return keys.filter((key) => fault === 'ignores deletes' || entries.delete(key)).length
    },
  }
  return { name: 'client', cache: cache as unknown as Cache, lagMs: 0 }
}

test('the replies of a faulty cache become findings, with the history of the key', async (t) => {
  const faults: Record<string, string[]> = {
    none: [],
    'ignores overwrites': ['stale'],
    'ignores deletes': ['resurrected'],
    'loses entries': ['lost'],
    'refuses deletes': ['failed'],
  }
  for (const [fault, expected] of Object.entries(faults)) {
    const [findings, caller] = [new Findings(), callerWith(fault)]
    const cache = new CheckedCache('sessions', findings, { isEvictable: false })
    await cache.set(caller, [{ key: 'key', bytes: 50 }])
    await cache.set(caller, [{ key: 'key', bytes: 50 }])
    await cache.get(caller, ['key'])
    await cache.delete(caller, ['key'])
    await cache.get(caller, ['key'])
    const found = Object.entries(findings.counts).flatMap(([kind, count]) => (count > 0 ? kind : []))
    t.strictSame(found, expected, fault)
    if (fault === 'loses entries')
      t.match(findings.examples[0], /^lost: sessions\/key: .*set by client.*get by client/s)
  }
})

test('a lost Redis connection fails a call, unless its node was told to stop', async (t) => {
  const server = createServer((socket) => socket.once('data', () => socket.destroy())).listen(0, '127.0.0.1')
  t.teardown(() => void server.close())
  await once(server, 'listening')
  for (const isStopped of [false, true]) {
    const findings = new Findings()
    const nextNode = () => ({ port: (server.address() as AddressInfo).port, isStopped: () => isStopped })
    const { send } = new RedisClient({ nextNode, cache: 'sessions', timeoutMs: 60_000 })
    const caller = { name: 'client', cache: new RedisCache({ send, random: new Random(1), findings }), lagMs: 0 }
    await new CheckedCache('sessions', findings, { isEvictable: false }).get(caller, ['key'])
    t.strictSame([findings.counts.failed, findings.unknownOutcomes], isStopped ? [0, 1] : [1, 0])
  }
})

test('a crash does not excuse an unknown outcome on a Redis connection that stays open', async (t) => {
  const findings = Object.assign(new Findings(), { isNodeKilled: true })
  const reply = '-ERR an earlier attempt may have executed this write. The command may have taken effect.'
  findings.addFailure('set', new RetryableReply(reply))
  t.strictSame([findings.unknownOutcomes, findings.retries.map(({ kind }) => kind)], [0, ['unknown outcome']])
})

const MiB = 2 ** 20
const usualPeaks: Peaks = {
  index: 0,
  rssBytes: 200 * MiB,
  accountBytes: { input: MiB, output: MiB, replication: MiB, retained: MiB },
  connections: 64,
}

/** Returns the names of the rows that fail in a good run with these changes. */
function failures(changes: Partial<SoakResult>, changedOptions: Partial<SoakOptions> = {}): string[] {
  const sizes = { memoryBytes: 64 * MiB, largestBytes: 8 * MiB }
  const options = { ...sizes, durationMs: 720_000, deletesPerSecond: 10, tagsPerSecond: 0, ...changedOptions }
  const result: SoakResult = {
    findings: new Findings(),
    abortedBy: undefined,
    crashes: 0,
    leaks: [],
    evictions: 1,
    redisKeys: 3,
    logs: [],
    messages: { published: 1, wrong: 0 },
    completed: new Map([['deletes', 10]]),
    loadMs: 1_000,
    peaks: [usualPeaks],
    restartsMs: { loaded: [2], idle: [1], killed: [1] },
    steady: steadyWith('rssBytes', [0, 0, 0]),
    cpuWaits: [],
    ...changes,
  }
  result.findings.hits++
  return rowsOf(result, options as SoakOptions).flatMap(({ name, status }) => (status === 'FAILED' ? name : []))
}

/** Returns the steady period of a node in which only one figure changes. */
function steadyWith(field: keyof Collected, mebibytes: number[]): SoakResult['steady'] {
  return [{ collected: mebibytes.map((each) => ({ rssBytes: 0, liveBytes: 0, [field]: each * MiB })), cores: 1 }]
}

test('a broken promise fails every run, and slowness fails only a strict one', async (t) => {
  const failedRows = (changes: Partial<SoakResult>, durationMs = 180_000): number[] =>
    [false, true].map((isStrict) => failures(changes, { durationMs, isStrict }).length)
  t.strictSame(failedRows({}), [0, 0])
  for (const kind of Object.keys(new Findings().counts) as (keyof Findings['counts'])[]) {
    const findings = new Findings()
    findings.add(kind, () => kind)
    t.strictSame(failedRows({ findings }), [1, 1], kind)
  }
  const findings = new Findings()
  findings.addFailure('get', new RetryableReply('overloaded'))
  t.strictSame(failedRows({ findings }), [1, 1])
  const retried = new Findings()
  retried.addHttpRetry('GET', 'overloaded', 0)
  t.strictSame(failedRows({ findings: retried }), [1, 1])
  t.strictSame(failedRows({ evictions: 0 }), [1, 1])
  t.strictSame(failedRows({ completed: new Map([['deletes', 0]]) }), [1, 1])
  t.strictSame(failedRows({ redisKeys: 0 }), [1, 1])
  t.strictSame(failedRows({ crashes: 1 }), [1, 1])
  t.strictSame(failedRows({ leaks: ['node-1 pool: 4096 bytes'] }), [1, 1])
  t.strictSame(failedRows({ abortedBy: 'a restart did not end' }), [1, 1])
  t.strictSame(failedRows({ loadMs: 2_000 }), [0, 1])
  t.strictSame(failedRows({ restartsMs: { loaded: [60_001], idle: [1], killed: [1] } }), [0, 1])
  const steady = steadyWith('rssBytes', [150, 155, 160])
  t.strictSame(failedRows({ steady }, 599_999), [0, 1])
  t.strictSame(failedRows({ steady }, 600_000), [1, 1], 'growth fails every run of ten minutes')
})

test("every process must keep its RSS within the manual's formula, for its own memory and connections", async (t) => {
  const rss = (mebibytes: number, changes?: Partial<Peaks>, isUnequal = false) => {
    const peaks = [usualPeaks, { ...usualPeaks, rssBytes: mebibytes * MiB, ...changes }, usualPeaks]
    return failures({ peaks }, { isStrict: true, isUnequal })
  }
  const failed = ['peak RSS by node, MiB']
  t.strictSame([rss(302.5), rss(302.7)], [[], failed])
  t.strictSame([rss(297.5, { connections: 0 }), rss(297.7, { connections: 0 })], [[], failed])
  t.strictSame([rss(376.1, { index: 1 }, true), rss(376.3, { index: 1 }, true)], [[], failed])
})

test('an account fails the run one byte above its bound, and if it was not measured', async (t) => {
  const bounds = accountBoundsOf(64 * MiB, 64, 8 * MiB)
  t.strictSame(bounds, { input: 47 * MiB, output: 47 * MiB, replication: 46 * MiB, retained: 25 * MiB + 65_536 })
  for (const account of accountNames) {
    const peak = (bytes: number) =>
      failures({ peaks: [{ ...usualPeaks, accountBytes: { ...bounds, [account]: bytes } }] })
    const failed = [`peak of ${account} account, MiB`]
    t.strictSame([peak(bounds[account]), peak(bounds[account] + 1), peak(0)], [[], failed, failed])
  }
  t.equal(failures({ peaks: [] }, { isStrict: true }).length, accountNames.length + 1)
})

test('a leak counts as growth, but requests in flight do not', async (t) => {
  const rows = { liveBytes: 'growth of live memory, MiB', rssBytes: 'growth of collected RSS, MiB' }
  for (const field of ['liveBytes', 'rssBytes'] as const) {
    const growth = (...mebibytes: number[]) => failures({ steady: steadyWith(field, mebibytes) })
    t.strictSame(growth(100, 100, 100, 100, 116, 108, 124, 100, 116), [])
    t.strictSame(growth(100, 117, 119, 105, 106, 107, 109, 110, 112), [rows[field]])
  }
  t.strictSame(failures({ steady: [] }), Object.values(rows))
})

test('only the node that has restarted last may still grow, and only in RSS', async (t) => {
  const flat = steadyWith('rssBytes', [100, 100, 100])
  const growing = (field: 'liveBytes' | 'rssBytes', index: number) =>
    failures({ steady: [0, 1, 2].flatMap((at) => (at === index ? steadyWith(field, [100, 105, 110]) : flat)) }).length
  t.strictSame([growing('rssBytes', 0), growing('rssBytes', 1), growing('rssBytes', 2)], [1, 0, 1])
  t.equal(growing('liveBytes', 1), 1)
})

test('a retryable error is excused only if one node has waited for a CPU during most of the attempt', async (t) => {
  /** Returns ten seconds of samples. Each node waits for its share of the time between `fromMs` and `toMs`. */
  const waits = (shares: number[], fromMs = 0, toMs = 10_000): WaitSample[] =>
    Array.from({ length: 101 }, (_, index) => {
      const spanMs = Math.max(0, Math.min(index * 100, toMs) - fromMs)
      return { atMs: index * 100, waitedMs: new Map(shares.map((share, pid) => [pid, 60_000 + share * spanMs])) }
    })
  const cases: [name: string, attemptMs: number, cpuWaits: WaitSample[], isExcused: boolean][] = [
    ['a starved node', 3_000, waits([0.1, 0.9, 0.1]), true],
    ['a node that gets no CPU for two seconds', 3_000, waits([1], 5_000, 7_000), true],
    ['a busy machine', 3_000, waits([0.4, 0.4, 0.4]), false],
    ['a wait before the attempt', 3_000, waits([1], 0, 5_000), false],
    ['a wait after the attempt', 3_000, waits([1], 8_000), false],
    ['a wait that is too short for a timeout', 600, waits([0.7]), false],
    ['an immediate refusal', 10, waits([1]), false],
    ['an immediate refusal between distant samples', 10, waits([1]).filter(({ atMs }) => atMs % 2_000 === 0), false],
    ['a system without /proc', 3_000, waits([]), false],
  ]
  const rows: [Retry['kind'], string][] = [
    ['HTTP', 'retried HTTP requests'],
    ['Redis', 'retryable Redis errors'],
    ['unknown outcome', 'other unknown Redis outcomes'],
  ]
  for (const [name, attemptMs, cpuWaits, isExcused] of cases) {
    const findings = new Findings()
    for (const [kind] of rows)
      findings.retries.push({ kind, beganMs: 5_000, endedMs: 5_000 + attemptMs, description: '' })
    t.strictSame(failures({ findings, cpuWaits }).sort(), isExcused ? [] : rows.map(([, row]) => row).sort(), name)
  }
})

test("a probe's last complete report counts, and its reports stay out of the logs", async (t) => {
  const stderr = `ions":1}${reportSuffix}\nan error\n{"collections":2}${reportSuffix}\n`
  t.strictSame(lastReportIn(`${stderr}{"coll`), { collections: 2 })
  t.equal(withoutReports(stderr), 'an error\n')
})

test('a long run measures growth for half of its duration, after the restarted node has warmed up', async (t) => {
  const minutes = (duration: number, restarted: number, isStrict = false) =>
    Object.values(steadyPeriodOf({ durationMs: duration * 60_000, isStrict }, restarted * 60_000)).map(
      (ms) => ms / 60_000,
    )
  t.strictSame(minutes(12, 5), [9, 15])
  t.strictSame(minutes(60, 21), [30, 60])
  t.strictSame(minutes(3, 1), [1.5, 3], 'a short run does not wait')
  t.strictSame(minutes(3, 1, true), [5, 6.5], 'unless it is strict')
})
