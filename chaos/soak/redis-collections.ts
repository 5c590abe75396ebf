/**
 * Stores the values of a `CheckedCache` in hashes, sets and sorted sets, without TTLs. A key's prefix decides its type. A
 * value is split over three fields or members, so the model reports it as corrupt if one is lost or comes from another
 * write. A counter is the field `count` of a hash.
 */
import { type Command, itemsOf, type Reply } from '#support/resp-connection.ts'
import type { Entry } from './checked-cache.ts'
import { bytesOf, integerOf, RedisCache, unexpected } from './redis-cache.ts'
import { scriptCall } from './redis-scripts.ts'

export const collectionTypes = ['hash', 'set', 'zset'] as const

const fields = ['head', 'middle', 'tail']

export class RedisCollections extends RedisCache {
  override async setMany(entries: readonly Entry[]): Promise<{ stored: true }[]> {
    const [hashes, others] = [entries.filter(([key]) => isHash(key)), entries.filter(([key]) => !isHash(key))]
    const each = (commandsOf: (key: string, pairs: string[][]) => Command[]): Command[] =>
      hashes.flatMap(([key, value]) => commandsOf(key, pairsOf(value)))
    const spellings = [
      () => this.batch(each((key, pairs) => [['HSET', key, ...pairs.flat()]])),
      () => this.batch(each((key, pairs) => [scriptCall('setFields', key, ...pairs.flat())])),
      () => this.multi(each((key, pairs) => pairs.map((pair) => ['HMSET', key, ...pair]))),
    ]
    const written = await Promise.all([
      hashes.length > 0 ? this.random.pick(spellings)() : [],
      others.length > 0 ? this.multi(others.flatMap(([key, value]) => replacementOf(key, value))) : [],
    ])
    const replies = written.flat()
    const wrong = replies.find((reply) => !['+OK', ':0', ':1', `:${fields.length}`].includes(String(reply)))
    if (wrong !== undefined) throw unexpected(wrong)
    this.findings.redisKeys += entries.length
    return entries.map(() => ({ stored: true }))
  }

  override async getMany(keys: readonly string[]): Promise<unknown[]> {
    const replies = await this.batch(keys.map(readOf))
    this.findings.redisKeys += keys.length
    return keys.map((key, at) => joined(key, replies[at]))
  }

  override async take(key: string): Promise<unknown> {
    const removals = { hash: ['HDEL', key, ...fields], set: ['SPOP', key, '9'], zset: ['ZPOPMIN', key, '9'] }
    const [reply] = await this.multi([readOf(key), removals[typeOf(key)]])
    this.findings.redisKeys++
    return joined(key, reply)
  }

  override async increment(key: string, by: number, { initial }: { initial: number }) {
    const [created, value] = this.random.chance(0.5)
      ? itemsOf((await this.batch([scriptCall('incrementField', key, `${initial}`, `${by}`)]))[0])
      : await this.multi([
          ['HSETNX', key, 'count', `${initial}`],
          ['HINCRBY', key, 'count', `${by}`],
        ])
    this.findings.redisKeys++
    return { value: integerOf(value), created: created === ':1' }
  }
}

function typeOf(key: string): (typeof collectionTypes)[number] {
  return collectionTypes.find((type) => key.startsWith(type)) ?? 'hash'
}

function isHash(key: string): boolean {
  return typeOf(key) === 'hash'
}

function readOf(key: string): Command {
  return { hash: ['HGETALL', key], set: ['SMEMBERS', key], zset: ['ZRANGE', key, '0', '-1'] }[typeOf(key)]
}

/** Returns the commands that replace the members of a set or a sorted set. Each member begins with its position. */
function replacementOf(key: string, value: Buffer): Command[] {
  const members = pairsOf(value).map(([, part], at) => `${at}${part}`)
  const scored = members.flatMap((member, at) => [`${at}`, member])
  const commands = {
    set: [
      ['DEL', key],
      ['SADD', key, ...members],
    ],
    zset: [
      ['ZREMRANGEBYRANK', key, '0', '-1'],
      ['ZADD', key, ...scored],
    ],
  }
  return commands[typeOf(key) as 'set' | 'zset']
}

function pairsOf(value: Buffer): string[][] {
  const bytes = Math.ceil(value.length / fields.length)
  return fields.map((field, at) => [field, value.toString('latin1', at * bytes, (at + 1) * bytes)])
}

/** Returns the value or the count in a reply to `readOf`, or undefined for a missing key. */
function joined(key: string, reply: Reply | undefined): Buffer | string | undefined {
  if (typeof reply !== 'object') throw unexpected(reply)
  const items = reply.items.map(bytesOf)
  if (items.length === 0) return undefined
  if (typeOf(key) === 'set') items.sort((a, b) => Buffer.compare(a as Buffer, b as Buffer))
  if (!isHash(key)) return Buffer.concat(items.map((item) => (item as Buffer).subarray(1)))
  const hash = new Map(items.flatMap((item, at) => (at % 2 === 0 ? [[String(item), items[at + 1]] as const] : [])))
  return hash.get('count')?.toString() ?? Buffer.concat(fields.flatMap((field) => hash.get(field) ?? []))
}
