/**
 * `npm run bench -- replication` measures the throughput with two copies against one, and the rate at which a new node
 * is filled. It also checks the calls and the stored entries, and exits with 1 if one of those checks fails.
 */
import type { Fleet } from '#chaos/fleet.ts'
import type { Operation } from '#chaos/operation.ts'
import { giveUp, optionsOf } from '#chaos/options.ts'
import { percentile } from '#chaos/per-second.ts'
import { runScenario, type Scenario } from '#chaos/scenario.ts'
import { checkFailures, keysOf, wait } from '#chaos/scenarios/steps.ts'
import { median } from '#chaos/soak/resources.ts'
import type { Stage } from '#chaos/stage.ts'
import { patienceMs, until } from '#support/until.ts'

const inFlight = 1_024
const mebibyte = 1_048_576
const valueBytes = 10_240
/** The client load during rebalancing, in operations per second. */
const foregroundPerSecond = 300
/** A failed call fails the benchmark, so a slow machine must not cause one. */
const timeouts = { timeoutMs: patienceMs, connectTimeoutMs: patienceMs }

const cost: Scenario = {
  name: 'throughput',
  title: 'throughput with two copies compared with one, at concurrency 1,024',
  async play(stage) {
    const rounds = stage.isLong ? 3 : 1
    const rates: Record<1 | 2, number[]> = { 1: [], 2: [] }
    for (let round = 0; round < rounds; round++) {
      for (const copies of [1, 2] as const) rates[copies].push(await throughput(stage, copies))
    }
    const [one, two] = [median(rates[1]), median(rates[2])]
    stage.record('perSecond', { one, two, ratio: Math.round((two / one) * 100) / 100 })
  },
}

const fill: Scenario = {
  name: 'fill',
  title: 'a second node joins and replicates all entries of the first, under load',
  async play(stage) {
    const bytes = (stage.isLong ? 1_024 : 64) * mebibyte
    const fleet = await stage.fleet({ size: 1, memory: stage.isLong ? '2GiB' : '256MiB' })
    const client = await stage.client(fleet.urls, timeouts)
    const value = new Uint8Array(valueBytes)
    const keys = keysOf(Math.floor(bytes / valueBytes))
    for (let at = 0; at < keys.length; at += 1_000) {
      await client.sdk.setMany(keys.slice(at, at + 1_000).map((key) => [key, value] as const))
    }
    const used = keysOf(1_000, 'used')
    await stage.fill(client, used)
    const load = stage.load({ clients: [client], keys: used, perSecond: foregroundPerSecond })
    const phase = async (ends: () => Promise<unknown>): Promise<number> => {
      const since = client.operations.length
      await ends()
      return latency(client.operations.slice(since))
    }
    const beforeMs = await phase(() => wait(stage, 3, 10))
    fleet.spawn(1)
    const spawnedAt = performance.now()
    // The new node is filled before it enters the ring. No entries move while its process starts, or during its claims.
    let fillSeconds = 0
    const movingMs = await phase(async () => {
      const begunAt = await fillBegins(fleet)
      await fleet.agree()
      fillSeconds = (performance.now() - begunAt) / 1_000
    })
    const claimingMs = await phase(() => fleet.settle(120_000))
    const joinSeconds = (performance.now() - spawnedAt) / 1_000
    const afterMs = await phase(() => wait(stage, 3, 10))
    await load.stop()
    checkFailures(stage, client.operations)
    stage.checkHistory(client.operations)
    await stage.checkFinalState(fleet, used, client.operations)
    const rate = Math.round(bytes / mebibyte / fillSeconds)
    await stage.checkCopies(fleet, keys.length + used.length)
    stage.record('fill', { mebibytesPerSecond: rate, fillSeconds, joinSeconds })
    // The latencies before and after the join differ, because a write stores one copy before it and two afterwards.
    stage.record('p99', { beforeMs, movingMs, claimingMs, afterMs })
  },
}

const usage = `npm run bench -- replication [--only=throughput,fill] [--quick]

  --quick   one short round, and 64 MiB instead of 1 GiB; it ends before V8 has compiled the nodes' code`
const options = optionsOf(usage, {
  only: { type: 'string', default: 'throughput,fill' },
  quick: { type: 'boolean', default: false },
})
const partOf = (name: string): Scenario =>
  [cost, fill].find((part) => part.name === name) ?? giveUp(usage, `Unknown part ${name} in --only.`)
for (const part of options.only.split(',').map(partOf)) {
  console.log(`\n${part.name}: ${part.title}`)
  const { figures, passed } = await runScenario(part, { isLong: !options.quick, seed: 1, log: console.log })
  console.log(figures)
  if (!passed) process.exitCode = 1
}

/** Returns the p99 latency in milliseconds, measured from each operation's actual start. */
function latency(operations: readonly Operation[]): number {
  const times = operations.map(({ beganMs, endedMs }) => endedMs - beganMs)
  return Math.round(percentile(times, 0.99) * 100) / 100
}

/** Measures one client's throughput in ops/s, with 80% reads and 100-byte values. */
async function throughput(stage: Stage, copies: 1 | 2): Promise<number> {
  const fleet = await stage.fleet({ size: 5, copies })
  const { sdk } = await stage.client(fleet.urls, timeouts)
  const keys = keysOf(10_000)
  const value = new Uint8Array(100)
  await sdk.setMany(keys.map((key) => [key, value] as const))
  let done = 0
  const errors = { failed: 0, wrong: 0 }
  let isOver = false
  const work = async (seed: number) => {
    for (let at = seed; !isOver; at += 7_919) {
      const key = keys[at % keys.length] as string
      if (at % 5 === 0) await sdk.set(key, value)
      else if ((await sdk.getBytes(key))?.value.length !== value.length) errors.wrong++
      done++
    }
  }
  const workers = Array.from({ length: inFlight }, (_, seed) => work(seed).catch(() => errors.failed++))
  await wait(stage, 1, 3)
  const [begunMs, before] = [performance.now(), done]
  await wait(stage, 3, 10)
  const rate = Math.round(((done - before) * 1_000) / (performance.now() - begunMs))
  isOver = true
  await Promise.all(workers)
  const isClean = errors.failed + errors.wrong === 0
  stage.check(`no call fails or misses with a replication factor of ${copies}`, isClean, errors)
  await fleet.end()
  return rate
}

/** Waits until a node pulls entries. Returns the last time at which none was known to have any. */
async function fillBegins(fleet: Fleet): Promise<number> {
  let emptyAt = performance.now()
  const hasBegun = async (): Promise<boolean> => {
    const askedAt = performance.now()
    // A node that does not listen yet has pulled nothing. Any other failure proves nothing, and `until` tries again.
    const reports = await fleet.reports().catch((error) => {
      if (error.cause?.code === 'ECONNREFUSED') return []
      throw error
    })
    if (reports.some(({ copies }) => copies.pulledEntries > 0)) return true
    emptyAt = askedAt
    return false
  }
  await until(hasBegun, 'the new node pulls entries', { everyMs: 50 })
  return emptyAt
}
