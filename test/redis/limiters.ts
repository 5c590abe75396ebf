/** Checks that rate limiters keep their limits while a fleet is disturbed. */
import type { Test } from '#tap'
import { RedisClient } from '../node/resp/redis-client.ts'

/** The requests that each user may make. No limiter allows further ones within the time of a test. */
export const limit = 25

/** A request that has failed may have been counted. */
export type Outcome = 'passed' | 'limited' | 'failed'
/** Makes one request for a user. `at` chooses the node. */
export type Limiter = (user: string, at: number) => Promise<Outcome>

/** Takes a token from a bucket that gains one per hour. The tokens and the time of the last refill are two keys. */
const takeToken = `
  local now = tonumber(redis.call('TIME')[1])
  local tokens = tonumber(redis.call('GET', KEYS[1]) or ARGV[1])
  local gained = math.floor((now - tonumber(redis.call('GET', KEYS[2]) or now)) / 3600)
  tokens = math.min(tonumber(ARGV[1]), tokens + math.max(0, gained))
  if tokens < 1 then return 'limited' end
  redis.call('SET', KEYS[1], tokens - 1, 'EX', 7200)
  redis.call('SET', KEYS[2], now, 'EX', 7200)
  return 'passed'`

/** Returns a token bucket in database 16, which connects again for the next request if it has lost a connection. */
export function tokenBucket(t: Test, ports: readonly (number | undefined)[]): Limiter {
  const clients = new Map<number | undefined, RedisClient>()
  return async (user, at) => {
    const port = ports[at % ports.length]
    const client = clients.get(port) ?? new RedisClient(t, port)
    clients.set(port, client)
    const call = ['EVAL', takeToken, '2', `{${user}}:tokens`, `{${user}}:refilled`, `${limit}`]
    const [, reply] = await client.all('SELECT 16', call)
    if (reply === 'closed') clients.delete(port)
    return reply === 'passed' || reply === 'limited' ? reply : 'failed'
  }
}

/** Uses half of some users' limits before `disturb` and the rest after it, and exhausts other users' limits during it. */
export async function checkLimits(
  t: Test,
  limiters: Readonly<Record<string, Limiter>>,
  disturb: () => Promise<unknown>,
): Promise<void> {
  const steadyUsers = Array.from({ length: 10 }, (_, at) => `steady-${at}`)
  const passesOf = async (limiter: Limiter, user: string, requests: number): Promise<number> => {
    const outcomes = await Promise.all(Array.from({ length: requests }, (_, at) => limiter(user, at)))
    return outcomes.filter((outcome) => outcome === 'passed').length
  }
  const checkSteady = async (requests: number, passes: number, when: string): Promise<void> => {
    for (const [name, limiter] of Object.entries(limiters)) {
      const found: number[] = []
      for (const user of steadyUsers) found.push(await passesOf(limiter, user, requests))
      t.strictSame(new Set(found), new Set([passes]), `${name}: ${passes} requests of each user pass ${when}`)
    }
  }
  let isDisturbed = true
  /** Sends requests through one node until the limiter refuses one, and then continues with another user. */
  const exhaust = async (name: string, limiter: Limiter, at: number): Promise<void> => {
    const wrong: object[] = []
    let users = 0
    for (; isDisturbed; users++) {
      const counts = { passed: 0, limited: 0, failed: 0 }
      for (let node = at; counts.limited === 0 && counts.passed <= limit && counts.failed < 1_000;) {
        const outcome = await limiter(`${at}-${users}`, node)
        counts[outcome]++
        if (outcome === 'failed') node++
      }
      // ioredis resends a command whose connection has closed, which can count one request twice.
      if (counts.passed > limit || counts.passed + counts.failed < limit - 1 || counts.limited === 0) wrong.push(counts)
    }
    t.strictSame(wrong, [], `${name}: each of ${users} users was held to the limit through node ${at + 1}`)
  }
  await checkSteady(10, 10, 'before')
  const loads = Object.entries(limiters).flatMap(([name, limiter]) => [0, 1, 2].map((at) => exhaust(name, limiter, at)))
  const disturbed = disturb().finally(() => {
    isDisturbed = false
  })
  await Promise.all([disturbed, ...loads])
  await checkSteady(limit, limit - 10, 'afterwards')
}
