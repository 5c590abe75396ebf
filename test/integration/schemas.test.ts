/** Tests caches with a schema on real nodes. packages/adapters/schemas.test.js uses zod, valibot and ArkType. */

import { setImmediate as nextTurn } from 'node:timers/promises'
import { Ringhold, RingholdError, type RingholdOptions, type StandardSchema } from '#sdk/index.js'
import { freePorts } from '#support/free-ports.ts'
import { patienceMs, until } from '#support/until.ts'
import { type Test, test } from '#tap'
import { fakeFleet } from '../sdk/fake-fleet.ts'
import { sharedFleet } from './in-process-fleet.ts'

type Input = { cents: number }
type Price = { euros: number }

const old = { price: '1.00' }
const invalid = old as unknown as Input
const badValue = { code: 'RINGHOLD_BAD_VALUE' }

/** Returns a schema that transforms its input in place, and whose output is not a valid input. */
function priceSchema(wait?: (value: Input) => unknown): StandardSchema<Input, Price> {
  const judge = (value: Partial<Input & Price>) => {
    if (typeof value.cents !== 'number') return { issues: [{ message: 'expected a number', path: [{ key: 'cents' }] }] }
    value.euros = value.cents / 100
    delete value.cents
    return { value: value as Price }
  }
  const validate = (value: unknown) =>
    wait ? Promise.resolve(wait(value as Input)).then(() => judge(value as Input)) : judge(value as Input)
  return { '~standard': { version: 1, validate } }
}

function gate<T = void>() {
  let open: (value: T) => void = () => {}
  const opened = new Promise<T>((resolve) => {
    open = resolve
  })
  return { open, opened }
}

async function clientOf(t: Test, options: Partial<RingholdOptions> = {}): Promise<Ringhold> {
  const nodes = options.nodes ?? (await sharedFleet(3)).map(({ clientUrl }) => clientUrl)
  const client = new Ringhold({ connectTimeoutMs: patienceMs, timeoutMs: patienceMs, ...options, nodes })
  t.teardown(() => client.destroy())
  return client
}

const variants = {
  'a schema': { schema: priceSchema() },
  'an asynchronous schema': { schema: priceSchema(() => nextTurn()) },
  'a schema and a near cache': { schema: priceSchema(), nearCache: {} },
}

for (const [name, options] of Object.entries(variants)) {
  test(`with ${name}, every read returns the output, and misses an old shape`, async (t) => {
    const raw = await clientOf(t)
    const prices = raw.cache('default', options)
    const errors: RingholdError[] = []
    raw.on('error', (error) => errors.push(error))
    await raw.setMany(Object.entries({ good: { cents: 250 }, old, throws: null }))
    await raw.set('broken', Buffer.from('{'), { contentType: 'application/json' })
    const reads: Record<string, (key: string) => Promise<unknown>> = {
      get: (key) => prices.get(key),
      getEntry: async (key) => (await prices.getEntry(key))?.value,
      ownCopy: async (key) => (await prices.getEntry(key, { node: raw.ownerOf(key) }))?.value,
      lookup: (key) => prices.lookup(key).then((lookup) => (lookup.found ? lookup.value : undefined)),
      has: async (key) => ((await prices.has(key)) ? { euros: 2.5 } : undefined),
      getMany: async (key) => (await prices.getMany(['good', key]))[1],
      entries: async (key) => {
        for await (const [, value] of prices.entries({ prefix: key })) return value
        return undefined
      },
      getAndTouch: (key) => prices.getAndTouch(key, { ttlMs: null }),
      take: (key) => prices.take(key),
    }
    for (const [method, read] of Object.entries(reads)) {
      const values: unknown[] = []
      for (const key of ['good', 'old', 'throws', 'broken', 'none']) values.push(await read(key))
      t.strictSame(values, [{ euros: 2.5 }, undefined, undefined, undefined, undefined], method)
    }
    t.match(errors[0], { ...badValue, message: /stored value of the key "old" .*: cents: expected a number/ })
    if ('nearCache' in options) t.ok(raw.stats().nearCache.hits > 0)
  })

  test(`with ${name}, every write stores the input, and rejects an invalid one`, async (t) => {
    const raw = await clientOf(t, { failOpen: true })
    const prices = raw.cache('default', options)
    const writes: Record<string, (key: string, value: Input) => Promise<unknown>> = {
      set: (key, value) => prices.set(key, value).then(() => prices.get(key)),
      setMany: (key, value) => prices.setMany([[key, value]]).then(() => prices.get(key)),
      update: (key, value) => prices.update(key, (current) => (current === undefined ? value : undefined)),
      getOrSet: (key, value) => prices.getOrSet(key, () => value),
      getOrSetMany: async (key, value) => (await prices.getOrSetMany([key], () => ({ [key]: value })))[0],
      wrap: (key, value) => prices.wrap(() => value, { key: () => key })(),
    }
    for (const [key, write] of Object.entries(writes)) {
      await raw.set(key, 'old')
      await t.rejects(write(key, invalid), { ...badValue, executed: 'no', cause: [{ message: /a number/ }] }, key)
      await t.rejects(write(key, { cents: Number.NaN }), badValue, 'JSON does not preserve the value')
      t.equal(await raw.get(key), 'old')
      const input = { cents: 100 }
      t.strictSame([await write(key, input), await raw.get(key), input], [{ euros: 1 }, { cents: 100 }, { cents: 100 }])
    }
    const never = () => Promise.reject(new Error('a hit was loaded'))
    t.strictSame(await prices.getOrSet('set', never), { euros: 1 })
    t.strictSame(await prices.getOrSetMany(['set', 'wrap'], never), [{ euros: 1 }, { euros: 1 }])
    t.strictSame(await prices.update('set', (price) => ({ cents: 200 * Number(price?.euros) })), { euros: 2 })
    await t.rejects(prices.setMany(Object.entries({ first: { cents: 1 }, second: invalid })), badValue)
    t.notOk(await raw.has('first'))
  })
}

test('a stale value is served only if it is valid, and also if the loader returns an invalid one', async (t) => {
  const raw = await clientOf(t)
  const prices = raw.cache('default', { schema: priceSchema() })
  const stale = { ttlMs: 1, staleIfErrorMs: 10 * patienceMs }
  await raw.getOrSetMany<unknown>(['good', 'old'], () => ({ good: { cents: 100 }, old }), stale)
  await until(async () => !(await raw.has('good')) && !(await raw.has('old')), 'the values are stale')
  t.strictSame(await prices.getOrSet('good', () => invalid, stale), { euros: 1 })
  await t.rejects(
    prices.getOrSet('old', () => Promise.reject(new Error('down')), stale),
    { message: 'down' },
  )
  t.strictSame(await prices.getOrSet('old', () => ({ cents: 300 }), { ttlMs: 1, staleMs: patienceMs }), { euros: 3 })
})

test('update keeps a hash a hash, even if its fields do not match the schema', async (t) => {
  const raw = await clientOf(t)
  const contentType = 'application/vnd.ringhold.hash'
  const validate = (value: unknown) => ('name' in (value as object) ? { value } : { issues: [{ message: 'no name' }] })
  const users = raw.cache('default', { schema: { '~standard': { version: 1, validate } } })
  await raw.set('ada', { fullName: 'Ada' }, { contentType })
  t.strictSame(await users.update('ada', (user) => user ?? { name: 7 }), { name: '7' })
  t.equal((await raw.getEntry('ada'))?.contentType, contentType)
})

test('a loader may find nothing, and that result can be cached', async (t) => {
  const prices = (await clientOf(t)).cache('default', { schema: priceSchema() })
  const options = { missingTtlMs: 10 * patienceMs }
  t.equal(await prices.getOrSet('a', () => undefined, options), undefined)
  t.equal(await prices.getOrSet('a', () => ({ cents: 1 }), options), undefined)
  t.strictSame(await prices.getOrSetMany(['b', 'c'], () => ({ c: { cents: 100 } })), [undefined, { euros: 1 }])
})

test('handles with different schemas share a load only if its value suits them', async (t) => {
  const raw = await clientOf(t)
  const prices = raw.cache('default', { schema: priceSchema() })
  const both = async (key: string, first: unknown, second: unknown, value: Input) => {
    const codeOf = ({ code }: RingholdError) => code
    let joined: Promise<unknown> | undefined
    const load = async () => {
      joined = (second as Ringhold).getOrSet(key, () => ({ cents: 900 })).catch(codeOf)
      // This read follows the second call's, which has therefore joined the load when it returns.
      await raw.getBytes(key)
      await nextTurn()
      return value
    }
    return [await (first as Ringhold).getOrSet(key, load).catch(codeOf), await joined]
  }
  t.strictSame(await both('a', raw, prices, { cents: 100 }), [{ cents: 100 }, { euros: 1 }])
  t.strictSame(await both('b', raw, prices, invalid), [old, { euros: 9 }])
  t.strictSame(await both('c', prices, raw, invalid), [badValue.code, { cents: 900 }])
  t.strictSame(await both('d', prices, prices, invalid), [badValue.code, badValue.code])
})

test('calls on a key stay in order while a write waits for its schema, and other keys do not wait', async (t) => {
  const raw = await clientOf(t, { nearCache: {} })
  const { open, opened } = gate()
  const prices = raw.cache('default', { schema: priceSchema(({ cents }) => cents === 100 && opened) })
  const slow = { cents: 100 }
  await raw.set('read', old)
  await raw.get('read')
  const calls = Promise.all([
    prices.setMany(['deleted', 'batch', 'updated', 'loaded'].map((key) => [key, slow] as const)),
    prices.set('replaced', slow),
    prices.set('read', slow),
    t.rejects(prices.set('replaced', invalid), badValue),
    prices.set('replaced', { cents: 200 }),
    raw.delete('deleted'),
    raw.setMany([['batch', 'later']]),
    prices.update('updated', (price) => ({ cents: 300 * Number(price?.euros) })),
  ])
  const reads = Promise.all([
    raw.get('read'),
    raw.getOrSetMany(['loaded', 'read'], () => ({ loaded: 'loaded', read: 'loaded' })),
  ])
  await prices.set('other', { cents: 1 })
  open()
  await calls
  t.strictSame(await reads, [slow, [slow, slow]])
  const values = await raw.getMany(['deleted', 'batch', 'replaced', 'updated'])
  t.strictSame(values, [undefined, 'later', { cents: 200 }, { cents: 300 }])
})

test('a schema that hangs ends with the timeout, the signal or the client, and changes nothing', async (t) => {
  const raw = await clientOf(t, { failOpen: true })
  let validations = 0
  const prices = raw.cache('default', { schema: priceSchema(() => new Promise(() => validations++)) })
  await raw.set('a', { cents: 100 })
  const timedOut = { code: 'RINGHOLD_TIMEOUT', message: /schema/, executed: 'no' }
  await t.rejects(prices.set('a', { cents: 1 }, { timeoutMs: 1, failOpen: false }), timedOut)
  const unsent = { stored: false, reason: 'unreachable' }
  const quiet = { timeoutMs: 1, failOpen: false, ack: 'none' } as const
  t.match(await prices.set('a', { cents: 1 }, quiet), unsent)
  t.match(await prices.setMany([['a', { cents: 1 }, { timeoutMs: patienceMs }]], quiet), [unsent])
  const caller = new AbortController()
  const { signal } = caller
  const aborted = Promise.allSettled([
    prices.get('a', { signal }),
    prices.update('a', () => ({ cents: 1 }), { signal }),
    prices.getOrSet('a', () => ({ cents: 1 }), { signal }),
  ])
  await until(() => validations === 6, 'the schema has been called')
  caller.abort('stop')
  t.strictSame(await aborted, Array(3).fill({ status: 'rejected', reason: 'stop' }))
  t.strictSame(await raw.get('a'), { cents: 100 })
  const closed = { code: 'RINGHOLD_CLOSED' }
  const pending = [t.rejects(prices.set('a', { cents: 1 }), closed), t.rejects(raw.get('a'), closed)]
  t.equal(await raw.get('a', { timeoutMs: 1 }), undefined, 'a call behind the write has its own timeout')
  await t.rejects(raw.invalidateTag('tag', { timeoutMs: 1 }), timedOut)
  await Promise.all([...pending, t.resolves(raw.delete('a', { ack: 'none' })), raw.destroy()])
})

test('clear and invalidateTag are sent after a write that waits for its schema', async (t) => {
  const raw = await clientOf(t)
  await raw.connect()
  const { open, opened } = gate()
  const prices = raw.cache('default', { schema: priceSchema(() => opened) })
  let ended = 0
  const write = prices.set('a', { cents: 1 }, { tags: ['tag'] })
  const calls = [raw.clear(), raw.invalidateTag('tag')].map((call) => call.then(() => ended++))
  await Promise.all([raw.cache('other').clear(), raw.cache('other').invalidateTag('tag')])
  await raw.cache('other').clear()
  t.equal(ended, 0)
  open()
  await Promise.all([write, ...calls])
})

test('a batch stores its values if its client clears the cache between the reads and the load', async (t) => {
  const raw = await clientOf(t)
  await raw.set('hit', { cents: 100 })
  let cleared: Promise<void> | undefined
  const prices = raw.cache('default', { schema: priceSchema(() => (cleared ??= raw.clear())) })
  await prices.getOrSetMany(['hit', 'missing'], () => ({ missing: { cents: 200 } }))
  t.strictSame(await raw.get('missing'), { cents: 200 })
})

test('close waits for an asynchronous schema', async (t) => {
  const raw = await clientOf(t)
  const prices = raw.cache('default', { schema: priceSchema(() => nextTurn()) })
  const calls = Promise.all([prices.set('a', { cents: 100 }), prices.get('a')])
  await raw.close({ timeoutMs: patienceMs })
  t.match(await calls, [{ stored: true }, { euros: 1 }])
})

test('values are validated during an outage, and in a partial result', async (t) => {
  const schema = priceSchema()
  const cutOff = await clientOf(t, { nodes: `127.0.0.1:${(await freePorts(1))[0]}`, failOpen: true })
  const prices = cutOff.cache('default', { schema })
  for (const method of ['getOrSet', 'update'] as const) {
    const call = (value: Input) =>
      method === 'update' ? prices.update('a', () => value) : prices.getOrSet('a', () => value)
    t.strictSame(await call({ cents: 100 }), { euros: 1 })
    await t.rejects(call(invalid), badValue)
  }

  const fleet = await fakeFleet(t, 1)
  const raw = await clientOf(t, { nodes: fleet.urls })
  await raw.setMany(Object.entries({ good: { cents: 100 }, old }))
  fleet.owner('failed').onCommand = (exchange) => {
    if (exchange.command.key === 'failed') exchange.answer(new RingholdError('RINGHOLD_FORBIDDEN'))
    return exchange.command.key === 'failed'
  }
  const read = raw.cache('default', { schema }).getMany(['good', 'old', 'failed'])
  t.strictSame(await read.catch(({ values }) => values), [{ euros: 1 }, undefined, undefined])
})

test('the option must be a Standard Schema', async (t) => {
  const raw = await clientOf(t)
  for (const schema of [null, {}, String, { '~standard': { version: 2, validate: String } }])
    t.throws(() => raw.cache('default', { schema } as never), { code: 'RINGHOLD_BAD_OPTION' })
})
