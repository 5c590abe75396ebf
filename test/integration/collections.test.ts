/** Tests the SDK's hashes, sets, sorted sets and rate limiters on real nodes. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { isDeepStrictEqual } from 'node:util'
import { limitHeaders, type RingholdError, type RingholdOptions, type StandardSchema } from '#sdk/index.js'
import { patienceMs, until } from '#support/until.ts'
import { type Test, test } from '#tap'
import { directOnly, Ringhold } from './client.ts'
import { sharedFleet } from './in-process-fleet.ts'

const infinity = Number.POSITIVE_INFINITY
const hourMs = 3_600_000
const code = (name: string) => ({ code: `RINGHOLD_${name}` })

async function clientOf(t: Test, options: Partial<RingholdOptions> = {}): Promise<Ringhold> {
  const nodes = (await sharedFleet(3)).map(({ clientUrl }) => clientUrl)
  const client = new Ringhold({ nodes, connectTimeoutMs: patienceMs, timeoutMs: patienceMs, ...options })
  t.teardown(() => client.destroy())
  return client
}

/** Stores a date as a string, and reads it as a Date. */
const dateSchema: StandardSchema<string, Date> = {
  '~standard': {
    version: 1,
    validate: (value) =>
      typeof value === 'string' ? { value: new Date(value) } : { issues: [{ message: 'no date' }] },
  },
}

for (const options of [{}, { transport: 'post' }, { routing: 'forwarded' }] as const) {
  test(`every method reads and changes its collection (${JSON.stringify(options)})`, async (t) => {
    const cache = await clientOf(t, options)
    const cart = cache.hash('cart', 'number')
    t.strictSame([await cart.get('lamp'), await cart.getAll()], [undefined, {}])
    t.strictSame(await cart.set({ lamp: 1, desk: 0.1, bed: undefined }), { stored: true, added: 2, size: 2, copies: 2 })
    t.strictSame(await cart.increment('desk', 0.2), { stored: true, value: 0.3, size: 2, copies: 2 })
    t.strictSame([await cart.get('lamp'), await cart.getAll()], [1, { lamp: 1, desk: 0.3 }])
    t.strictSame(await cache.get('cart'), { lamp: '1', desk: '0.3' }, 'the fields are plain text')
    t.strictSame(await cart.remove('bed'), { stored: true, removed: 0, size: 2, copies: 0 })
    t.strictSame(await cart.remove(['lamp', 'desk', 'lamp']), { stored: true, removed: 2, size: 0, copies: 2 })
    t.equal(await cache.has('cart'), false, 'the last field takes the key with it')

    const seen = cache.memberSet('seen')
    t.match(await seen.add(new Set(['b', 'a', ''])), { added: 3, size: 3 })
    t.match(await seen.add(['a', 'c', 'c']), { added: 1, size: 4 })
    t.match(await seen.add([]), { stored: true, added: 0, size: 4 })
    t.match(await seen.remove(''), { removed: 1, size: 3 })
    t.strictSame([await seen.has('a'), await seen.has(''), await seen.count()], [true, false, 3])
    t.strictSame([...(await seen.getAll())], ['a', 'b', 'c'])

    const board = cache.sortedSet('board', { descending: true, keepHighest: 3 })
    t.match(await board.set({ ada: 5, bob: -infinity, cy: infinity, di: 7 }), { added: 4, size: 3 })
    t.match(await board.set(new Map([['ada', 1]]), { only: 'higher' }), { stored: true, added: 0 })
    t.match(await board.increment('ada', 2.5), { value: 7.5, size: 3 })
    t.strictSame(await board.get('cy'), { member: 'cy', score: infinity, rank: 0 })
    t.strictSame(await board.get('cy', { descending: false }), { member: 'cy', score: infinity, rank: 2 })
    t.strictSame(await board.range({ max: 9, limit: 1 }), [{ member: 'ada', score: 7.5, rank: 1 }])
    t.strictSame([await board.count(), await board.count({ min: 7.5 }), await board.get('bob')], [3, 2, undefined])
    t.match(await board.remove('di'), { removed: 1, size: 2 })
    await t.rejects(board.increment('cy', -infinity), { ...code('OUT_OF_RANGE'), advice: 'Set the score instead.' })

    const limiter = cache.limiter('api', { limit: 1, periodMs: hourMs, burst: 3 })
    t.match(await limiter.consume('ada', { cost: 2 }), { allowed: true, limit: 1, remaining: 1, retryAfterMs: 0 })
    t.match(await limiter.consume('ada', { cost: 4 }), { allowed: false, remaining: 1, retryAfterMs: hourMs })
    t.match(await cache.limiter('closed', { limit: 0, periodMs: hourMs }).consume('ada'), { allowed: false })
    const denied = await limiter.consume('ada', { cost: 2 })
    t.match(denied, { allowed: false, remaining: 1 })
    t.ok(denied.retryAfterMs > hourMs - patienceMs && denied.retryAfterMs <= hourMs)
    t.match(await limiter.consume('ada', { cost: 0 }), { allowed: true, remaining: 1 })
    t.match(await limiter.consume('bob'), { allowed: true, remaining: 2 })
    t.strictSame([await limiter.reset('ada'), await cache.has('api:ada')], [true, false])
  })

  test(`calls that are not awaited keep their order, also with other calls (${JSON.stringify(options)})`, async (t) => {
    const cache = await clientOf(t, options)
    const limiter = cache.limiter('burst', { limit: 20, periodMs: 24 * hourMs })
    const limits = Promise.all(Array.from({ length: 50 }, () => limiter.consume('id')))
    const rounds = ['a', 'b', 'c', 'd', 'e', 'f'].map((key) => {
      const hash = cache.hash(key, 'number')
      const writes = [cache.set(key, 'text'), cache.delete(key), hash.set({ n: 10 }), hash.increment('n')]
      const first = hash.get('n')
      const more = [
        hash.increment('n', 2),
        hash.increment('m'),
        hash.remove('m'),
        hash.set({ k: 1 }),
        hash.set({ k: 2 }),
      ]
      return Promise.all([first, hash.getAll(), cache.take(key), hash.getAll(), ...writes, ...more])
    })
    for (const results of await Promise.all(rounds))
      t.strictSame(results.slice(0, 4), [11, { n: 13, k: 2 }, { n: '13', k: '2' }, {}])
    t.equal((await limits).filter(({ allowed }) => allowed).length, 20)
  })
}

test('large collections, which are changed in place, equal their models after many writes at once', async (t) => {
  const cache = await clientOf(t)
  const names = Array.from({ length: 1_500 }, (_, at) => `player-${String(at).padStart(5, '0')}`)
  const scores = new Map(names.map((name, at) => [name, at]))
  const [hash, set, board] = [cache.hash('h', 'number'), cache.memberSet('s'), cache.sortedSet('z')]
  const calls: Promise<unknown>[] = [hash.set(Object.fromEntries(scores)), set.add(names), board.set(scores)]
  for (let step = 0; step < 60; step++) {
    const name = names[(step * 37) % names.length] as string
    const options = step % 20 < 10 ? {} : { ttlMs: hourMs, renewTtl: true, tags: [`tag-${step % 3}`] }
    if (step % 12 === 11) {
      calls.push(hash.remove(name, options), set.remove(name, options), board.remove(name, options))
      scores.delete(name)
    } else {
      calls.push(hash.increment(name, 999.5, options), set.add(name, options), board.increment(name, 999.5, options))
      scores.set(name, (scores.get(name) ?? 0) + 999.5)
    }
  }
  await Promise.all([...calls, board.set({ last: -1 }, { keepHighest: 1_200 })])
  const ranked = [...scores].sort(([one, a], [other, b]) => b - a || (one < other ? 1 : -1))
  const expected = ranked.slice(0, 1_200).map(([member, score], rank) => ({ member, score, rank }))
  t.ok(isDeepStrictEqual(await hash.getAll(), Object.fromEntries(scores)), 'the hash')
  t.ok(isDeepStrictEqual(await set.getAll(), new Set(scores.keys())), 'the set')
  t.ok(isDeepStrictEqual(await board.range({ descending: true }), expected), 'the sorted set')
  t.strictSame(await board.range({ descending: true, offset: 700, limit: 2 }), expected.slice(700, 702))
  t.strictSame((await cache.getEntry('z'))?.tags, ['tag-1', 'tag-2', 'tag-0'])
})

test('fields have their declared types, and one that does not is missing and reported', async (t) => {
  const cache = await clientOf(t)
  const errors: RingholdError[] = []
  cache.on('error', (error) => errors.push(error))
  const user = cache.hash('user', { name: 'string', visits: 'number', photo: 'bytes', extra: 'json', born: dateSchema })
  const given = { name: '\ufeffAda', visits: 1e21, photo: Uint8Array.of(65, 66), extra: null, born: '1815-12-10' }
  await user.set(given)
  t.strictSame(await user.getAll(), { ...given, born: new Date('1815-12-10') })
  await cache.hash('user').set({ visits: '9007199254740993', extra: '{', other: 'x' })
  await cache.hash('user', 'bytes').set({ name: Uint8Array.of(255), born: Uint8Array.of(255) })
  t.strictSame(await user.getAll(), { photo: given.photo })
  t.equal(await user.get('visits'), undefined)
  await until(() => errors.length > 0, 'an error is emitted')
  t.match(errors[0], { code: 'RINGHOLD_BAD_VALUE', message: /"name" of the key "user"/ })
})

test('one write can fill a hash up to the limit of a value, whatever tags it has', async (t) => {
  const hash = (await clientOf(t)).hash('full', 'string', { tags: ['a tag'] })
  const value = 'x'.repeat(1_048_576 - 9)
  await t.rejects(hash.set({ ab: value }), code('VALUE_TOO_LARGE'))
  t.match(await hash.set({ a: value }), { stored: true })
  t.equal((await hash.getAll()).a?.length, value.length)
})

test('any name is a field, and a long key is the same for handles and other calls', async (t) => {
  const cache = await clientOf(t)
  const key = 'k'.repeat(2_000)
  const fields = Object.fromEntries(
    ['__proto__', 'constructor', '', '😀', 'a\uf7ff'].map((name) => [name, name.length]),
  )
  await cache.hash(key, 'number').set(fields)
  t.strictSame(Object.entries(await cache.hash(key, 'number').getAll()), Object.entries(fields))
  t.strictSame(Object.keys((await cache.get(key)) as object), Object.keys(fields))
  await t.rejects(cache.hash(key, { n: 'number' }).get('constructor' as 'n'), code('BAD_OPTION'))
  t.match(await cache.limiter('long', { limit: 2, periodMs: hourMs }).consume(key), { remaining: 1 })
  t.ok(await cache.has(`long:${key}`))
})

test('bad input, a wrong type and a bad number are errors that `failOpen` does not hide', async (t) => {
  const cache = await clientOf(t, { failOpen: true, valueBytesMax: 1_000 })
  await cache.set('text:id', 'text')
  await cache.hash('word').set({ a: 'word' })
  const any = (value: unknown) => value as never
  const [hash, set, sorted] = [cache.hash('new', 'number'), cache.memberSet('new'), cache.sortedSet('new')]
  const policy = { limit: 2, periodMs: hourMs }
  const limiter = cache.limiter('text', policy)
  const slowSchema = { '~standard': { version: 1, validate: async (value: unknown) => ({ value }) } } as const
  const rejections: Record<string, (() => Promise<unknown>)[]> = {
    NOT_A_HASH: [() => cache.hash('text:id').getAll(), () => cache.hash('text:id').set({ a: 'b' })],
    NOT_A_SET: [() => cache.memberSet('word').count(), () => cache.sortedSet('word').increment('a')],
    NOT_A_NUMBER: [() => cache.hash('word', 'number').increment('a')],
    NOT_A_LIMITER: [() => limiter.consume('id'), () => limiter.consume('id', { cost: 0 })],
    BAD_KEY: [() => limiter.consume(any(undefined)), () => limiter.consume('\ud800')],
    BAD_TTL: [() => set.add('a', { ttlMs: Date.now() }), () => set.add('a', { renewTtl: true })],
    VALUE_TOO_LARGE: [() => set.add('x'.repeat(1_001))],
    BAD_VALUE: [
      () => hash.set({ good: 1, bad: Number.NaN }),
      () => hash.set({ '\ud800': 1 }),
      () => cache.hash('new').set({ a: '\udc00' }),
      () => cache.hash('new').set({ a: any(1) }),
      () => cache.hash('new', dateSchema).set({ a: any(1) }),
      () => set.add(['a', any(7)]),
      () => set.has('\ud800'),
      () => sorted.set({ a: Number.NaN }),
    ],
    BAD_OPTION: [
      () => hash.increment('a', any('1')),
      () => hash.set(any('a')),
      () => cache.hash('new', dateSchema).increment(any('a')),
      () => hash.set({ a: 1 }, any({ ttl: 5 })),
      () => cache.hash('new', slowSchema).set({ a: 1 }),
      () => set.add(any(undefined)),
      () => set.add('a', any({ keepHighest: 1 })),
      () => sorted.set(any(['a', 1])),
      () => sorted.increment('a', 1, { keepHighest: 0 }),
      () => sorted.range({ min: Number.NaN }),
      () => limiter.consume('id', { cost: 3.5 }),
    ],
  }
  for (const [name, calls] of Object.entries(rejections))
    for (const call of calls) await t.rejects(call(), { ...code(name), executed: 'no' }, String(call))
  t.throws(() => cache.hash(''), code('BAD_KEY'))
  t.throws(() => cache.hash('new', any({ ttlMs: 5 })), code('BAD_OPTION'))
  t.throws(() => cache.limiter('a', any({ limit: 5 })), code('BAD_OPTION'))
  t.strictSame(await cache.getMany(['new', 'text:id', 'word']), [undefined, 'text', { a: 'word' }])

  for (const letter of 'abc') await set.add(letter.repeat(900))
  await t.rejects(set.getAll(), code('VALUE_TOO_LARGE'), 'more than this client reads')
  t.equal(await set.count(), 3)
})

test('a write applies its TTL, tags and conditions, or those of its handle or cache', async (t) => {
  const cache = (await clientOf(t)).cache('default', { ttlMs: hourMs })
  const hoursLeft = async () => Math.round(((await cache.getEntry('session'))?.ttlMs ?? 0) / hourMs)
  const session = cache.hash('session', 'string', { tags: ['user:7'] })
  t.strictSame(await session.set({ a: '1' }, { ifPresent: true }), { stored: false, reason: 'condition' })
  await session.set({ a: '1' })
  await session.set({ a: '2' }, { ttlMs: 2 * hourMs })
  t.equal(await hoursLeft(), 1)
  await cache.hash('session', 'string', { ttlMs: 3 * hourMs, renewTtl: true }).remove('missing')
  t.equal(await hoursLeft(), 3)
  t.match(await session.remove('missing', { minCopies: 2 }), { copies: 2 }, 'copies are counted without a change')
  await t.rejects(session.set({ a: '3' }, { minCopies: 3 }), { ...code('TOO_FEW_COPIES'), facts: { copies: 2 } })
  t.equal(await session.get('a'), '3')
  await cache.invalidateTag('user:7')
  t.strictSame(await session.getAll(), {})
})

test('a write invalidates near caches and loads, and does not build on a stale value', directOnly, async (t) => {
  const [writer, reader] = [await clientOf(t, { nearCache: {} }), await clientOf(t, { nearCache: {} })]
  const set = writer.memberSet('near')
  await set.add('a')
  for (const client of [writer, reader, writer, reader]) await client.get('near')
  await set.add('b')
  t.strictSame(await writer.get('near'), new Set(['a', 'b']))
  await until(async () => (await reader.get<Set<string>>('near'))?.size === 2, 'the other near cache is invalidated')

  await reader.getOrSet('loaded', () => writer.memberSet('loaded').add('a'))
  t.strictSame(await writer.memberSet('loaded').getAll(), new Set(['a']), 'the load has not overwritten the write')

  await writer.getOrSet('stale', () => 'text', { ttlMs: 1, staleMs: hourMs })
  await until(async () => !(await writer.has('stale')), 'the value is stale')
  t.match(await writer.memberSet('stale').add('a', { ifPresent: true }), { stored: false })
  t.match(await writer.memberSet('stale').add('a'), { size: 1 })
})

test('calls are traced under their own names, can be aborted, and are awaited by `close`', async (t) => {
  const cache = await clientOf(t)
  const traces: unknown[] = []
  const onStart = (trace: unknown) => traces.push(trace)
  subscribe('tracing:ringhold:command:start', onStart)
  const calls = [cache.sortedSet('traced').increment('a'), cache.sortedSet('traced').count()]
  unsubscribe('tracing:ringhold:command:start', onStart)
  t.match(traces, [{ command: 'sortedSet.increment', keys: ['traced'] }, { command: 'sortedSet.count' }])
  const aborted = cache.sortedSet('traced').remove('a', { signal: AbortSignal.abort(new Error('enough')) })
  await t.rejects(aborted, { message: 'enough' })
  await cache.close()
  t.match(await Promise.all(calls), [{ value: 1 }, 1])
  await t.rejects(cache.memberSet('traced').add('a'), code('CLOSED'))
  await t.rejects(cache.limiter('a', { limit: 1, periodMs: 1 }).consume('a'), code('CLOSED'))
})

test('the headers of a result have Retry-After only for a denial, in whole seconds', async (t) => {
  const result = { allowed: true, limit: 10, remaining: 0, retryAfterMs: 0, resetAfterMs: 9_000 }
  const headers = { 'X-RateLimit-Limit': '10', 'X-RateLimit-Remaining': '0' }
  t.strictSame(limitHeaders(result), headers)
  t.equal(limitHeaders({ ...result, remaining: 19 })['X-RateLimit-Remaining'], '10', 'a burst above the limit')
  t.strictSame(limitHeaders({ ...result, allowed: false, retryAfterMs: 1_001 }), { ...headers, 'Retry-After': '2' })
})
