/**
 * Decides which test files a run includes, and which of them share a process. A file is identified by its path below
 * test/ without `.ts`, such as `sdk/cache.test`. The last part of that name is its kind.
 */
import { posix } from 'node:path'

/** The lanes in which tests run. The `exclusive` lane runs first, and the other two then run side by side. */
export const lanes = ['exclusive', 'real-time', 'virtual-time'] as const
export type Lane = (typeof lanes)[number]

/** The CPU time of a test file with all of its cases, and the time for which it waits. */
export interface RecordedCost {
  readonly cpuMs: number
  readonly idleMs: number
}

export type Costs = Readonly<Record<string, RecordedCost>>

/**
 * The exceptions to the default, by which a quick `.test.ts` file runs in `npm test`, in real time, and in one process
 * with the rest of its top folder. Each entry is a folder, or a file without its extensions.
 */
export interface Schedule {
  /** The recorded costs. A file may lack a row, and a row may have outlived its file. */
  readonly costs: Costs
  /** A `.test.ts` file that costs more is slow, and `npm test` leaves it to `npm test -- --all` and the gate. */
  readonly quickCostMax: RecordedCost
  /** Tests that `npm test` runs whatever they cost. */
  readonly core: readonly string[]
  /**
   * The steps of `.ci/run`, each with the files that it runs. They cover every `.long.ts` file. If
   * several entries name a file, the longest one counts. Only `lint` and `gate` can take `.test.ts` files, and `gate`
   * also runs the slow ones.
   */
  readonly steps: Readonly<Record<string, readonly string[]>>
  /** Tests that need the machine to themselves, because nodes must react in time. Long tests do by default. */
  readonly exclusive: readonly string[]
  /** Long tests that may share the machine. */
  readonly tolerant: readonly string[]
  /** Tests that only compute. They run at a low priority, on the CPU time that the others leave idle. */
  readonly virtualTime: readonly string[]
  /** Tests that install, build or wait for minutes between two assertions. They count as hung only after 8 minutes. */
  readonly quiet: readonly string[]
  /** Files and folders that get a process of their own. */
  readonly ownProcess: readonly string[]
}

/** The test files that run in one process. */
export interface Group {
  readonly name: string
  readonly lane: Lane
  readonly files: readonly string[]
}

/** A mistake in the arguments of a run or in the name of a test file. */
export class PlanError extends Error {}

/** A `.test.ts` file runs without being listed. A `.long.ts` file runs only in its step, or if it is named. */
const kinds = ['test', 'long']
/** The assumed duration of a file that a step lists, until its cost is recorded. */
const unrecordedLongMs = 180_000

/** Returns the test files among the paths below test/. Throws for a kind that no command would run. */
export function testFilesIn(paths: readonly string[]): string[] {
  const files = paths
    .map((path) => path.replaceAll('\\', '/'))
    .filter((path) => /\.\w+\.ts$/.test(path) && !/(^|\/)node_modules\/|\.d\.ts$/.test(path))
  return files.sort().map((path) => {
    const file = path.slice(0, -'.ts'.length)
    if (kinds.includes(kindOf(file))) return file
    throw new PlanError(`no command runs test/${path}; end its name in .test.ts, or in .long.ts for a long test`)
  })
}

/** Returns the files that `npm test` runs, or with `withSlow` those of `npm test -- --all`. */
export function defaultFiles(files: readonly string[], schedule: Schedule, withSlow = false): string[] {
  return files.filter((file) => kindOf(file) === 'test' && (withSlow || stepOf(file, schedule) === 'test'))
}

/** Returns the files that a step of `.ci/run` runs. Throws if there is no such step. */
export function filesOfStep(files: readonly string[], step: string, schedule: Schedule): string[] {
  const steps = ['test', ...Object.keys(schedule.steps)]
  if (!steps.includes(step))
    throw new PlanError(`there is no step ${JSON.stringify(step)}; use one of ${steps.join(', ')}`)
  return files.filter((file) => stepOf(file, schedule) === step)
}

/** Returns the step of `.ci/run` that runs a file: `test` for `npm test`, or undefined if none does. */
export function stepOf(file: string, schedule: Schedule): string | undefined {
  if (kindOf(file) === 'test') return stepOfTest(file, schedule)
  const entry = innermostEntry(file, Object.values(schedule.steps).flat())
  return Object.keys(schedule.steps).find((step) => entry !== undefined && schedule.steps[step]?.includes(entry))
}

/** Returns the tests of a folder or file, given by its path. Throws if there are none. */
export function filesOfArea(files: readonly string[], area: string): string[] {
  const path = posix.normalize(area.replaceAll('\\', '/')).replace(/^test\/|\/$|\.ts$/g, '')
  const found = files.filter((file) => file === path || isListed(file, [path]))
  if (found.length > 0) return found
  const owner = files.find((file) => kindOf(file) !== 'test' && path.startsWith(`${withoutKind(file)}/`))
  if (owner !== undefined)
    throw new PlanError(`${JSON.stringify(area)} does not run by itself; name its test, ${withoutKind(owner)}`)
  const folders = new Set(files.filter((file) => file.includes('/')).map((file) => file.split('/')[0]))
  throw new PlanError(
    `there are no tests in ${JSON.stringify(area)}; name a file or a folder below test/: ${[...folders].join(', ')}`,
  )
}

/**
 * Returns the files of a shard such as `2/3`. Each lane is divided by itself, so that every machine gets both tests that
 * wait and tests that compute. The longest file goes first, to the shard that has the least work in that lane.
 */
export function filesOfShard(files: readonly string[], shard: string, schedule: Schedule): string[] {
  const unique = [...new Set(files)]
  const [index = 0, count = 0] = /^(\d+)\/(\d+)$/.exec(shard)?.slice(1).map(Number) ?? []
  if (index < 1 || index > count)
    throw new PlanError(`there is no shard ${JSON.stringify(shard)}; write it as 1/3, 2/3 or 3/3`)
  if (count > unique.length)
    throw new PlanError(`${count} shards are too many; use at most one for each file, here ${unique.length}`)
  const parts = Array.from({ length: count }, () => ({ files: new Set<string>(), laneMs: 0 }))
  const longestFirst = unique.toSorted().sort((a, b) => expectedMs(b, schedule) - expectedMs(a, schedule))
  for (const lane of lanes) {
    for (const part of parts) part.laneMs = 0
    for (const file of longestFirst.filter((file) => laneOf(file, schedule) === lane)) {
      const least = parts.reduce((a, b) => ((b.laneMs - a.laneMs || b.files.size - a.files.size) < 0 ? b : a))
      least.files.add(file)
      least.laneMs += expectedMs(file, schedule)
    }
  }
  return unique.filter((file) => parts[index - 1]?.files.has(file))
}

/** Divides files into processes. The longest comes first, so that no core is idle at the end of a run. */
export function groupsOf(files: readonly string[], schedule: Schedule): Group[] {
  const groups = new Map<string, Group & { files: string[] }>()
  for (const file of new Set(files)) {
    const lane = laneOf(file, schedule)
    const name = kindOf(file) !== 'test' || lane === 'exclusive' ? withoutKind(file) : processOf(file, schedule)
    const group = groups.get(`${lane} ${name}`) ?? { name, lane, files: [] }
    group.files.push(file)
    groups.set(`${lane} ${name}`, group)
  }
  const durationOf = ({ files }: Group) => files.reduce((sum, file) => sum + expectedMs(file, schedule), 0)
  return [...groups.values()].sort((a, b) => durationOf(b) - durationOf(a))
}

function expectedMs(file: string, schedule: Schedule): number {
  const cost = schedule.costs[file]
  // A test in virtual time waits only for its workers, whose CPU time is counted already.
  if (cost !== undefined) return cost.cpuMs + (isListed(file, schedule.virtualTime) ? 0 : cost.idleMs)
  return stepOf(file, schedule) === 'test' ? schedule.quickCostMax.cpuMs : unrecordedLongMs
}

function stepOfTest(file: string, { steps, core, costs, quickCostMax }: Schedule): string {
  if (isListed(file, core)) return 'test'
  const named = ['lint', 'gate'].find((step) => isListed(file, steps[step] ?? []))
  const { cpuMs = 0, idleMs = 0 } = costs[file] ?? {}
  return named ?? (cpuMs > quickCostMax.cpuMs || idleMs > quickCostMax.idleMs ? 'gate' : 'test')
}

export function kindOf(file: string): string {
  return posix.extname(file).slice(1)
}

/** Returns whether an entry names the file or one of the folders that contain it. */
export function isListed(file: string, entries: readonly string[]): boolean {
  return entries.some((entry) => file.startsWith(`${entry}/`) || entry === withoutKind(file))
}

function laneOf(file: string, schedule: Schedule): Lane {
  if (isListed(file, schedule.exclusive)) return 'exclusive'
  if (isListed(file, schedule.virtualTime)) return 'virtual-time'
  return kindOf(file) === 'test' || isListed(file, schedule.tolerant) ? 'real-time' : 'exclusive'
}

function processOf(file: string, schedule: Schedule): string {
  return innermostEntry(file, schedule.ownProcess) ?? file.split('/')[0] ?? file
}

function innermostEntry(file: string, entries: readonly string[]): string | undefined {
  return entries.filter((entry) => isListed(file, [entry])).sort((a, b) => b.length - a.length)[0]
}

function withoutKind(file: string): string {
  return file.slice(0, file.lastIndexOf('.'))
}
