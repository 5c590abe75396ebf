/** Turns the result of a soak run into a table of measurements, each with the requirement that it must meet. */

import { selfChecks } from '@ringhold/sdk/internal/protocol'
import { containerBytesFor } from '#node/memory/sizes.js'
import { isStarved } from './cpu-waits.ts'
import type { Retry } from './findings.ts'
import {
  accountBoundsOf,
  accountNames,
  type Collected,
  growthBytesMaxOf,
  growthOf,
  judgesGrowth,
  type Peaks,
  youngestIndex,
} from './memory.ts'
import { nodeSizeOf } from './node-sizes.ts'
import { median } from './resources.ts'
import type { SoakOptions, SoakResult } from './run.ts'

export interface Row {
  readonly name: string
  readonly value: string
  readonly requirement?: string
  /** Whether the requirement was met. A row without a status is only a figure. */
  readonly status?: 'ok' | 'FAILED'
}

/** Under load, a leave and a fill each yield to clients for up to 30 s. */
const restartMsMax = 60_000
/** RSS is read from /proc. */
const hasProc = process.platform === 'linux'

/** Returns the table. Rates and restart times depend on the machine, so they are only figures unless `isStrict`. */
export function rowsOf(result: SoakResult, options: SoakOptions): Row[] {
  const { isStrict } = options
  const { findings, restartsMs, steady } = result
  const none = (name: string, count: number): Row => ({
    name,
    value: String(count),
    requirement: '0',
    status: always(count === 0),
  })
  const some = (name: string, count: number): Row => ({
    name,
    value: String(count),
    requirement: 'more than 0',
    status: always(count > 0),
  })
  const required: Record<string, number> = { deletes: options.deletesPerSecond, tags: options.tagsPerSecond }
  const rates = [...result.completed].map(([name, count]): Row => {
    const [rate, least] = [(count * 1000) / result.loadMs, required[name]]
    const row = { name: `${name} per second`, value: rate.toFixed(rate < 10 ? 2 : 0) }
    if (least === undefined) return row
    if (isStrict) return { ...row, requirement: `at least ${least}`, status: always(rate >= least) }
    return { ...row, ...requiredIf(least > 0, 'more than 0', count > 0) }
  })
  const unexcused = findings.retries.filter((retry) => !isStarved(retry, result.cpuWaits))
  const retries = (kind: Retry['kind']): number => unexcused.filter((retry) => retry.kind === kind).length
  const seconds = (times: readonly number[]): string =>
    listOf(
      times.map((ms) => ms / 1000),
      1,
    )
  const { stale, resurrected, expired, foreign, corrupt, miscounted, lost, failed } = findings.counts
  const total = [...result.completed.values()].reduce((sum, count) => sum + count, 0)
  return [
    { name: 'run', value: result.abortedBy ? 'aborted' : 'completed', status: always(!result.abortedBy) },
    ...rates,
    { ...some('load on the Redis port, %', result.redisKeys), value: listOf([(100 * result.redisKeys) / total], 0) },
    { name: 'Redis calls on lost connections', value: String(findings.unknownOutcomes) },
    none('other unknown Redis outcomes', retries('unknown outcome')),
    some('hits checked', findings.hits),
    { name: 'misses checked', value: String(findings.misses) },
    some('evictions', result.evictions),
    { name: 'writes with one copy', value: String(findings.singleCopyWrites) },
    { name: 'loads not stored', value: String(findings.unstoredLoads) },
    { name: 'slowest call, s', value: `${seconds([findings.slowestCall.ms])} (${findings.slowestCall.name})` },
    none('crashes', result.crashes),
    none('failed assertions', selfChecks.failures),
    none('leaks', result.leaks.length),
    none('failed calls', failed),
    none('retried HTTP requests', retries('HTTP')),
    none('retryable Redis errors', retries('Redis')),
    { name: 'errors excused by waits for a CPU', value: String(findings.retries.length - unexcused.length) },
    none('stale values', stale),
    none('resurrected or expired values', resurrected + expired),
    none('foreign or corrupt values', foreign + corrupt),
    none('wrong counts', miscounted),
    some('messages published', result.messages.published),
    none('reordered or silently lost messages', result.messages.wrong),
    none('misses of reserved entries', lost),
    ...peakRowsOf(result.peaks, options),
    ...growthRowsOf(steady, options),
    {
      name: 'cores used in the second half',
      value: listOf(
        steady.map(({ cores }) => cores),
        2,
      ),
    },
    { name: 'recovery from the kill, s', value: seconds(restartsMs.killed) },
    {
      name: 'planned restarts under load, s',
      value: seconds(restartsMs.loaded),
      ...requiredIf(isStrict, `median ≤ ${restartMsMax / 1000}`, median(restartsMs.loaded) <= restartMsMax),
    },
    { name: 'planned restarts when idle, s', value: seconds(restartsMs.idle) },
  ]
}

export function tableOf(rows: readonly Row[]): string {
  const line = ({ name, value, requirement = '', status = '' }: Omit<Row, 'status'> & { status?: string }): string =>
    `${name.padEnd(36)}${value.padEnd(22)}${requirement.padEnd(27)} ${status}`.trimEnd()
  return [{ name: 'measurement', value: 'result', requirement: 'requirement' }, ...rows].map(line).join('\n')
}

/** Returns the rows for the peaks. Each shows, for each node, the process that came closest to its bound. */
function peakRowsOf(processes: readonly Peaks[], options: SoakOptions): Row[] {
  const memoryOf = ({ index }: Peaks): number => nodeSizeOf(options, index).bytes
  const rowOf = (name: string, applies: boolean, measure: (peaks: Peaks) => { peak: number; bound: number }): Row => {
    const closest: { peak: number; bound: number }[] = []
    for (const peaks of processes) {
      const { peak, bound } = measure(peaks)
      const other = closest[peaks.index]
      if (other === undefined || peak - bound > other.peak - other.bound) closest[peaks.index] = { peak, bound }
    }
    // A peak of 0 means that the measurement is broken, because the load uses every account.
    const isMet = closest.length > 0 && closest.every(({ peak, bound }) => peak > 0 && peak <= bound)
    const [peaks, bounds] = [closest.map(({ peak }) => peak), closest.map(({ bound }) => bound)]
    return { name, value: mebibytesOf(peaks), ...requiredIf(applies, `at most ${mebibytesOf(bounds)}`, isMet) }
  }
  return [
    ...accountNames.map((account) =>
      rowOf(`peak of ${account} account, MiB`, true, (peaks) => ({
        peak: peaks.accountBytes[account],
        bound: accountBoundsOf(memoryOf(peaks), peaks.connections, options.largestBytes)[account],
      })),
    ),
    rowOf('peak RSS by node, MiB', options.isStrict || hasProc, (peaks) => ({
      peak: peaks.rssBytes ?? 0,
      bound: containerBytesFor(memoryOf(peaks), peaks.connections),
    })),
  ]
}

/** Returns the rows for growth. Live memory shows a leak of objects or buffers, and RSS also one of native memory. */
function growthRowsOf(steady: SoakResult['steady'], options: SoakOptions): Row[] {
  const bound = growthBytesMaxOf(options.memoryBytes)
  const rowOf = (name: string, field: keyof Collected, nodes: typeof steady): Row => {
    const growths = nodes.map(({ collected }) => growthOf(collected.map((each) => each[field])))
    const isMet = growths.length > 0 && growths.every((growth) => growth <= bound)
    const requirement = `at most ${mebibytesOf([bound])}`
    return { name, value: mebibytesOf(growths), ...requiredIf(judgesGrowth(options), requirement, isMet) }
  }
  const older = steady.filter((_, index) => index !== youngestIndex)
  return [
    rowOf('growth of live memory, MiB', 'liveBytes', steady),
    rowOf('growth of collected RSS, MiB', 'rssBytes', older),
  ]
}

function always(isMet: boolean): 'ok' | 'FAILED' {
  return isMet ? 'ok' : 'FAILED'
}

function requiredIf(applies: boolean, requirement: string, isMet: boolean): Partial<Row> {
  return applies ? { requirement, status: always(isMet) } : {}
}

function mebibytesOf(sizes: readonly number[]): string {
  return listOf(
    sizes.map((bytes) => bytes / 2 ** 20),
    1,
  )
}

function listOf(numbers: readonly number[], digits: number): string {
  const measured = numbers.filter(Number.isFinite)
  return measured.length === 0 ? 'not measured' : measured.map((each) => each.toFixed(digits)).join(', ')
}
