/**
 * Sends each node a readiness probe once a second, on a new connection each time, as Kubernetes does.
 *
 * A worker thread sends the probes. The thread that generates an overload can stall for seconds, and would then report
 * its own delay as a failure of the nodes.
 */
import { once } from 'node:events'
import { get } from 'node:http'
import { setTimeout as pause } from 'node:timers/promises'
import { isMainThread, parentPort, Worker, workerData } from 'node:worker_threads'

export interface ProbeCounts {
  readonly asked: number
  readonly failed: number
}

interface ProbePlan {
  readonly peerUrls: readonly string[]
  readonly seconds: number
}

/** Matches the probe timeout in deploy/kubernetes. */
export const probeTimeoutMs = 3_000

export async function probeReadiness(plan: ProbePlan): Promise<ProbeCounts> {
  const [counts] = await once(new Worker(new URL(import.meta.url), { workerData: plan }), 'message')
  return counts
}

if (!isMainThread) parentPort?.postMessage(await probe(workerData))

async function probe({ peerUrls, seconds }: ProbePlan): Promise<ProbeCounts> {
  const answers: Promise<boolean>[] = []
  for (let second = 0; second < seconds; second++) {
    await pause(second === 0 ? 0 : 1_000)
    answers.push(...peerUrls.map(isReady))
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
