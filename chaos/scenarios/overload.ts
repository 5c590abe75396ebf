/**
 * Sends more requests than the nodes have CPU time for, through each client interface.
 *
 *      warm up ─► calibrate the quota ─► control period ─► overload ─► the control period's load again ─► no quota
 *
 * Timeouts and queue lengths are fixed, so what an overload does depends on the fleet's capacity. The short version
 * therefore chooses the quota that gives the same capacity on every machine. Durations are read from a `QuotaClock`.
 */
import { setTimeout as pause } from 'node:timers/promises'
import { freePorts } from '#support/free-ports.ts'
import { patienceMs, until } from '#support/until.ts'
import { type CpuLimit, type QuotaClock, stopwatch } from '../cpu-limit.ts'
import type { Fleet } from '../fleet.ts'
import { HttpSender } from '../http-sender.ts'
import { redisSender, sdkSender } from '../pipelined-senders.ts'
import { probeReadiness, probeTimeoutMs } from '../readiness-probes.ts'
import { type RequestCounts, RequestLoad, type RequestSender, value, writeShare } from '../request-load.ts'
import type { Scenario } from '../scenario.ts'
import { Resources } from '../soak/resources.ts'
import type { Stage } from '../stage.ts'
import { keysOf, reportsOf } from './steps.ts'

interface Plan {
  readonly connect: (
    fleet: Fleet,
    keys: readonly string[],
    respPorts: readonly number[],
  ) => RequestSender | Promise<RequestSender>
  /** The short version's requests per second. They are so few that one process can offer several times as many. */
  readonly capacity: number
  /** The long version's quota. It is fixed, because the targets for throughput and latency were set with it. */
  readonly longCoreShare: number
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
const normalAfterMs = 2_000
const recoverySecondsMax = 30
/**
 * The range of the quota, as a fraction of a core. With less, the nodes' time slices of 5 ms would add up to seconds.
 * With more, the nodes would compete with the client. Outside this range, the capacity differs from the plan's.
 */
const coreShare = { min: 1 / 6, max: 1 / 2 }
const calibration = { firstShare: 1 / 4, sampleS: 4, tolerance: 0.15, samplesMax: 8 }

/** Returns the plan for HTTP clients whose pool has the given number of connections for each node. */
function overHttp(connectionsMax: number): Plan {
  return {
    connect: (fleet, keys) => new HttpSender(fleet.urls, keys, connectionsMax),
    // A node then needs longer for its full accept backlog than the clients wait.
    capacity: 450,
    longCoreShare: 1 / 3,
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
  title: 'three nodes with a CPU quota receive three times their capacity over HTTP',
  play: (stage) => play(stage, overHttp(1_000)),
}

export const unboundedOverload: Scenario = {
  name: 'overload-unbounded',
  title: 'three nodes receive three times their capacity from HTTP clients that open any number of connections',
  play: (stage) => play(stage, overHttp(Number.POSITIVE_INFINITY)),
}

const pipelined = { capacity: 6_000, longCoreShare: 1 / 4, concurrency: 1_024, warmUpRequests: 500_000, servedMin: 0.7 }

export const sdkOverload: Scenario = {
  name: 'overload-sdk',
  title: 'three nodes with a CPU quota receive three times their capacity through the SDK',
  play: (stage) => play(stage, { ...pipelined, connect: sdkSender, medianMsMax: 1_600, isClientBound: true }),
}

export const redisOverload: Scenario = {
  name: 'overload-redis',
  title: 'three nodes with a CPU quota receive three times their capacity through the Redis port',
  play: (stage) => play(stage, { ...pipelined, connect: (_fleet, keys, respPorts) => redisSender(respPorts, keys) }),
}

async function play(stage: Stage, plan: Plan): Promise<void> {
  const { concurrency, servedMin, medianMsMax, writesMin } = plan
  const [periodS, overloadS] = stage.isLong ? [7.5, 60] : [3, 20]
  const respPorts = await freePorts(3)
  const fleet = await stage.fleet({ size: 3, envOf: (index) => ({ RINGHOLD_RESP_PORT: String(respPorts[index]) }) })
  const keys = keysOf(1_000)
  // The load writes the same value, so every key must hold it at the end.
  const filler = await stage.client(fleet.urls, { timeoutMs: patienceMs })
  const filled = await Promise.all(keys.map((key) => filler.set(key, value)))
  const sender = await plan.connect(fleet, keys, respPorts)
  const load = new RequestLoad(sender, stage.random())
  await warmUp(load, plan)
  const limit = stage.limit(fleet, calibration.firstShare)
  const range = stage.isLong ? { min: plan.longCoreShare, max: plan.longCoreShare } : coreShare
  const { capacity, samples } = await calibrate(load, limit, { ...plan, ...range })
  stage.record('calibration', { coreShare: limit.share, samples })
  const normal = { perSecond: capacity / 3, periodS }
  // The control period shows that only the overload can explain a later failure at this rate.
  const control = await offerUntilServed(load, { ...normal, retryForMs: patienceMs })
  stage.check('no request fails in a control period before the overload', isAllServed(control), control)

  const [usedMs, servedBefore, writesBefore, begunMs] = [
    limit.usedMs,
    load.served,
    load.servedWrites,
    performance.now(),
  ]
  const resources = new Resources(() => fleet.running)
  const { clock } = limit
  const probing = probeReadiness({ peerUrls: fleet.running.map(({ peerUrl }) => peerUrl), seconds: overloadS, clock })
  const [during, servedByHalf] = await Promise.all([
    load.offer(times * capacity, overloadS),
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
  const recovering = await offerWhileRecovering(load, normal.perSecond, clock)
  const after = await offerUntilServed(load, { ...normal, retryForMs: plan.isClientBound ? patienceMs : 0 })
  const probes = await probing
  stage.record('starvedMs', limit.starvedMs)
  await limit.lift()
  const hasRecovered = await recovers(load, concurrency)
  await sender.close()

  stage.record('failedWhileRecovering', (await Promise.all(recovering)).map(failuresIn))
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
  const when = plan.isClientBound
    ? 'once the client has caught up'
    : `${normalAfterMs / 1_000} s after the overload ends`
  stage.check(`no request fails ${when}`, isAllServed(after), after)
  const isReady = probes.failed === 0 && probes.slowestMs <= probeTimeoutMs
  stage.check(`every readiness probe succeeds within ${probeTimeoutMs} ms`, isReady, probes)
  stage.check('the same clients are served in full once the nodes have CPU time again', hasRecovered, { hasRecovered })
  const deaths = (await reportsOf(fleet)).reduce((sum, { gossip }) => sum + gossip.deaths, 0)
  stage.check('no member is declared dead', deaths === 0, { deaths })
  await stage.checkFinalState(fleet, keys, filled)
}

/** Sends requests until the nodes run compiled code. The capacity of cold nodes is several times lower. */
async function warmUp(load: RequestLoad, { concurrency, warmUpRequests }: Plan): Promise<void> {
  for (let served = 0; served < warmUpRequests;)
    served += await until(async () => (await load.saturate(concurrency, 1)).served, 'the nodes serve requests')
}

/**
 * Sets the quota that gives the plan's capacity, again and again until two samples in a row agree. A sample counts
 * the requests for each second of CPU time, so it does not fall if the nodes or the client have to wait for a CPU. If
 * the machine's speed never settles, the last two samples are the best estimate.
 */
async function calibrate(load: RequestLoad, limit: CpuLimit, plan: Plan & typeof coreShare) {
  const { sampleS, tolerance, samplesMax } = calibration
  const samples: number[] = []
  let [perCoreS, isSteady] = [0, false]
  while (!isSteady && samples.length < samplesMax) {
    const usedMs = limit.usedMs
    const { served } = await load.saturate(plan.concurrency, sampleS)
    const sample = Math.round((1_000 * served) / Math.max(1, limit.usedMs - usedMs))
    const previous = samples.at(-1) ?? sample
    // The quota decides how requests are batched, so the first sample, which has an arbitrary one, is only a start.
    isSteady = samples.push(sample) > 2 && Math.abs(sample - previous) <= tolerance * previous
    perCoreS = (sample + previous) / 2
    limit.share = Math.max(plan.min, Math.min(plan.capacity / perCoreS, plan.max))
  }
  return { capacity: Math.round(perCoreS * limit.share), samples }
}

/**
 * Offers the normal load for `normalAfterMs`, and returns the outcomes of each quarter of a second. The load must not
 * pause after the overload, because a pause would end an overload that sustains itself.
 */
async function offerWhileRecovering(load: RequestLoad, perSecond: number, clock: QuotaClock) {
  const tallies: Promise<RequestCounts>[] = []
  for (const elapsedMs = stopwatch(clock); elapsedMs() < normalAfterMs;)
    tallies.push((await load.offer(perSecond, 0.25)).tally)
  return tallies
}

/**
 * Offers a load that the limited nodes can serve for one period. For up to `retryForMs`, further periods follow without
 * a pause until one has no failure. Returns the counts of the first good period, or else those of the last period.
 */
async function offerUntilServed(
  load: RequestLoad,
  { perSecond, periodS, retryForMs }: Readonly<Record<'perSecond' | 'periodS' | 'retryForMs', number>>,
): Promise<RequestCounts & { readonly afterMs: number }> {
  const begunMs = performance.now()
  const periods: ReturnType<typeof offerUntilServed>[] = []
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

function isAllServed(counts: RequestCounts): boolean {
  return counts.served > 0 && failuresIn(counts) === 0
}

function failuresIn({ refused, unanswered, unsent }: RequestCounts): number {
  return refused + unanswered + unsent
}
