/**
 * Compares three nodes with a real Redis on random command sequences. `RESP_RUNS` sets the number of sequences for each
 * mode, `SEED` their seed, and `REDIS_SERVER` the program to compare with.
 */
import { deepStrictEqual } from 'node:assert'
import { Ringhold } from '@ringhold/sdk'
import * as fc from 'fast-check'
import { type Command, Connection, itemsOf } from '#support/resp-connection.ts'
import { until } from '#support/until.ts'
import t, { type Test, test } from '#tap'
import { shrunkFailureOf } from '../property.ts'
import { seed } from '../seed.ts'
import { Comparison } from './comparison.ts'
import {
  batch,
  comparableOf,
  type Draft,
  denseTransaction,
  groupBatch,
  hashBatch,
  resolved,
  scanOptions,
  setBatch,
  taggedKey,
} from './random-commands.ts'
import { type RespNode, replicated, startNodes, startRedis } from './servers.ts'
import { byCommands, byHttp, bySdk, keyedCall } from './typed-calls.ts'

const runs = Number(process.env.RESP_RUNS ?? 25)
const shrinkMs = 30_000

const [redis, nodes] = await Promise.all([startRedis(t), startNodes(t, 3)])
await replicated(nodes)

/** Each step sends a batch of commands through one of the nodes, and may then scan through it. */
const sequence: fc.Arbitrary<Step[]> = fc.array(
  fc.record({ node: fc.nat(nodes.length - 1), drafts: batch, scan: fc.option(scanOptions, { freq: 2 }) }),
  { minLength: 1, maxLength: 6, size: 'max' },
)

const transactions: fc.Arbitrary<Step[]> = fc.array(
  fc.record({ node: fc.nat(nodes.length - 1), drafts: denseTransaction, scan: fc.constant(null) }),
  { minLength: 1, maxLength: 4, size: 'max' },
)

const hashes: fc.Arbitrary<Step[]> = fc.array(
  fc.record({
    node: fc.nat(nodes.length - 1),
    drafts: hashBatch,
    scan: fc.constantFrom(['TYPE', 'hash'], ['TYPE', 'string']),
  }),
  { minLength: 1, maxLength: 3, size: 'max' },
)

const sets: fc.Arbitrary<Step[]> = fc.array(
  fc.record({
    node: fc.nat(nodes.length - 1),
    drafts: setBatch,
    scan: fc.constantFrom(['TYPE', 'set'], ['TYPE', 'zset']),
  }),
  { minLength: 1, maxLength: 3, size: 'max' },
)

/** Another application writes keys with braces to database 0 meanwhile. */
const jsonWrites: Draft[] = [
  ['SELECT', '0'],
  ['INCR', 'page:{"id":1}:a'],
  ['INCR', 'page:{"id":1}:b'],
]

const groups: fc.Arbitrary<Step[]> = fc.array(
  fc.record({
    node: fc.nat(nodes.length - 1),
    drafts: groupBatch.map((drafts) => [...jsonWrites, ['SELECT', '16'], ...drafts]),
    expiring: fc.option(taggedKey, { nil: undefined }),
    scan: fc.constantFrom([], ['TYPE', 'string'], ['TYPE', 'set'], ['MATCH', '{t}?']),
  }),
  { minLength: 1, maxLength: 3, size: 'max' },
)

interface Step {
  readonly node: number
  readonly drafts: readonly Draft[]
  /** A key that expires after the commands. */
  readonly expiring?: string | undefined
  readonly scan: Draft | null
}

/** Runs a sequence on empty databases, with one connection to each node and as many to Redis. */
async function compare(steps: readonly Step[], protocol: string, isPipelined: boolean): Promise<void> {
  const pairs = await Promise.all(nodes.map(({ port }) => Promise.all([port, redis.port].map(Connection.open))))
  const comparisons = pairs.map(([node, other]) => new Comparison(node as Connection, other as Connection))
  const [first] = comparisons as [Comparison]
  try {
    await first.check([['FLUSHALL']])
    let position = 0
    for (const { node, drafts, expiring, scan } of steps) {
      const comparison = comparisons[node] as Comparison
      const commands: Command[] = [
        ['HELLO', protocol],
        ...comparableOf(drafts).map((draft) => resolved(draft, position++)),
      ]
      if (isPipelined) await comparison.check(commands)
      else for (const command of commands) await comparison.check([command])
      if (expiring !== undefined)
        await Promise.all(pairs[node]?.map((connection) => expire(connection, expiring)) ?? [])
      if (scan !== null) await comparison.checkScan(resolved(scan, position))
    }
    await compareContents(first)
  } finally {
    for (const connection of pairs.flat()) connection.close()
  }
}

async function expire(connection: Connection, key: string): Promise<void> {
  await connection.send('PEXPIRE', key, '10')
  await until(async () => (await connection.send('EXISTS', key)) === ':0', 'the key expires')
}

/** Compares the keys, values and expiry times of all databases that the sequences use. */
async function compareContents(comparison: Comparison): Promise<void> {
  for (const database of ['0', '1', '15', '16']) {
    const [, listed] = await comparison.check([['SELECT', database], ['KEYS', '*'], ['DBSIZE']])
    const keys = itemsOf(listed).map((key) => `${key}`.slice(1))
    await comparison.check(
      keys.flatMap((key) => [
        ...['GET', 'HGETALL', 'SMEMBERS', 'PEXPIRETIME'].map((name) => [name, key]),
        ['ZRANGE', key, '0', '-1', 'WITHSCORES'],
      ]),
    )
  }
}

/** Compares `runs` sequences, and shrinks the first one that differs. */
async function checkSequences<T>(t: Test, property: fc.Property<[T[]]>, seed: number): Promise<void> {
  const draw = { seed, numRuns: runs, plugins: [fc.unbiased()] }
  const failure = await shrunkFailureOf(property, draw, shrinkMs)
  if (failure === undefined) return void t.pass(`${runs} sequences`)
  const { errorInstance, counterexample } = failure
  t.fail(String(errorInstance), { steps: JSON.stringify(counterexample).slice(0, 4_000) })
}

const modes = ['2', '3'].flatMap((protocol) => [false, true].map((isPipelined) => ({ protocol, isPipelined })))
for (const [at, { protocol, isPipelined }] of modes.entries()) {
  test(`${isPipelined ? 'pipelined' : 'plain'} commands in RESP${protocol} get the replies of Redis`, async (t) => {
    const property = fc.property(sequence, (steps) => compare(steps, protocol, isPipelined))
    await checkSequences(t, property, seed * modes.length + at)
  })
}

for (const protocol of ['2', '3']) {
  test(`transactions with many commands on few keys in RESP${protocol} get the replies of Redis`, async (t) => {
    const property = fc.property(transactions, (steps) => compare(steps, protocol, true))
    await checkSequences(t, property, 2 * seed + Number(protocol))
  })

  test(`commands on hashes in RESP${protocol} get the replies of Redis`, async (t) => {
    const property = fc.property(hashes, (steps) => compare(steps, protocol, true))
    await checkSequences(t, property, 2 * seed + Number(protocol))
  })

  test(`commands on keys that database 16 groups by hash tag in RESP${protocol} get the replies of Redis`, async (t) => {
    const property = fc.property(groups, (steps) => compare(steps, protocol, true))
    await checkSequences(t, property, 2 * seed + Number(protocol))
  })

  test(`commands on sets and sorted sets in RESP${protocol} get the replies of Redis`, async (t) => {
    const property = fc.property(sets, (steps) => compare(steps, protocol, true))
    await checkSequences(t, property, 2 * seed + Number(protocol))
  })
}

test('calls through the SDK, HTTP and the Redis port on the same keys have the results of Redis', async (t) => {
  await using client = await Ringhold.connect({ nodes: nodes.map(({ url }) => url), timeoutMs: 30_000 })
  const [reference, ...ports] = await Promise.all([redis, ...nodes].map(({ port }) => Connection.open(port)))
  t.teardown(() => {
    for (const connection of [reference, ...ports]) connection?.close()
  })
  const comparison = new Comparison(ports[0] as Connection, reference as Connection)
  const step = fc.tuple(keyedCall, fc.constantFrom('SDK', 'HTTP', 'batch', 'Redis port'), fc.nat(nodes.length - 1))
  const property = fc.property(fc.array(step, { maxLength: 120, size: 'max' }), async (steps) => {
    await comparison.check([['SELECT', '0'], ['FLUSHALL']])
    for (const [{ key, call }, via, node] of steps) {
      const run = () => {
        if (via === 'SDK') return bySdk(client, key, call)
        if (via === 'Redis port') return byCommands(ports[node] as Connection, key, call)
        return byHttp((nodes[node] as RespNode).url, key, call, via === 'batch')
      }
      const [found, wanted] = await Promise.all([run(), byCommands(reference as Connection, key, call)])
      deepStrictEqual(found, wanted)
    }
    await compareContents(comparison)
  })
  await checkSequences(t, property, seed)
})

const longKey = 'k'.repeat(513)
/** The last reply to each list of commands differs on purpose, as docs/redis-protocol.md describes. */
const differences: readonly [rule: string, commands: Command[], ofNode: RegExp, ofRedis: RegExp][] = [
  ['lists are unknown', [['LPUSH', 'a', '1']], /^-ERR unknown command/, /^:1$/],
  ['WATCH takes one key', [['WATCH', 'a', 'b']], /^-ERR .*only one key/, /^\+OK$/],
  [
    'a script accesses one key',
    [['EVAL', "redis.call('GET', KEYS[1]) redis.call('GET', KEYS[2]) return 1", '2', 'a', 'b']],
    /^-ERR .*one key/,
    /^:1$/,
  ],
  ['the user name is ignored', [['AUTH', 'ada', 'password']], /^\+OK$/, /^-WRONGPASS /],
  ['SELECT takes the name of a cache', [['SELECT', 'sessions']], /^\+OK$/, /^-ERR /],
  [
    'a long key is listed in its shortened form',
    [
      ['SET', longKey, '1'],
      ['KEYS', '*'],
    ],
    /^\$k+.*[0-9a-f]{64}$/,
    /^\$k{513}$/,
  ],
  ['a value has at most 1 MiB by default', [['SET', 'a', 'v'.repeat(2 ** 20 + 1)]], /^-ERR /, /^\+OK$/],
  [
    'a TTL is shortened to 100,000 years',
    [
      ['SET', 'a', '1', 'EX', '9000000000000'],
      ['TTL', 'a'],
    ],
    /^:31\d{11}$/,
    /^:[89]\d{12}$/,
  ],
]

test('the intended differences are as documented', async (t) => {
  const lastReply = async (port: number, commands: readonly Command[]): Promise<string> => {
    const connection = await Connection.open(port)
    const reply = (await connection.pipeline([['FLUSHALL'], ...commands])).at(-1)
    connection.close()
    return `${itemsOf(reply)[0] ?? reply}`
  }
  for (const [rule, commands, ofNode, ofRedis] of differences) {
    t.match(await lastReply(nodes[0]?.port as number, commands), ofNode, rule)
    t.match(await lastReply(redis.port, commands), ofRedis, `${rule}, unlike in Redis`)
  }
})
