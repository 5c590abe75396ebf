/** Turns the result of a soak run into a table of measurements, each with the requirement that it must meet. */

import { selfChecks } from '@ringhold/sdk/protocol'
import { nodeSizeOf } from './node-sizes.ts'
import { judgesGrowth, median, rssBoundMiB } from './resources.ts'
import type { SoakOptions, SoakResult } from './run.ts'

export interface Row {
  readonly name: string
  readonly value: string
  readonly requirement?: string
  /** Whether the requirement was met. A row without a status is only a figure. */
  readonly status?: 'ok' | 'FAILED'
}

/**
 * Maximum allowed RSS growth, as a fraction of the allowed peak RSS. Some growth is allowed because garbage
 * collection makes RSS fluctuate.
 */
const growthShareMax = 0.03
/** Under load, a leave and a fill each yield to clients for up to 30 s. */
const restartMsMax = 60_000
/** RSS is read from /proc. */
const hasProc = process.platform === 'linux'

/** Returns the table. Rates and restart times depend on the machine, so they are only figures unless `isStrict`. */
export function rowsOf(result: SoakResult, options: SoakOptions): Row[] {
  const { isStrict } = options
  const { findings, restartsMs, steady } = result
  const always = (isMet: boolean) => (isMet ? 'ok' : 'FAILED')
  const requiredIf = (applies: boolean, requirement: string, isMet: boolean): Partial<Row> =>
    applies ? { requirement, status: always(isMet) } : {}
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
  // The load has scripts.
  const luaRuntimeMiB = 10
  const boundMiBOf = (index: number): number =>
    rssBoundMiB(nodeSizeOf(options, index).bytes / 2 ** 20, options.largestBytes / 2 ** 20) + luaRuntimeMiB
  const peaks = [...result.peakMiB.values()]
  const boundsMiB = peaks.map((_, index) => boundMiBOf(index))
  const excessesMiB = peaks.map((peak, index) => peak - boundMiBOf(index))
  const growths = steady.map(({ growthMiB }) => growthMiB)
  const growthMaxMiB = boundMiBOf(0) * growthShareMax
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
    none('other unknown Redis outcomes', findings.unknownReplies),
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
    none('retried HTTP requests', findings.httpRetries),
    none('retryable Redis errors', findings.retryableReplies),
    none('stale values', stale),
    none('resurrected or expired values', resurrected + expired),
    none('foreign or corrupt values', foreign + corrupt),
    none('wrong counts', miscounted),
    some('messages published', result.messages.published),
    none('reordered or silently lost messages', result.messages.wrong),
    none('misses of reserved entries', lost),
    {
      name: 'peak RSS by node, MiB',
      value: listOf(peaks, 0),
      ...requiredIf(isStrict || hasProc, `at most ${listOf(boundsMiB, 0)}`, areAtMost(excessesMiB, 0)),
    },
    {
      name: 'RSS growth in the second half, MiB',
      value: listOf(growths, 1),
      ...requiredIf(judgesGrowth(options), `at most ${growthMaxMiB.toFixed(1)}`, areAtMost(growths, growthMaxMiB)),
    },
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
    `${name.padEnd(36)}${value.padEnd(22)}${requirement.padEnd(15)} ${status}`.trimEnd()
  return [{ name: 'measurement', value: 'result', requirement: 'requirement' }, ...rows].map(line).join('\n')
}

/** Returns whether there are measurements, and none exceeds the bound. */
function areAtMost(numbers: readonly number[], bound: number): boolean {
  return numbers.length > 0 && Math.max(...numbers) <= bound
}

function listOf(numbers: readonly number[], digits: number): string {
  const measured = numbers.filter(Number.isFinite)
  return measured.length === 0 ? 'not measured' : measured.map((each) => each.toFixed(digits)).join(', ')
}
