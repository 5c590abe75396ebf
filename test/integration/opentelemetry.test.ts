/** Tests the adapter with a provider that only records. packages/opentelemetry.long.ts uses the real SDK. */
import { hasSubscribers } from 'node:diagnostics_channel'
import { createRequire } from 'node:module'
import { SpanKind, SpanStatusCode } from '@opentelemetry/api'
import { pino } from 'pino'
import { configOf } from '#node/config/config.js'
import { CacheNode } from '#node/node.js'
import { startTracing, stopTracing } from '#sdk/adapters/opentelemetry.js'
import { Ringhold } from '#sdk/index.js'
import { patienceMs, until } from '#support/until.ts'
import { type Test, test } from '#tap'
import { endNode } from '../node/end-node.ts'
import { sharedFleet } from './in-process-fleet.ts'
import { startRelay } from './relays.ts'

interface Recorded {
  readonly name: string
  readonly kind: SpanKind
  readonly attributes: Record<string, unknown>
  status?: object
}

const ids = { traceId: '1'.repeat(32), spanId: '2'.repeat(16), traceFlags: 3 }

/** Starts tracing until the test ends. `spansOf` returns the spans that have ended when a call has. */
function record(t: Test, options = {}) {
  const ended: Recorded[] = []
  const startSpan = (name: string, given: Omit<Recorded, 'name'>) => {
    const span: Recorded = { name, ...given }
    return {
      spanContext: () => ids,
      setAttributes: (attributes: object) => Object.assign(span.attributes, attributes),
      setStatus: (status: object) => Object.assign(span, { status }),
      end: () => ended.push(span),
    }
  }
  const tracerProvider = { getTracer: () => ({ startSpan }) } as never
  startTracing({ tracerProvider, ...options })
  t.teardown(stopTracing)
  const spansOf = (call: Promise<unknown>) => Promise.allSettled([call]).then(() => ended.splice(0))
  return { tracerProvider, spansOf }
}

async function clientOf(t: Test): Promise<Ringhold> {
  const nodes = (await sharedFleet(1)).map(({ clientUrl }) => clientUrl)
  const client = await Ringhold.connect({ nodes, timeoutMs: patienceMs })
  t.teardown(() => client.close())
  return client
}

test('a call becomes a database span with its outcome, and without its keys', async (t) => {
  const client = await clientOf(t)
  const { spansOf } = record(t)
  const of = (command: string) => ({
    'db.system.name': 'ringhold',
    'db.operation.name': command,
    'db.namespace': 'default',
  })
  t.strictSame(await spansOf(client.set('secret:a', 'text')), [
    { name: 'set default', kind: SpanKind.CLIENT, attributes: of('set') },
  ])
  t.strictSame((await spansOf(client.getMany(['secret:a', 'secret:b'])))[0]?.attributes, {
    ...of('get'),
    ...{ 'ringhold.key_count': 2, 'ringhold.outcome': 'miss', 'ringhold.hits': 1, 'ringhold.misses': 1 },
  })
  const code = 'RINGHOLD_NOT_A_NUMBER'
  t.strictSame(await spansOf(client.increment('secret:a')), [
    {
      name: 'increment default',
      kind: SpanKind.CLIENT,
      attributes: { ...of('increment'), 'error.type': code, 'db.response.status_code': code },
      status: { code: SpanStatusCode.ERROR },
    },
  ])
  for (const [reason, type] of [
    [new RangeError('secret'), 'RangeError'],
    ['secret', '_OTHER'],
  ])
    t.match(await spansOf(client.get('a', { signal: AbortSignal.abort(reason) })), [
      { attributes: { 'error.type': type } },
    ])
  const others = await spansOf(
    Promise.all([client.count({ prefix: 'secret' }), client.invalidateTag('secret'), client.publish('secret', 1)]),
  )
  t.strictSame(others.map(({ name }) => name).sort(), ['count default', 'invalidateTag default', 'publish'])
  t.notMatch(JSON.stringify(others), /secret/)
})

test('callers that compete for one key have no failed spans', async (t) => {
  const clients = [await clientOf(t), await clientOf(t)]
  const { spansOf } = record(t)
  const calls = [...clients, ...clients].flatMap((client) => [
    client.getOrSet('loaded', () => 1),
    client.update<number>('updated', (count = 0) => count + 1),
    client.withLock('locked', () => {}, { waitMs: patienceMs }),
  ])
  const spans = await spansOf(Promise.all(calls))
  t.ok(spans.length >= calls.length)
  t.strictSame(
    spans.filter(({ status }) => status),
    [],
  )
})

test('with `recordKeys`, a span has the first 100 keys, or the prefix, tags or channel', async (t) => {
  const client = await clientOf(t)
  const { spansOf } = record(t, { recordKeys: true })
  const keys = Array.from({ length: 101 }, (_, at) => `k${at}`)
  const attributeOf = async (name: string, call: Promise<unknown>) => (await spansOf(call))[0]?.attributes[name]
  t.strictSame(await attributeOf('ringhold.keys', client.getMany(keys)), keys.slice(0, 100))
  t.equal(await attributeOf('ringhold.prefix', client.count({ prefix: 'k' })), 'k')
  t.strictSame(await attributeOf('ringhold.tags', client.invalidateTag(keys)), keys.slice(0, 100))
  t.equal(await attributeOf('ringhold.channel', client.publish('news', 1)), 'news')
})

test("a limiter's call has one span with its decision, wherever that was made", async (t) => {
  const client = await clientOf(t)
  await using away = await Ringhold.connect({ nodes: (await startRelay(t)).url, failOpen: true })
  const { spansOf } = record(t)
  const decisionOf = async (of: Ringhold, limit: number, cost = 1) => {
    const spans = await spansOf(of.limiter(`limit-${limit}`, { limit, periodMs: 3_600_000 }).consume('a', { cost }))
    t.match(spans, { length: 1, 0: { name: 'limiter.consume default' } })
    const { attributes = {}, status } = spans[0] ?? {}
    return [attributes['ringhold.outcome'], attributes['ringhold.limiter.allowed'], status !== undefined].join(' ')
  }
  t.equal(await decisionOf(client, 1, 0), 'allowed true false')
  t.equal(await decisionOf(client, 1, 2), 'denied false false', 'a cost above the burst')
  t.equal(await decisionOf(client, 1), 'allowed true false')
  t.equal(await decisionOf(client, 1), 'denied false false')
  t.equal(await decisionOf(client, 0), 'denied false false', 'without a request')
  t.equal(await decisionOf(away, 1), 'failed-open true true')
  t.equal(await decisionOf(away, 1), 'failed-open false true')
})

test('the node gets the trace context of each span', async (t) => {
  const traced: string[] = []
  const write = (line: string) => {
    const { traceparent, command = 'http' } = JSON.parse(line)
    if (traceparent === `00-${ids.traceId}-${ids.spanId}-03`) traced.push(command)
  }
  const config = configOf({ RINGHOLD_PORT: '0', RINGHOLD_PEER_PORT: '0' })
  const node = new CacheNode({ config, logger: pino({ level: 'debug' }, { write }), onFatal: t.error })
  t.teardown(() => endNode(node))
  await node.start()
  await using client = await Ringhold.connect({ nodes: node.clientUrl, timeoutMs: patienceMs })
  record(t)
  await client.get('a')
  await client.limiter('l', { limit: 1, periodMs: 1_000 }).consume('a')
  await client.count()
  await until(() => traced.length === 3, 'the node has logged the calls')
  t.strictSame(traced, ['get', 'limiter.consume', 'http'])
})

test('starting twice adds no spans, also from the other build, and stopping ends those in flight', async (t) => {
  const client = await clientOf(t)
  const { spansOf, tracerProvider } = record(t)
  const commonJs = createRequire(import.meta.url)('@ringhold/sdk/opentelemetry')
  const before = client.get('a')
  startTracing({ tracerProvider })
  commonJs.startTracing({ tracerProvider })
  t.equal((await spansOf(Promise.all([before, client.get('a')]))).length, 2)
  t.throws(() => startTracing({ keys: true } as never), { code: 'RINGHOLD_BAD_OPTION', message: 'recordKeys' })
  const inFlight = client.get('a')
  stopTracing()
  t.equal((await spansOf(Promise.all([inFlight, client.get('b')]))).length, 1)
  for (const event of ['start', 'error', 'asyncEnd']) t.notOk(hasSubscribers(`tracing:ringhold:command:${event}`))
  startTracing()
  t.equal(await client.get('absent'), undefined, 'calls work without a provider')
})
