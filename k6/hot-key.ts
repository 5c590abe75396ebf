/**
 * Hot-key test: HOT_PERCENT (default 50) percent of all requests go to one key, so one node does most of the work.
 * `ringhold top` shows the key during the run. See load.ts for the other settings.
 *
 *       npm run k6 -- hot-key -e HOT_PERCENT=90
 */
import { constantRate, fill, keyOf, optionsOf, readOrWrite, summarize } from './load.ts'
import type { Plan } from './route.ts'
import { positiveInteger } from './settings.ts'
import type { SummaryData } from './summary.ts'

const hotPercent = positiveInteger('HOT_PERCENT', 50)

export const options = optionsOf(constantRate())

export const setup = () => fill()

export default function hotKey(plan: Plan): void {
  readOrWrite(plan, Math.random() * 100 < hotPercent ? keyOf(0) : undefined)
}

export const handleSummary = (data: SummaryData) => summarize('hot-key', data)
