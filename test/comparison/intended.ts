/** The differences from the previous release that are intended. Empty the list when a version is released. */
import type { Row } from './rows.ts'

export interface Intended {
  /** The name that the table shows. */
  readonly name: string
  /** What users gain for it. */
  readonly reason: string
  /** Returns whether a worse figure is this difference. Keep it narrow, because it hides all that it covers. */
  covers(row: Row, figure: string, means: { readonly release: number; readonly build: number }): boolean
}

/** The figures that grow when calls wait and succeed, and when they try a fleet that is away. */
const work = /(trips|bytes|messages)$/
const attempts = /(connections|requests)$/

export const intended: readonly Intended[] = [
  {
    name: 'strict calls try the fleet',
    reason: 'In an outage, calls without failOpen, and all locks, try or wait instead of rejecting, so fewer fail.',
    covers: ({ fault, failOpen, program }, figure, { release, build }) =>
      fault.includes('gap') &&
      (!failOpen || program === 'lock') &&
      (work.test(figure) || (attempts.test(figure) && build <= 3 * release)),
  },
  {
    name: 'reads beside a waiting invalidation',
    reason:
      'They are served instead of failing open, so their values are transferred, after a gap also through other nodes.',
    covers: ({ fault, failOpen, program }, figure) =>
      program === 'web page' &&
      failOpen &&
      fault !== 'no fault' &&
      (figure === 'client-1: bytes' ||
        (fault.includes('gap') && ['nodes: bytes', 'clients: connections'].includes(figure))),
  },
  {
    name: 'simulated nodes run the real leave',
    reason: 'Real nodes are unchanged. The simulator of 0.6.0 waits a fixed 200 ms instead, which shifts the restarts.',
    covers: ({ fault }, figure, { release, build }) =>
      fault === 'rolling restart' &&
      // The wait for another client's lease ends when its coordinator restarts.
      (/^after a crash: .* trips$/.test(figure) ||
        (/^nodes: bytes|stampede: .* trips/.test(figure) && build <= 1.25 * release)),
  },
  {
    name: 'updates behind others do not fail open',
    reason: 'While the node answers, they reject instead of resolving with a value that was computed from nothing.',
    covers: ({ program, failOpen, timeout }, figure, { release, build }) =>
      program === 'busy key' &&
      failOpen &&
      timeout !== 'long' &&
      /^update: (failed|unserved)$/.test(figure) &&
      build <= 2 * release,
  },
  {
    name: 'large jobs go on while replies arrive',
    reason: 'Their writes are still retried through other nodes where they used to time out, so fewer fail.',
    covers: ({ program, fault }, figure) =>
      program === 'bulk job' && fault === 'frozen node' && figure === 'nodes: bytes',
  },
]
