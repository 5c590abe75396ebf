/**
 * Compares three nodes with a real Redis on pipelines that keep two keys busy with commands, scripts, transactions and
 * watches, while other clients read. `RESP_RUNS`, `SEED` and `REDIS_SERVER` work as in the differential test.
 */
import * as fc from 'fast-check'
import { type Command, Connection } from '#support/resp-connection.ts'
import t, { test } from '#tap'
import { seed } from '../seed.ts'
import { Comparison } from './comparison.ts'
import { commandsOn, comparableOf, type Draft, isValkey, resolved } from './random-commands.ts'
import { replicated, startNodes, startRedis } from './servers.ts'

const runs = Number(process.env.RESP_RUNS ?? 25)
const keys = ['{a}', '{b}']
/** A value that exists only in the middle of a transaction or a script. */
const hidden = 'half done'
const swap = `local old = redis.pcall('GET', KEYS[1]) redis.call('SET', KEYS[1], '${hidden}') redis.call('SET', KEYS[1], 7) return old`

const [redis, nodes] = await Promise.all([startRedis(t), startNodes(t, 3)])
await replicated(nodes)

/** Commands of the main client, or of another one. */
interface Burst {
  readonly drafts: readonly Draft[]
  readonly isOther?: true
}

function burstsOn(key: string): fc.Arbitrary<Burst[]> {
  const listed = (text: string) =>
    fc.constantFrom(...text.split(',').map((command): Draft[] => [command.split(' ').toSpliced(1, 0, key)]))
  const newer = 'SET 8 IFEQ 7,SET 7 IFEQ 8 GET,DELIFEQ 7,HSCAN 0 NOVALUES,ZSCAN 0 NOSCORES,'
  const commands = fc.oneof(
    commandsOn(key),
    listed(`${isValkey ? newer : ''}DEL,HSET f 1,ZADD 1 m,INCR`),
    fc.constant<Draft[]>([['EVAL', swap, '1', key]]),
  )
  const replacing = fc.constant<Draft[]>([hidden, '7'].map((value) => ['SET', key, value]))
  const transaction = fc.oneof(commands, replacing).map((drafts): Draft[] => [['MULTI'], ...drafts, ['EXEC']])
  // One command cannot both create and delete the key, which a watch would not notice.
  const between = listed(
    'GET,TTL,SET 7,SET 7 NX,SET 7 XX,INCR,DEL,GETDEL,PERSIST,HSET f 1,HDEL g,ZADD 1 m,SADD m,SREM n',
  )
  const watched = fc
    .tuple(between, fc.boolean(), transaction)
    .map(([drafts, isOther, last]): Burst[] => [
      { drafts: [['WATCH', key]] },
      isOther ? { drafts, isOther } : { drafts },
      { drafts: last },
    ])
  const plain = fc.oneof(commands, transaction).map((drafts): Burst[] => [{ drafts }])
  return fc.oneof({ arbitrary: plain, weight: 5 }, watched)
}

const sequence = fc.record({
  node: fc.nat(2),
  protocol: fc.constantFrom('2', '3'),
  database: fc.constantFrom('0', '16'),
  bursts: fc.array(fc.oneof(...keys.map(burstsOn)), { maxLength: 24, size: 'max' }),
})

test('pipelines with scripts, transactions and watches get the replies of Redis, and are isolated', async (t) => {
  const open = async (port: number): Promise<Connection> => {
    const connection = await Connection.open(port)
    t.teardown(() => connection.close())
    return connection
  }
  const readers = await Promise.all(nodes.map(({ port }) => open(port)))
  const pairs = await Promise.all(
    nodes.map(async ({ port }) => new Comparison(await open(port), await open(redis.port))),
  )
  const reads = keys.map((key) => ['GET', key])
  const seen = new Set<unknown>()
  let aborts = 0
  const sequences = await fc.sample(fc.noBias(sequence), { seed, numRuns: runs })
  for (const { node, protocol, database, bursts } of sequences) {
    const [main, other] = [pairs[node], pairs[(node + 1) % 3]] as [Comparison, Comparison]
    const select = ['SELECT', database]
    const pending: Command[] = [['HELLO', protocol], select, ['DEL', ...keys]]
    const send = async (): Promise<void> => {
      const commands = pending.splice(0)
      const replies = await main.check(commands).catch((error) => {
        throw new Error(`${error.message}, in database ${database}: ${JSON.stringify(commands).slice(0, 2_000)}`)
      })
      aborts += commands.filter(([name], at) => name === 'EXEC' && typeof replies[at] === 'string').length
    }
    let isRunning = true
    const reading = readers.slice(1).map(async (reader) => {
      while (isRunning) for (const reply of await reader.pipeline([select, ...reads])) seen.add(reply)
    })
    let position = 0
    try {
      for (const { drafts, isOther } of bursts.flat()) {
        const commands = comparableOf(drafts).map((draft) => resolved(draft, position++))
        if (isOther) await send().then(() => other.check([select, ...commands]))
        else pending.push(...commands)
      }
      pending.push(...reads)
      await send()
    } finally {
      isRunning = false
      await Promise.all(reading)
    }
  }
  t.ok(aborts > 0, `${runs} sequences have ${aborts} aborted transactions`)
  t.strictSame([seen.has('$7'), seen.has(`$${hidden}`)], [true, false], 'readers see only whole transactions')
})
