// Copies the strings, hashes, sets and sorted sets of one Redis database. See docs/migrating-from-redis.md.
//
// npm install ioredis @ringhold/sdk
// node copy-from-redis.mjs redis://127.0.0.1:6379/0 http://127.0.0.1:7001 [cache]
import { isUtf8 } from 'node:buffer'
import { Ringhold } from '@ringhold/sdk'
import { Redis } from 'ioredis'

const [redisUrl, nodeUrls, name = 'default'] = process.argv.slice(2)
const token = process.env.RINGHOLD_TOKEN
const cache = await Ringhold.connect({ nodes: nodeUrls.split(','), cache: name, token, valueBytesMax: 8_388_608 })
const redis = new Redis(redisUrl, { retryStrategy: () => null })
const counts = { copied: 0, skipped: 0, failed: 0 }
/** The number of keys of each type that Ringhold does not have. */
const unsupported = {}
const readers = { string: readString, hash: readHash, set: readSet, zset: readSortedSet }
let hashTagged = 0

async function readString(key) {
  const value = await redis.getBuffer(key)
  return value && { value, contentType: isUtf8(value) ? 'text/plain; charset=utf-8' : 'application/octet-stream' }
}

async function readHash(key) {
  const [[error, names], [, values]] = await redis.multi().hkeysBuffer(key).hvalsBuffer(key).exec()
  if (error) throw error
  return collectionOf(
    'hash',
    names.map((name, at) => [lengthOf(name), name, lengthOf(values[at]), values[at]]),
  )
}

async function readSet(key) {
  const members = (await redis.smembersBuffer(key)).sort(Buffer.compare)
  return collectionOf(
    'set',
    members.map((member) => [lengthOf(member), member]),
  )
}

async function readSortedSet(key) {
  const reply = await redis.zrangeBuffer(key, 0, -1, 'WITHSCORES')
  const members = reply.filter((_, at) => at % 2 === 0)
  return collectionOf(
    'zset',
    members.map((member, at) => [lengthOf(member), member, scoreOf(reply[2 * at + 1])]),
  )
}

function collectionOf(type, elements) {
  if (elements.length === 0) return null
  if (elements.length > 65_536) throw new Error(`the ${type} has more than 65,536 elements`)
  return { value: Buffer.concat(elements.flat()), contentType: `application/vnd.ringhold.${type}` }
}

function scoreOf(text) {
  const score = Buffer.alloc(8)
  score.writeDoubleLE(Number(String(text).replace('inf', 'Infinity')))
  return score
}

function lengthOf(bytes) {
  const length = Buffer.alloc(4)
  length.writeUInt32LE(bytes.length)
  return length
}

/** Returns the key under which Ringhold's Redis port stores a Redis key. The SDK shortens a long one as the port does. */
function storedKeyOf(key) {
  if (key.length === 0) return '\uf700'
  if (!needsEscape(key)) return key.toString()
  return Array.from(key, (byte) => String.fromCharCode(byte < 0x80 ? byte : 0xf700 + byte)).join('')
}

/** Returns whether a key is binary, or is text that looks like the stored form of another key. */
function needsEscape(key) {
  const text = key.toString()
  if (!isUtf8(key) || text === '\uf700') return true
  const hasOnlyEscapes = /[\uf780-\uf7ff]/.test(text) && !/[\u0080-\uf77f\uf800-\uffff]/.test(text)
  return hasOnlyEscapes && needsEscape(Buffer.from(text, 'latin1'))
}

async function copy(key, read) {
  const askedAt = Date.now()
  const [content, ttlMs] = await Promise.all([read(key), redis.pttl(key)])
  if (content === null || ttlMs === -2) return 'skipped'
  const entry = { ...content, expiresAt: ttlMs === -1 ? undefined : askedAt + ttlMs }
  const result = await cache.importEntry(storedKeyOf(key), entry, { ifAbsent: true })
  if (/^[^{]*\{[^}]+\}/.test(key.toString())) hashTagged++
  return result?.stored ? 'copied' : 'skipped'
}

async function copyAndCount(key) {
  try {
    const type = await redis.type(key)
    if (type === 'none') counts.skipped++
    else if (type in readers) counts[await copy(key, readers[type])]++
    else unsupported[type] = (unsupported[type] ?? 0) + 1
  } catch (error) {
    counts.failed++
    console.error(`${JSON.stringify(key.toString())}: ${error.message}`)
  }
}

const database = redis.options.db
// ioredis would go on with database 0 if the one in the URL does not exist.
if (database !== 0) await redis.select(database)
const expected = database === 0 ? 'default' : `db${database}`
if (database > 31)
  console.error(`warning: Ringhold has no database ${database}; Redis clients must select the cache "${name}"`)
else if (name !== expected)
  console.error(
    `warning: Redis clients of database ${database} use the cache "${expected}", not "${name}"; to copy into it, pass ${expected} as the third argument`,
  )

const sourceKeys = await redis.dbsize()
let scanned = 0
for await (const keys of redis.scanBufferStream({ count: 100 })) {
  scanned += keys.length
  await Promise.all(keys.map(copyAndCount))
}
console.log(counts)
for (const type of Object.keys(unsupported).sort())
  console.log(`left out, unsupported type ${type}: ${unsupported[type]}`)
console.log(`total: ${scanned} keys, from database ${database} to the cache "${name}"`)
if (scanned !== sourceKeys)
  console.error(`warning: the database had ${sourceKeys} keys at the start, so keys expired or changed during the copy`)
if (hashTagged > 0)
  console.error(
    `warning: Redis clients do not find keys with a hash tag (${hashTagged} here) in databases 16 to 31, or if the cache has groupByHashTag`,
  )
process.exitCode = counts.failed > 0 ? 1 : 0
await Promise.all([redis.quit(), cache.close()])
