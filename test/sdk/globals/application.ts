/**
 * The child process of globals.test.ts. It loads every entry point with `import` or `require`, calls every public
 * function and method, and prints what that has changed. It must not load tap, undici or `fetch`, which change the
 * global state themselves.
 */
import { EventEmitter } from 'node:events'
import { createRequire } from 'node:module'
import { promisify, types } from 'node:util'
import { setFlagsFromString } from 'node:v8'
import type * as Sdk from '#sdk/index.js'
import { patienceMs } from '#support/until.ts'
import { changesBetween, globalState } from './global-state.ts'

type Methods = Record<string, (...args: unknown[]) => unknown>
/** For each method, its arguments, or a function that calls it. */
type Calls = Record<string | symbol, readonly unknown[] | (() => unknown)>

const require = createRequire(import.meta.url)
const load = async (name: string) => (process.argv[2] === 'require' ? require(name) : await import(name))
const flexible = require('rate-limiter-flexible')

const before = globalState()
const changed = new Map<string, string>()
const uncalled: string[] = []

const entries = new Map<string, Methods>()
for (const path of Object.keys(require('@ringhold/sdk/package.json').exports))
  if (path !== './package.json') entries.set(path, await load(`@ringhold/sdk${path.slice(1)}`))
// The testing kit exists only as an ES module.
const kitName: string = '@ringhold/cache-node/testing'
entries.set('testing', await import(kitName))
compare('the imports')

/** The prototypes of other libraries, whose methods are not ours. */
const foreign = new Set([
  Object.prototype,
  Function.prototype,
  EventEmitter.prototype,
  (await load('socket.io-adapter')).ClusterAdapterWithHeartbeat.prototype,
  Object.getPrototypeOf(flexible.RateLimiterMemcache).prototype,
])

/** Records each new difference from the initial state, with the step that has caused it. */
function compare(step: string): void {
  for (const name of changesBetween(before, globalState())) if (!changed.has(name)) changed.set(name, step)
}

function methodsOf(object: object | null): (string | symbol)[] {
  if (object === null || foreign.has(object)) return []
  const isMethod = (key: string | symbol) =>
    key !== 'constructor' && typeof Reflect.get(object, key, object) === 'function'
  const isGetter = (key: string | symbol) => Object.getOwnPropertyDescriptor(object, key)?.get !== undefined
  // The exports of a CommonJS build are getters. Those of a class need an instance, and are not methods.
  const keys = Reflect.ownKeys(object).filter((key) => !(Object.hasOwn(object, 'constructor') && isGetter(key)))
  return [...keys.filter(isMethod), ...methodsOf(Object.getPrototypeOf(object))]
}

/** Makes the calls in order, and returns their results. Any other method counts as uncalled, unless it is `internal`. */
// biome-ignore lint/suspicious/noExplicitAny: each result has the type of its method
async function use(name: string, object: object, calls: Calls, internal: readonly string[] = []): Promise<any> {
  for (const key of methodsOf(object))
    if (!Object.hasOwn(calls, key) && !internal.includes(String(key))) uncalled.push(`${name}.${String(key)}`)
  const results: Record<string | symbol, unknown> = {}
  for (const key of Reflect.ownKeys(calls)) {
    const call = calls[key] as Calls[string]
    const result = await (typeof call === 'function' ? call() : Reflect.apply(Reflect.get(object, key), object, call))
    if (types.isGeneratorObject(result)) for await (const _ of result);
    results[key] = result
  }
  compare(name)
  return results
}

/** Works like `use`, for the exports of an entry point. */
function useEntry(path: string, calls: Calls, internal?: readonly string[]): ReturnType<typeof use> {
  const exported = entries.get(path) as Methods
  entries.delete(path)
  return use(path, exported, calls, internal)
}

function create(path: string, name: string, ...args: unknown[]): () => object {
  const Class = entries.get(path)?.[name] as Methods[string]
  return () => Reflect.construct(Class, args)
}

/** Returns calls of methods that take a Node.js callback. `rest` are the arguments after it. */
function withCallbacks(object: object, calls: Record<string, unknown[]>, ...rest: unknown[]): Calls {
  const call = (name: string, args: unknown[]) =>
    promisify((done: unknown) => (object as Methods)[name]?.(...args, done, ...rest))
  return Object.fromEntries(Object.entries(calls).map(([name, args]) => [name, call(name, args)]))
}

const noop = (): void => {}
const sdk = entries.get('.') as unknown as typeof Sdk
const { createTestFleet: fleet } = await useEntry('testing', { createTestFleet: [{ nodes: 1 }] }, ['TestFleet'])
const options = { nodes: fleet.urls, timeoutMs: patienceMs, connectTimeoutMs: patienceMs }

await useEntry('.', {
  Ringhold: create('.', 'Ringhold', options),
  RingholdError: create('.', 'RingholdError', 'RINGHOLD_TIMEOUT'),
  RingholdPartialError: create('.', 'RingholdPartialError', new Map(), []),
  isErrorCode: ['RINGHOLD_TIMEOUT'],
  limitHeaders: [{ allowed: true, limit: 1, remaining: 1 }],
})
const { connect: client, fromEnv: posting } = await use('Ringhold', sdk.Ringhold, {
  connect: [options],
  fromEnv: [{ ...options, transport: 'post' }],
})
await posting.set('a', 1)
await posting.close()

const cache: Sdk.Cache = client.cache('adapters', { nearCache: { bytesMax: 1_048_576, ttlMs: 60_000 } })
for (const codec of [sdk.typedJson, entries.get('./msgpack')?.msgpack as unknown as Sdk.Codec])
  await use('codec', codec, { encode: [1], decode: () => client.cache('codecs', { codec }).getOrSet('a', () => 1) }, [
    'roundedIn',
  ])
await useEntry('./msgpack', {})

const { KeyvRinghold: keyv } = await useEntry('./keyv', { KeyvRinghold: create('./keyv', 'KeyvRinghold', cache) })
await use('keyv', keyv, {
  ...{ set: ['a', 1], setMany: [[{ key: 'b', value: 1 }]], get: ['a'], getMany: [['a']], has: ['a'], hasMany: [['a']] },
  ...{ iterator: [], delete: ['a'], deleteMany: [['b']], clear: [] },
})

const bento = await useEntry('./bentocache', {
  ringholdDriver: [{ cache }],
  ringholdBus: [{ client }],
  BentoDriver: create('./bentocache', 'BentoDriver', { cache }),
  BentoBus: create('./bentocache', 'BentoBus', { client }),
})
await use('BentoDriver', bento.ringholdDriver.factory(), {
  ...{ namespace: ['n'], set: ['a', '1'], get: ['a'], pull: ['a'], delete: ['a'], deleteMany: [['a']] },
  ...{ clear: [], disconnect: [] },
})
await use('BentoBus', bento.ringholdBus.factory(), {
  ...{ setId: ['id'], onReconnect: [noop], subscribe: ['c', noop], publish: ['c', {}] },
  ...{ unsubscribe: ['c'], disconnect: [] },
})

class Store extends EventEmitter {
  createSession(_request: unknown, data: object): object {
    return data
  }
}
const { sessionStore: sessions } = await useEntry('./session', { sessionStore: [client.cache('sessions'), { Store }] })
const session = { cookie: {}, __fastifySessionMetadata: { generation: 'g' } }
await use('sessionStore', sessions, {
  createSession: [{}, session],
  ...withCallbacks(sessions, {
    ...{ set: ['a', session], compareAndSet: ['a', 'g', session], get: ['a'], touch: ['a', session] },
    ...{ all: [], length: [], destroy: ['a'], clear: [] },
  }),
})

const limits = await useEntry('./rate-limit', {
  expressRateLimitStore: [cache],
  fastifyRateLimitStore: [cache],
  flexibleRateLimiter: [cache, flexible],
  nestThrottlerStorage: [cache],
})
await use('expressRateLimitStore', limits.expressRateLimitStore, {
  ...{ init: [{ windowMs: 60_000 }], increment: ['a'], get: ['a'], decrement: ['a'], resetKey: ['a'], resetAll: [] },
})
const fastifyStore = new limits.fastifyRateLimitStore({})
await use('fastifyRateLimitStore', fastifyStore, {
  ...withCallbacks(fastifyStore, { incr: ['a'], read: ['a'], decr: ['a'] }, 60_000, 5),
  child: [{}],
})
await use('flexibleRateLimiter', new limits.flexibleRateLimiter({ points: 5, duration: 60, storeClient: {} }), {
  ...{ _upsert: ['a', 1, 60_000], _get: ['a'], _delete: ['a'], _getRateLimiterRes: ['a', 1, { current: 1, ttl: 1 }] },
  _afterConsume: [noop, noop, 'a', 1, { current: 1, ttl: 1 }],
})
await use('nestThrottlerStorage', limits.nestThrottlerStorage, { increment: ['a', 60_000, 5, 0, 'default'] })

const unstorage = await useEntry('./unstorage', { ringholdDriver: [options], default: [{ cache }] })
await use('unstorage', unstorage.ringholdDriver, {
  ...{ setItem: ['a', '1'], setItemRaw: ['b', '1'], hasItem: ['a'], getItem: ['a'], getItemRaw: ['b'] },
  ...{ getItems: [[{ key: 'a' }]], getMeta: ['a'], getKeys: [''], removeItem: ['a'], clear: [''] },
  ...{ getInstance: [], dispose: [] },
})

const closeHooks: (() => unknown)[] = []
const fastify = { decorate: noop, addHook: (_name: string, hook: () => unknown) => closeHooks.push(hook) }
await useEntry('./fastify', { ringholdPlugin: [fastify, options], default: [fastify, options] })
for (const hook of closeHooks) await hook()

const { withRinghold } = entries.get('./next') as Methods
const next = await useEntry('./next', {
  cacheHandler: [cache],
  cacheComponentsHandler: [cache],
  withRinghold() {
    withRinghold?.({ cacheComponents: true })
    // This documented variable carries the options to the workers of Next.js. Nothing else may change.
    delete process.env.NEXT_RINGHOLD_OPTIONS
  },
})
await use('cacheHandler', new next.cacheHandler(), {
  ...{ get: ['/a'], set: ['/a', { kind: 'FETCH' }], revalidateTag: ['t'], resetRequestCache: [] },
})
const component = { value: new Blob(['a']).stream(), tags: [], timestamp: 1, stale: 1, expire: 60, revalidate: 60 }
await use('cacheComponentsHandler', next.cacheComponentsHandler, {
  ...{
    set: ['a', Promise.resolve(component)],
    get: ['a'],
    refreshTags: [],
    updateTags: [['t']],
    getExpiration: [['t']],
  },
})

const { createAdapter } = await useEntry('./socket.io', { createAdapter: [client] })
await use('socket.io', createAdapter({ name: '/', server: { encoder: {} }, sockets: new Map() }), {
  ...{ init: [], serverCount: [], fetchSockets: [{ rooms: new Set(), except: new Set() }], serverSideEmit: [['a']] },
  ...{ doPublish: [{ type: 2 }], doPublishResponse: ['other', { type: 10, data: {} }], close: [] },
})

await useEntry('./opentelemetry', { stopTracing: [], startTracing: [] })

const policy = { limit: 5, periodMs: 60_000 }
const open: Sdk.Ringhold = await sdk.Ringhold.connect(options)
const handles = { hash: open.hash('h', 'number'), members: open.memberSet('m'), scores: open.sortedSet('s') }
await use('Hash', handles.hash, { set: [{ a: 1 }], increment: ['a'], get: ['a'], getAll: [], remove: ['a'] })
await use('MemberSet', handles.members, { add: ['a'], has: ['a'], getAll: [], count: [], remove: ['a'] })
await use('SortedSet', handles.scores, {
  set: [{ a: 1 }],
  increment: ['a'],
  get: ['a'],
  range: [],
  count: [],
  remove: ['a'],
})
await use('Limiter', open.limiter('l', policy), { consume: ['a'], reset: ['a'] })
const subscription = await open.subscribe('c')
await open.publish('c', 1)
await use(
  'Subscription',
  subscription,
  { [Symbol.asyncIterator]: () => subscription[Symbol.asyncIterator]().next(), close: [], [Symbol.dispose]: [] },
  ['failOpen', 'confirm', 'receive', 'gap', 'end'],
)
// A call that a job makes while its client closes is recognized by its async context.
let closed: Promise<void> | undefined
await open.update('closing', async () => {
  closed ??= open.close({ timeoutMs: patienceMs })
  return await open.has('a')
})
await closed

await use(
  'client',
  client,
  {
    ...{ connect: [], ping: [], cache: ['other'], ownerOf: ['a'], nodeUrl: ['node-1'], stats: [] },
    ...{ on: ['ring', noop], once: ['ring', noop], off: ['ring', noop], subscribe: ['c', noop], publish: ['c', 1] },
    removeListener: ['ring', noop],
    ...{ set: ['a', 1, { tags: ['t'] }], get: ['a'], getEntry: ['a', { node: 'node-1' }], getBytes: ['a'] },
    ...{ lookup: ['a'], has: ['a'], update: ['a', () => 2], increment: ['n'], decrement: ['n'], exportEntry: ['a'] },
    importEntry: async () => client.importEntry('b', await client.exportEntry('a')),
    ...{ touch: ['a', { ttlMs: 60_000 }], getAndTouch: ['a', { ttlMs: 60_000 }], take: ['b'], delete: ['b'] },
    ...{ setMany: [[['b', 1]]], getMany: [['b']], deleteMany: [['b']], withLock: ['lock', noop] },
    ...{
      getOrSet: ['c', () => 1],
      markStale: ['c'],
      refresh: ['c', () => 2],
      getOrSetMany: [['d'], () => ({ d: 1 })],
      wrap: () => client.wrap(() => 1, { key: () => 'e' })(),
    },
    ...{ hash: ['h'], memberSet: ['m'], sortedSet: ['s'], limiter: ['l', policy] },
    ...{ keys: [], entries: [], count: [], invalidateTag: ['t'], clear: [] },
    ...{ close: [], destroy: [], [Symbol.asyncDispose]: [] },
  },
  [
    'Symbol(ringhold.asOneCall)',
    'Symbol(ringhold.codecOfCache)',
    'Symbol(ringhold.invalidateLater)',
    'Symbol(ringhold.localLimitsOf)',
    'Symbol(ringhold.onLateDelete)',
    'Symbol(ringhold.readIfChanged)',
  ],
)

await use('TestFleet', fleet, {
  advance: [1],
  ...{ freeze: ['node-1'], thaw: ['node-1'], stop: ['node-1'], start: ['node-2'], kill: ['node-2'] },
  ...{ close: [], [Symbol.asyncDispose]: [] },
})

const ringOf = create('./ring', 'Ring', { seed: 1, copies: 1, members: [{ name: 'a', weight: 1 }] })
const bytes = Uint8Array.of(1)
const range = { bytes, from: 0, to: 1 }
await useEntry('./ring', {
  ...{ Ring: ringOf, moves: [ringOf(), ringOf()], seedOfFleet: ['f'], tokenOf: ['a', 1], tokenOfBytes: [bytes, 1] },
  ...{ hash32: ['a', 1], hash32Bytes: [bytes, 1], hash32Range: [range, 1] },
})
await use('Ring', ringOf(), {
  ...{ token: ['a'], tokenOfBytes: [bytes], tokenOfRange: [range] },
  ...{ coordinator: [0], coordinatorIndex: [0], owners: [0], tokensOf: [] },
})

// These entry points hold the building blocks of the client and the nodes, which the calls above have used.
for (const path of entries.keys()) if (path.startsWith('./internal/')) entries.delete(path)
uncalled.push(...entries.keys())

await use('planted', { method: noop }, {})
const unplanted = globalState()
Object.assign(globalThis, { performance: {}, [Symbol.for('planted')]: {} })
Object.defineProperty(Array.prototype, 'planted', { value: noop })
process.env.PLANTED = '1'
process.on('exit', noop)
setFlagsFromString('--expose-gc')
const planted = changesBetween(unplanted, globalState())
console.log(JSON.stringify({ uncalled, changed: [...changed].map(([name, step]) => `${name}, by ${step}`), planted }))
