/** Sends more requests than the nodes have CPU time for, through each client interface. */
import { setTimeout as pause } from 'node:timers/promises'
import { freePorts } from '#support/free-ports.js'
import { patienceMs } from '#support/until.js'
import type { Fleet } from '../fleet.ts'
import { HttpSender } from '../http-sender.ts'
import { redisSender, sdkSender } from '../pipelined-senders.ts'
import { probeReadiness, probeTimeoutMs } from '../readiness-probes.ts'
import { type RequestCounts, RequestLoad, type RequestSender, value, writeShare } from '../request-load.ts'
import type { Scenario } from '../scenario.ts'
import { Resources } from '../soak/resources.ts'
import type { Stage } from '../stage.ts'
import { keysOf } from './steps.ts'

interface Plan {
  readonly connect: (
    fleet: Fleet,
    keys: readonly string[],
    respPorts: readonly number[],
  ) => RequestSender | Promise<RequestSender>
  /** The nodes' CPU quota. It is so small that one process can offer several times their capacity. */
  readonly coreShare: number
  /** Enough concurrent requests to keep every node busy. */
  readonly concurrency: number
  /** V8 has compiled the nodes' hot code after about this many requests, however fast the machine is. */
  readonly warmUpRequests: number
  /** The throughput that the overloaded fleet must keep in the long version, as a fraction of its capacity. */
  readonly servedMin: number
  /** The long version's bound on the median latency. On the Redis port, the client's own queue decides the latency. */
  readonly medianMsMax?: number
  /** The share of writes among the served requests must be at least this fraction of their share of the load. */
  readonly writesMin?: number
  /**
   * Whether the client that generates the load needs more than a core on a slow machine. It is then still failing the
   * excess after the overload, so the scenario waits for the recovery instead of requiring it at once.
   */
  readonly isClientBound?: boolean
}

const times = 3
const normalAfterS = 2
const warmUpSecondsMax = 60
const recoverySecondsMax = 30

/** Returns the plan for HTTP clients whose pool has the given number of connections for each node. */
function overHttp(connectionsMax: number): Plan {
  return {
    connect: (fleet, keys) => new HttpSender(fleet.urls, keys, connectionsMax),
    coreShare: 1 / 3,
    concurrency: 48,
    warmUpRequests: 75_000,
    servedMin: 0.6,
    // Medians are whole milliseconds, and this one must be below 500.
    medianMsMax: 499,
    writesMin: 0.5,
  }
}

export const overload: Scenario = {
  name: 'overload',
  title: 'three nodes that share a third of a core receive three times their capacity over HTTP',
  play: (stage) => play(stage, overHttp(1_000)),
}

export const unboundedOverload: Scenario = {
  name: 'overload-unbounded',
  title: 'three nodes receive three times their capacity from HTTP clients that open any number of connections',
  play: (stage) => play(stage, overHttp(Number.POSITIVE_INFINITY)),
}

const pipelined = { coreShare: 1 / 4, concurrency: 1_024, warmUpRequests: 500_000, servedMin: 0.7 }

export const sdkOverload: Scenario = {
  name: 'overload-sdk',
  title: 'three nodes that share a quarter of a core receive three times their capacity through the SDK',
  play: (stage) => play(stage, { ...pipelined, connect: sdkSender, medianMsMax: 1_600, isClientBound: true }),
}

export const redisOverload: Scenario = {
  name: 'overload-redis',
  title: 'three nodes that share a quarter of a core receive three times their capacity through the Redis port',
  play: (stage) => play(stage, { ...pipelined, connect: (_fleet, keys, respPorts) => redisSender(respPorts, keys) }),
}

async function play(stage: Stage, plan: Plan): Promise<void> {
  const { coreShare, concurrency, servedMin, medianMsMax, writesMin } = plan
  const [measureS, overloadS] = stage.isLong ? [15, 60] : [6, 20]
  const respPorts = await freePorts(3)
  const fleet = await stage.fleet({ size: 3, envOf: (index) => ({ RINGHOLD_RESP_PORT: String(respPorts[index]) }) })
  const keys = keysOf(1_000)
  // The load writes the same value, so every key must hold it at the end.
  const filler = await stage.client(fleet.urls)
  const filled = await Promise.all(keys.map((key) => filler.set(key, value)))
  const sender = await plan.connect(fleet, keys, respPorts)
  const load = new RequestLoad(sender, stage.random())
  await warmUp(load, plan)
  const limit = stage.limit(fleet, coreShare)
  // Do not measure the first second, in which the limit takes effect.
  await load.saturate(concurrency, 1)
  const capacity = Math.round((await load.saturate(concurrency, measureS)).served / measureS)

  const [usedMs, servedBefore, writesBefore, begunMs] = [
    limit.usedMs,
    load.served,
    load.servedWrites,
    performance.now(),
  ]
  const resources = new Resources(() => fleet.running)
  const [during, probes, servedByHalf] = await Promise.all([
    load.offer(times * capacity, overloadS),
    probeReadiness({ peerUrls: fleet.running.map(({ peerUrl }) => peerUrl), seconds: overloadS }),
    pause((overloadS * 1_000) / 2).then(() => load.served),
  ])
  const servedLate = load.served - servedByHalf
  const [served, servedWrites] = [load.served - servedBefore, load.servedWrites - writesBefore]
  const servedPerS = (1_000 * served) / (performance.now() - begunMs)
  resources.stop()
  stage.record(
    'peakRssMiB',
    [...resources.samples.values()].map((samples) => Math.round(samples.at(-1)?.peakMiB ?? 0)),
  )
  stage.record('coresOfNodes', Math.round((limit.usedMs - usedMs) / overloadS) / 1_000)
  const retryForMs = plan.isClientBound ? patienceMs : 0
  const after = await offerNormalLoad(load, { perSecond: capacity / 3, periodS: measureS / 2, retryForMs })
  await limit.lift()
  const hasRecovered = await recovers(load, concurrency)
  await sender.close()

  const tally = await during.tally
  const shareOfCapacity = Math.round((100 * servedPerS) / capacity) / 100
  const { medianMs } = tally
  stage.record('overload', { shareOfCapacity, capacity, ...tally })
  // Only the long version is meant for a fast, idle machine.
  if (stage.isLong) {
    stage.check(`at least ${servedMin} × the capacity is served`, shareOfCapacity >= servedMin, { shareOfCapacity })
    if (medianMsMax !== undefined)
      stage.check(`served requests take a median of at most ${medianMsMax} ms`, medianMs <= medianMsMax, { medianMs })
  }
  stage.check('requests are still served in the second half of the overload', servedLate > 0, { servedLate })
  const writes = Math.round((100 * servedWrites) / (writeShare * served)) / 100
  if (writesMin !== undefined)
    stage.check(`writes get at least ${writesMin} × their share`, writes >= writesMin, { writes, servedWrites })
  const when = plan.isClientBound ? 'once the client has caught up' : `${normalAfterS} s after the overload ends`
  stage.check(`no request fails ${when}`, isAllServed(after), after)
  stage.check(`every readiness probe succeeds within ${probeTimeoutMs} ms`, probes.failed === 0, probes)
  stage.check('the same clients are served in full once the nodes have CPU time again', hasRecovered, { hasRecovered })
  const deaths = (await fleet.reports()).reduce((sum, { gossip }) => sum + gossip.deaths, 0)
  stage.check('no member is declared dead', deaths === 0, { deaths })
  await stage.checkFinalState(fleet, keys, filled)
}

/** Sends requests until the nodes run compiled code. The capacity of cold nodes is several times lower. */
async function warmUp(load: RequestLoad, { concurrency, warmUpRequests }: Plan): Promise<void> {
  for (let second = 0, served = 0; served < warmUpRequests && second < warmUpSecondsMax; second++)
    served += (await load.saturate(concurrency, 1)).served
}

/**
 * Offers a load that the limited nodes can serve, and counts the outcomes of a period that begins after `normalAfterS`.
 * For up to `retryForMs`, further periods follow until one has no failure. The load never pauses, because a pause would
 * end an overload that sustains itself. Returns the counts of the first good period, or else those of the last period.
 */
async function offerNormalLoad(
  load: RequestLoad,
  { perSecond, periodS, retryForMs }: Readonly<Record<'perSecond' | 'periodS' | 'retryForMs', number>>,
): Promise<RequestCounts & { readonly afterMs: number }> {
  const begunMs = performance.now()
  await load.offer(perSecond, normalAfterS)
  const periods: ReturnType<typeof offerNormalLoad>[] = []
  let isNormal = false
  do {
    const afterMs = Math.round(performance.now() - begunMs)
    const { tally } = await load.offer(perSecond, periodS)
    periods.push(
      tally.then((counts) => {
        isNormal ||= isAllServed(counts)
        return { afterMs, ...counts }
      }),
    )
  } while (!isNormal && performance.now() - begunMs < retryForMs)
  const all = await Promise.all(periods)
  return all.find(isAllServed) ?? (all.at(-1) as (typeof all)[number])
}

/** Returns whether a second of full load passes without a failure, within `recoverySecondsMax`. */
async function recovers(load: RequestLoad, concurrency: number): Promise<boolean> {
  for (let second = 0; second < recoverySecondsMax; second++)
    if (isAllServed(await load.saturate(concurrency, 1))) return true
  return false
}

function isAllServed({ served, refused, unanswered, unsent }: RequestCounts): boolean {
  return served > 0 && refused + unanswered + unsent === 0
}
