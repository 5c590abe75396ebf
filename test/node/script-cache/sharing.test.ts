import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { lineOf } from '#node/auth/token-list.js'
import type { CacheNode } from '#node/index.js'
import { type Script, scriptOf } from '#node/operations/lua/script.js'
import { unnamedOwner } from '#node/script-cache/script-cache.js'
import { until } from '#support/until.ts'
import tap, { test } from '#tap'
import { stateFolder } from '../../cli/ringhold.ts'
import { addNode, agree, settle } from '../../integration/in-process-fleet.ts'
import { RedisClient, type Words } from '../resp/redis-client.ts'

const first = await addNode(tap, [], 'n1', { respPort: 0 })
const second = await addNode(tap, [first], 'n2', { respPort: 0 })
await agree([first, second])
await settle([first, second])
const [one, two] = [new RedisClient(tap, first.respPort), new RedisClient(tap, second.respPort)]
const returning = (number: number, bytes = 0): Script => scriptOf(Buffer.from(`return ${number}`.padEnd(bytes)))
const has = ({ scripts }: CacheNode, { sha }: Script): boolean => scripts.sharing.cache.peek(sha) !== undefined

/** Puts a script into one node's cache alone, as if it had not been sent yet. Returns its SHA-1. */
function plant({ scripts }: CacheNode, number: number, wallMs = Date.now()): string {
  const { cache } = scripts.sharing
  cache.add({ script: returning(number), stamp: cache.nextStamp(wallMs), owners: new Map([[unnamedOwner, true]]) })
  return returning(number).sha
}

test('a script is sent to the other nodes, and is no entry', async (t) => {
  t.equal(second.scripts.sharing.server.size, 0, 'a fleet without scripts has no connections for them')
  const { sha } = returning(1)
  t.strictSame(await one.all(['SCRIPT', 'LOAD', 'return 1'], ['EVAL', 'return 2', '0']), [sha, 2])
  t.ok(has(second, returning(1)))
  await until(() => has(second, returning(2)), 'the script of EVAL has arrived')
  t.strictSame(await two.all('DBSIZE', 'FLUSHALL', `EVALSHA ${sha.toUpperCase()} 0`), [0, '+OK', 1])
})

test('a node that lacks a script gets it from another, as the receiving node or as the coordinator', async (t) => {
  t.equal(await one.one(`EVALSHA ${plant(second, 3)} 0`), 3)
  t.strictSame(await one.one(`SCRIPT EXISTS ${plant(second, 4)} ${returning(0).sha} ${returning(4).sha}0`), [1, 0, 0])
  t.strictSame((await one.all('MULTI', 'INCR k', `EVALSHA ${plant(second, 5)} 1 k`, 'EXEC')).at(-1), [1, 5])
  const calls = [...'abcdefghij'].map((key) => `EVALSHA ${plant(first, 6)} 1 ${key}`)
  t.strictSame(await one.all(...calls), new Array(10).fill(6))
})

test('a reply has no more scripts than fit into a frame, and the rest can be requested again', async (t) => {
  const scripts = Array.from({ length: 60 }, (_, at) => returning(200 + at, 60_000))
  const { cache } = second.scripts.sharing
  for (const [at, script] of scripts.entries())
    cache.add({ script, stamp: cache.nextStamp(Date.now()), owners: new Map([[`owner-${at % 4}`, at % 2 === 0]]) })
  const exists = ['SCRIPT', 'EXISTS', ...scripts.map(({ sha }) => sha)]
  t.ok(((await one.one(exists)) as number[]).includes(1))
  t.strictSame(await one.one(exists), new Array(60).fill(1))
})

test('a flush removes the scripts of all nodes whatever their clocks, and later loads stay', async (t) => {
  const sha = plant(second, 7, Date.now() + 3_600_000)
  const flushed = second.scripts.sharing.cache.peek(sha)
  t.equal(await one.one('SCRIPT FLUSH'), '+OK')
  first.scripts.sharing.cache.add(flushed as NonNullable<typeof flushed>)
  t.match(await two.all(`EVALSHA ${sha} 0`, `SCRIPT EXISTS ${returning(1).sha}`), [/^-NOSCRIPT/, [0]])
  t.strictSame((await two.all('MULTI', ['SCRIPT', 'LOAD', 'return 7'], `EVALSHA ${sha} 0`, 'EXEC')).at(-1), [sha, 7])
})

test('a node that joins is sent all scripts', async (t) => {
  const scripts = [10, 11, 12, 13].map((number) => returning(number, 40_000))
  for (const script of scripts) await first.scripts.sharing.load(script, unnamedOwner)
  const third = await addNode(t, [first], 'n3')
  await until(() => scripts.every((script) => has(third, script)), 'the new node has the scripts')
  t.notOk(has(third, returning(1)), 'but none that was flushed')
})

test('a silent node fails a flush, and delays other commands only briefly', async (t) => {
  const { server } = second.scripts.sharing
  const withheld = t.capture(server, 'answer')
  const commands = ['SCRIPT FLUSH', `EVALSHA ${returning(0).sha} 0`, 'SCRIPT LOAD return']
  const replies = await Promise.all(commands.map((command) => new RedisClient(t, first.respPort).one(command)))
  t.match(replies, [/n2 did not confirm/, /^-NOSCRIPT/, /^[0-9a-f]{40}$/])

  const misses = await one.all(...new Array<string>(5).fill(`EVALSHA ${returning(0).sha} 0`))
  t.match(misses, new Array(5).fill(/^-NOSCRIPT/))
  const answers = withheld.args()
  // The flush has two rounds, and one more request may be catching the node up.
  t.ok(answers.length <= commands.length + 2, 'further unknown scripts do not wait for the silent node')

  withheld.restore()
  for (const answer of answers) server.answer(...answer)
  const sha = plant(second, 8)
  await until(async () => (await one.one(`EVALSHA ${sha} 0`)) === 8, 'the node is asked again after it has answered')
})

test('the scripts of one access token do not evict those of another, on any node', async (t) => {
  const tokens = join(stateFolder(t), 'tokens')
  writeFileSync(tokens, [lineOf('shop', 'shop', ['write']), lineOf('reports', 'reports', ['read'])].join('\n'))
  const config = { respPort: 0, tokens, secrets: ['a secret of this very test'] }
  const nodes = [await addNode(t, [], 'n1', config)]
  const send = (name: string, ...commands: Words[]) =>
    new RedisClient(t, nodes.at(-1)?.respPort).all(`AUTH ${name}`, ...commands)
  const sourceOf = ({ source }: Script) => source.toString()
  const [loaded, evaluated, borrowed] = [returning(1), returning(2), returning(3)]
  await send('reports', ...[loaded, evaluated, borrowed].map((script) => ['SCRIPT', 'LOAD', sourceOf(script)]))
  await send('shop', ['SCRIPT', 'LOAD', sourceOf(loaded)], ['EVAL', sourceOf(evaluated), '0'])
  await send('shop', `EVALSHA ${borrowed.sha} 0`)
  const haveAll = () => nodes.every((node) => [loaded, evaluated, borrowed].every((script) => has(node, script)))
  nodes.push(await addNode(t, nodes, 'n2', config))
  await agree(nodes)
  await settle(nodes)
  await until(haveAll, 'the new node has the scripts')

  const large = Array.from({ length: 60 }, (_, at) => returning(100 + at, 60_000))
  const flood = large.map((script, at) =>
    at % 2 ? ['EVAL', sourceOf(script), '0'] : ['SCRIPT', 'LOAD', sourceOf(script)],
  )
  await send('reports', ...flood)
  await nodes[1]?.scripts.sharing.handOver()
  t.ok(nodes.every((node) => !has(node, large[0] as Script) && has(node, large[59] as Script)))
  t.ok(haveAll())
})
