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
import { patienceMs } from '#support/until.ts'
import { type QuotaClock, stopwatch } from './cpu-limit.ts'

export interface ProbeCounts {
  readonly asked: number
  /** The probes that got an error or a status other than 200. */
  readonly failed: number
  /** The longest wait for an answer, on the plan's clock. */
  readonly slowestMs: number
}

interface ProbePlan {
  readonly peerUrls: readonly string[]
  readonly seconds: number
  readonly clock: QuotaClock
}

/** Matches the probe timeout in deploy/kubernetes. */
export const probeTimeoutMs = 3_000

export async function probeReadiness(plan: ProbePlan): Promise<ProbeCounts> {
  const [counts] = await once(new Worker(new URL(import.meta.url), { workerData: plan }), 'message')
  return counts
}

if (!isMainThread) parentPort?.postMessage(await probe(workerData))

async function probe({ peerUrls, seconds, clock }: ProbePlan): Promise<ProbeCounts> {
  const counts = { asked: 0, failed: 0, slowestMs: 0 }
  const ask = async (url: string) => {
    const elapsedMs = stopwatch(clock)
    counts.asked++
    if (!(await isReady(url))) counts.failed++
    counts.slowestMs = Math.max(counts.slowestMs, elapsedMs())
  }
  const answers: Promise<void>[] = []
  for (let second = 0; second < seconds; second++) {
    await pause(second === 0 ? 0 : 1_000)
    answers.push(...peerUrls.map(ask))
  }
  await Promise.all(answers)
  return counts
}

function isReady(url: string): Promise<boolean> {
  return new Promise((resolve) => {
    get(`${url}/readyz`, { agent: false, signal: AbortSignal.timeout(patienceMs) })
      .on('response', (reply) => resolve(reply.resume().statusCode === 200))
      .on('error', () => resolve(false))
  })
}
