/**
 * Reduces the number of cases of the slowest tests. `npm test` checks a fifth of them. `npm run test:all`, CI and a run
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

/** Returns the part of the cases that CI runs for this commit, such as `ROTATION=2/3`, or all if it is not set. */
export function rotated<T>(cases: readonly T[], rotation = process.env.ROTATION ?? '1/1'): T[] {
  const [part = 0, parts = 0] = /^\d+\/\d+$/.test(rotation) ? rotation.split('/').map(Number) : []
  if (part < 1 || part > parts) throw new TypeError(`ROTATION must name a part such as 2/3, not "${rotation}"`)
  return cases.filter((_, index) => index % parts === part - 1)
}
