/**
 * Several Redis clients pipeline random commands on a few keys of three nodes. The nodes delay commands at random, and
 * the clients close or half-close their connections. The replies and the final values must equal those of some order of
 * the commands. A command may be missing from that order only if it got an error, or if its client could not read.
 */
import { setTimeout as delay } from 'node:timers/promises'
import type { CacheNode } from '#node/index.js'
import { DeferredResult } from '#node/replication/commands/command-result.js'
import { lateAfterMs } from '#node/replication/commands/late-writes.js'
import { overtaken } from '#node/resp/execution/key-steps.js'
import type { RingholdError } from '#sdk/protocol/index.js'
import { until } from '#support/until.ts'
import tap, { type Test, test } from '#tap'
import { fleetOf } from '../../../cli/backup/backup-fleet.ts'
import { sampledRuns } from '../../../sample.ts'
import { seed as firstSeed } from '../../../seed.ts'
import { seededRandom } from '../../../sim/random.ts'
import { RedisClient, type Value } from '../redis-client.ts'

/** A key as Redis would hold it. */
interface State {
  readonly value: string | null
  readonly hasTtl: boolean
}

/** One atomic action on a key. `run` is its model, and returns the next state and the reply to the last command. */
interface Action {
  readonly commands: readonly string[]
  readonly run: (state: State) => readonly [State, Value]
  /** Whether the action may be refused as a late write. */
  readonly overwrites?: boolean
  /** Whether the action may be refused after a refused write of its key. */
  readonly adds?: boolean
  /** The key to which the action moves the value. Its final value then counts as the reply. */
  readonly movesTo?: string
}

interface Call extends Action {
  readonly key: string
  readonly client: number
  readonly sentAt: number
  answeredAt: number
  /** The reply, or undefined if the client could not read it. */
  reply: Value | undefined
}

/** With many more, a busy machine lets forwarded commands time out, and the model has no half-finished RENAME. */
const concurrentSeeds = 10
const absent: State = { value: null, hasTtl: false }
const counted = ({ value }: State): number => Number(value) + 1
const touched = (state: State): State => (state.value === null ? state : { ...state, hasTtl: true })

/** Each function gets a key, and a number that no other action uses. */
const actions: readonly ((key: string, id: string) => Action)[] = [
  (key) => ({ commands: [`GET ${key}`], run: (state) => [state, state.value] }),
  (key) => ({ commands: [`DEL ${key}`], run: ({ value }) => [absent, value === null ? 0 : 1] }),
  (key) => ({ commands: [`GETDEL ${key}`], run: ({ value }) => [absent, value] }),
  (key) => ({ commands: [`GETEX ${key} EX 900`], run: (state) => [touched(state), state.value] }),
  (key) => ({ commands: [`EXPIRE ${key} 900`], run: (state) => [touched(state), state.value === null ? 0 : 1] }),
  (key) => ({
    commands: [`INCR ${key}`],
    adds: true,
    run: (state) => [{ ...state, value: `${counted(state)}` }, counted(state)],
  }),
  (key) => ({
    commands: ['MULTI', `INCR ${key}`, `EXPIRE ${key} 900`, 'EXEC'],
    adds: true,
    run: (state) => [{ value: `${counted(state)}`, hasTtl: true }, [counted(state), 1]],
  }),
  (key, id) => ({ commands: [`SET ${key} ${id}`], overwrites: true, run: () => [{ value: id, hasTtl: false }, '+OK'] }),
  (key, id) => ({
    commands: [`GETSET ${key} ${id}`],
    overwrites: true,
    run: ({ value }) => [{ value: id, hasTtl: false }, value],
  }),
  (key, id) => ({
    commands: [`SETNX ${key} ${id}`],
    overwrites: true,
    run: (state) => (state.value === null ? [{ value: id, hasTtl: false }, 1] : [state, 0]),
  }),
  (key, id) => ({
    commands: [`SET ${key}:${id} ${id} EX 900`, `RENAME ${key}:${id} ${key}`],
    overwrites: true,
    run: () => [{ value: id, hasTtl: true }, '+OK'],
  }),
  (key, id) => ({
    commands: [`RENAME ${key} ${key}:${id}`],
    movesTo: `${key}:${id}`,
    run: ({ value }) => [absent, value],
  }),
]

// Hedging is off, because a hedged read may show a write before the coordinator does (see docs/guarantees.md).
const { nodes } = await fleetOf(tap, 3, { respPort: 0, hedgeAfterMs: 0 })
const observer = new RedisClient(tap, nodes[0]?.respPort)
let commandsInFlight = 0

/** Delays some of the commands that a node's Redis port starts, often until they are late. */
function delayCommands(t: Test, { executor }: CacheNode, random: () => number): void {
  const { begin } = executor
  executor.begin = (command, origin) => {
    const deferred = new DeferredResult()
    commandsInFlight++
    deferred.onEnd(() => commandsInFlight--)
    const run = async () => executor.execute.call({ begin: begin.bind(executor) }, command, origin)
    delay(random() < 0.2 ? random() * 2 * lateAfterMs : 0)
      .then(run)
      .then(
        (result) => deferred.succeed(result as never),
        (error: RingholdError) => deferred.fail(error),
      )
    return deferred
  }
  t.teardown(() => {
    executor.begin = begin
  })
}

/** Runs the clients of one seed, and returns their calls when those that can read have got their replies. */
async function runClients(t: Test, seed: number): Promise<Call[]> {
  const random = seededRandom(seed)
  const pick = <T>(items: readonly T[]): T => items[Math.floor(random() * items.length)] as T
  const calls: Call[] = []
  let ids = 0
  const plans = [0, 1, 2, 3].map(() => ({
    port: pick(nodes).respPort,
    ending: pick(['waits', 'half-closes', 'half-closes', 'closes']),
    startMs: random() * 4 * lateAfterMs,
    planned: Array.from({ length: 8 }, () => {
      const key = `${seed}${pick(['a', 'b'])}`
      return { key, ...pick(actions)(key, `${++ids}000`) }
    }),
  }))
  const run = async ({ port, ending, startMs, planned }: (typeof plans)[number], client: number): Promise<void> => {
    const redis = new RedisClient(t, port)
    await redis.one('PING')
    await delay(startMs)
    const refusedKeys = new Set<string>()
    const answers = planned.map(async (action) => {
      const call: Call = { ...action, client, sentAt: performance.now(), answeredAt: Infinity, reply: undefined }
      calls.push(call)
      const last = (await redis.all(...action.commands)).at(-1)
      const reply = Array.isArray(last) && last.every((each) => each === `-${overtaken.message}`) ? last[0] : last
      if (ending === 'closes') return
      Object.assign(call, { reply, answeredAt: performance.now() })
      if (reply !== `-${overtaken.message}`) return
      if (action.overwrites && ending === 'half-closes') refusedKeys.add(action.key)
      else if (!(action.adds && refusedKeys.has(action.key)))
        t.fail(`seed ${seed}: ${action.commands} was refused for a client that ${ending}`)
    })
    if (ending === 'half-closes') redis.socket.end()
    if (ending === 'closes') redis.socket.destroySoon()
    await Promise.all(answers)
    redis.socket.destroy()
  }
  await Promise.all(plans.map(run))
  return calls
}

/** Searches for an order of one key's calls that explains their replies and the final state (Wing and Gong, 1993). */
function hasOrder(calls: readonly Call[], final: State): boolean {
  const seen = new Set<string>()
  const search = (left: readonly Call[], state: State): boolean => {
    const id = JSON.stringify([left.map((call) => calls.indexOf(call)), state])
    if (seen.has(id)) return false
    seen.add(id)
    if (left.length === 0) return state.value === final.value && state.hasTtl === final.hasTtl
    return left.some((call, at) => {
      if (left.some((other, before) => other.answeredAt < call.sentAt || (before < at && other.client === call.client)))
        return false
      const rest = left.toSpliced(at, 1)
      const [next, reply] = call.run(state)
      if (call.reply === undefined) return search(rest, next) || search(rest, state)
      return JSON.stringify(reply) === JSON.stringify(call.reply) && search(rest, next)
    })
  }
  return search(calls, absent)
}

/** Checks the calls on one key against the values that the fleet has in the end. */
async function check(t: Test, key: string, calls: readonly Call[]): Promise<void> {
  const [value, ttl] = await observer.all(`GET ${key}`, `TTL ${key}`)
  const final = { value: value as string | null, hasTtl: Number(ttl) > 0 }
  for (const call of calls) {
    if (call.movesTo === undefined) continue
    const moved = await observer.one(`GET ${call.movesTo}`)
    if (call.reply === undefined ? moved !== null : call.reply === (moved === null ? '-ERR no such key' : '+OK'))
      call.reply = moved
  }
  const executed = calls.filter(({ reply }) => reply !== `-${overtaken.message}`)
  const history = calls.map(({ client, commands, reply }) => `${client}: ${commands} → ${reply}`)
  t.ok(hasOrder(executed, final), `some order explains the key ${key}`, { history, final })
}

test('replies and final values equal some order of the commands, however clients close and commands wait', async (t) => {
  const seeds = Array.from({ length: sampledRuns(Number(process.env.SEEDS ?? 200)) }, (_, at) => firstSeed + at)
  for (const [at, node] of nodes.entries()) delayCommands(t, node, seededRandom(firstSeed + at))
  const calls: Call[] = []
  while (seeds.length > 0)
    calls.push(...(await Promise.all(seeds.splice(0, concurrentSeeds).map((seed) => runClients(t, seed)))).flat())
  const connections = (): number => nodes.reduce((sum, { resp }) => sum + (resp?.connections ?? 0), 0)
  await until(() => connections() === 1 && commandsInFlight === 0, 'the nodes have finished the closed connections')
  const keys = new Set(calls.map(({ key }) => key))
  await Promise.all(
    [...keys].map((key) =>
      check(
        t,
        key,
        calls.filter((call) => call.key === key),
      ),
    ),
  )
  t.ok(
    calls.some(({ reply }) => reply === `-${overtaken.message}`),
    'some writes were late',
  )
})
