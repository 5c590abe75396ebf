/**
 * Failover test: nodes crash under load. An unanswered request is retried on another node. Every request must succeed
 * within 10 s, and no key may be lost. See load.ts for the settings.
 *
 *       npm run k6 -- failover                                     starts a fleet, then kills and restarts a node
 *       k6 run -e NODES=http://127.0.0.1:7001 k6/failover.ts       kill a node yourself: ringhold kill node-2
 */
import { sleep } from 'k6'
import { Counter, Trend } from 'k6/metrics'
import { constantRate, fill, optionsOf, rate, readOrWrite, type Send, summarize } from './load.ts'
import type { Plan } from './route.ts'
import type { SummaryData } from './summary.ts'

const waitMsMax = 10_000
const pauseSeconds = 0.1

const retried = new Counter('ringhold_retried')
/** Time from a request's first, failed attempt until a retry is answered. */
const outageMs = new Trend('ringhold_outage_ms', true)

export const options = optionsOf(constantRate(), {
  ringhold_failures: ['count==0'],
  ringhold_hits: ['rate>0.999'],
  ringhold_outage_ms: [`max<${waitMsMax}`],
  // Retries can occupy all virtual users during the outage, but the load must resume after it.
  dropped_iterations: [`count<${(rate * waitMsMax) / 1_000}`],
})

/** Tries the key's coordinator first, then retries round-robin on all nodes, which forward the request. */
const send: Send = (route, call) => {
  const begunAt = Date.now()
  let reply = route.send(call, 'owner')
  while (isUnanswered(reply.status) && Date.now() - begunAt < waitMsMax) {
    retried.add(1)
    sleep(pauseSeconds)
    reply = route.send(call, 'any')
    if (!isUnanswered(reply.status)) outageMs.add(Date.now() - begunAt)
  }
  return reply
}

function isUnanswered(status: number): boolean {
  return status === 0 || status >= 502
}

export const setup = () => fill({ send })

export default function failover(plan: Plan): void {
  readOrWrite(plan, undefined, send)
}

export const handleSummary = (data: SummaryData) => summarize('failover', data)
