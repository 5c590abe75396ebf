/**
 * Reduces the number of cases of the slowest tests in `npm test`. A file that runs on its own checks all cases. So does
 * `npm run test:long`, for the tests in sim/ and for the files that are listed in long/all-cases.long.ts.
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
