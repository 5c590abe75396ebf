import { inspect } from 'node:util'
import { jobInFlightMax } from '#sdk/call/bursts/backlog.js'
import { Ringhold, RingholdPartialError } from '#sdk/index.js'
import { RingholdError } from '#sdk/protocol/index.js'
import { patienceMs } from '#support/until.ts'
import { test } from '#tap'
import { settlesBeforeTimers } from '../event-order.ts'
import { fakeFleet, testEachTransport } from '../fake-fleet.ts'
import { silent } from '../fake-node.ts'

const keys = Array.from({ length: 50 }, (_, index) => `key-${index}`)

testEachTransport(
  'each key is sent directly to its owner, and a stable ring causes no 421 redirects',
  async (t, transport) => {
    const fleet = await fakeFleet(t, 5)
    await using cache = await Ringhold.connect({ transport, nodes: fleet.urls.slice(0, 1) })
    await cache.setMany(keys.map((key) => [key, key]))
    t.strictSame(await cache.getMany(keys), keys)
    const commands = fleet.members.flatMap((node) => node.seen.map((seen) => ({ node, ...seen })))
    const strays = commands.filter(
      ({ node, url, headers }) =>
        url !== '/v1/topology' &&
        (fleet.owner(url.split('/').at(-1) as string) !== node || headers['ringhold-route'] !== 'direct'),
    )
    t.strictSame(strays, [])
    t.match(cache.stats(), { redirects: 0, retries: 0, requests: 100 })
  },
)

testEachTransport(
  'values are returned in key order, with undefined for misses and repeats for duplicate keys',
  async (t, transport) => {
    const fleet = await fakeFleet(t)
    await using cache = await Ringhold.connect({ transport, nodes: fleet.urls })
    await cache.setMany(
      new Map<string, unknown>([
        ['a', 1],
        ['b', null],
      ]),
    )
    await cache.setMany(Object.entries({ c: 'x' }))
    t.strictSame(await cache.getMany(['c', 'miss', 'a', 'b', 'a']), ['x', undefined, 1, null, 1])
    t.strictSame(await cache.getMany([]), [])
    t.strictSame(await cache.setMany([]), [])
    t.equal(await cache.deleteMany(['a', 'a', 'miss', 'b']), 2)
  },
)

testEachTransport(
  "an entry's options override the call's, and the last entry of a duplicate key is stored",
  async (t, transport) => {
    const fleet = await fakeFleet(t)
    await using cache = await Ringhold.connect({ transport, nodes: fleet.urls })
    await cache.setMany(
      [
        ['a', 1],
        ['b', 2, { ttlMs: 5000 }],
        ['d', 2, { ttlMs: undefined }],
        ['c', 1],
        ['c', 2],
      ],
      { ttlMs: 9000 },
    )
    t.match(await cache.getEntry('a'), { ttlMs: 9000 })
    t.match(await cache.getEntry('d'), { ttlMs: 9000 })
    t.match(await cache.getEntry('b'), { ttlMs: 5000 })
    t.equal(await cache.get('c'), 2)
    const results = await cache.setMany(
      [
        ['a', 1],
        ['new', 1],
      ],
      { ifAbsent: true },
    )
    t.match(results, [
      { stored: false, reason: 'condition' },
      { stored: true, created: true },
    ])
  },
)

testEachTransport('multi-key calls keep at most inFlightMax commands in flight', async (t, transport) => {
  const fleet = await fakeFleet(t, 2)
  await using cache = await Ringhold.connect({ transport, nodes: fleet.urls, inFlightMax: 6 })
  let most = 0
  for (const node of fleet.members) {
    node.onCommand = () => {
      most = Math.max(most, cache.stats().inFlight)
      return false
    }
  }
  const results = await Promise.all([1, 2].map((value) => cache.setMany(keys.map((key) => [key, value]))))
  t.equal(results.flat().length, 100)
  t.equal(most, 6)
})

testEachTransport('a large call is sent in batches and reports its progress', async (t, transport) => {
  const fleet = await fakeFleet(t, 2)
  await using cache = await Ringhold.connect({ transport, nodes: fleet.urls, timeoutMs: 60_000 })
  let most = 0
  for (const node of fleet.members) {
    node.onCommand = () => {
      most = Math.max(most, cache.stats().inFlight)
      return false
    }
  }
  const progress: string[] = []
  const entries = Array.from({ length: 2_500 }, (_, index) => [`key-${index}`, index] as const)
  await cache.setMany(entries, { onProgress: ({ done, total }) => progress.push(`${done}/${total}`) })
  t.equal(most, jobInFlightMax)
  t.strictSame(progress, ['1000/2500', '2000/2500', '2500/2500'])
})

test('an uncaught partial failure prints a short summary, however many keys failed', async (t) => {
  const failures = new Map(keys.map((key) => [key, new RingholdError('RINGHOLD_TIMEOUT')]))
  const printed = inspect(new RingholdPartialError(failures, keys), { depth: 5, customInspect: false })
  t.match(printed, /50 of 50 keys failed/)
  t.ok(printed.split('\n').length < 50, printed)
})

testEachTransport(
  'one failed key does not fail the others, and RINGHOLD_PARTIAL reports the key and its error',
  async (t, transport) => {
    const fleet = await fakeFleet(t)
    await using cache = await Ringhold.connect({ transport, nodes: fleet.urls })
    await cache.setMany(keys.map((key) => [key, key]))
    const node = fleet.owner('key-7')
    node.onCommand = (exchange) => {
      if (exchange.command.key !== 'key-7') return false
      exchange.answer(new RingholdError('RINGHOLD_INTERNAL'))
      return true
    }
    const error: RingholdPartialError = await cache.getMany(keys).then(
      () => t.fail('no failure'),
      (reason) => reason,
    )
    t.match(error, { code: 'RINGHOLD_PARTIAL', message: '1 of 50 keys failed' })
    t.strictSame([...error.failures.keys()], ['key-7'])
    t.equal(error.failures.get('key-7')?.code, 'RINGHOLD_INTERNAL')
    t.strictSame(
      error.values,
      keys.map((key) => (key === 'key-7' ? undefined : key)),
    )
    await t.rejects(cache.setMany([['key-7', 1]]), { code: 'RINGHOLD_PARTIAL' })
    await t.rejects(cache.deleteMany(['key-7']), { code: 'RINGHOLD_PARTIAL' })
  },
)

testEachTransport(
  'the timeout covers the whole call, and the error contains the values that arrived in time',
  async (t, transport) => {
    const fleet = await fakeFleet(t)
    await using cache = await Ringhold.connect({ transport, nodes: fleet.urls })
    await cache.setMany(keys.map((key) => [key, key]))
    const frozen = fleet.owner('key-7')
    frozen.onCommand = silent
    const call = cache.getMany(keys, { timeoutMs: 200 })
    t.ok(await settlesBeforeTimers(call, 350))
    const error: RingholdPartialError = await call.then(
      () => t.fail('no failure'),
      (reason) => reason,
    )
    t.equal(error.failures.get('key-7')?.code, 'RINGHOLD_TIMEOUT')
    t.strictSame(
      error.values.filter((value) => value !== undefined),
      keys.filter((key) => fleet.owner(key) !== frozen),
    )
  },
)

testEachTransport('a ring change during a multi-key call redirects only the affected keys', async (t, transport) => {
  const fleet = await fakeFleet(t)
  await using cache = await Ringhold.connect({ transport, nodes: fleet.urls })
  await fleet.add('node-4')
  const results = await cache.setMany(keys.map((key) => [key, key]))
  t.ok(results.every(({ stored }) => stored))
  t.strictSame(await cache.getMany(keys), keys)
  t.ok(fleet.node('node-4').store.size > 0)
})

testEachTransport('deleteMany accepts the options of delete', async (t, transport) => {
  const fleet = await fakeFleet(t)
  await using cache = await Ringhold.connect({ transport, nodes: fleet.urls })
  const [first] = await cache.setMany([
    ['a', 1],
    ['b', 2],
  ])
  const ifVersion = first?.stored === true ? first.version : Number.NaN
  t.equal(await cache.deleteMany(['a', 'b'], { ifVersion }), 1)
  t.strictSame(await cache.getMany(['a', 'b']), [undefined, 2])
  t.equal(await cache.deleteMany(['b'], { ack: 'none' }), 0, 'the count is unknown without an acknowledgement')
  await t.rejects(cache.deleteMany(['b'], { ack: 'some' as 'none' }), { code: 'RINGHOLD_BAD_OPTION' })
})

testEachTransport('modifying the ifVersion array after the call has no effect', async (t, transport) => {
  const fleet = await fakeFleet(t)
  await using cache = await Ringhold.connect({ transport, nodes: fleet.urls })
  const result = await cache.set('a', 1)
  const versions = result.stored ? [result.version] : []
  const sets = [1, 2].map(() => cache.setMany([['a', 2]], { ifVersion: versions }))
  versions.length = 0
  const [once] = await Promise.all(sets)
  t.match(once, [{ stored: true }])
})

const manyKeys = Array.from({ length: 3 * jobInFlightMax }, (_, index) => `key-${index}`)

/** Returns the error of a multi-key call that must fail partly. */
function partialErrorOf(call: Promise<unknown>): Promise<RingholdPartialError> {
  return call.then(
    () => Promise.reject(new Error('the call succeeded')),
    (error) => error,
  )
}

testEachTransport('a large call to a silent node ends with its first timeout', async (t, transport) => {
  const fleet = await fakeFleet(t, 1)
  await using cache = await Ringhold.connect({ transport, nodes: fleet.urls })
  const answered = 10
  let commands = 0
  fleet.node('node-1').onCommand = () => ++commands > answered
  const { failures } = await partialErrorOf(cache.deleteMany(manyKeys, { timeoutMs: 1_000 }))
  t.equal(failures.size, manyKeys.length - answered)
  t.ok(cache.stats().timeouts <= jobInFlightMax, 'only the keys that were sent first wait for their deadline')
  t.match(failures.get('key-500'), { code: 'RINGHOLD_TIMEOUT', executed: 'unknown' })
  t.match(failures.get(`key-${jobInFlightMax}`), { code: 'RINGHOLD_TIMEOUT', executed: 'unknown' })
  t.match(failures.get(manyKeys.at(-1) as string), { code: 'RINGHOLD_TIMEOUT', executed: 'no' })
  t.equal(cache.stats().inFlight, 0)
})

test('an entry with its own timeout neither ends a large call nor is ended by it', async (t) => {
  const fleet = await fakeFleet(t, 1)
  await using cache = await Ringhold.connect({ nodes: fleet.urls, inFlightMax: 1 })
  fleet.node('node-1').onCommand = ({ command }) => command.key === 'silent'
  const [short, long] = [{ timeoutMs: 50 }, { timeoutMs: patienceMs }]
  for (const [call, own] of [
    [long, [short, {}]],
    [short, [{}, long]],
  ] as const) {
    const entries = [['silent', 1, own[0]] as const, ['answered', 2, own[1]] as const]
    const { failures } = await partialErrorOf(cache.setMany(entries, call))
    t.strictSame([...failures.keys()], ['silent'])
  }
})

test('a call that waits for stuck calls to free the in-flight limit obeys its timeout and its signal', async (t) => {
  const fleet = await fakeFleet(t, 1)
  const cache = await Ringhold.connect({ nodes: fleet.urls, inFlightMax: 1, timeoutMs: 10 * patienceMs })
  t.teardown(() => cache.destroy())
  fleet.node('node-1').onCommand = silent
  cache.get('stuck').catch(() => {})
  const { failures } = await partialErrorOf(cache.getMany(keys, { timeoutMs: 50 }))
  t.match(failures.get('key-0'), { code: 'RINGHOLD_TIMEOUT', executed: 'no' })
  await t.rejects(cache.getMany(keys, { signal: AbortSignal.timeout(20) }), { name: 'TimeoutError' })
})
