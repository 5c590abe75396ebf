/**
 * Rate-limiter test: every request takes a token for one of KEYS clients, which are Zipf-distributed. Each client may
 * send LIMIT (default 10) requests per PERIOD_MS (default 1000), so the busiest ones are denied. A denial is a normal
 * reply. See load.ts for the other settings.
 *
 *       npm run k6 -- limiter -e RATE=2000 -e LIMIT=100
 */
import { Counter, Rate, Trend } from 'k6/metrics'
import { constantRate, failures, keyOf, mode, optionsOf, p99Ms, randomRank, summarize } from './load.ts'
import { type Plan, planOf, Route } from './route.ts'
import { positiveInteger } from './settings.ts'
import type { SummaryData } from './summary.ts'
import { fetchTopology } from './topology.ts'

const limit = positiveInteger('LIMIT', 10)
const periodMs = positiveInteger('PERIOD_MS', 1_000)
const body = JSON.stringify({ limit, periodMs })
const headers = { 'content-type': 'application/json' }

const limitMs = new Trend('ringhold_limit_ms', true)
const admissions = new Rate('ringhold_allowed')
/** Counts the replies that the policy rules out. */
const wrongResults = new Counter('ringhold_wrong_results')

export const options = optionsOf(constantRate(), {
  'http_req_failed{op:limit}': ['rate<0.001'],
  'http_req_duration{op:limit}': [`p(99)<${p99Ms}`],
  ringhold_allowed: ['rate>0'],
  ringhold_wrong_results: ['count==0'],
  ringhold_wrong_owner: ['count==0'],
  dropped_iterations: ['count==0'],
})

export const setup = () => planOf(fetchTopology())

let route: Route | undefined

export default function limiter(plan: Plan): void {
  route ??= new Route(plan)
  const key = `limit:${keyOf(randomRank())}`
  const reply = route.send({ method: 'POST', key, action: 'limit', body, headers }, mode)
  limitMs.add(reply.timings.duration)
  if (reply.status !== 200) {
    failures.add(1, { op: 'limit', status: String(reply.status) })
    return
  }
  const { allowed, remaining, retryAfterMs } = JSON.parse(reply.body as string)
  admissions.add(allowed)
  const isRight = allowed ? remaining < limit && retryAfterMs === 0 : remaining === 0 && retryAfterMs > 0
  if (!isRight) wrongResults.add(1)
}

export const handleSummary = (data: SummaryData) => summarize('limiter', data, `${limit} per ${periodMs} ms`)
