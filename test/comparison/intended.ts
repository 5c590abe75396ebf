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

/** Three nodes send about 13 more messages a second, whatever their load, and no program takes a minute. */
function withEchoes(release: number): number {
  return Math.min(1.7 * release, release + 700)
}

export const intended: readonly Intended[] = [
  {
    name: 'echoes between nodes',
    reason: 'A node whose outgoing packets are lost stops before it loses a write.',
    covers: (_, figure) => figure === 'nodes: messages',
    boundOf: withEchoes,
  },
  {
    name: 'round trips after a pause',
    reason: 'Repeated pauses of a peer do not make a healthy node stop as cut off.',
    covers: ({ fault }, figure) => fault === 'frozen node' && figure === 'nodes: messages',
    // For five seconds, each of the three nodes sends up to ten more requests a second, and gets their replies.
    boundOf: (release) => withEchoes(release) + 5 * 3 * 10 * 2,
  },
]
