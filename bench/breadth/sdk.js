/** The rows of the SDK. Each baseline is what a user of node-redis writes for one Valkey primary. */
import { drain, once, ttlMs } from './inputs.js'

const limitScript = `local count = redis.call('incr', KEYS[1])
  if count == 1 then redis.call('pexpire', KEYS[1], 1000) end
  return count`
const unlockScript = `if redis.call('get', KEYS[1]) == ARGV[1] then redis.call('del', KEYS[1]) end`

/** Returns the keys that match a pattern, from `SCAN`. */
export async function scanned(client, pattern, pageKeys = 5_000) {
  const keys = []
  for await (const page of client.scanIterator({ MATCH: pattern, COUNT: pageKeys })) keys.push(...page)
  return keys
}

/** Returns a function that publishes a value, and resolves when a subscriber has it. The first call subscribes. */
export function deliveryOf(subscribe, publish) {
  let onMessage
  let subscribed
  return async (value) => {
    subscribed ??= subscribe((message) => onMessage(message))
    await subscribed
    const received = new Promise((resolve) => {
      onMessage = resolve
    })
    await Promise.all([publish(value), received])
  }
}

export function sdk({ cache, offline, valkey }) {
  const deliveries = [
    deliveryOf(
      (receive) => cache.subscribe('heard', ({ value }) => receive(value)),
      (value) => cache.publish('heard', value),
    ),
    deliveryOf(
      async (receive) => (await valkey.duplicate().connect()).subscribe('heard', (text) => receive(JSON.parse(text))),
      (value) => valkey.publish('heard', JSON.stringify(value)),
    ),
  ]
  const put = (key, value) => valkey.set(key, JSON.stringify(value), { PX: ttlMs })
  const read = async (key) => JSON.parse(await valkey.get(key))

  const near = cache.cache('near', { nearCache: { bytesMax: 16 * 2 ** 20 } })

  function single({ key }) {
    const policy = { limit: 1_000_000, periodMs: 1_000 }
    const [limiter, localLimiter] = [cache, offline].map((client) => client.limiter('api', policy))
    const limit = () => valkey.eval(limitScript, { keys: ['api:ada'] })
    const lock = async () => {
      await valkey.set('job', 'me', { NX: true, PX: 30_000 })
      await valkey.eval(unlockScript, { keys: ['job'], arguments: ['me'] })
    }
    return [
      ['increment', () => cache.increment(key), () => valkey.incr(key)],
      ['limiter.consume', () => limiter.consume('ada'), limit],
      ['limiter.consume in an outage', () => localLimiter.consume('ada', { failOpen: true }), limit],
      ['withLock', () => cache.withLock('job', () => 1), lock],
    ]
  }

  function value({ key, value, store }) {
    const storeNear = once(() => near.set(`near:${key}`, value))
    const change = (old) => ({ ...old, at: 1 })
    const update = async () => {
      const [, old] = await Promise.all([valkey.watch(key), read(key)])
      await valkey
        .multi()
        .set(key, JSON.stringify(change(old)), { KEEPTTL: true })
        .exec()
    }
    const getOrSet = () => cache.getOrSet(key, () => value, { ttlMs })
    const getAndTouch = async () => JSON.parse(await valkey.getEx(key, { type: 'PX', value: ttlMs }))
    const remove = [() => cache.delete(key), () => valkey.del(key)]
    const storeStale = [() => cache.set(key, value, { ttlMs, staleMs: ttlMs }), store[1]]
    /** Returns the rows for a value of another shape. Valkey keeps `plain`, from which `revive` makes the result. */
    const shaped = (name, shape, plain = (same) => same, revive = (same) => same) => {
      const shapedKey = `${name}:${key}`
      const writes = [() => cache.set(shapedKey, shape, { ttlMs }), () => put(shapedKey, plain(shape))]
      const reads = [() => cache.get(shapedKey), async () => revive(await read(shapedKey))]
      // A short round of a large value has too few reads to make it hot.
      const heat = async () => {
        await writes[0]()
        for (let count = 0; count < 32; count++) await reads[0]()
      }
      return [
        [`set with ${name}`, ...writes],
        [`get with ${name}`, ...reads, [once(heat), once(writes[1])]],
      ]
    }
    const rowsWith = (at) => value.rows.map(({ id }) => ({ id, at }))
    const rowsById = value.rows.map((row, at) => [1_000 + 7 * at, row])
    return [
      ['set', ...store],
      ['get', () => cache.get(key), () => read(key)],
      ['get after a write', () => cache.get(key), () => read(key), store],
      ...shaped('Date', rowsWith(new Date())),
      ...shaped('Temporal', rowsWith(Temporal.Now.instant())),
      ...shaped('Map', new Map(rowsById), Array.from, (entries) => new Map(entries)),
      ...shaped('Set', new Set(value.rows.map(({ id }) => id)), Array.from, (members) => new Set(members)),
      ...shaped('rows by ID', Object.fromEntries(rowsById)),
      ['getEntry', () => cache.getEntry(key), () => Promise.all([read(key), valkey.pTTL(key)])],
      ['get from a near cache', () => near.get(`near:${key}`), () => read(key), [storeNear, () => undefined]],
      ['has', () => cache.has(key), () => valkey.exists(key)],
      ['touch', () => cache.touch(key, { ttlMs }), () => valkey.pExpire(key, ttlMs)],
      ['getAndTouch', () => cache.getAndTouch(key, { ttlMs }), getAndTouch],
      ['update', () => cache.update(key, change), update],
      ['getOrSet hit', getOrSet, () => read(key)],
      ['getOrSet miss', getOrSet, async () => (await read(key)) ?? put(key, value), remove],
      ['markStale', () => cache.markStale(key), () => valkey.pExpire(key, 1_000), storeStale],
      ['take', () => cache.take(key), async () => JSON.parse(await valkey.getDel(key)), store],
      ['delete', ...remove, store],
      ['exportEntry', () => cache.exportEntry(key), () => valkey.dump(key)],
      ['publish', () => cache.publish('news', value), () => valkey.publish('news', JSON.stringify(value))],
      ['publish and receive', () => deliveries[0](value), () => deliveries[1](value)],
    ]
  }

  function manyKeys({ keys, value, store }) {
    const remove = [() => cache.deleteMany(keys), () => valkey.del(keys)]
    const cleared = cache.cache('cleared')
    const loadAll = (missing) => new Map(missing.map((key) => [key, value]))
    const load = async () => {
      await valkey.mGet(keys)
      await Promise.all(keys.map((key) => put(key, value)))
    }
    const invalidate = async () => valkey.del([...(await valkey.sMembers('tag')), 'tag'])
    return [
      ['setMany', ...store],
      ['getMany', () => cache.getMany(keys), async () => (await valkey.mGet(keys)).map((text) => JSON.parse(text))],
      ['getOrSetMany misses', () => cache.getOrSetMany(keys, loadAll, { ttlMs }), load, remove],
      ['deleteMany', ...remove, store],
      [
        'clear',
        () => cleared.clear(),
        () => valkey.del(keys),
        [() => cleared.setMany(keys.map((key) => [key, value])), store[1]],
      ],
      ['invalidateTag', () => cache.invalidateTag('all'), invalidate, store],
    ]
  }

  function collections({ name, hash, set, board }) {
    const [fields, members, scores] = [cache.hash(hash), cache.memberSet(set), cache.sortedSet(board)]
    const topTen = () => valkey.zRangeWithScores(board, 0, 9, { REV: true })
    let writes = 0
    return [
      ['hash.get', () => fields.get(name), () => valkey.hGet(hash, name)],
      ['hash.set', () => fields.set({ [name]: `${writes++}` }), () => valkey.hSet(hash, name, `${writes++}`)],
      ['hash.getAll', () => fields.getAll(), () => valkey.hGetAll(hash)],
      ['memberSet.has', () => members.has(name), () => valkey.sIsMember(set, name)],
      ['memberSet.count', () => members.count(), () => valkey.sCard(set)],
      ['memberSet.getAll', () => members.getAll(), () => valkey.sMembers(set)],
      ['sortedSet.increment', () => scores.increment(name, 3), () => valkey.zIncrBy(board, 3, name)],
      [
        'sortedSet.get',
        () => scores.get(name),
        () => Promise.all([valkey.zRank(board, name), valkey.zScore(board, name)]),
      ],
      ['sortedSet top ten', () => scores.range({ descending: true, limit: 10 }), topTen],
      ['sortedSet.range', () => scores.range(), () => valkey.zRangeWithScores(board, 0, -1)],
    ]
  }

  function wholeCache({ store }) {
    const prefix = 'few:'
    const entries = async () => {
      for await (const keys of valkey.scanIterator({ COUNT: 5_000 })) if (keys.length > 0) await valkey.mGet(keys)
    }
    const clear = async () => valkey.unlink(await scanned(valkey, 'few:*'))
    return [
      ['keys', () => drain(cache.keys()), () => scanned(valkey, '*')],
      ['keys with a prefix', () => drain(cache.keys({ prefix })), () => scanned(valkey, 'few:*')],
      ['entries', () => drain(cache.entries()), entries],
      ['count', () => cache.count(), () => valkey.dbSize()],
      ['count with a prefix', () => cache.count({ prefix }), () => scanned(valkey, 'few:*')],
      ['clear with a prefix', () => cache.clear({ prefix }), clear, store],
    ]
  }

  return { name: 'sdk', baseline: 'Valkey', single, value, manyKeys, collections, wholeCache }
}
