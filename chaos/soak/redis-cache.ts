/**
 * Translates the calls that `CheckedCache` makes into Redis commands, so that one model checks both ports. Most calls
 * have several spellings, such as MGET, a pipeline of GETs, GETs in a MULTI or scripts, and each call picks one at
 * random.
 */
import { errorTable, isErrorCode } from '@ringhold/sdk/internal/protocol'
import { type Command, itemsOf, type Reply } from '#support/resp-connection.ts'
import type { BasicCache, Entry } from './checked-cache.ts'
import { type Findings, RetryableReply } from './findings.ts'
import type { Random } from './random.ts'
import type { Send } from './redis-client.ts'
import { scriptCall } from './redis-scripts.ts'

export interface RedisCacheOptions {
  readonly send: Send
  readonly random: Random
  readonly findings: Findings
  /** The share of writes, reads and increments that use scripts, which must have been loaded. Default: 0. */
  readonly scriptShare?: number
}

export class RedisCache implements BasicCache {
  readonly #send: Send
  readonly #scriptShare: number
  protected readonly random: Random
  protected readonly findings: Findings

  constructor({ send, random, findings, scriptShare = 0 }: RedisCacheOptions) {
    this.#send = send
    this.#scriptShare = scriptShare
    this.random = random
    this.findings = findings
  }

  async setMany(entries: readonly Entry[]): Promise<{ stored: true }[]> {
    const writes = entries.map(([key, value, { ttlMs }]) => ({ key, value: value.toString('latin1'), ttlMs }))
    const expiryOf = (key: string, ttlMs?: number): Command[] => (ttlMs ? [['PEXPIRE', key, `${ttlMs}`]] : [])
    const spellings = [
      () =>
        this.batch(writes.map(({ key, value, ttlMs }) => ['SET', key, value, ...(ttlMs ? ['PX', `${ttlMs}`] : [])])),
      () => this.multi(writes.flatMap(({ key, value, ttlMs }) => [['SET', key, value], ...expiryOf(key, ttlMs)])),
      () => {
        const pairs = writes.flatMap(({ key, value, ttlMs }) => (ttlMs ? [] : [key, value]))
        const expiring = writes.flatMap(({ key, value, ttlMs }) => (ttlMs ? [['PSETEX', key, `${ttlMs}`, value]] : []))
        return this.batch(pairs.length > 0 ? [['MSET', ...pairs], ...expiring] : expiring)
      },
    ]
    const replies = this.random.chance(this.#scriptShare)
      ? await this.batch(
          writes.map(({ key, value, ttlMs }) => scriptCall('set', key, value, ...(ttlMs ? [`${ttlMs}`] : []))),
        )
      : await this.random.pick(spellings)()
    const refusal = replies.find((reply) => reply !== '+OK' && reply !== ':1')
    if (refusal !== undefined) throw unexpected(refusal)
    this.findings.redisKeys += entries.length
    return entries.map(() => ({ stored: true }))
  }

  async getMany(keys: readonly string[]): Promise<unknown[]> {
    const isScripted = this.random.chance(this.#scriptShare)
    const replies =
      !isScripted && this.random.chance(1 / 3)
        ? itemsOf((await this.batch([['MGET', ...keys]]))[0])
        : await this.batch(keys.map((key) => (isScripted ? scriptCall('get', key) : ['GET', key])))
    this.findings.redisKeys += keys.length
    return keys.map((_, index) => bytesOf(replies[index]))
  }

  async deleteMany(keys: readonly string[]): Promise<number> {
    const name = this.random.pick(['DEL', 'UNLINK'])
    const replies = await this.batch(this.random.chance(0.5) ? [[name, ...keys]] : keys.map((key) => [name, key]))
    this.findings.redisKeys += keys.length
    return replies.reduce((sum: number, reply) => sum + integerOf(reply), 0)
  }

  async take(key: string): Promise<unknown> {
    const [reply] = await this.batch([['GETDEL', key]])
    this.findings.redisKeys++
    return bytesOf(reply)
  }

  /** The transaction must be atomic, or a clear between its two commands would start the counter from zero. */
  async increment(key: string, by: number, { initial }: { initial: number }) {
    const increment = by === 1 ? ['INCR', key] : ['INCRBY', key, `${by}`]
    const [created, value] = this.random.chance(this.#scriptShare)
      ? itemsOf((await this.batch([scriptCall('increment', key, `${initial}`, `${by}`)]))[0])
      : await this.multi([['SET', key, `${initial}`, 'NX'], increment])
    this.findings.redisKeys++
    return { value: integerOf(value), created: created === '+OK' || created === ':1' }
  }

  async *keys({ prefix }: { prefix: string }): AsyncIterable<string> {
    const [listed] = await this.batch([['KEYS', `${prefix}*`]])
    if (typeof listed !== 'object') throw unexpected(listed)
    this.findings.redisKeys++
    for (const key of listed.items) yield `${key}`.slice(1)
  }

  /** Sends the commands as a plain pipeline or in a MULTI, and returns their results. */
  protected async batch(commands: readonly Command[]): Promise<readonly Reply[]> {
    return this.random.chance(1 / 3) ? this.multi(commands) : withoutErrors(await this.#send(commands))
  }

  protected async multi(commands: readonly Command[]): Promise<readonly Reply[]> {
    const reply = withoutErrors(await this.#send([['MULTI'], ...commands, ['EXEC']])).at(-1)
    if (itemsOf(reply).length !== commands.length) throw unexpected(reply)
    return itemsOf(reply)
  }
}

/** Returns the replies, or throws the first error among them and their items. */
export function withoutErrors(replies: readonly Reply[]): readonly Reply[] {
  for (const reply of replies) {
    if (typeof reply === 'object') withoutErrors(reply.items)
    else if (reply.startsWith('-')) {
      const code = /RINGHOLD_\w+/.exec(reply)?.[0] ?? reply.slice(1).split(' ')[0]
      const isRetryable = isErrorCode(code) && errorTable[code].retryable
      throw Object.assign(isRetryable ? new RetryableReply(reply) : new Error(reply), { code })
    }
  }
  return replies
}

export function bytesOf(reply: Reply | undefined): Buffer | undefined {
  if (reply === 'null$') return undefined
  if (typeof reply !== 'string' || !reply.startsWith('$')) throw unexpected(reply)
  return Buffer.from(reply.slice(1), 'latin1')
}

export function integerOf(reply: Reply | undefined): number {
  if (typeof reply !== 'string' || !reply.startsWith(':')) throw unexpected(reply)
  return Number(reply.slice(1))
}

export function unexpected(reply: Reply | undefined): Error {
  return new Error(`unexpected reply ${JSON.stringify(reply)?.slice(0, 200)}`)
}
