/** What the Redis clients of the memory benchmark send. Each client calls `prepare` once, and then `round` repeatedly. */
import { itemsOf } from '../../test/support/resp-connection.ts'
import { pausedReplica } from './paused-replica.js'

const times = (length, make) => Array.from({ length }, (_, at) => make(at))
const pairs = (prefix, value) => times(12, (at) => [`${prefix}:${at}`, value])
const sets = (prefix, value) => pairs(prefix, value).map((pair) => ['SET', ...pair])
const largeBytes = 900_000

/** Returns a workload that sends a batch, which must leave `value` in the key `prefix:0`, and reads that key. */
const storing = (valueBytes, batchOf) => ({
  async round({ prefix, send, verify }, round) {
    const value = `${prefix}.${round} `.padEnd(valueBytes, 'v')
    verify((await send([...batchOf(prefix, value), ['GET', `${prefix}:0`]])).at(-1), value)
  },
})

const largeBatches = {
  multi: storing(largeBytes, (prefix, value) => [['MULTI'], ...sets(prefix, value), ['EXEC']]),
  pipeline: storing(largeBytes, sets),
  mset: storing(largeBytes, (prefix, value) => [['MSET', ...pairs(prefix, value).flat()]]),
  // These commands are small, but each one copies and replicates a whole value.
  update: storing(largeBytes, (prefix, value) => [
    ['SET', `${prefix}:0`, value],
    ['HSET', `${prefix}:hash`, 'field', value],
    ...times(24, (at) => (at % 2 === 0 ? ['EXPIRE', `${prefix}:0`, '99'] : ['HINCRBY', `${prefix}:hash`, 'n', '1'])),
  ]),
}

const page = (at) => `${at} `.padEnd(largeBytes, 'p')
/** Ten of these commands store keys whose listing takes 11 MiB. */
const listedKeys = (part) => ['MSET', ...times(5_000, (at) => [`listed:${part}:${at}:`.padEnd(200, 'k'), 'x']).flat()]

/** Scripts that exceed the limits on work, memory, recursion and the reply. */
const runaways = [
  'while true do end',
  'local t = {} for i = 1, 1e9 do t[i] = {i} end',
  "local t = {} for i = 1, 1e9 do t[i] = string.rep('x', 500000) .. i end",
  "local s = 'x' while true do s = s .. s end",
  "return string.find(string.rep('a', 100000), string.rep('a?', 100000))",
  "local s, t = string.rep('x', 100000), {} for i = 1, 100 do t[i] = s end return t",
  "local s, t = string.rep('x', 100000), {} for i = 1, 100 do t[i] = s end return cjson.encode(t)",
]

/** Loads one script of 60 kB and calls another, because an access token has a share of the cache for each kind. */
async function cacheScripts({ prefix, send, expect }, round) {
  const source = (kind) => `return ${round} -- ${prefix} ${kind} `.padEnd(60_000, 's')
  const [, reply] = await send([
    ['SCRIPT', 'LOAD', source('loaded')],
    ['EVAL', source('called'), '1', prefix],
  ])
  expect(reply === `:${round}` || reply[0] === '-', reply)
}

export const workloads = {
  ...largeBatches,
  mixed: { round: (client, round) => Object.values(largeBatches)[(client.number + round) % 4].round(client, round) },
  small: storing(1_000, (prefix, value) => times(100, (at) => ['SET', `${prefix}:${at}`, value])),
  long: storing(8, (prefix, value) => [
    ['MULTI'],
    ...times(400_000, (at) => ['SET', at === 0 ? `${prefix}:0` : `t:${at % 100_000}`, value]),
    ['EXEC'],
  ]),
  paused: pausedReplica,
  fill: {
    async prepare({ send }, { fillBytes }) {
      const value = 'f'.repeat(100_000)
      for (let bytes = 0; bytes < fillBytes; bytes += 12 * value.length) await send(sets(`fill:${bytes}`, value))
    },
  },
  replies: {
    async round({ number, send, verify }, round) {
      // The other loads evict the values, so every round stores those that it reads.
      const numbers = times(12, (at) => (number + round + (at % 3)) % 12)
      const keys = numbers.map((at) => `page:${at}`)
      await send(times(3, (at) => ['SET', keys[at], page(numbers[at])]))
      const isMget = (number + round) % 2 === 0
      const replies = await send(isMget ? [['MGET', ...keys]] : keys.map((key) => ['GET', key]))
      for (const [at, reply] of (isMget ? itemsOf(replies[0]) : replies).entries()) verify(reply, page(numbers[at]))
    },
  },
  keys: {
    prepare: ({ number, send }) => number === 0 && send(times(10, listedKeys)),
    async round({ number, send, expect }, round) {
      const [, listing] = await send([listedKeys((number + 4 * round) % 10), ['KEYS', 'listed:*']])
      for (const key of itemsOf(listing))
        expect(typeof key === 'string' && key.length === 201 && key.startsWith('$listed:'), key)
    },
  },
  appends: {
    async round({ send }) {
      // The value is stored again if it has been evicted, or before it exceeds the size limit.
      const [reply] = await send([['APPEND', 'log', 'one line\r\n']])
      const length = Number(reply.slice(1))
      if (length <= 10 || length > largeBytes + 100_000) await send([['SET', 'log', page(0)]])
    },
  },
  runaway: {
    async round({ prefix, number, send, expect }, round) {
      const source = runaways[(number + round) % runaways.length]
      const [reply] = await send([['EVAL', source, '1', `${prefix}:${round}`]], /script.* (exceed|limit)/i)
      expect(reply[0] === '-', `${source} did not fail`)
    },
  },
  sources: {
    async prepare(client, { tokens }) {
      await client.send([['AUTH', tokens[client.number]]])
      for (let round = -20; round < 0; round++) await cacheScripts(client, round)
    },
    round: cacheScripts,
  },
}
