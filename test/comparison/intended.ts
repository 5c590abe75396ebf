/** The differences from the previous release that are intended. Empty the list when a version is released. */
import type { Row } from './rows.ts'

export interface Intended {
  /** The name that the table shows. */
  readonly name: string
  /** What users gain for it. */
  readonly reason: string
  /** Returns whether a figure may have this difference. Keep it narrow, because it hides all that it covers. */
  covers(row: Row, figure: string): boolean
  /** Returns the highest mean that is intended, given the release's. A bound that is not finite excuses nothing. */
  boundOf(release: number): number
}

export const intended: readonly Intended[] = [
  {
    name: 'a reload waits for its lease',
    reason: "A loader starts before its call ends, so a loop cannot store the next page under the previous page's key.",
    covers: (_, figure) => /^(stale news|slow reload|failing source): (mean|median) trips$/.test(figure),
    boundOf: (release) => release + 1,
  },
  {
    name: 'a later call reloads after a failure elsewhere',
    reason: 'A call that has ended cannot start its loader when the other client fails, so the next call runs its own.',
    covers: (_, figure) => figure === 'failing source: mean trips',
    // The servers overlap only in the first of their five pairs of reloads, so eleven calls wait instead of ten.
    boundOf: (release) => (release * 11) / 10 + 1,
  },
]
