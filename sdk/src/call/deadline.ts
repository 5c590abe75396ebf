/**
 * Decides a call's deadline. Its timeout starts with the call, and restarts with the answers to the finite work that it
 * waits behind. So a large job (bursts.ts) succeeds for as long as the nodes answer, and every call still ends. A
 * read with `failOpen` does not wait for another job's burst, because its caller prefers a miss to a late answer.
 */
import type { CallSettings, WaitsFor } from '../call-options.ts'

/** The time of an answer that has not arrived. */
export const never = Number.NEGATIVE_INFINITY
/** A job with fewer calls and bytes cannot explain a timeout by its own size, so its answers restart none. */
const slowJobCallsMin = 250
const slowJobBytesMin = 1_048_576
/**
 * The backlog gives a call up after this many default timeouts without any answer. It is more than one, so that healthy
 * nodes get their commands after those of a silent node have timed out.
 */
const silentTimeouts = 1.5

/** The calls that have started in one event-loop iteration. */
export interface IterationFacts {
  readonly isBurst: boolean
  /** Whether the job has started under sustained overload, or has turned out to be part of one. */
  readonly isOverload: boolean
  readonly calls: number
  readonly bytes: number
  readonly readBytes: number
  /** The latest answer within the job, and within the bursts behind which it has started. */
  readonly progress: { readonly atMs: number }
  readonly aheadMs: number
}

/** The job of a command: all calls of its event-loop iteration, or the keys of one multi-key call among them. */
export interface JobFacts {
  readonly kind: 'iteration' | 'multi-key'
  /** The latest answer within the job. */
  readonly progress: { readonly atMs: number }
  readonly iteration: IterationFacts
}

export type TimeoutSettings = Pick<CallSettings, 'timeoutMs' | 'hasDefaultTimeout'>

interface CallFacts {
  readonly settings: TimeoutSettings
  /** Default: 'bursts'. */
  readonly waitsFor?: WaitsFor | undefined
  /** The call's job, unless it was the client's only call. */
  readonly job: JobFacts | undefined
}

/** A command that waits in the backlog. */
interface WaitingFacts extends CallFacts {
  readonly state: 'waiting'
  readonly job: JobFacts
  /** The latest answer of any node. */
  readonly anyNodeMs: number
  /** Whether another job's burst is still being answered. */
  readonly isBehindBurst: boolean
}

export type DeadlineFacts =
  | WaitingFacts
  /** A command that has begun. `nodeMs` is the latest answer of its node. */
  | (CallFacts & { readonly state: 'begun'; readonly nodeMs: number })
  /** A call that has no node of its own, such as a listing or a publication. */
  | (CallFacts & { readonly state: 'plain' })
  /** A call that waits for a busy key or a rate limit. */
  | { readonly state: 'throttled'; readonly settings: TimeoutSettings }
  /** A whole `update`, with all of its reads and writes. */
  | { readonly state: 'updating'; readonly settings: TimeoutSettings; readonly iteration: IterationFacts }

/** A call ends `timeoutMs` after the later of its start and `restartMs`. */
export interface CallDeadline {
  readonly restartMs: number
  readonly timeoutMs: number
}

export function deadlineOf(facts: DeadlineFacts): CallDeadline {
  const { timeoutMs, hasDefaultTimeout } = facts.settings
  switch (facts.state) {
    case 'waiting':
      return waitingDeadlineOf(facts)
    case 'begun':
      // The answers of other nodes do not excuse the silence of the command's own node.
      return { restartMs: Math.min(facts.nodeMs, awaitedWorkMsOf(facts)), timeoutMs }
    case 'plain':
      // No single node is responsible, so all answers to the awaited work count.
      return { restartMs: awaitedWorkMsOf(facts), timeoutMs }
    case 'throttled':
      // The answers to other calls bring neither the key nor the rate limit any closer.
      return { restartMs: never, timeoutMs }
    case 'updating': {
      // Only a burst excuses an update's conflicts: its own, or one behind which it has started.
      const { iteration } = facts
      const burstsMs = Math.max(iteration.isBurst ? iteration.progress.atMs : never, iteration.aheadMs)
      return { restartMs: hasDefaultTimeout ? burstsMs : never, timeoutMs }
    }
  }
}

function waitingDeadlineOf({ settings, waitsFor, job, anyNodeMs, isBehindBurst }: WaitingFacts): CallDeadline {
  const { timeoutMs, hasDefaultTimeout } = settings
  // The nodes are answering a burst for which this command does not wait.
  if (isBehindBurst && !waitsForBursts(job.iteration, waitsFor)) return { restartMs: never, timeoutMs }
  // Every answer makes room for a waiting command.
  if (hasDefaultTimeout) return { restartMs: anyNodeMs, timeoutMs: silentTimeouts * timeoutMs }
  // An explicit timeout restarts only within a multi-key call.
  return { restartMs: job.kind === 'multi-key' ? anyNodeMs : never, timeoutMs }
}

/** Returns the latest answer to the work that a call waits for, once the call has left the backlog. */
function awaitedWorkMsOf({ settings, waitsFor, job }: CallFacts): number {
  if (job === undefined || waitsFor === 'nothing') return never
  const { iteration } = job
  const keysMs = job.kind === 'multi-key' ? job.progress.atMs : never
  // With an explicit timeout or under overload, only the other keys of a multi-key call count.
  if (!settings.hasDefaultTimeout || iteration.isOverload) return keysMs
  const isSlow = iteration.calls >= slowJobCallsMin || iteration.bytes + iteration.readBytes >= slowJobBytesMin
  const iterationMs = iteration.isBurst || isSlow ? iteration.progress.atMs : never
  const aheadMs = waitsForBursts(iteration, waitsFor) ? iteration.aheadMs : never
  return Math.max(keysMs, iterationMs, aheadMs)
}

/** Returns whether a call waits for the bursts behind which it has started. */
function waitsForBursts({ isBurst }: IterationFacts, waitsFor: WaitsFor = 'bursts'): boolean {
  return waitsFor === 'bursts' || (waitsFor === 'own job' && isBurst)
}
