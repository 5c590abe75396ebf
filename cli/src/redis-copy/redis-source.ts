/** Reads keys from Redis, with read-only commands. It learns the size of a value before it reads the value. */
import {
  type CollectionType,
  collectionTypes,
  hashFieldsMax,
  highestLimits,
  RingholdError,
  ttlMsMax,
} from '@ringhold/sdk/internal/protocol'
import { countText } from '../output/format.ts'
import type { CopySource, Reading } from './copier.ts'
import { type KeyContent, type KeyValue, storedFormOf } from './key-content.ts'
import type { RedisConnection } from './redis-connection.ts'
import type { RedisDatabase } from './redis-database.ts'
import { Batcher } from './scheduling.ts'

/** A value above this size is large. */
const smallBytesMax = 16_384
/** No collection that fits into a cache takes this much memory in Redis, so such a one is not read. */
const usageBytesMax = 8 * highestLimits.valueBytesMax
const noTtl = -1
const noKey = -2

const collectionCommands = {
  hash: { length: 'HLEN', read: 'HGETALL', options: [] },
  set: { length: 'SCARD', read: 'SMEMBERS', options: [] },
  zset: { length: 'ZCARD', read: 'ZRANGE', options: ['0', '-1', 'WITHSCORES'] },
} as const

/**
 * Returns the value and the TTL of each small string, and two nulls for any other key. It replaces four commands for
 * each key. The names are not declared as keys, because a cluster would then require them to have one slot.
 */
const smallStringsScript = `
local replies = {}
for at, name in ipairs(ARGV) do
  local bytes = redis.pcall('STRLEN', name)
  local value = type(bytes) == 'number' and bytes <= ${smallBytesMax} and redis.call('GET', name)
  replies[2 * at - 1] = value
  replies[2 * at] = value and math.min(redis.call('PTTL', name), ${ttlMsMax})
end
return replies`

export class RedisSource implements CopySource {
  readonly #database: RedisDatabase
  readonly #checkSize: (bytes: number) => void
  readonly #smallStrings = new Batcher((primary: RedisConnection, names: Buffer[]) => this.#readSmall(primary, names))
  /** False once the server has refused the script, as Redis 6 does, and any server for a user without `EVAL_RO`. */
  #runsScripts = true
  #hasFieldTtls = true

  /** `checkSize` throws for a string that is too large for the target. */
  constructor(database: RedisDatabase, checkSize: (bytes: number) => void) {
    this.#database = database
    this.#checkSize = checkSize
  }

  async read(name: Buffer, allowsLarge: boolean): Promise<Reading> {
    const primary = this.#database.primaryOf(name)
    const small = this.#runsScripts && !allowsLarge ? await this.#smallStrings.add(primary, name) : undefined
    if (small !== undefined) return small
    for (;;) {
      try {
        return await this.#readAny(primary, name, allowsLarge)
      } catch (error) {
        // The key was replaced by one of another type between two commands.
        if (!primary.refusalIn(error)?.startsWith('WRONGTYPE')) throw error
      }
    }
  }

  async #readSmall(primary: RedisConnection, names: Buffer[]): Promise<(KeyContent | undefined)[]> {
    const askedAt = Date.now()
    const replies = await primary.trySend<(Buffer | number | null)[]>(['EVAL_RO', smallStringsScript, '0', ...names])
    if (replies === undefined) this.#runsScripts = false
    const readMs = Date.now() - askedAt
    return names.map((_, at) => {
      const value = replies?.[2 * at] as Buffer | null | undefined
      return value ? contentOf({ type: 'string', value }, replies?.[2 * at + 1] as number, askedAt, readMs) : undefined
    })
  }

  async #readAny(primary: RedisConnection, name: Buffer, allowsLarge: boolean): Promise<Reading> {
    const type = String(await primary.send(['TYPE', name]))
    if (type === 'none') return undefined
    if (type === 'hash' || type === 'set' || type === 'zset')
      return this.#readCollection(primary, name, collectionTypes[type], allowsLarge)
    if (type !== 'string') return { leftOut: type }
    const bytes = await primary.send<number>(['STRLEN', name])
    this.#checkSize(bytes)
    if (bytes > smallBytesMax && !allowsLarge) return 'large'
    const { reply, ttlMs, askedAt, readMs } = await readWithTtl<Buffer | null>(primary, ['GET', name], name)
    return reply === null ? undefined : contentOf({ type, value: reply }, ttlMs, askedAt, readMs)
  }

  async #readCollection(
    primary: RedisConnection,
    name: Buffer,
    type: CollectionType,
    allowsLarge: boolean,
  ): Promise<Reading> {
    const { length, read, options } = collectionCommands[type.name]
    checkElements(type, await primary.send<number>([length, name]))
    // Some hosted services have no MEMORY command. Every collection then counts as large.
    const usage = await primary.trySend<number | null>(['MEMORY', 'USAGE', name, 'SAMPLES', '0'])
    if (usage && usage > usageBytesMax) throw tooLarge(`the ${type.noun} takes ${countText(usage)} bytes in Redis`)
    if ((usage === undefined || Number(usage) > smallBytesMax) && !allowsLarge) return 'large'
    const { reply, ttlMs, askedAt, readMs } = await readWithTtl<Buffer[]>(primary, [read, name, ...options], name)
    if (reply.length === 0) return undefined
    checkElements(type, type.name === 'set' ? reply.length : reply.length / 2)
    if (type.name === 'hash') await this.#checkFieldTtls(primary, name, reply)
    return contentOf({ type: type.name, value: storedFormOf(type, reply) }, ttlMs, askedAt, readMs)
  }

  async #checkFieldTtls(primary: RedisConnection, name: Buffer, reply: readonly Buffer[]): Promise<void> {
    if (!this.#hasFieldTtls) return
    const fields = reply.filter((_, at) => at % 2 === 0)
    const ttls = await primary
      .send<number[]>(['HPTTL', name, 'FIELDS', String(fields.length), ...fields])
      .catch((error) => {
        if (!primary.refusalIn(error)?.startsWith('ERR unknown command')) throw error
        this.#hasFieldTtls = false
        return []
      })
    const expiring = fields[ttls.findIndex((ttlMs) => ttlMs >= 0)]
    if (expiring === undefined) return
    throw new RingholdError('RINGHOLD_BAD_VALUE', {
      detail: 'the hash has fields with their own TTL, which would never expire in Ringhold',
      advice: 'Store each expiring field as a key, or leave the hash in Redis.',
    })
  }
}

async function readWithTtl<Reply>(primary: RedisConnection, words: (string | Buffer)[], name: Buffer) {
  const askedAt = Date.now()
  const [reply, ttlMs] = await Promise.all([primary.send<Reply>(words), primary.send<number>(['PTTL', name])])
  return { reply, ttlMs, askedAt, readMs: Date.now() - askedAt }
}

function contentOf({ type, value }: KeyValue, ttlMs: number, askedAt: number, readMs: number): KeyContent | undefined {
  if (ttlMs === noKey) return undefined
  return { type, value, expiresAt: ttlMs === noTtl ? undefined : askedAt + Math.min(ttlMs, ttlMsMax), readMs }
}

function checkElements({ noun, elements }: CollectionType, count: number): void {
  if (count > hashFieldsMax)
    throw tooLarge(`the ${noun} has ${countText(count)} ${elements}, but the limit is ${countText(hashFieldsMax)}`)
}

function tooLarge(detail: string): RingholdError {
  return new RingholdError('RINGHOLD_VALUE_TOO_LARGE', { detail, advice: 'Split the key, or leave it in Redis.' })
}
