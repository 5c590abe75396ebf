/**
 * One call of every method that uses the network. It has no imports at run time, so that the tests of the packed SDK
 * can use it too. Each call uses only its own key.
 */
import type { CallOptions, Ringhold } from '#sdk/index.js'

export interface MethodCase {
  readonly call: (cache: Ringhold, key: string, options: CallOptions) => Promise<unknown>
  /** The result on an empty cache. An object must have at least these properties. */
  readonly healthy: unknown
  /** The result in an outage with `failOpen`. */
  readonly failedOpen: unknown
}

/** The methods that do not inherit `failOpen`, that always fail open, and that never do. */
export const onlyOwnOption = ['keys', 'entries', 'count', 'clear', 'invalidateTag', 'getEntry of one node']
export const alwaysOpen = ['getOrSet', 'getOrSetMany', 'wrap']
export const neverOpen = ['ping', 'withLock']

function method(call: MethodCase['call'], healthy?: unknown, failedOpen = healthy): MethodCase {
  return { call, healthy, failedOpen }
}

const stored = { stored: true }
const unstored = { stored: false, reason: 'unreachable' }
const policy = { limit: 5, periodMs: 1_000 }
const exported = { value: new Uint8Array(1), contentType: 'application/octet-stream' }

export const everyMethod: Readonly<Record<string, MethodCase>> = {
  get: method((c, k, o) => c.get(k, o)),
  getEntry: method((c, k, o) => c.getEntry(k, o)),
  'getEntry of one node': method((c, k, o) => c.getEntry(k, { ...o, node: 'node-1' })),
  getBytes: method((c, k, o) => c.getBytes(k, o)),
  lookup: method((c, k, o) => c.lookup(k, o), { found: false }, { found: false, reason: 'unreachable' }),
  has: method((c, k, o) => c.has(k, o), false),
  set: method((c, k, o) => c.set(k, 1, o), stored, unstored),
  delete: method((c, k, o) => c.delete(k, o), false),
  update: method((c, k, o) => c.update<number>(k, (value = 6) => value + 1, o), 7),
  increment: method(async (c, k, o) => (await c.increment(k, 1, o)).value, 1, Number.NaN),
  decrement: method(async (c, k, o) => (await c.decrement(k, 1, o)).value, -1, Number.NaN),
  touch: method((c, k, o) => c.touch(k, { ...o, ttlMs: null }), false),
  getAndTouch: method((c, k, o) => c.getAndTouch(k, { ...o, ttlMs: null })),
  take: method((c, k, o) => c.take(k, o)),
  getMany: method((c, k, o) => c.getMany([k, `${k}2`], o), [undefined, undefined]),
  setMany: method((c, k, o) => c.setMany([[k, 1]], o), [stored], [unstored]),
  deleteMany: method((c, k, o) => c.deleteMany([k, `${k}2`], o), 0),
  getOrSet: method((c, k) => c.getOrSet(k, () => 7), 7),
  getOrSetMany: method((c, k) => c.getOrSetMany([k, `${k}2`], () => ({ [k]: 7, [`${k}2`]: 8 })), [7, 8]),
  wrap: method((c, k) => c.wrap(() => 7, { key: () => k })(), 7),
  refresh: method(
    (c, k, { timeoutMs, failOpen }) =>
      (failOpen ? c.cache(c.name, { failOpen }) : c).refresh(k, () => 7, { timeoutMs }),
    7,
  ),
  markStale: method((c, k, o) => c.markStale(k, o), false),
  withLock: method((c, k, { timeoutMs }) => c.withLock(k, () => 7, { timeoutMs }), { acquired: true, value: 7 }),
  keys: method((c, prefix, o) => c.keys({ ...o, prefix }).next(), { done: true }),
  entries: method((c, prefix, o) => c.entries({ ...o, prefix }).next(), { done: true }),
  ping: method((c, _, { timeoutMs }) => c.ping({ timeoutMs }), undefined),
  count: method((c, prefix, o) => c.count({ ...o, prefix }), 0),
  clear: method((c, prefix, o) => c.clear({ ...o, prefix })),
  invalidateTag: method((c, k, o) => c.invalidateTag(k, o)),
  exportEntry: method((c, k, o) => c.exportEntry(k, o)),
  importEntry: method((c, k, o) => c.importEntry(k, exported, o), stored, unstored),
  publish: method((c, k, o) => c.publish(k, 1, o), 0),
  subscribe: method(async (c, k, o) => void (await c.subscribe(k, o)).close()),
  'hash.get': method((c, k, o) => c.hash(k).get('a', o)),
  'hash.getAll': method(async (c, k, o) => Object.keys(await c.hash(k).getAll(o)).length, 0),
  'hash.set': method((c, k, o) => c.hash(k).set({ a: 'b' }, o), { added: 1 }, unstored),
  'hash.increment': method((c, k, o) => c.hash(k, 'number').increment('a', 1, o), { value: 1 }, unstored),
  'hash.remove': method((c, k, o) => c.hash(k).remove('a', o), { removed: 0 }, unstored),
  'memberSet.has': method((c, k, o) => c.memberSet(k).has('a', o), false),
  'memberSet.getAll': method(async (c, k, o) => (await c.memberSet(k).getAll(o)).size, 0),
  'memberSet.count': method((c, k, o) => c.memberSet(k).count(o), 0),
  'memberSet.add': method((c, k, o) => c.memberSet(k).add('a', o), { added: 1 }, unstored),
  'memberSet.remove': method((c, k, o) => c.memberSet(k).remove('a', o), { removed: 0 }, unstored),
  'sortedSet.get': method((c, k, o) => c.sortedSet(k).get('a', o)),
  'sortedSet.range': method(async (c, k, o) => (await c.sortedSet(k).range(o)).length, 0),
  'sortedSet.count': method((c, k, o) => c.sortedSet(k).count(o), 0),
  'sortedSet.set': method((c, k, o) => c.sortedSet(k).set({ a: 1 }, o), { added: 1 }, unstored),
  'sortedSet.increment': method((c, k, o) => c.sortedSet(k).increment('a', 1, o), { value: 1 }, unstored),
  'sortedSet.remove': method((c, k, o) => c.sortedSet(k).remove('a', o), { removed: 0 }, unstored),
  'limiter.consume': method((c, k, o) => c.limiter(k, policy).consume('a', o), { allowed: true }),
  'limiter.reset': method((c, k, o) => c.limiter(k, policy).reset('a', o), false),
}
