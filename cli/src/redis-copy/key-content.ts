/** The content of a Redis key on its way between Redis and a cache. A collection is held in its stored form. */
import { isUtf8 } from 'node:buffer'
import { formatDouble, parseDouble } from '@ringhold/cache-node/internal/redis-keys'
import {
  type CollectionType,
  collectionTypes,
  nameBytesOf,
  RingholdError,
  readHashFields,
  readMembers,
  storedFieldsOf,
  storedMemberListOf,
} from '@ringhold/sdk/internal/protocol'

export type RedisType = 'string' | CollectionType['name']

export interface KeyValue {
  readonly type: RedisType
  readonly value: Uint8Array
}

export interface KeyContent extends KeyValue {
  /** The earliest time at which the key can expire, on this machine's clock. Undefined if it has no TTL. */
  readonly expiresAt: number | undefined
  /** How long the read took. The key can expire that much later than `expiresAt`. */
  readonly readMs: number
}

/** A key that the command does not copy. `leftOut` is the reason, which is the key's type for an import. */
export interface LeftOut {
  readonly leftOut: string
}

export function isContent(reading: KeyContent | LeftOut | 'large' | undefined): reading is KeyContent {
  return typeof reading === 'object' && 'value' in reading
}

/** Returns the stored form of the reply to `HGETALL`, `SMEMBERS` or `ZRANGE … WITHSCORES`. */
export function storedFormOf(type: CollectionType, reply: readonly Buffer[]): Uint8Array {
  if (type.name === 'hash') return storedFieldsOf(reply)
  if (type.name === 'set') {
    // Strings sort much faster than buffers, and in the same order if each byte is a character.
    const sorted = reply.map((member) => member.toString('latin1')).sort()
    return storedMemberListOf(
      type,
      sorted.map((member) => ({ bytes: Buffer.from(member, 'latin1'), score: 0 })),
    )
  }
  const members = Array.from({ length: reply.length / 2 }, (_, at) => ({
    bytes: reply[2 * at] as Buffer,
    // Adding 0 turns -0 into 0, as the Redis port does.
    score: parseDouble(String(reply[2 * at + 1])) + 0,
  }))
  return storedMemberListOf(type, members)
}

/** Returns the arguments that follow the key in `SET`, `HSET`, `SADD` or `ZADD`. Throws for a corrupt collection. */
export function redisArgumentsOf({ type, value }: KeyValue): (string | Buffer)[] {
  if (type === 'string') return [asBuffer(value)]
  const collection = collectionTypes[type]
  const elements = type === 'hash' ? readHashFields(value) : readMembers(collection, value)
  if (elements === undefined) throw new RingholdError(collection.error)
  if (elements instanceof Set) return Array.from(elements, (member) => nameBytesOf(member, 'member'))
  return [...elements].flatMap(([name, item]) =>
    typeof item === 'number'
      ? [formatDouble(item), nameBytesOf(name, 'member')]
      : [nameBytesOf(name, 'field name'), typeof item === 'string' ? item : asBuffer(item)],
  )
}

/** Returns whether two keys have the same type and value. The order of a hash's fields does not count. */
export function isSameValue(one: KeyValue, other: KeyValue): boolean {
  if (one.type !== other.type || one.value.length !== other.value.length) return false
  if (Buffer.compare(one.value, other.value) === 0) return true
  if (one.type !== 'hash') return false
  const [fields, others] = [readHashFields(one.value), readHashFields(other.value)]
  if (fields === undefined || others?.size !== fields.size) return false
  return [...fields].every(([name, item]) => {
    const its = others.get(name)
    return typeof item === 'object' && typeof its === 'object' ? Buffer.compare(item, its) === 0 : item === its
  })
}

/** Returns the value of a string that is JSON, and undefined for any other string. */
export function parsedJsonOf(value: Uint8Array): unknown {
  if (!isUtf8(value)) return undefined
  const text = asBuffer(value).toString()
  // An exception costs as much as the copy of a key, so most other text is ruled out first.
  if (!/^\s*(?:[[{"]|(?:-?\d[\d.eE+-]*|true|false|null)\s*$)/.test(text)) return undefined
  try {
    return JSON.parse(text)
  } catch {
    return undefined
  }
}

export function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
}
