/**
 * Compares three nodes with a real Redis on random pub/sub commands. `RESP_RUNS` sets the number of sequences for each
 * protocol version, and `SEED` their seed.
 */
import { deepStrictEqual } from 'node:assert'
import * as fc from 'fast-check'
import { type Command, parse, type Reply } from '#support/resp-connection.ts'
import { until } from '#support/until.ts'
import t, { test } from '#tap'
import { encoded, RedisClient } from '../node/resp/redis-client.ts'
import { seed } from '../seed.ts'
import { replicated, startNodes, startRedis } from './servers.ts'

const numRuns = Number(process.env.RESP_RUNS ?? 40)

const [redis, nodes] = await Promise.all([startRedis(t), startNodes(t, 3)])
await replicated(nodes)

const some = (name: fc.Arbitrary<string>) => fc.array(name, { maxLength: 3 })
const commandOf = (...parts: fc.Arbitrary<string | string[]>[]) => fc.tuple(...parts).map((words) => words.flat())
const word = fc.constantFrom<string[]>
const channel = word('a', 'a', 'b', 'ab', 'a*', '', '\xff\0 \r\n')
const pattern = word('*', 'a*', '?', '[a-b]', '[^a]*', 'a\\*', 'a', '', '\xff*')
/** `compare` replaces the `#` with a number that identifies the message. */
const payload = word('#', 'text#', '\0\xfe\r\n#', `${'x'.repeat(40_000)}#`)
const key = word('k1', 'k2', 'k3')

const publish = commandOf(word('PUBLISH', 'publish', 'SPUBLISH'), channel, payload)
const script = word(
  "redis.call('PUBLISH', ARGV[1], ARGV[2]) return redis.call('INCR', KEYS[1])",
  "redis.call('SPUBLISH', ARGV[1], ARGV[2]) return {redis.call('GET', KEYS[1])}",
  "redis.call('INCR', KEYS[1]) redis.call('PUBLISH', ARGV[1], ARGV[2]) return redis.error_reply('ERR mine')",
)
const queueable = fc.oneof(
  { weight: 6, arbitrary: publish },
  { weight: 2, arbitrary: commandOf(word('INCR', 'GET', 'DEL'), key) },
  {
    weight: 2,
    arbitrary: commandOf(
      word('EVAL'),
      script,
      word('1'),
      some(key).map(([first = 'k1']) => first),
      channel,
      payload,
    ),
  },
  commandOf(word('MGET'), key, key),
  commandOf(word('PING'), fc.constantFrom([], ['hello'])),
  commandOf(word('PUBSUB'), word('NUMSUB', 'SHARDNUMSUB'), some(channel)),
  commandOf(word('PUBSUB'), word('CHANNELS', 'SHARDCHANNELS', 'NUMPAT'), fc.array(pattern, { maxLength: 2 })),
)
const single = fc.oneof(
  { weight: 6, arbitrary: queueable },
  { weight: 2, arbitrary: commandOf(word('SUBSCRIBE', 'SSUBSCRIBE', 'UNSUBSCRIBE', 'SUNSUBSCRIBE'), some(channel)) },
  commandOf(word('PSUBSCRIBE', 'PUNSUBSCRIBE'), some(pattern)),
)
const batch: fc.Arbitrary<readonly Command[]> = fc.oneof(
  { weight: 8, arbitrary: fc.array(single, { minLength: 1, maxLength: 8 }) },
  { weight: 3, arbitrary: fc.array(queueable, { maxLength: 6 }).map((queued) => [['MULTI'], ...queued, ['EXEC']]) },
  fc.constant([['RESET']]),
)
const steps = fc.array(fc.record({ at: fc.nat(5), commands: batch }), { minLength: 10, maxLength: 25, size: 'max' })

const message = /[*>][34]\r\n\$[78]\r\n[ps]?message\r\n.*?#(\d+);\r\n/gs

/** Sends commands, and returns the messages and the replies that arrive until a final `PING` is answered. */
async function exchange(client: RedisClient, commands: readonly Command[]) {
  client.socket.write([...commands, 'PING end-of-step'].map(encoded).join(''), 'latin1')
  await until(() => client.unread.endsWith('end-of-step\r\n'), 'the commands are answered', { everyMs: 1 })
  const text = client.unread
  client.unread = ''
  // Redis 7.0 sends a client's own message before the reply of its PUBLISH, and later versions send it afterwards.
  const rest = text.replace(message, '')
  const replies: Reply[] = []
  for (let at = 0; at < rest.length;) {
    const parsed = parse(rest, at)
    if (typeof parsed === 'number') throw new Error(`incomplete reply: ${JSON.stringify(rest.slice(at))}`)
    replies.push(parsed.reply)
    at = parsed.end
  }
  // One message can match several subscriptions, which Redis visits in the order of a hash table.
  const messages = [...text.matchAll(message)]
  const order = messages.map(([, number]) => number)
  return { replies: comparable(replies), order, messages: messages.map(([frame]) => frame).sort() }
}

/** Returns whether a list has only bulk strings, which begin with `$`, and none of them is a number. */
function isChannelList(items: readonly Reply[]): boolean {
  return items.every((item) => /^\$(?!\d+$)/.test(`${item}`))
}

/** Sorts what Redis takes from hash tables: lists of channels, and the names in neighbouring confirmations. */
function comparable(replies: readonly Reply[]): unknown[] {
  const results: unknown[] = []
  let names: Reply[] | undefined
  for (const reply of replies) {
    const [first, name = '', count] = typeof reply === 'string' ? [] : reply.items
    if (typeof reply !== 'string' && /^\$[ps]?unsubscribe$/.test(`${first}`)) {
      if (names === undefined) {
        names = []
        results.push(names)
      }
      names.push(`${first} ${name}`)
      names.sort()
      results.push([reply.type, first, count])
      continue
    }
    names = undefined
    if (typeof reply === 'string') results.push(reply)
    else if (isChannelList(reply.items)) results.push([reply.type, reply.items.toSorted()])
    else results.push([reply.type, comparable(reply.items)])
  }
  return results
}

for (const protocol of [2, 3]) {
  test(`random pub/sub commands get the same replies and messages as on Redis, in RESP${protocol}`, async (t) => {
    const pairs = [...nodes, ...nodes].map(({ port }) => [port, redis.port].map((each) => new RedisClient(t, each)))
    let [published, received] = [0, 0]
    const check = async (at: number, commands: readonly Command[]): Promise<void> => {
      const [found, wanted] = await Promise.all((pairs[at] ?? []).map((client) => exchange(client, commands)))
      deepStrictEqual(found, wanted)
      received += wanted?.order.length ?? 0
    }
    const onAll = (run: (at: number) => Promise<unknown>) => Promise.all(pairs.map((_, at) => run(at)))
    const greet = (at: number, first: Command) =>
      Promise.all((pairs[at] ?? []).map((client) => exchange(client, [first, ['HELLO', `${protocol}`]])))
    const compare = fc.property(steps, async (sequence) => {
      await onAll((at) => greet(at, ['RESET']))
      await greet(0, ['DEL', 'k1', 'k2', 'k3'])
      for (const { at, commands } of sequence) {
        const numbered = commands.map((words) => words.map((each) => each.replace(/#$/, () => `#${++published};`)))
        await check(at, numbered)
        if (commands[0]?.[0] === 'RESET') await greet(at, ['PING'])
        await onAll((other) => check(other, []))
      }
    })
    await fc.assert(compare, { numRuns, seed, endOnFailure: true })
    t.ok(received > numRuns, `${received} messages were compared`)
    await onAll((at) => greet(at, ['RESET']))
  })
}
