/** The soak test's side of the probe that runs inside each node (probe.ts). */
import type { NodeProcess } from '#support/node-process.ts'
import { until } from '#support/until.ts'
import type { AccountName, Collected } from './memory.ts'

/** What a process has observed since it started. */
export interface ProbeReport {
  readonly peakBytes: Record<AccountName, number>
  peakConnections: number
  /** The number of forced collections, and the memory after the last one. */
  collections: number
  collected?: Collected
}

/** A signal that the node itself does not use. */
export const collectSignal = 'SIGWINCH'
/** Marks a report at its end, because the kept part of a node's stderr may begin in the middle of a line. */
export const reportSuffix = ' from the soak probe'
const reportLines = new RegExp(`^(.*)${reportSuffix}\n`, 'gm')

/** Returns the last complete report in a node's stderr. */
export function lastReportIn(stderr: string): ProbeReport | undefined {
  const text = [...stderr.matchAll(reportLines)].at(-1)?.[1]
  return text === undefined ? undefined : JSON.parse(text)
}

export function withoutReports(output: string): string {
  return output.replace(reportLines, '')
}

/** Makes a node collect all its garbage, and resolves with its memory directly afterwards. */
export function collect(node: NodeProcess): Promise<Collected> {
  const before = lastReportIn(node.stderr)?.collections ?? 0
  node.signal(collectSignal)
  const collected = (): Collected | undefined => {
    const report = lastReportIn(node.stderr)
    return report?.collections === before ? undefined : report?.collected
  }
  return until(collected, `${node.name} has collected its garbage`, { everyMs: 100 })
}
