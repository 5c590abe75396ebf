/**
 * The soak test's Lua scripts. They are loaded once, through one node, and then called only by their hash. A node that
 * has restarted must therefore learn them from the others.
 */
import { createHash } from 'node:crypto'
import type { Command } from '#support/resp-connection.ts'

const sources = {
  set: `
    local reply = redis.call('SET', KEYS[1], ARGV[1])
    if ARGV[2] then redis.call('PEXPIRE', KEYS[1], ARGV[2]) end
    return reply`,
  get: `return redis.call('GET', KEYS[1])`,
  // The increments read and then write, so they lose counts unless the script is atomic.
  increment: `
    local old = redis.call('GET', KEYS[1])
    local count = (old or ARGV[1]) + ARGV[2]
    redis.call('INCRBY', KEYS[1], count - (old or 0))
    return {old and 0 or 1, count}`,
  incrementField: `
    local count = (redis.call('HGET', KEYS[1], 'count') or ARGV[1]) + ARGV[2]
    return {redis.call('HSET', KEYS[1], 'count', count), count}`,
  setFields: `
    for at = 1, #ARGV, 2 do redis.call('HSET', KEYS[1], ARGV[at], ARGV[at + 1]) end
    return redis.status_reply('OK')`,
}

const hashes = new Map(
  Object.entries(sources).map(([name, source]) => [name, createHash('sha1').update(source).digest('hex')]),
)

export const scriptLoads: readonly Command[] = Object.values(sources).map((source) => ['SCRIPT', 'LOAD', source])

export function scriptCall(name: keyof typeof sources, key: string, ...args: readonly string[]): Command {
  return ['EVALSHA', hashes.get(name) as string, '1', key, ...args]
}
