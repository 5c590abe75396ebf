/** Reads and writes costs.json, the table from which the runner chooses the files of `npm test` and their order. */
import { readFileSync, writeFileSync } from 'node:fs'
import type { Costs } from './plan.ts'
import type { Cost } from './run-group.ts'

const path = new URL('costs.json', import.meta.url)
const precisionMs = 50

export function readCosts(): Costs {
  return JSON.parse(readFileSync(path, 'utf8'))
}

export function writeCosts(costs: Costs): void {
  const rows = Object.entries(costs).map(
    ([file, { cpuMs, idleMs }]) => `  "${file}": { "cpuMs": ${cpuMs}, "idleMs": ${idleMs} }`,
  )
  writeFileSync(path, `{\n${rows.join(',\n')}\n}\n`)
}

/** Returns a table with new measurements, and without the rows of files that no longer exist. */
export function updatedCosts(costs: Costs, measured: readonly Cost[], existing: readonly string[]): Costs {
  const rounded = (ms: number) => Math.round(ms / precisionMs) * precisionMs
  const rows = new Map(Object.entries(costs))
  for (const { file, cpuMs, idleMs } of measured) rows.set(file, { cpuMs: rounded(cpuMs), idleMs: rounded(idleMs) })
  return Object.fromEntries([...rows].filter(([file]) => existing.includes(file)).sort(([a], [b]) => (a < b ? -1 : 1)))
}
