/**
 * Load test at a constant request rate. See load.ts for the settings.
 *
 *       npm run k6 -- steady                                       starts a fleet, runs the test and stops the fleet
 *       npm run k6 -- steady -e RATE=2000 -e MODE=any              higher rate, sent through any node
 *       k6 run -e NODES=http://127.0.0.1:7001 k6/steady.ts         uses a running fleet
 */
import { constantRate, fill, optionsOf, readOrWrite, summarize } from './load.ts'
import type { Plan } from './route.ts'
import type { SummaryData } from './summary.ts'

export const options = optionsOf(constantRate())

export const setup = () => fill()

export default function steady(plan: Plan): void {
  readOrWrite(plan)
}

export const handleSummary = (data: SummaryData) => summarize('steady', data)
