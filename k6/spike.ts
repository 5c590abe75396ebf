/**
 * Spike test: the load rises to FACTOR (default 10) times the base rate within a second, stays there for HOLD_SECONDS
 * (default 10) and drops back. The error and latency thresholds apply to the whole run. See load.ts for the other
 * settings.
 *
 *       npm run k6 -- spike -e RATE=200 -e FACTOR=20
 */
import { fill, healthyThresholds, optionsOf, rate, readOrWrite, summarize, virtualUsers } from './load.ts'
import type { Plan } from './route.ts'
import { positiveInteger } from './settings.ts'
import type { SummaryData } from './summary.ts'

const holdSeconds = positiveInteger('HOLD_SECONDS', 10)
const high = rate * positiveInteger('FACTOR', 10)
const hold = `${holdSeconds}s`

export const options = optionsOf(
  {
    executor: 'ramping-arrival-rate',
    startRate: rate,
    timeUnit: '1s',
    stages: [
      { target: rate, duration: hold },
      { target: high, duration: '1s' },
      { target: high, duration: hold },
      { target: rate, duration: '1s' },
      { target: rate, duration: hold },
    ],
    ...virtualUsers(high),
  },
  healthyThresholds,
)

export const setup = () => fill()

export default function spike(plan: Plan): void {
  readOrWrite(plan)
}

export const handleSummary = (data: SummaryData) => summarize('spike', data)
