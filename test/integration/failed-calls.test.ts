/** Tests that the error of a call says which call it was, and that the application's own errors stay as they are. */
import { inspect } from 'node:util'
import { Ringhold, RingholdError, type RingholdOptions, RingholdPartialError } from '#sdk/index.js'
import { patienceMs } from '#support/until.ts'
import { type Test, test } from '#tap'
import { virtualClient } from '../sdk/call/virtual-client.ts'
import { sharedFleet } from './in-process-fleet.ts'
import { startRelay } from './relays.ts'

const key = 'cart:secret'
const never = new Promise<never>(() => {})

async function clientOf(t: Test, options: Partial<RingholdOptions> = {}): Promise<Ringhold> {
  const nodes = (await sharedFleet(1)).map(({ clientUrl }) => clientUrl)
  const client = new Ringhold({ nodes, timeoutMs: patienceMs, connectTimeoutMs: patienceMs, ...options })
  t.teardown(() => client.destroy())
  return client.on('error', () => {})
}

function errorOf(call: Promise<unknown>): Promise<RingholdError> {
  return call.then(
    () => Promise.reject(new Error('the call has succeeded')),
    (error) => error,
  )
}

function callIn({ facts: { command, cache, keyPrefix } }: RingholdError): string {
  return [command, cache, keyPrefix].filter((each) => each !== undefined).join(' ')
}

const calls: [expected: string, call: (client: Ringhold) => Promise<unknown>][] = [
  ['get shop cart:', (client) => client.get(key)],
  ['get shop cart:', (client) => client.getEntry(key, { node: 'n1' })],
  ['get shop cart:', (client) => client.getMany([key, 'user:secret'])],
  ['set shop cart:', (client) => client.set(key, 1)],
  ['set shop cart:', (client) => client.setMany([[key, 1]])],
  ['delete shop cart:', (client) => client.delete(key)],
  ['delete shop cart:', (client) => client.deleteMany([key])],
  ['increment shop cart:', (client) => client.increment(key)],
  ['touch shop cart:', (client) => client.touch(key, { ttlMs: 1 })],
  ['get-and-touch shop cart:', (client) => client.getAndTouch(key, { ttlMs: 1 })],
  ['take shop cart:', (client) => client.take(key)],
  ['update shop cart:', (client) => client.update(key, () => 1)],
  ['markStale shop cart:', (client) => client.markStale(key)],
  ['refresh shop cart:', (client) => client.refresh(key, () => 1)],
  ['withLock shop cart:', (client) => client.withLock(key, () => 1)],
  ['hash.get shop cart:', (client) => client.hash(key).get('a')],
  ['hash.set shop cart:', (client) => client.hash(key).set({ a: 'b' })],
  ['limiter.consume shop logins:', (client) => client.limiter('logins', { limit: 1, periodMs: 1 }).consume('secret')],
  ['delete shop logins:', (client) => client.limiter('logins', { limit: 1, periodMs: 1 }).reset('secret')],
  ['keys shop', (client) => client.keys({ prefix: key }).next()],
  ['count shop', (client) => client.count()],
  ['clear shop', (client) => client.clear()],
  ['invalidateTag shop', (client) => client.invalidateTag('user:secret')],
  ['publish', (client) => client.publish('user:secret', 1)],
  ['subscribe', (client) => client.subscribe('user:secret')],
  ['ping', (client) => client.ping()],
]

test('every method names its call in an outage and on a closed client, without the key or tag', async (t) => {
  const client = await clientOf(t, { nodes: (await startRelay(t)).url, cache: 'shop', timeoutMs: 100 })
  const check = async (rows: typeof calls) => {
    const errors = await Promise.all(rows.map(([, call]) => errorOf(call(client))))
    t.strictSame(
      errors.map(callIn),
      rows.map(([expected]) => expected),
    )
    for (const error of errors) t.notMatch(inspect(error, { depth: 5 }), /secret/, callIn(error))
  }
  await check(calls.filter(([name]) => !/^(count|clear) /.test(name)))
  await client.close()
  await check([
    ...calls,
    ['getOrSet shop cart:', (client) => client.getOrSet(key, () => 1)],
    ['getOrSetMany shop cart:', (client) => client.getOrSetMany([key], () => ({ [key]: 1 }))],
  ])
})

test('keyPrefix ends at a colon within 16 characters, and is never the whole key', async (t) => {
  const client = await clientOf(t)
  await client.close()
  const [within, beyond] = [`${'é'.repeat(15)}:`, `${'é'.repeat(16)}:`]
  const rows = [['a:b:c', 'a:'], [`${within}a`, within], [`${beyond}a`], ['secret'], ['secret:'], [7]]
  for (const [given, expected] of rows)
    t.equal((await errorOf(client.get(given as string))).facts.keyPrefix, expected, String(given))
})

test('keyPrefix is omitted if it begins with a digit or a plus sign, or contains an at sign', async (t) => {
  const client = await clientOf(t)
  await client.close()
  const prefixOf = async (prefix: string) => (await errorOf(client.get(`${prefix}jo@example.org`))).facts.keyPrefix
  for (const prefix of ['192.0.2.44:', '2001:', '+4930123456:', 'al@example.org:', '@al:'])
    t.equal(await prefixOf(prefix), undefined, prefix)
  for (const prefix of ['app.user:', 'v2:', 'a+b:', '{cart}:', '/page:', ':']) t.equal(await prefixOf(prefix), prefix)
})

test("a node's error, a refused value and a load's timeout keep their messages, and name the call", async (t) => {
  const client = await clientOf(t)
  await client.set(key, 'text')
  const refused = await errorOf(client.increment(key))
  t.strictSame([refused.code, callIn(refused)], ['RINGHOLD_NOT_A_NUMBER', 'increment default cart:'])
  t.notMatch(refused.message, /cart/)
  t.equal(callIn(await errorOf(client.set(key, undefined))), 'set default cart:')
  const schema = {
    '~standard': { version: 1, validate: async () => ({ issues: [{ message: 'no' }] }) },
  } as const
  const checked = client.cache('checked', { schema })
  t.equal(callIn(await errorOf(checked.set(key, 1 as never))), 'set checked cart:')
  t.equal(callIn(await errorOf(checked.update(key, () => 1 as never))), 'update checked cart:')
  t.equal(callIn(await errorOf(client.getOrSetMany(['row:1'], () => 5 as never))), 'getOrSetMany default row:')
  let given: AbortSignal | undefined
  const load = ({ signal }: { signal: AbortSignal }) => {
    given = signal
    return never
  }
  const timeout = await errorOf(client.getOrSet('row:1', load, { loadTimeoutMs: 20 }))
  t.equal(callIn(timeout), 'getOrSet default row:')
  t.equal(given?.reason, timeout)
})

test('an error of the application keeps its identity and its fields, even if it is a RingholdError', async (t) => {
  const client = await clientOf(t)
  const rows: Record<string, (fail: () => never, signal: AbortSignal) => Promise<unknown>> = {
    loader: (fail) => client.getOrSet('row:1', fail),
    'batch loader': (fail) => client.getOrSetMany(['row:2'], fail),
    refresh: (fail) => client.refresh('row:3', fail),
    update: (fail) => client.update('row:4', fail),
    job: (fail) => client.withLock('row:5', fail),
    codec: (fail) => client.cache('a', { codec: { contentType: 'a/b', encode: fail, decode: fail } }).set(key, {}),
    'signal of get': (_, signal) => client.get(key, { signal }),
    'signal of update': (_, signal) => client.update(key, () => 1, { signal }),
    'signal of withLock': (_, signal) => client.withLock(key, () => 1, { signal }),
    'signal of hash.get': (_, signal) => client.hash(key).get('a', { signal }),
    'signal of count': (_, signal) => client.count({ signal }),
    'signal of publish': (_, signal) => client.publish('a', 1, { signal }),
    'signal of subscribe': (_, signal) => client.subscribe('a', { signal }),
  }
  for (const [name, call] of Object.entries(rows)) {
    const own = new RingholdError('RINGHOLD_BAD_OPTION', { detail: 'its own' })
    const fail = () => {
      throw own
    }
    t.equal(await errorOf(call(fail, AbortSignal.abort(own))), own, name)
    t.strictSame(own.facts, { detail: 'its own' }, name)
  }
  await client.set(key, 'text')
  t.equal(callIn(await errorOf(client.getOrSet('row:6', () => client.increment(key)))), 'increment default cart:')
})

test('calls that share an error reject with copies, and those that fail open report the error itself', async (t) => {
  const { client, engine, node, time } = await virtualClient({ inFlightMax: 1 })
  node.stuckKey = 'stuck'
  const reported: RingholdError[] = []
  engine.events.on('error', (error) => reported.push(error))
  const stuck = errorOf(client.get('stuck'))
  const refused = Promise.all([errorOf(client.get('a:1')), errorOf(client.delete('b:1'))])
  await time.until(client.get('c:1', { failOpen: true }))
  t.strictSame((await refused).map(callIn), ['get default a:', 'delete default b:'])
  t.strictSame(
    reported.map((error) => [error.code, callIn(error)]),
    [['RINGHOLD_QUEUE_FULL', '']],
  )
  t.equal(callIn(await time.until(stuck)), 'get default')
})

test("an update's timeout blames its slow function, unless other writes have used up the time", async (t) => {
  const { client, time } = await virtualClient({ timeoutMs: 1_000 })
  const slow = await time.until(errorOf(client.update('a', () => never)))
  t.match(slow.message, /^the update timed out after 1000 ms, while its function was still running\./)
  const first = client.update('b', () => time.sleep(800).then(() => 1))
  const second = errorOf(client.update('b', () => time.sleep(300).then(() => 2)))
  await time.until(first)
  t.match((await time.until(second)).message, /while other writes of the key went first/)
})

test("an error of the application's iterator keeps its identity and fields", async (t) => {
  const client = await clientOf(t)
  const errors = [
    new (class extends RingholdError {})('RINGHOLD_BAD_KEY'),
    new (class extends RingholdError {})('RINGHOLD_PARTIAL'),
    new RingholdError('RINGHOLD_BAD_KEY'),
    new RingholdError('RINGHOLD_PARTIAL'),
    new RingholdPartialError(new Map(), []),
    Object.freeze(new RingholdPartialError(new Map(), [])),
  ]
  for (const own of errors) {
    const facts = { ...own.facts }
    const items = {
      [Symbol.iterator](): Iterator<never> {
        throw own
      },
    }
    t.equal(await errorOf(client.getMany(items)), own)
    t.equal(await errorOf(client.setMany(items)), own)
    t.equal(await errorOf(client.deleteMany(items)), own)
    t.strictSame(own.facts, facts)
  }
})

test("a RingholdError that the application's getter throws keeps its code and message, even if it is frozen", async (t) => {
  const client = await clientOf(t)
  for (const own of [new RingholdError('RINGHOLD_BAD_KEY'), new RingholdPartialError(new Map(), [])]) {
    const options = {
      get timeoutMs(): number {
        throw Object.freeze(own)
      },
    }
    const { code, message } = await errorOf(client.getMany(['a'], options))
    t.strictSame({ code, message }, { code: own.code, message: own.message })
  }
})
