/**
 * The bounds of a node's memory in the soak test, and the measure of its growth. None of them depends on the machine's
 * speed, or on when V8 collects garbage.
 */
import { allowanceBytes, overdraftsMax } from '#node/memory/account.js'
import { accountSizesFor, containerBytesFor, stalledExtraBytes, waitingBytesMax } from '#node/memory/sizes.js'

export const accountNames = ['input', 'output', 'replication', 'retained'] as const
export type AccountName = (typeof accountNames)[number]

/** The highest values that one node process has reached. */
export interface Peaks {
  /** The node's index in the fleet. */
  readonly index: number
  /** Undefined on systems without /proc. */
  readonly rssBytes: number | undefined
  readonly accountBytes: Readonly<Record<AccountName, number>>
  readonly connections: number
}

/** A node's memory directly after a full garbage collection. */
export interface Collected {
  /** The heap and the buffers that are still reachable. */
  readonly liveBytes: number
  readonly rssBytes: number
}

export interface GrowthOptions {
  readonly durationMs: number
  readonly isStrict: boolean
}

/** In a shorter run, the nodes' heaps and buffer pools are still growing to their working size. */
const growthFromMs = 10 * 60_000
/** A restarted node grows by about 25 MiB in this time, while V8 compiles its code and its buffer pool fills. */
const restartWarmUpMs = 4 * 60_000
/**
 * The index of the node that restarts last. Its RSS growth is not checked, because on a slow machine it still warms up
 * after `restartWarmUpMs`. A leak of native memory shows on the other nodes too.
 */
export const youngestIndex = 1
/** The allowed growth, as a fraction of the allowed RSS. It is 8.3 MiB for a node of 64 MiB. */
const growthShareMax = 0.028
/** More than the key, the tags and the receipts that a write adds to its value in a stream. */
const recordExtraBytes = 65_536

/** Returns the most that each account may hold: its size, plus what docs/internals/limits.md lets it exceed that by. */
export function accountBoundsOf(
  memoryBytes: number,
  connections: number,
  largestBytes: number,
): Record<AccountName, number> {
  const sizes = accountSizesFor(memoryBytes)
  // Only a larger batch than any of this load could take an overdraft beyond `overdraftBytes`.
  const unsharedBytes = overdraftsMax * sizes.overdraftBytes + connections * allowanceBytes
  return {
    input: sizes.inputBytes + unsharedBytes,
    output: sizes.outputBytes + unsharedBytes,
    replication: sizes.replicationBytes + stalledExtraBytes + waitingBytesMax,
    // The stream to a joining node takes one more write when it is almost full.
    retained: sizes.retainedBytes + largestBytes + recordExtraBytes,
  }
}

/** Returns whether growing memory fails a run. */
export function judgesGrowth({ durationMs, isStrict }: GrowthOptions): boolean {
  return isStrict || durationMs >= growthFromMs
}

/**
 * Returns the period in which growth is measured, given the time at which the last restart ended. All times count from
 * the start of the load. A run that judges growth postpones the whole period until the restarted node is warm.
 */
export function steadyPeriodOf(options: GrowthOptions, restartedMs: number): { fromMs: number; toMs: number } {
  const halfMs = options.durationMs / 2
  const fromMs = judgesGrowth(options) ? Math.max(halfMs, restartedMs + restartWarmUpMs) : halfMs
  return { fromMs, toMs: fromMs + halfMs }
}

export function growthBytesMaxOf(memoryBytes: number): number {
  return containerBytesFor(memoryBytes) * growthShareMax
}

/**
 * Returns the lowest sample of the last third minus the lowest of the first third. Requests in flight only add to a
 * sample, and a slow machine has more of them, whereas a leak also raises the lowest one.
 */
export function growthOf(samples: readonly number[]): number {
  const third = Math.ceil(samples.length / 3)
  return Math.min(...samples.slice(-third)) - Math.min(...samples.slice(0, third))
}
