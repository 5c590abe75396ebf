/**
 * Stores the values of a `CheckedCache` in Redis hashes, without TTLs. A value is split over three fields, so the model
 * reports it as corrupt if a field is lost or comes from another write. A counter is the field `count`.
 */
import { type Command, itemsOf, type Reply } from '#support/resp-connection.js'
import type { Entry } from './checked-cache.ts'
import { bytesOf, integerOf, RedisCache, unexpected } from './redis-cache.ts'
import { scriptCall } from './redis-scripts.ts'

const fields = ['head', 'middle', 'tail']

export class RedisHashes extends RedisCache {
  override async setMany(entries: readonly Entry[]): Promise<{ stored: true }[]> {
    const each = (commandsOf: (key: string, pairs: string[][]) => Command[]): Command[] =>
      entries.flatMap(([key, value]) => commandsOf(key, pairsOf(value)))
    const spellings = [
      () => this.batch(each((key, pairs) => [['HSET', key, ...pairs.flat()]])),
      () => this.batch(each((key, pairs) => [scriptCall('setFields', key, ...pairs.flat())])),
      () => this.multi(each((key, pairs) => pairs.map((pair) => ['HMSET', key, ...pair]))),
    ]
    const replies = await this.random.pick(spellings)()
    const wrong = replies.find((reply) => reply !== '+OK' && reply !== ':0' && reply !== `:${fields.length}`)
    if (wrong !== undefined) throw unexpected(wrong)
    this.findings.redisKeys += entries.length
    return entries.map(() => ({ stored: true }))
  }

  override async getMany(keys: readonly string[]): Promise<unknown[]> {
    const replies = await this.batch(keys.map((key) => ['HGETALL', key]))
    this.findings.redisKeys += keys.length
    return replies.map(joined)
  }

  override async take(key: string): Promise<unknown> {
    const [reply] = await this.multi([
      ['HGETALL', key],
      ['HDEL', key, ...fields],
    ])
    this.findings.redisKeys++
    return joined(reply)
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

function pairsOf(value: Buffer): string[][] {
  const bytes = Math.ceil(value.length / fields.length)
  return fields.map((field, at) => [field, value.toString('latin1', at * bytes, (at + 1) * bytes)])
}

/** Returns the value or the count in a reply to `HGETALL`, or undefined for a missing key. */
function joined(reply: Reply | undefined): Buffer | string | undefined {
  if (typeof reply !== 'object') throw unexpected(reply)
  const items = reply.items.map(bytesOf)
  if (items.length === 0) return undefined
  const hash = new Map(items.flatMap((item, at) => (at % 2 === 0 ? [[String(item), items[at + 1]] as const] : [])))
  return hash.get('count')?.toString() ?? Buffer.concat(fields.flatMap((field) => hash.get(field) ?? []))
}
