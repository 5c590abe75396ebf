/**
 * Soak test: one hour of cache-aside traffic, which reads a key and writes it on a miss. Entries expire after TTL_MS
 * (default 60000). No node's resident memory may grow by more than the growth of its store plus 64 MiB. See load.ts for
 * the other settings.
 *
 *       npm run k6 -- soak -e DURATION=8h
 */
import { check } from 'k6'
import http from 'k6/http'
import { cacheAside, constantRate, fill, healthyThresholds, optionsOf, summarize } from './load.ts'
import type { Plan } from './route.ts'
import { positiveInteger } from './settings.ts'
import type { SummaryData } from './summary.ts'

interface SoakPlan extends Plan {
  readonly memory: readonly Memory[]
}

interface Memory {
  readonly residentBytes: number
  readonly storeBytes: number
}

const ttlMs = positiveInteger('TTL_MS', 60_000)
const growthBytesMax = 67_108_864

const { ringhold_hits: _misses, ...quick } = healthyThresholds
export const options = optionsOf(constantRate('1h'), { ...quick, ringhold_writes: ['count>0'], checks: ['rate==1'] })

export function setup(): SoakPlan {
  const plan = fill({ ttlMs })
  return { ...plan, memory: plan.urls.map(memoryOf) }
}

export default function soak(plan: SoakPlan): void {
  cacheAside(plan, ttlMs)
}

export function teardown({ urls, memory }: SoakPlan): void {
  for (const [at, url] of urls.entries()) {
    const before = memory[at] as Memory
    const now = memoryOf(url)
    check(now, {
      'no process grows by more than its entries': ({ residentBytes, storeBytes }) =>
        residentBytes - before.residentBytes < Math.max(0, storeBytes - before.storeBytes) + growthBytesMax,
    })
  }
}

export const handleSummary = (data: SummaryData) => summarize('soak', data)

function memoryOf(url: string): Memory {
  const { body } = http.get(`${url}/metrics`, { tags: { name: 'GET /metrics', op: 'metrics' } })
  const figure = (name: string): number => Number(new RegExp(`^${name} (\\S+)$`, 'm').exec(String(body))?.[1])
  return { residentBytes: figure('process_resident_memory_bytes'), storeBytes: figure('ringhold_memory_bytes') }
}
