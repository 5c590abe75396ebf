/**
 * Writes keys to Redis. Scripts make the conditional steps atomic, because Redis has no versions, and no command that
 * creates a collection only if it is absent.
 */
import type { CopyTarget, WriteOutcome } from './copier.ts'
import { type KeyValue, redisArgumentsOf } from './key-content.ts'
import type { RedisDatabase } from './redis-database.ts'

/** Takes the type, the TTL or an empty string, and the elements. Lua can pass only a few thousand of them at once. */
const createScript = `
if redis.call('EXISTS', KEYS[1]) == 1 then return false end
local add = ({ hash = 'HSET', set = 'SADD', zset = 'ZADD' })[ARGV[1]]
for at = 3, #ARGV, 2000 do redis.call(add, KEYS[1], unpack(ARGV, at, math.min(at + 1999, #ARGV))) end
local reply = ARGV[2] == '' or redis.pcall('PEXPIRE', KEYS[1], ARGV[2])
if type(reply) ~= 'table' then return 1 end
redis.call('DEL', KEYS[1])
return reply`

/** Takes the type, `remove` or an empty string, and the elements. It removes a key only if that has this value. */
const compareScript = `
local key, kind, count = KEYS[1], ARGV[1], #ARGV - 2
local found = redis.call('TYPE', key).ok
if found == 'none' then return 'again' end
local function isSame()
  if kind == 'string' then return redis.call('STRLEN', key) == #ARGV[3] and redis.call('GET', key) == ARGV[3] end
  local step = kind == 'set' and 1 or 2
  if redis.call(({ hash = 'HLEN', set = 'SCARD', zset = 'ZCARD' })[kind], key) ~= count / step then return false end
  for at = 3, #ARGV, step do
    if kind == 'set' and redis.call('SISMEMBER', key, ARGV[at]) == 0 then return false end
    if kind == 'hash' and redis.call('HGET', key, ARGV[at]) ~= ARGV[at + 1] then return false end
    if kind == 'zset' and tonumber(redis.call('ZSCORE', key, ARGV[at + 1])) ~= tonumber(ARGV[at]) then return false end
  end
  return true
end
if found ~= kind or not isSame() then return 'kept' end
if ARGV[2] == 'remove' then redis.call('DEL', key) end
return 'identical'`

export class RedisTarget implements CopyTarget {
  readonly #database: RedisDatabase

  constructor(database: RedisDatabase) {
    this.#database = database
  }

  /** Rejects unless the user may run scripts, without which a write could not be removed again. */
  async checkAccess(): Promise<void> {
    await Promise.all(this.#database.primaries.map((primary) => primary.send(['EVAL', 'return 1', '0'])))
  }

  check(_name: Buffer, value: KeyValue): void {
    redisArgumentsOf(value)
  }

  async add(name: Buffer, value: KeyValue, expiresAt: number | undefined): Promise<WriteOutcome> {
    const { type } = value
    const primary = this.#database.primaryOf(name)
    const elements = redisArgumentsOf(value)
    const ttlMs = expiresAt === undefined ? undefined : expiresAt - Date.now()
    if (ttlMs !== undefined && ttlMs <= 0) return 'gone'
    const created = await primary.send(
      type === 'string'
        ? ['SET', name, ...elements, 'NX', ...(ttlMs === undefined ? [] : ['PX', String(ttlMs)])]
        : ['EVAL', createScript, '1', name, type, String(ttlMs ?? ''), ...elements],
    )
    const compare = (action: string) => primary.send(['EVAL', compareScript, '1', name, type, action, ...elements])
    if (created === null) return String(await compare('')) as 'identical' | 'kept' | 'again'
    return { remove: async () => void (await compare('remove')) }
  }
}
