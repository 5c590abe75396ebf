// Copies the strings, hashes, sets and sorted sets of one Redis database. See docs/migrating-from-redis.md.
//
// npm install ioredis @ringhold/sdk
// node copy-from-redis.mjs redis://127.0.0.1:6379/0 http://127.0.0.1:7001 [cache]
//
// The script needs Redis 6 or later, and both packages in its own folder. It reads the CLI's `RINGHOLD_TOKEN` and
// `RINGHOLD_TLS_*` variables. The last argument is the target cache: `default` for database 0, `db1` for database 1,
// and so on. For Redis Cluster, run it for each primary.
//
// - It exits with code 1 if a key fails, but not if it leaves out keys of other types.
// - It skips every key that Ringhold already has, even a hash with only some of its fields.
// - A key that is deleted while the script copies it can survive in Ringhold until it expires, so stop the application
//   if that matters.
// - The SDK reads copied JSON as a string, unless you change the content type `text/plain` in `readString` to
//   `application/json`.
import { isUtf8 } from 'node:buffer'
import { readFileSync } from 'node:fs'
import { json } from 'node:stream/consumers'
import { Ringhold } from '@ringhold/sdk'
import { Redis } from 'ioredis'

const [redisUrl, nodeUrls, name = 'default'] = process.argv.slice(2)
const token = variable('RINGHOLD_TOKEN')
const client = await Ringhold.fromEnv({ nodes: nodeUrls.split(','), cache: name, valueBytesMax: 8_388_608 }).connect()
const redis = new Redis(redisUrl, { retryStrategy: () => null })
const counts = { copied: 0, skipped: 0, failed: 0 }
/** The number of keys of each type that Ringhold does not have. */
const unsupported = {}
/** The order gives each type its number in a group. */
const readers = { string: readString, hash: readHash, set: readSet, zset: readSortedSet }
/** The keys of each hash tag, with their types, by the key of their group. They are copied after the scan. */
const groups = new Map()
/** How often a group is read again if the application writes to it during the copy. */
const groupTries = 20
let hashTagged = 0

/** Reads an environment variable as the SDK does, without the quotes that an env file may leave around it. */
function variable(name) {
  return process.env[name]?.trim().replace(/^(["'])(.*)\1$/, '$2') || undefined
}

function tlsOptions() {
  const [ca, cert, key] = ['RINGHOLD_TLS_CA', 'RINGHOLD_TLS_CERT', 'RINGHOLD_TLS_KEY'].map(variable)
  return { ca: ca && readFileSync(ca), ...(cert && key && { cert: readFileSync(cert), key: readFileSync(key) }) }
}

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

/** Returns a key's content and expiry time, or undefined if it no longer exists. */
async function readEntry(key, type) {
  const askedAt = Date.now()
  const [content, ttlMs] = await Promise.all([readers[type](key), redis.pttl(key)])
  if (content === null || ttlMs === -2) return undefined
  return { ...content, expiresAt: ttlMs === -1 ? undefined : askedAt + ttlMs }
}

async function copy(key, type) {
  const tag = /^[^{]*\{([^}]+)\}/.exec(key.toString('latin1'))?.[1]
  if (tag !== undefined) hashTagged++
  if (tag !== undefined && isGrouping) {
    const group = storedKeyOf(Buffer.from(`{ringhold:group}${tag}`, 'latin1'))
    if (!groups.has(group)) groups.set(group, [])
    groups.get(group).push({ key, type })
    return
  }
  const entry = await readEntry(key, type)
  const result = entry && (await client.importEntry(storedKeyOf(key), entry, { ifAbsent: true }))
  counts[result?.stored ? 'copied' : 'skipped']++
}

/** Returns whether Redis clients get groups in the cache, or undefined if no node reports its settings. */
async function fetchIsGrouping() {
  if (/^db(1[6-9]|2\d|3[01])$/.test(name)) return true
  const headers = token ? { authorization: `Bearer ${token}` } : {}
  const settings = nodeUrls.split(',').map(async (node) => {
    const url = new URL(`/v1/stats?cache=${name}`, node.includes('://') ? node : `http://${node}`)
    // Connect directly like the SDK, because `fetch` may use a proxy.
    const { get } = await import(url.protocol === 'https:' ? 'node:https' : 'node:http')
    const request = get(url, { ...tlsOptions(), agent: false, headers, signal: AbortSignal.timeout(10_000) })
    const { caches } = await json(
      await new Promise((resolve, reject) => request.on('response', resolve).on('error', reject)),
    )
    return caches[name]?.settings?.groupByHashTag === true
  })
  return Promise.any(settings).catch(() => undefined)
}

/** Adds the keys that a group lacks in one conditional write. Returns their number. */
async function copyGroup(group, keys) {
  const read = await Promise.all(keys.map(async (each) => ({ ...each, ...(await readEntry(each.key, each.type)) })))
  for (let tries = 0; tries < groupTries; tries++) {
    const askedAt = Date.now()
    const stored = await client.getEntry(group)
    const isLive = ({ value, expiresAt = Infinity }) => value !== undefined && expiresAt > askedAt
    const kept = stored ? membersOf(Buffer.from(stored.value), askedAt + stored.ttlMs).filter(isLive) : []
    const members = new Map([...read.filter(isLive), ...kept].map((each) => [each.key.toString('latin1'), each]))
    if (members.size === kept.length) return 0
    const condition = stored ? { ifVersion: stored.version } : { ifAbsent: true }
    const result = await client.importEntry(group, groupOf([...members.values()]), condition)
    if (result?.stored) return members.size - kept.length
  }
  throw new Error('the keys of its hash tag keep changing in Ringhold; run the copy again')
}

/** Encodes a group as docs/internals/redis-port.md specifies. A member's expiry counts back from the group's. */
function groupOf(members) {
  const inThousandYears = Date.now() + 31_557_600_000_000
  const last = members.reduce((latest, { expiresAt = inThousandYears }) => Math.max(latest, expiresAt), 0)
  const elements = members.map(({ key, type, value, expiresAt }) => {
    const fields = Buffer.alloc(10)
    fields.set([Object.keys(readers).indexOf(type), expiresAt === undefined ? 0 : 1])
    fields.writeBigUInt64LE(BigInt(last - (expiresAt ?? last)), 2)
    return [lengthOf(key), key, fields, lengthOf(value), value]
  })
  return { ...collectionOf('group', elements), expiresAt: members.some((each) => each.expiresAt) ? last : undefined }
}

function membersOf(bytes, groupExpiresAt) {
  let at = 0
  const take = (length) => {
    at += length
    return bytes.subarray(at - length, at)
  }
  const members = []
  while (at < bytes.length) {
    const [key, fields, value] = [take(take(4).readUInt32LE()), take(10), take(take(4).readUInt32LE())]
    const expiresAt = fields[1] === 0 ? undefined : groupExpiresAt - Number(fields.readBigUInt64LE(2))
    members.push({ key, type: Object.keys(readers)[fields[0]], value, expiresAt })
  }
  return members
}

async function copyAndCountGroup([group, keys]) {
  try {
    const copied = await copyGroup(group, keys)
    counts.copied += copied
    counts.skipped += keys.length - copied
  } catch (error) {
    for (const { key } of keys) fail(key, error)
  }
}

async function copyAndCount(key) {
  try {
    const type = await redis.type(key)
    if (type === 'none') counts.skipped++
    else if (type in readers) await copy(key, type)
    else unsupported[type] = (unsupported[type] ?? 0) + 1
  } catch (error) {
    fail(key, error)
  }
}

function fail(key, error) {
  counts.failed++
  console.error(`${JSON.stringify(key.toString())}: ${error.message}`)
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

const isGrouping = await fetchIsGrouping()
const sourceKeys = await redis.dbsize()
let scanned = 0
for await (const keys of redis.scanBufferStream({ count: 100 })) {
  scanned += keys.length
  await Promise.all(keys.map(copyAndCount))
}
for (const left = [...groups]; left.length > 0;) await Promise.all(left.splice(-100).map(copyAndCountGroup))
console.log(counts)
for (const type of Object.keys(unsupported).sort())
  console.log(`left out, unsupported type ${type}: ${unsupported[type]}`)
console.log(`total: ${scanned} keys, from database ${database} to the cache "${name}"`)
if (scanned !== sourceKeys)
  console.error(`warning: the database had ${sourceKeys} keys at the start, so keys expired or changed during the copy`)
if (hashTagged > 0 && isGrouping === undefined)
  console.error(
    `warning: could not read the cache's settings from /v1/stats; if it has groupByHashTag, Redis clients do not find the ${hashTagged} keys with a hash tag`,
  )
process.exitCode = counts.failed > 0 ? 1 : 0
await Promise.all([redis.quit(), client.close()])
