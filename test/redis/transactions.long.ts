/**
 * Compares three nodes with a real Redis on transactions of concurrent clients, which are connected to different nodes.
 * `RESP_RUNS`, `SEED` and `REDIS_SERVER` work as in the differential test.
 */
import * as fc from 'fast-check'
import { type Command, Connection, itemsOf, type Reply } from '#support/resp-connection.ts'
import t, { type Test, test } from '#tap'
import { seed } from '../seed.ts'
import { Comparison } from './comparison.ts'
import { commandsOn, comparableOf, resolved } from './random-commands.ts'
import { replicated, startNodes, startRedis } from './servers.ts'

const runs = Number(process.env.RESP_RUNS ?? 25)
const clientCount = 6
/** The longest transaction that takes effect strictly in order. */
const orderedCommandsMax = 32

const [redis, nodes] = await Promise.all([startRedis(t), startNodes(t, 3)])
await replicated(nodes)
const nodePorts = nodes.map(({ port }) => port)

/** Opens `clientCount` connections, spread over the ports, and empties the databases. */
async function connect(t: Test, ports: readonly number[]): Promise<[Connection, ...Connection[]]> {
  const clients = await Promise.all(times(clientCount, (at) => Connection.open(ports[at % ports.length] as number)))
  t.teardown(() => {
    for (const client of clients) client.close()
  })
  await clients[0]?.send('FLUSHALL')
  return clients as [Connection, ...Connection[]]
}

/** Runs the commands in one transaction, and returns their results. */
async function exec(client: Connection, commands: readonly Command[]): Promise<readonly Reply[]> {
  const reply = (await client.pipeline([['MULTI'], ...commands, ['EXEC']])).at(-1)
  if (itemsOf(reply).length !== commands.length) throw new Error(`EXEC replied ${JSON.stringify(reply)}`)
  return itemsOf(reply)
}

function times<T>(count: number, make: (index: number) => T): T[] {
  return Array.from({ length: count }, (_, index) => make(index))
}

/**
 * Neighbouring commands on one key. A block begins with GET, and ends by storing its id. The first result therefore
 * names the block that ran before it, which reveals the serial order if there is one.
 */
interface Block {
  readonly id: string
  readonly commands: readonly Command[]
  results: readonly Reply[]
}

async function blocksOn(key: string, count: number, seed: number): Promise<Block[]> {
  let position = 0
  const samples = await fc.sample(fc.noBias(commandsOn(key)), { seed, numRuns: count })
  return samples.map((drafts, at) => {
    const id = `${1_000 * (at + 1)}`
    const middle = comparableOf(drafts).map((draft) => resolved(draft, position++))
    return { id, commands: [['GET', key], ...middle, ['SET', key, id, 'KEEPTTL']], results: [] }
  })
}

/** Returns the blocks of one key in the order in which they ran. Throws if their results fit no serial order. */
function serialOrderOf(blocks: readonly Block[]): Block[] {
  const successors = new Map(blocks.map((block) => [block.results[0], block]))
  const order: Block[] = []
  for (let next = successors.get('null$'); next !== undefined; next = successors.get(`$${next.id}`)) order.push(next)
  if (order.length === blocks.length) return order
  const found = blocks.map(({ id, results }) => `${id} after ${JSON.stringify(results[0]).slice(0, 30)}`)
  throw new Error(`only ${order.length} of ${blocks.length} blocks form a chain: ${found.slice(0, 20).join(', ')}`)
}

const contended: Record<string, string[]> = {
  'concurrent transactions on one key': ['a'],
  'neighbouring commands on one key in concurrent transactions on several keys': ['a', 'b', 'c'],
}
for (const [subject, keys] of Object.entries(contended)) {
  test(`${subject} get the replies that Redis gives in some serial order`, async (t) => {
    const [clients, [reference]] = await Promise.all([connect(t, nodePorts), connect(t, [redis.port])])
    const comparison = new Comparison(clients[0], reference)
    const count = 2 * runs * clientCount
    const blocksByKey = await Promise.all(keys.map((key, at) => blocksOn(key, count, seed * keys.length + at)))
    const send = async (client: Connection, at: number): Promise<void> => {
      const blocks = blocksByKey.map((ofKey) => ofKey[at] as Block)
      const commands = blocks.flatMap((block) => block.commands)
      const results = [...(await exec(client, commands))]
      for (const block of blocks) block.results = results.splice(0, block.commands.length)
    }
    // Each client pipelines two transactions at a time.
    const work = async (client: Connection, first: number): Promise<void> => {
      for (let at = first; at < count; at += 2 * clientCount)
        await Promise.all([send(client, at), send(client, at + clientCount)])
    }
    await Promise.all(clients.map(work))

    for (const blocks of blocksByKey) {
      const order = serialOrderOf(blocks)
      const ranks = blocks.map((block) => order.indexOf(block))
      const overtaking = blocks.filter((_, at) => (ranks[at] as number) < (ranks[at - clientCount] ?? 0))
      t.strictSame(overtaking.slice(0, 3), [], "each client's transactions run in the order in which it sent them")
      for (const { commands, results } of order) await comparison.checkResults(commands, results)
    }
    await comparison.check(keys.flatMap((key) => ['GET', 'PEXPIRETIME'].map((name) => [name, key])))
  })
}

/** Checks that a load has exactly the expected outcomes, both on Redis and on the nodes. */
async function checkOutcomes(
  t: Test,
  expected: readonly string[],
  load: (clients: [Connection, ...Connection[]], outcomes: Set<string>) => Promise<unknown>,
): Promise<void> {
  for (const [name, ports] of Object.entries({ Redis: [redis.port], 'the nodes': nodePorts })) {
    const outcomes = new Set<string>()
    await load(await connect(t, ports), outcomes)
    t.strictSame([...outcomes].slice(0, 5).sort(), expected.toSorted(), `on ${name}`)
  }
}

const windowMs = '15'
const rateLimits: Record<string, Command[]> = {
  'SET NX and INCR': [
    ['SET', 'hits', '0', 'PX', windowMs, 'NX'],
    ['INCR', 'hits'],
  ],
  'INCR and PEXPIRE NX': [
    ['INCR', 'hits'],
    ['PEXPIRE', 'hits', windowMs, 'NX'],
  ],
}
for (const [name, commands] of Object.entries(rateLimits)) {
  test(`a rate limit of ${name} never leaves its counter without a TTL, while the counter keeps expiring`, async (t) => {
    const expected = ['sets the TTL, counts 1, has a TTL', 'counts on, has a TTL']
    await checkOutcomes(t, expected, (clients, outcomes) => {
      let windows = 0
      // A counter without a TTL never starts another window, so the first wrong outcome ends the load.
      const isDone = (): boolean =>
        [...outcomes].some((outcome) => !expected.includes(outcome)) || (windows >= 2 * runs && outcomes.size > 1)
      const work = async (client: Connection): Promise<void> => {
        while (!isDone()) {
          const results = await exec(client, [...commands, ['PTTL', 'hits']])
          const [count, expiry] = commands[0]?.[0] === 'INCR' ? results : [results[1], results[0]]
          if (count === ':1') windows++
          const outcome = [
            ...(expiry === '+OK' || expiry === ':1' ? ['sets the TTL'] : []),
            count === ':1' ? 'counts 1' : `${count}`.replace(/^:\d+$/, 'counts on'),
            `${results[2]}`.replace(/^:\d+$/, 'has a TTL'),
          ]
          outcomes.add(outcome.join(', '))
        }
      }
      return Promise.all(clients.map(work))
    })
  })
}

test('a key that a transaction gives a TTL of one millisecond does not expire inside EXEC', async (t) => {
  const increments = times(20, (): Command => ['INCR', 'brief'])
  const expected = ['+OK', ...increments.map((_, at) => `:${at + 1}`), '$20'].join()
  await checkOutcomes(t, [expected], (clients, outcomes) => {
    const work = async (client: Connection): Promise<void> => {
      for (let run = 0; run < runs; run++)
        outcomes.add((await exec(client, [['SET', 'brief', '0', 'PX', '1'], ...increments, ['GET', 'brief']])).join())
    }
    return Promise.all(clients.map(work))
  })
})

test('a transaction that reads an expiring key finds it in all of its commands or in none', async (t) => {
  const reads = times(20, (at): Command => [at % 2 === 0 ? 'EXISTS' : 'STRLEN', 'brief'])
  await checkOutcomes(t, [':0', ':1'], async (clients, outcomes) => {
    const readUntilExpired = async (client: Connection): Promise<void> => {
      for (let isFound = true; isFound;) {
        const results = await exec(client, reads)
        outcomes.add([...new Set(results)].join())
        isFound = results.at(-1) === ':1'
      }
    }
    // The TTL keeps growing until a read has come in time, so that a slow machine sees both outcomes too.
    for (let ttlMs = 1; ttlMs <= Math.min(runs, 50) || (outcomes.size < 2 && ttlMs <= 500); ttlMs++) {
      await clients[0].send('SET', 'brief', 'x', 'PX', `${ttlMs}`)
      await Promise.all(clients.map(readUntilExpired))
    }
  })
})

test(`a transaction of ${orderedCommandsMax} commands takes effect strictly in order across keys`, async (t) => {
  const keys = times(orderedCommandsMax, (at) => `step:${at}`)
  const writeOf = (key: string, at: number, round: number): Command =>
    [
      ['SET', key, `${round}`],
      ['INCR', key],
      ['MSET', key, `${round}`],
      ['GETSET', key, `${round}`],
    ][at % 4] as Command
  const backwards = keys.toReversed().map((key): Command => ['GET', key])
  const readOneByOne = async (client: Connection): Promise<Reply[]> => {
    const results: Reply[] = []
    for (const command of backwards) results.push(await client.send(...command))
    return results
  }
  await checkOutcomes(t, ['in order'], ([writer, ...readers], outcomes) => {
    let isWriting = true
    const write = async (): Promise<void> => {
      for (let round = 1; round <= runs; round++) {
        const writes = keys.map((key, at) => writeOf(key, at, round))
        await exec(writer, writes)
      }
    }
    // A reader goes from the last key to the first, so it must never find a lower round than in the key before.
    const read = async (client: Connection, at: number): Promise<void> => {
      while (isWriting) {
        const results = await (at % 2 === 0 ? exec(client, backwards) : readOneByOne(client))
        const rounds = results.map((reply) => (reply === 'null$' ? 0 : Number(`${reply}`.slice(1))))
        const isOrdered = rounds.every((round, at) => round >= (rounds[at - 1] ?? 0))
        outcomes.add(isOrdered ? 'in order' : `out of order for reads ${at % 2 === 0 ? 'in MULTI' : 'one by one'}`)
      }
    }
    const written = write().finally(() => {
      isWriting = false
    })
    return Promise.all([written, ...readers.map(read)])
  })
})
