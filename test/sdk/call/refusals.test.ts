/** Tests which error a call ends with when nodes keep refusing it. */
import { test } from 'tap'
import { Retries } from '#node/replication/commands/retries.js'
import { batchInFlightMax } from '#sdk/call/batch.js'
import { Ringhold, RingholdError } from '#sdk/index.js'
import { allCapabilities, problemOf } from '#sdk/protocol/index.js'
import { patienceMs, until } from '#support/until.js'
import { fakeFleet, testEachTransport } from '../fake-fleet.ts'

const patient = { timeoutMs: patienceMs, connectTimeoutMs: patienceMs }
const short = { timeoutMs: 1_000 }
const code = 'RINGHOLD_QUOTA_EXCEEDED'
/** The refusal asks for a pause that is longer than any deadline, so no retry is in flight when a call ends. */
const rateLimit = new RingholdError(code, { detail: '"shop" is limited', retryAfterMs: 2 * patienceMs })

test('a call that the rate limit delays until its deadline rejects with RINGHOLD_QUOTA_EXCEEDED', async (t) => {
  const fleet = await fakeFleet(t, 1)
  const node = fleet.owner('a')
  node.knows = allCapabilities
  const check = async (transport: 'stream' | 'post') => {
    const cache = await Ringhold.connect({ transport, nodes: fleet.urls, ...patient })
    t.teardown(() => cache.destroy())
    await cache.get('warm')
    const refused = { code, executed: 'no', retryable: true, message: /"shop" is limited/ }
    const keys = Array.from({ length: batchInFlightMax + 1 }, (_, at) => `key-${at}`)
    const failures = await cache.getMany(keys, short).catch((error) => error.failures)
    t.strictSame(
      [failures.size, new Set([...failures.values()].map(({ code }) => code))],
      [keys.length, new Set([code])],
    )
    t.notOk(seen.has(keys.at(-1) as string), `${transport}: a batch gives up on the keys that it has not sent`)
    const write = t.rejects(cache.set(transport, 1, { timeoutMs: 1_200 }), refused, `${transport}: a write`)
    await until(() => seen.has(transport), 'the node has refused the write')
    await cache.get('warm')
    await Promise.all([
      write,
      t.rejects(cache.get(transport, short), refused, `${transport}: a call that is queued behind the write`),
      t.rejects(cache.get('b', short), refused, `${transport}: a read`),
      t.rejects(
        cache.update('c', () => 1, short),
        { code },
        `${transport}: an update`,
      ),
      t.rejects(cache.count(short), { code }, `${transport}: a call on the whole cache`),
    ])
    t.equal(cache.stats().timeouts, 0)
  }
  const seen = new Set<string>()
  node.onCommand = (exchange) => {
    const { command } = exchange
    if (command.key === 'warm') return false
    seen.add(command.key)
    exchange.answer(rateLimit)
    return true
  }
  node.hook = ({ url = '' }, response) => {
    if (!url.includes('/count')) return false
    response.writeHead(429, { 'content-type': 'application/problem+json' }).end(JSON.stringify(problemOf(rateLimit)))
    return true
  }
  await Promise.all([check('stream'), check('post')])
})

testEachTransport('a rate-limited call succeeds if a retry is admitted in time', async (t, transport) => {
  const fleet = await fakeFleet(t, 1)
  await using cache = await Ringhold.connect({ transport, nodes: fleet.urls, ...patient })
  let refusals = 2
  fleet.owner('a').onCommand = (exchange) => {
    if (refusals-- <= 0) return false
    exchange.answer(new RingholdError(code, { retryAfterMs: 1 }))
    return true
  }
  await cache.set('a', 1)
  t.strictSame([await cache.get('a'), cache.stats().retries], [1, 2])
})

testEachTransport('a write whose outcome the node has forgotten is not retried', async (t, transport) => {
  const fleet = await fakeFleet(t, 1)
  const node = fleet.owner('a')
  node.knows = allCapabilities
  await using cache = await Ringhold.connect({ transport, nodes: fleet.urls, ...patient })
  // The client recognizes these refusals by their text, so the test takes them from the node's own code.
  const dedup = { mayBeForgotten: () => true, typeOf: () => 'deleted', versionOf: () => 1, savedReplyOf: () => {} }
  const retries = new Retries({ context: { self: node.name }, dedup } as never)
  const take = { type: 'take' } as never
  for (const refuse of [() => retries.checkIsNew(take), () => retries.firstOutcome(1, take)]) {
    node.onCommand = (exchange) => {
      try {
        refuse()
      } catch (error) {
        exchange.answer(error as RingholdError)
      }
      return true
    }
    await t.rejects(cache.take('a'), { code: 'RINGHOLD_OWNER_TIMEOUT', executed: 'unknown' })
  }
  t.equal(cache.stats().retries, 0)
})
