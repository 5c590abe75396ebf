/** Sends more requests than the nodes have CPU time for, through each client interface. */
import { get } from 'node:http'
import { setTimeout as pause } from 'node:timers/promises'
import { freePorts } from '#support/free-ports.js'
import type { Fleet } from '../fleet.ts'
import { HttpSender } from '../http-sender.ts'
import { redisSender, sdkSender } from '../pipelined-senders.ts'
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
  /** The throughput that the overloaded fleet must keep, as a fraction of its capacity. */
  readonly servedMin: number
  /** The Redis port has no such bound, because the length of the client's queue decides the latency. */
  readonly medianMsMax?: number
  /** The share of writes among the served requests must be at least this fraction of their share of the load. */
  readonly writesMin?: number
  /**
   * Whether the client that generates the load needs more than a core on a slow machine. It then delays the probes and
   * its own recovery, so their time limits are checks of speed.
   */
  readonly isClientBound?: boolean
}

const times = 3
const normalAfterS = 2
const warmUpSecondsMax = 60
const recoverySecondsMax = 30
/** Matches the probe timeout in deploy/kubernetes. */
const probeTimeoutMs = 3_000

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
  const load = new RequestLoad(sender)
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
  const [during, probes] = await Promise.all([load.offer(times * capacity, overloadS), probe(fleet, overloadS)])
  const [served, servedWrites] = [load.served - servedBefore, load.servedWrites - writesBefore]
  const servedPerS = (1_000 * served) / (performance.now() - begunMs)
  resources.stop()
  stage.record(
    'peakRssMiB',
    [...resources.samples.values()].map((samples) => Math.round(samples.at(-1)?.peakMiB ?? 0)),
  )
  stage.record('coresOfNodes', Math.round((limit.usedMs - usedMs) / overloadS) / 1_000)
  await load.offer(capacity / 3, normalAfterS)
  const after = await (await load.offer(capacity / 3, measureS / 2)).tally
  await limit.lift()
  const hasRecovered = await recovers(load, concurrency)
  await sender.close()

  const tally = await during.tally
  const share = Math.round((100 * servedPerS) / capacity) / 100
  stage.checkSpeed(`at least ${servedMin} × the capacity is served`, share >= servedMin, { share, capacity, ...tally })
  const { medianMs } = tally
  if (medianMsMax !== undefined)
    stage.checkSpeed(`served requests take a median of at most ${medianMsMax} ms`, medianMs <= medianMsMax, {
      medianMs,
    })
  const writes = Math.round((100 * servedWrites) / (writeShare * served)) / 100
  if (writesMin !== undefined)
    stage.checkSpeed(`writes get at least ${writesMin} × their share`, writes >= writesMin, { writes, servedWrites })
  const checkTime = plan.isClientBound ? 'checkSpeed' : 'check'
  stage[checkTime](`no request fails ${normalAfterS} s after the overload ends`, isAllServed(after), after)
  stage[checkTime](`every readiness probe succeeds within ${probeTimeoutMs} ms`, probes.failed === 0, probes)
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

/** Returns whether a second of full load passes without a failure, within `recoverySecondsMax`. */
async function recovers(load: RequestLoad, concurrency: number): Promise<boolean> {
  for (let second = 0; second < recoverySecondsMax; second++)
    if (isAllServed(await load.saturate(concurrency, 1))) return true
  return false
}

function isAllServed({ served, refused, unanswered, unsent }: RequestCounts): boolean {
  return served > 0 && refused + unanswered + unsent === 0
}

/** Sends each node a readiness probe once a second, on a new connection each time. */
async function probe(fleet: Fleet, seconds: number): Promise<{ readonly asked: number; readonly failed: number }> {
  const answers: Promise<boolean>[] = []
  for (let second = 0; second < seconds; second++) {
    await pause(second === 0 ? 0 : 1_000)
    answers.push(...fleet.running.map(({ peerUrl }) => isReady(peerUrl)))
  }
  return { asked: answers.length, failed: (await Promise.all(answers)).filter((isGood) => !isGood).length }
}

function isReady(url: string): Promise<boolean> {
  return new Promise((resolve) => {
    get(`${url}/readyz`, { agent: false, signal: AbortSignal.timeout(probeTimeoutMs) })
      .on('response', (reply) => resolve(reply.resume().statusCode === 200))
      .on('error', () => resolve(false))
  })
}
