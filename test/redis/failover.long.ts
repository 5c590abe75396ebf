/**
 * Tests Redis clients under contention, in a rolling restart and in a crash. The tests share one fleet, and its restart
 * and its crash each carry several workloads at once.
 */

import { Ringhold } from '#sdk/index.js'
import { startProcess } from '#support/node-process.ts'
import { Connection, type Reply } from '#support/resp-connection.ts'
import { until } from '#support/until.ts'
import t, { type Test, test } from '#tap'
import { RedisClient } from '../node/resp/redis-client.ts'
import { type RespNode, replicated, startNodes } from './servers.ts'
import { connectionCount, countingScript, ScriptCallers, SetUsers, type Workload, Writer } from './workloads.ts'

const nodes = await startNodes(t, 3)
await replicated(nodes)
const ports = nodes.map(({ port }) => port)
/** No client loads the script again, so the fleet has to keep it. */
const sha = `${await new RedisClient(t, ports[0]).one(['SCRIPT', 'LOAD', countingScript])}`

const rounds = 5
const total = connectionCount * rounds

/** Sends commands concurrently over connections to all nodes. Returns all replies, and the final value of `key`. */
async function contend(t: Test, name: string, key: string, argumentOf: (id: number) => string) {
  const opened = Array.from({ length: connectionCount }, (_, at) => (nodes[at % nodes.length] as RespNode).port)
  const connections = await Promise.all(opened.map(Connection.open))
  t.teardown(() => {
    for (const connection of connections) connection.close()
  })
  const replies: Reply[] = []
  const send = async (connection: Connection, at: number): Promise<void> => {
    for (let id = at * rounds; id < (at + 1) * rounds; id++)
      replies[id] = await connection.send(name, key, ...[argumentOf(id)].filter(Boolean))
  }
  await Promise.all(connections.map(send))
  return { replies, value: `${await connections[0]?.send('GET', key)}`.slice(1) }
}

const upToTotal = Array.from({ length: total }, (_, at) => at + 1)

test('200 connections to all nodes that INCR one key each get a different count', async (t) => {
  const { replies, value } = await contend(t, 'INCR', 'counter', () => '')
  t.strictSame(replies.toSorted(), upToTotal.map((count) => `:${count}`).sort())
  t.equal(value, `${total}`)
})

test('200 connections to all nodes that INCRBYFLOAT one key each get a different sum', async (t) => {
  const { replies, value } = await contend(t, 'INCRBYFLOAT', 'sum', () => '0.5')
  t.strictSame(replies.toSorted(), upToTotal.map((count) => `$${count / 2}`).sort())
  t.equal(value, `${total / 2}`)
})

test('200 connections to all nodes that APPEND to one key find each piece where its reply says', async (t) => {
  const pieceOf = (id: number): string => `${id};`.padStart(5, '0')
  const { replies, value } = await contend(t, 'APPEND', 'log', pieceOf)
  t.equal(value.length, 5 * total)
  t.strictSame(
    replies.map((reply) => (/^:\d+$/.test(`${reply}`) ? value.slice(0, Number(`${reply}`.slice(1))).slice(-5) : reply)),
    upToTotal.map((_, id) => pieceOf(id)),
  )
})

/** Starts four writers on each node. */
function startWriters(t: Test, name: string): Writer[] {
  return Array.from({ length: 4 * ports.length }, (_, at) => new Writer(t, `${name}:${at}`, ports, at))
}

/** Resolves when each workload has done ten more rounds. */
async function progress(workloads: readonly Workload[]): Promise<void> {
  const goals = workloads.map((workload) => ({ workload, goal: workload.rounds + 10 }))
  await until(() => goals.every(({ workload, goal }) => workload.rounds >= goal), 'all clients make progress')
}

/** Ends a node under load, and checks that only its own writers lose their connections. */
async function endNode(t: Test, node: RespNode, signal: NodeJS.Signals, load: readonly Workload[]): Promise<void> {
  await progress(load)
  const before = load
    .filter((workload) => workload instanceof Writer)
    .map((writer) => ({ writer, reconnects: writer.reconnects, isOwn: writer.port === node.port }))
  nodes.splice(nodes.indexOf(node), 1)
  await node.process.end(signal)
  await progress(load)
  t.strictSame(
    before.map(({ writer, reconnects }) => writer.reconnects > reconnects),
    before.map(({ isOwn }) => isOwn),
    'only the clients of that node reconnect',
  )
}

test('a rolling restart under load', async (restart) => {
  const writers = startWriters(restart, 'restarted')
  const callers = new ScriptCallers(restart, ports, sha, 'restarted')
  const load = [...writers, callers]
  for (const old of [...nodes]) {
    await endNode(restart, old, 'SIGTERM', load)
    const { peer } = await (nodes[0] as RespNode).process.ready()
    const env = { RINGHOLD_NAME: old.process.name, RINGHOLD_RESP_PORT: `${old.port}`, RINGHOLD_SEEDS: peer }
    const started = startProcess(t, { env })
    nodes.push({ process: started, url: (await started.ready()).client, port: old.port })
    await replicated(nodes)
  }
  await progress(load)
  await Promise.all(load.map((workload) => workload.stop()))
  const reader = new RedisClient(restart, ports[0])

  await restart.test('fails no SET or INCR, and executes each one once', async (t) => {
    for (const writer of writers) {
      t.strictSame(writer.errors, [])
      t.equal(await writer.check(t, reader), writer.counts.length)
    }
  })

  await restart.test('keeps a script, and counts each of its calls once', async (t) => {
    const { unanswered, errors } = await callers.check(t, reader)
    t.ok(unanswered <= errors.length, 'a connection that a stopping node closes has no executed call')
  })
})

/** Returns two keys that a node coordinates. */
async function keysOf({ url, process }: RespNode): Promise<string[]> {
  await using client = await Ringhold.connect({ nodes: url, connectTimeoutMs: 30_000 })
  const { ring } = client
  const keys = Array.from({ length: 100 }, (_, at) => `key:${at}`)
  return keys.filter((key) => ring?.coordinator(ring.token(key)) === process.name).slice(0, 2)
}

async function publishedBy(some: readonly RespNode[]): Promise<number> {
  let sum = 0
  for (const { url } of some)
    sum += ((await (await fetch(`${url}/v1/stats`)).json()) as { pubsub: { published: number } }).pubsub.published
  return sum
}

test('a crash under load', async (crash) => {
  const [crashing, ...survivors] = nodes as [RespNode, ...RespNode[]]
  const [counterKey, setKey] = (await keysOf(crashing)) as [string, string]
  const publishedBefore = await publishedBy(survivors)
  const writers = startWriters(crash, 'crashed')
  // These clients do not connect to the coordinator of their key, so every call in flight is retried by a node.
  const otherPorts = survivors.map(({ port }) => port)
  const callers = new ScriptCallers(crash, otherPorts, sha, counterKey)
  const setUsers = new SetUsers(crash, otherPorts, setKey)
  const load = [...writers, callers, setUsers]
  await endNode(crash, crashing, 'SIGKILL', load)
  await Promise.all(load.map((workload) => workload.stop()))
  const reader = new RedisClient(crash, otherPorts[0])

  await crash.test('loses no acknowledged write', async (t) => {
    for (const writer of writers) {
      const { counts, errors, reconnects } = writer
      const stored = await writer.check(t, reader)
      // An INCR that failed, or that was resent after a reconnect, may have been executed without an acknowledgement.
      const isPossible = stored >= (counts.at(-1) as number) && stored <= counts.length + errors.length + reconnects
      t.ok(isPossible, 'the counter has every acknowledged INCR', { stored, counted: counts.length, errors })
    }
  })

  await crash.test("of a script's coordinator loses no count or message, and doubles none", async (t) => {
    const { answered } = await callers.check(t, reader)
    t.equal((await publishedBy(survivors)) - publishedBefore, answered, 'each answered call has published one message')
  })

  await crash.test("of a set's coordinator loses no member, and pops none twice", (t) => setUsers.check(t, reader))
})
