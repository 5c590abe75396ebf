/** Tests Redis clients under contention, and while a node stops or crashes. The tests share one shrinking fleet. */
import { Redis } from 'ioredis'
import t, { type Test, test } from 'tap'
import { Connection, type Reply } from '#support/resp-connection.js'
import { until } from '#support/until.js'
import { type RespNode, replicated, startNodes } from './servers.ts'

const nodes = await startNodes(t, 4)
await replicated(nodes)

const connectionCount = 200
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

/** An ioredis client that writes until it is stopped, and records what was acknowledged. */
class Writer {
  readonly #redis: Redis
  readonly #done: Promise<void>
  #isStopped = false
  readonly counter: string
  /** The keys whose SET was acknowledged. Each key is also its own value. */
  readonly keys: string[] = []
  /** The replies to INCR. */
  readonly counts: number[] = []
  readonly errors: string[] = []
  reconnects = 0

  /** Connects to `port`. Like a load balancer, the client connects to `nextPort` if that connection is lost. */
  constructor(name: string, port: number, nextPort: number) {
    this.counter = `${name}:count`
    const retryStrategy = (): number => {
      this.#redis.options.port = nextPort
      this.reconnects++
      return 10
    }
    // A connection error needs no handling, because ioredis resends the unanswered commands after it reconnects.
    this.#redis = new Redis({ host: '127.0.0.1', port, retryStrategy }).on('error', () => {})
    this.#done = this.#write(name)
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    await this.#done
    this.#redis.disconnect()
  }

  async #write(name: string): Promise<void> {
    const fail = (error: Error): number => this.errors.push(error.message)
    for (let at = 0; !this.#isStopped; at++) {
      const key = `${name}:${at}`
      await Promise.all([
        this.#redis.set(key, key).then(() => this.keys.push(key), fail),
        this.#redis.incr(this.counter).then((count) => this.counts.push(count), fail),
      ])
    }
  }
}

/** Ends the first node while clients of all nodes write. Checks the keys, and returns the writers with their counters. */
async function writeThrough(t: Test, signal: NodeJS.Signals): Promise<{ writer: Writer; stored: number }[]> {
  await replicated(nodes)
  const portAt = (at: number): number => (nodes[at % nodes.length] as RespNode).port
  const writers = Array.from({ length: 12 }, (_, at) => new Writer(`${signal}:${at}`, portAt(at), portAt(at + 1)))
  const stop = () => Promise.all(writers.map((writer) => writer.stop()))
  t.teardown(stop)
  const progress = async (): Promise<void> => {
    const goals = writers.map(({ keys }) => keys.length + 50)
    await until(() => writers.every(({ keys }, at) => keys.length >= (goals[at] as number)), 'all clients have written')
  }
  await progress()
  const clientsOfFirst = writers.length / nodes.length
  await nodes.shift()?.process.end(signal)
  await progress()
  await stop()
  t.equal(writers.filter(({ reconnects }) => reconnects > 0).length, clientsOfFirst, 'only its clients reconnect')

  const reader = new Redis(portAt(0), '127.0.0.1')
  t.teardown(() => reader.disconnect())
  const lost: string[] = []
  for (const { keys } of writers) {
    const values = await reader.mget(keys)
    lost.push(...keys.filter((key, at) => values[at] !== key))
  }
  t.strictSame(lost, [], 'every acknowledged SET is stored')
  return Promise.all(writers.map(async (writer) => ({ writer, stored: Number(await reader.get(writer.counter)) })))
}

test('a planned stop under load fails no command, and executes each one once', async (t) => {
  for (const { writer, stored } of await writeThrough(t, 'SIGTERM')) {
    t.strictSame(writer.errors, [])
    t.equal(stored, writer.counts.length)
  }
})

test('a crash under load loses no acknowledged write', async (t) => {
  for (const { writer, stored } of await writeThrough(t, 'SIGKILL')) {
    const { counts, errors, reconnects } = writer
    const repeated = counts.filter((count, at) => count <= (counts[at - 1] ?? 0))
    t.strictSame(repeated, [], 'the counter never goes back')
    // An INCR that failed, or that was resent after a reconnect, may have been executed without an acknowledgement.
    const unknown = errors.length + reconnects
    t.ok(
      stored >= (counts.at(-1) as number) && stored <= counts.length + unknown,
      `${stored} for ${counts.length} INCRs`,
    )
    if (errors.length > 0) t.comment(`${errors.length} errors, such as: ${errors[0]}`)
  }
})
