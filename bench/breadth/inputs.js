/**
 * The data on which the rows work. Each kind of input has a small and a large size, and is the same in the fleet and in
 * Valkey. `store` has a call for each of the two that restores whatever a row may have changed. `fill` runs once.
 */
import { randomUUID } from 'node:crypto'

export const ttlMs = 600_000
/** The first database of the Redis port in which keys with one hash tag share an entry. */
export const groupingDatabase = 16

export function times(length, make) {
  return Array.from({ length }, (_, at) => make(at))
}

export function chunksOf(list, length) {
  return times(Math.ceil(list.length / length), (at) => list.slice(at * length, (at + 1) * length))
}

/** Reads an async iterable to its end. */
export async function drain(items) {
  for await (const _ of items);
}

/** Returns a function that makes the call only the first time. */
export function once(call) {
  let result
  return () => {
    result ??= call()
    return result
  }
}

export function* inputsOf(context, { bytes, elements, keys }) {
  yield { kind: 'single', size: '', key: forwardedKey(context, 'single'), store: [] }
  for (const size of [125, bytes]) yield oneValueOf(context, size)
  for (const size of [10, elements]) yield manyKeysOf(context, size)
  for (const size of [10, elements]) yield collectionsOf(context, size)
  for (const size of [10, elements]) yield groupsOf(context, size)
  for (const size of [1_000, keys]) yield wholeCacheOf(context, size)
}

/** Returns a key that the first node does not hold. HTTP and Redis clients use that node, so their rows forward. */
function forwardedKey({ cache: { ring }, fleet }, prefix) {
  return times(1_000, (at) => `${prefix}:${at}`).find((key) => !ring.owners(ring.token(key)).includes(fleet.names[0]))
}

/** Lets V8 compile the common paths of the client and the nodes. */
export async function warmUp({ cache }) {
  const keys = times(100, (at) => `warm:${at}`)
  for (let round = 0; round < 200; round++)
    await Promise.all(keys.map((key) => cache.set(key, { round }).then(() => cache.get(key))))
}

/** Returns rows of a database, whose JSON has about this many bytes. */
function objectOf(bytes) {
  const rowOf = (at) => ({
    id: randomUUID(),
    title: `The title of product number ${at}`,
    price: at * 37,
    inStock: true,
  })
  return { rows: times(Math.ceil(bytes / 125), rowOf) }
}

function oneValueOf(context, bytes) {
  const { cache, valkey } = context
  const [key, value] = [forwardedKey(context, `value:${bytes}`), objectOf(bytes)]
  const text = JSON.stringify(value)
  const store = [() => cache.set(key, value, { ttlMs }), () => valkey.set(key, JSON.stringify(value), { PX: ttlMs })]
  return { kind: 'value', size: bytes < 1_000 ? `${bytes} B` : `${bytes / 1_000} kB`, key, value, text, store }
}

function manyKeysOf({ cache, valkey }, count) {
  const [keys, value] = [times(count, (at) => `many:${count}:${at}`), objectOf(125)]
  const [entries, text] = [keys.map((key) => [key, value]), JSON.stringify(value)]
  const put = (key) => valkey.set(key, JSON.stringify(value), { PX: ttlMs })
  const store = [
    () => cache.setMany(entries, { ttlMs, tags: ['all'] }),
    () => Promise.all([...keys.map(put), valkey.sAdd('tag', keys)]),
  ]
  return { kind: 'manyKeys', size: `${count} keys`, keys, value, text, store }
}

function collectionsOf(context, count) {
  const { cache, valkey } = context
  const names = times(count, (at) => `member:${at}`)
  const [hash, set, otherSet, board] = ['hash', 'set', 'other-set', 'board'].map((name) =>
    forwardedKey(context, `${name}:${count}`),
  )
  const fields = Object.fromEntries(names.map((name) => [name, 'value']))
  const scores = names.map((value, score) => ({ value, score }))
  const fill = () =>
    Promise.all([
      cache.hash(hash).set(fields),
      valkey.hSet(hash, fields),
      ...[set, otherSet].flatMap((key) => [cache.memberSet(key).add(names), valkey.sAdd(key, names)]),
      cache.sortedSet(board).set(scores.map(({ value, score }) => [value, score])),
      valkey.zAdd(board, scores),
    ])
  return { kind: 'collections', size: `${count} elements`, name: names[7], hash, set, otherSet, board, store: [], fill }
}

/** Ten keys share each hash tag. The rows must select the database that `databases` has for each side. */
function groupsOf({ port, valkey }, count) {
  const keys = times(count, (at) => `{user:${Math.floor(at / 10)}}:${at}`)
  const databases = [groupingDatabase, 1]
  const inDatabase = async (side, use) => {
    const client = [port, valkey][side]
    await client.select(databases[side])
    return use(client).finally(() => client.select(0))
  }
  const load = (client) => Promise.all(chunksOf(keys, 10).map((group) => client.mSet(group.map((key) => [key, '1']))))
  const fill = () => Promise.all([inDatabase(0, load), inDatabase(1, load)])
  return { kind: 'groups', size: `${count} keys in groups`, inDatabase, store: [], fill }
}

/** The cache has `count` keys, and another 100 with the prefix `few:`. */
function wholeCacheOf({ cache, valkey, port }, count) {
  const [all, few] = [times(count, (at) => `other:${at}`), times(100, (at) => `few:${at}`)]
  const storeOf = (keys) => {
    const entries = keys.map((key) => [key, 'value'])
    return [() => cache.setMany(entries), () => valkey.mSet(entries)]
  }
  const fill = async () => {
    const others = [`db${groupingDatabase}`, 'cleared', 'imported'].map((name) => cache.cache(name).clear())
    await Promise.all([port.flushAll(), ...others])
    await valkey.flushAll()
    for (const keys of chunksOf(all, 50_000)) for (const store of storeOf(keys)) await store()
  }
  return { kind: 'wholeCache', size: `${count} keys`, all, few, store: storeOf(few), fill }
}
