import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { type Cache, type CommandTrace, Ringhold, type RingholdError, type StandardSchema } from '#sdk/index.js'
import { patienceMs, until } from '#support/until.ts'
import { type Test, test } from '#tap'
import { sharedFleet } from './in-process-fleet.ts'
import { startRelay } from './relays.ts'

/** Returns a function that makes a call, and describes those of its traces that have an outcome. */
function tracer(t: Test): (call: Promise<unknown>) => Promise<string> {
  const seen: string[] = []
  const listener = (message: unknown) => {
    const { outcome, hits, misses, code } = message as CommandTrace
    if (outcome !== undefined) seen.push(`${outcome} ${code ?? `${hits}/${misses}`}`)
  }
  for (const name of ['command', 'publish']) {
    subscribe(`tracing:ringhold:${name}:asyncEnd`, listener)
    t.teardown(() => unsubscribe(`tracing:ringhold:${name}:asyncEnd`, listener))
  }
  return (call) => call.then(() => seen.splice(0).join(', '))
}

test('traces and stats tell hits, misses, near hits and stale values apart', async (t) => {
  const nodes = (await sharedFleet(1)).map(({ clientUrl }) => clientUrl)
  await using cache = await Ringhold.connect({ nodes, timeoutMs: patienceMs })
  const traceOf = tracer(t)
  t.equal(await traceOf(cache.set('a', false)), '')
  const touch: object = { ttlMs: null }
  for (const method of ['get', 'getEntry', 'getBytes', 'lookup', 'has', 'getAndTouch'] as const)
    t.strictSame(
      [await traceOf(cache[method]('a', touch)), await traceOf(cache[method]('b', touch))],
      ['hit 1/0', 'miss 0/1'],
    )
  t.equal(await traceOf(cache.getMany(['a', 'b', 'c'])), 'miss 1/2')
  const contentType = 'application/json; stale-ms=7200000'
  await cache.importEntry('old', { value: Buffer.from('1'), contentType, expiresAt: Date.now() + 3_600_000 })
  t.equal(await traceOf(cache.getEntry('old')), 'miss 0/1')
  t.equal(await traceOf(cache.getOrSet('old', () => 2, { ttlMs: 1_000, staleMs: 7_200_000 })), 'stale 1/0')
  t.equal(await traceOf(cache.getOrSet('new', () => 2)), 'miss 0/1')
  t.equal(await traceOf(cache.update('a', () => 1)), '')
  const near = cache.cache('default', { nearCache: {} })
  t.equal(await traceOf(near.getMany(['a', 'new'])), 'hit 2/0')
  t.equal(await traceOf(near.get('a')), 'near-hit 1/0')
  t.equal(await traceOf(near.getMany(['a', 'new', 'b'])), 'near-hit 2/0, miss 0/1')
  t.match(cache.stats(), { hits: 13, misses: 11 })
})

test('the trace of a call that failed open says so, with the code of the failure', async (t) => {
  await using cache = await Ringhold.connect({ nodes: (await startRelay(t)).url, failOpen: true })
  const traceOf = tracer(t)
  const calls = [
    () => cache.get('a'),
    () => cache.set('a', 1),
    () => cache.getMany(['a', 'b']),
    () => cache.getOrSet('a', () => 1),
    () => cache.invalidateTag('a', { failOpen: true }),
    () => cache.publish('a', 1),
  ]
  for (const call of calls) t.equal(await traceOf(call()), 'failed-open RINGHOLD_NO_NODES', String(call))
  t.match(cache.stats(), { hits: 0, misses: 0 })
})

test("a call that waits for another client's load counts as one miss", async (t) => {
  const nodes = (await sharedFleet(1)).map(({ clientUrl }) => clientUrl)
  await using loading = await Ringhold.connect({ nodes, timeoutMs: patienceMs })
  await using waiting = await Ringhold.connect({ nodes, timeoutMs: patienceMs })
  let waited: Promise<string> | undefined
  await loading.getOrSet('shared', async () => {
    waited = waiting.getOrSet('shared', () => 'second')
    await until(() => waiting.stats().misses > 0, 'the second client has missed')
    return 'first'
  })
  t.equal(await waited, 'first')
  t.match(waiting.stats(), { hits: 0, misses: 1 })
})

/** Returns a function that lists the commands and the codes of the failed traces since its last call. */
function failures(t: Test): () => string[] {
  const seen: string[] = []
  const listener = (message: unknown) => {
    const { command = 'publish', error } = message as Partial<CommandTrace>
    seen.push(`${command} ${(error as RingholdError).code}`)
  }
  for (const name of ['command', 'publish']) {
    subscribe(`tracing:ringhold:${name}:error`, listener)
    t.teardown(() => unsubscribe(`tracing:ringhold:${name}:error`, listener))
  }
  return () => seen.splice(0)
}

const numberSchema = (wrap: (result: object) => unknown) =>
  ({
    '~standard': {
      version: 1,
      vendor: 'test',
      validate: (value: unknown) =>
        wrap(typeof value === 'number' ? { value } : { issues: [{ message: 'no number' }] }),
    },
  }) as StandardSchema
const schemas = [numberSchema((result) => result), numberSchema(async (result) => result)]

test('each method that the client refuses has one failed trace', async (t) => {
  const nodes = (await sharedFleet(1)).map(({ clientUrl }) => clientUrl)
  const client = await Ringhold.connect({ nodes, timeoutMs: patienceMs })
  const failed = failures(t)
  const one = () => 1
  const entry = { value: Buffer.from('1'), contentType: 'application/json' }
  const argumentsOf = (methods: string, ...args: unknown[]) => methods.split(' ').map((name) => [name, args] as const)
  const methodsOf = (cache: Cache) =>
    [
      [
        cache,
        [
          ...argumentsOf('get getEntry getBytes lookup has delete touch getAndTouch take markStale', 'k'),
          ...argumentsOf('exportEntry invalidateTag', 'k'),
          ...argumentsOf('set increment decrement', 'k', 1),
          ...argumentsOf('update getOrSet refresh withLock', 'k', one),
          ...argumentsOf('getMany deleteMany', ['k', 'l']),
          ...argumentsOf('setMany', [['k', 1]]),
          ...argumentsOf('getOrSetMany', ['k'], one),
          ...argumentsOf('importEntry', 'k', entry),
          ...argumentsOf('keys entries count clear'),
        ],
      ],
      [
        cache.hash('k', 'number'),
        [
          ...argumentsOf('get remove', 'f'),
          ...argumentsOf('getAll'),
          ...argumentsOf('set', { f: 1 }),
          ...argumentsOf('increment', 'f', 1),
        ],
      ],
      [cache.memberSet('k'), [...argumentsOf('has add remove', 'm'), ...argumentsOf('getAll count')]],
      [
        cache.sortedSet('k'),
        [
          ...argumentsOf('get remove', 'm'),
          ...argumentsOf('range count'),
          ...argumentsOf('set', { m: 1 }),
          ...argumentsOf('increment', 'm', 1),
        ],
      ],
      [cache.limiter('l', { limit: 1, periodMs: 1 }), argumentsOf('consume reset', 'id')],
      [client, argumentsOf('publish', 'channel', 1)],
    ] as const
  const refuseAll = async (options: object, code: string) => {
    for (const cache of [
      client.cache('plain', { ttlMs: 60_000 }),
      client.cache('validated', { schema: schemas[1], ttlMs: 60_000 }) as unknown as Cache,
    ])
      for (const [handle, methods] of methodsOf(cache))
        for (const [name, args] of methods) {
          const call = Reflect.get(handle, name).call(handle, ...args, options)
          await t.rejects(call.next?.() ?? call, { code }, name)
          t.match(failed(), [code], `${handle.constructor.name}.${name}`)
        }
  }
  await refuseAll({ timeoutMs: -1 }, 'RINGHOLD_BAD_OPTION')
  await t.rejects(client.limiter('l', { limit: 1, periodMs: 1 }).consume(''))
  await t.rejects(client.keys({ prefx: 'a' } as object).next())
  for (const schema of schemas) await t.rejects(client.cache('validated', { schema }).set('k', 'text'))
  t.strictSame(failed(), [
    'limiter.consume RINGHOLD_BAD_KEY',
    'keys RINGHOLD_BAD_OPTION',
    ...schemas.map(() => 'set RINGHOLD_BAD_VALUE'),
  ])
  await client.set('text', 'a')
  await t.rejects(client.increment('text'))
  await t.rejects(client.hash('text').getAll())
  await t.rejects(client.getOrSet('nested', () => client.get('')))
  t.strictSame(
    failed(),
    ['increment RINGHOLD_NOT_A_NUMBER', 'hash.getAll RINGHOLD_NOT_A_HASH', 'get RINGHOLD_BAD_KEY'],
    'no failure is traced twice',
  )
  await client.close()
  await refuseAll({}, 'RINGHOLD_CLOSED')
})

test('a load that cannot be stored has a failed `set` in its trace', async (t) => {
  const nodes = (await sharedFleet(1)).map(({ clientUrl }) => clientUrl)
  await using client = await Ringhold.connect({ nodes, timeoutMs: patienceMs, cache: 'unstorable' })
  const errors: RingholdError[] = []
  client.on('error', (error) => errors.push(error))
  const failed = failures(t)
  await client.getOrSet('k', () => 1, { tags: () => Array.from({ length: 129 }, (_, at) => `row:${at}`) })
  await client.getOrSet('k', () => 'x'.repeat(2_000_000))
  await client.getOrSet('k', () => ({ reason: new Error('late') }))
  await t.rejects(client.cache('unstorable', { schema: schemas[0] }).getOrSet('k', () => 'text'))
  await client.withLock('lock', () => client.getOrSet('lock', () => 1))
  const codes = ['BAD_OPTION', 'VALUE_TOO_LARGE', 'BAD_VALUE', 'BAD_VALUE', 'LOAD_NOT_STORED']
  t.strictSame(
    failed(),
    codes.map((code) => `set RINGHOLD_${code}`),
  )
  t.match(errors[0]?.message, /128 per entry.*one coarser tag/)
})

test('a value that fails its schema is a miss in the statistics', async (t) => {
  const nodes = (await sharedFleet(1)).map(({ clientUrl }) => clientUrl)
  for (const schema of schemas)
    for (const nearCache of [undefined, {}]) {
      await using client = await Ringhold.connect({ nodes, timeoutMs: patienceMs, cache: 'changed' })
      client.on('error', () => {})
      await client.setMany(Object.entries({ valid: 1, invalid: 'text' }))
      const cache = client.cache('changed', { schema, nearCache, ttlMs: 60_000 })
      const keys = ['valid', 'invalid', 'absent']
      await cache.getMany(keys)
      for (const method of ['get', 'getEntry', 'lookup', 'has', 'getAndTouch', 'take'] as const)
        for (const key of keys) await cache[method](key)
      t.match(client.stats(), { hits: 7, misses: 14 })
    }
})
