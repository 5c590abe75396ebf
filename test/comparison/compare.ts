/**
 * Decides in which figures a build is worse than a release. Both get the same work, but their own random draws differ,
 * so one run proves nothing. A row therefore runs in rounds, each with twice as many seeds and a stricter test, for as
 * long as a figure stays suspect (a sequential paired t-test). A figure that is suspect in every round is a finding.
 */
import type { Build } from './build.ts'
import { type Intended, intended } from './intended.ts'
import { isSimulated, nameOf, type Row } from './rows.ts'
import { type Figures, sum } from './workload.ts'

export interface Sides {
  readonly release: Pick<Build, 'run'>
  readonly build: Pick<Build, 'run'>
}

export interface CompareOptions {
  /** The fewest seeds of a simulated row. Default: 1. */
  readonly seedsMin?: number
  readonly differences?: readonly Intended[]
}

/** One figure of a row, with its means over the seeds. */
export interface Line {
  readonly figure: string
  readonly release: number
  readonly build: number
  readonly verdict: 'worse' | Intended | undefined
}

export interface Compared {
  readonly row: Row
  readonly seeds: number
  readonly lines: readonly Line[]
}

/** For each round, its seeds and the standard errors by which a difference must exceed its margin. */
type Round = readonly [seeds: number, errors: number]
const simulatedRounds: readonly Round[] = [
  [1, 0],
  [2, 1],
  [4, 2],
  [8, 3],
  [16, 4.5],
]
const realRounds: readonly Round[] = [
  [1, 0],
  [2, 1],
  [3, 2],
  [5, 4],
]

/** Yields the comparison of each row in order. Real rows come last, so that no simulation takes their CPU time. */
export async function* compareAll(rows: readonly Row[], sides: Sides, options: CompareOptions = {}) {
  for (const group of [rows.filter(isSimulated), rows.filter((row) => !isSimulated(row))]) {
    let running: Promise<Compared> | undefined
    // Two rows run at a time, so that neither worker waits for the other.
    for (const row of group) {
      const next = compare(row, sides, options)
      next.catch(() => {})
      if (running !== undefined) yield await running
      running = next
    }
    if (running !== undefined) yield await running
  }
}

export async function compare(row: Row, sides: Sides, options: CompareOptions = {}): Promise<Compared> {
  const { seedsMin = 1, differences = intended } = options
  const runs: [release: Figures, build: Figures][] = []
  const cleared = new Set<string>()
  let lines: Line[] = []
  for (const [seeds, errors] of isSimulated(row) ? simulatedRounds : realRounds) {
    if (isSimulated(row) && seeds < seedsMin) continue
    for (let seed = runs.length + 1; seed <= seeds; seed++)
      runs.push(await Promise.all([sides.release.run(row, seed), sides.build.run(row, seed)]))
    lines = [...new Set(runs.flat().flatMap(Object.keys))].sort().map((figure) => {
      const pairs = pairsOf(runs, figure)
      const [release, build] = [mean(pairs.map(([one]) => one)), mean(pairs.map(([, other]) => other))]
      if (!isSuspect(row, figure, pairs, errors)) cleared.add(figure)
      else if (isNew(figure, pairs)) cleared.delete(figure)
      const difference = differences.find(
        ({ covers, boundOf }) => covers(row, figure) && Number.isFinite(boundOf(release)) && build <= boundOf(release),
      )
      return { figure, release, build, verdict: cleared.has(figure) ? undefined : (difference ?? 'worse') }
    })
    if (!lines.some(({ verdict }) => verdict === 'worse')) break
  }
  return { row, seeds: runs.length, lines }
}

export function findingsOf({ lines }: Compared): string[] {
  return lines.filter(({ verdict }) => verdict === 'worse').map(textOf)
}

export function titleOf({ row, seeds }: Compared): string {
  return `${nameOf(row)} (${seeds} ${isSimulated(row) ? 'simulated' : 'real'} ${seeds === 1 ? 'run' : 'runs'})`
}

export function textOf({ figure, release, build, verdict }: Line): string {
  const shown = (value: number) => (value < 100 ? Number(value.toFixed(2)) : Math.round(value))
  const equality = release === build ? 'equal' : 'different'
  const change = kindOf(figure) === 'results' ? equality : `${shown(release)} → ${shown(build)}`
  const note = typeof verdict === 'object' ? `intended: ${verdict.name}` : (verdict ?? '')
  return `${figure.padEnd(34)} ${change.padEnd(22)} ${note}`.trimEnd()
}

type Pair = readonly [release: number, build: number]

/** Returns a figure's values for each seed. A missing count is 0, but a missing checksum or latency says nothing. */
function pairsOf(runs: readonly [Figures, Figures][], figure: string): Pair[] {
  const isCount = !/results|trips/.test(kindOf(figure))
  return runs
    .filter((both) => isCount || both.every((figures) => figure in figures))
    .map(([release, build]) => [release[figure] ?? 0, build[figure] ?? 0])
}

function isSuspect(row: Row, figure: string, pairs: readonly Pair[], errors: number): boolean {
  const kind = kindOf(figure)
  const before = pairs.map(([release]) => release)
  const changes = pairs.map(([release, build]) => build - release)
  const changed = changes.filter((change) => change !== 0).length
  if (changed === 0) return false
  if (kind === 'results') return isNew(figure, pairs)
  if (isNew(figure, pairs)) {
    // A real machine can stall, so there a new failure must occur in every run.
    if (!isSimulated(row)) return changed === pairs.length
    return row.fault === 'no fault' || changed >= pairs.length / 2
  }
  const change = mean(changes)
  const variance = sum(changes.map((each) => (each - change) ** 2)) / Math.max(1, pairs.length - 1)
  return change > marginOf(row, kind, mean(before)) + errors * Math.sqrt(variance / pairs.length)
}

/** Returns whether any difference is new, because the release never has this failure, or always has the same results. */
function isNew(figure: string, pairs: readonly Pair[]): boolean {
  if (kindOf(figure) === 'results') return new Set(pairs.map(([release]) => release)).size === 1
  return isFailure(kindOf(figure)) && pairs.every(([release]) => release === 0)
}

/** Returns the largest difference that does not matter, even if every seed shows it. */
function marginOf(row: Row, kind: string, before: number): number {
  if (!isSimulated(row)) return 2 + 0.25 * before
  // The release's figure may come from an earlier run, and a machine's speed can vary by a factor of two.
  if (kind === 'CPU ms') return 2 * before
  const share = row.fault === 'no fault' ? 0.05 : 0.1
  return share * before + (kind.endsWith('trips') || isFailure(kind) ? 0.1 : 0.5)
}

function isFailure(kind: string): boolean {
  return kind === 'failed' || kind === 'failed open' || kind === 'unserved' || kind === 'gaps'
}

function kindOf(figure: string): string {
  return figure.slice(figure.indexOf(': ') + 2)
}

function mean(values: readonly number[]): number {
  return sum(values) / Math.max(1, values.length)
}
