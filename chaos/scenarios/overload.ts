/** Checks admission control by sending more HTTP requests than the nodes have CPU time for. */
import { get } from 'node:http'
import { setTimeout as pause } from 'node:timers/promises'
import type { Fleet } from '../fleet.ts'
import { RestLoad } from '../rest-load.ts'
import type { Scenario } from '../scenario.ts'
import { keysOf } from './steps.ts'

const coreShare = 1 / 3
const times = 3
const servedMin = 0.7
const medianMsMax = 300
const normalAfterS = 2
/** V8 has compiled the nodes' hot code after about this many requests, however fast the machine is. */
const warmUpRequests = 75_000
const warmUpSecondsMax = 60
/** Matches the probe timeout in deploy/kubernetes. */
const probeTimeoutMs = 3_000
/** Enough concurrent requests to keep every node busy. */
const concurrency = 48

export const overload: Scenario = {
  name: 'overload',
  title: 'three nodes that share a third of a core receive three times their capacity',
  async play(stage) {
    const [measureS, overloadS] = stage.isLong ? [15, 60] : [6, 20]
    const fleet = await stage.fleet({ size: 3 })
    const keys = keysOf(1_000)
    await stage.fill(await stage.client(fleet.urls), keys)
    const load = new RestLoad(fleet.urls, keys)
    await warmUp(load)
    const limit = stage.limit(fleet, coreShare)
    // Do not measure the first second, in which the limit takes effect.
    await load.saturate(concurrency, 1)
    const capacity = Math.round((await load.saturate(concurrency, measureS)).served / measureS)

    const usedMs = limit.usedMs
    const [during, probes] = await Promise.all([load.offer(times * capacity, overloadS), probe(fleet, overloadS)])
    stage.record('coresOfNodes', Math.round((limit.usedMs - usedMs) / overloadS) / 1_000)
    await load.offer(capacity / 3, normalAfterS)
    const after = await (await load.offer(capacity / 3, measureS / 2)).tally
    await limit.lift()
    load.close()

    const tally = await during.tally
    const share = Math.round((100 * tally.served) / overloadS / capacity) / 100
    stage.check(`at least ${servedMin} × the capacity is served`, share >= servedMin, { share, capacity, ...tally })
    const { medianMs } = tally
    stage.check(`served requests take a median of at most ${medianMsMax} ms`, medianMs <= medianMsMax, { medianMs })
    const failed = after.refused + after.unanswered + after.unsent
    stage.check(`no request fails ${normalAfterS} s after the overload ends`, failed === 0 && after.served > 0, after)
    stage.check('every readiness probe succeeds', probes.failed === 0, probes)
    const deaths = (await fleet.reports()).reduce((sum, { gossip }) => sum + gossip.deaths, 0)
    stage.check('no member is declared dead', deaths === 0, { deaths })
  },
}

/** Sends requests until the nodes run compiled code. The capacity of cold nodes is several times lower. */
async function warmUp(load: RestLoad): Promise<void> {
  for (let second = 0, served = 0; served < warmUpRequests && second < warmUpSecondsMax; second++)
    served += (await load.saturate(concurrency, 1)).served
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
