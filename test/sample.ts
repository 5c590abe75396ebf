/**
 * Reduces the number of cases of the slowest tests. `npm test` checks a fifth of them. `npm test -- --all`, CI and a run
 * of a named folder or file check all.
 */
const step = process.env.SAMPLED_TESTS === undefined ? 1 : 5

/** Returns a fifth of a number of random runs in `npm test`, and the full number otherwise. */
export function sampledRuns(runs: number): number {
  return Math.ceil(runs / step)
}

/** Returns every fifth case in `npm test`, and all cases otherwise. */
export function sampledCases<T>(cases: readonly T[]): T[] {
  return cases.filter((_, index) => index % step === 0)
}
