/** The checks before a coordinator acknowledges a write, or the retry of a write, that has waited for replicas. */
import { RingholdError } from '@ringhold/sdk/protocol'
import type { ReplicationContext } from '../context.ts'
import type { Permits } from '../hedging/permits.ts'
import type { Readiness } from '../ownership/decide.ts'
import type { Ownership } from '../ownership/ownership.ts'
import type { CommandResult } from './command-result.ts'
import type { Write } from './in-flight-write.ts'

export interface AcknowledgeOptions {
  readonly context: ReplicationContext
  readonly ownership: Ownership
  readonly permits: Pick<Permits, 'isBlocked' | 'afterReply'>
  readonly readiness: (now: number) => Readiness
}

/**
 * Replies to a write's client, once no former replica can answer hedged reads of the key. The reply is an error if this
 * node was paused or emptied meanwhile, because another node may have taken over without the write.
 */
export function acknowledge(
  options: AcknowledgeOptions,
  write: Write,
  resultOf: (write: Write) => CommandResult,
): void {
  const { done, error, epoch } = write
  if (done === undefined) return
  const { ownership, readiness, permits } = options
  const { self, now } = options.context
  if (permits.isBlocked(write.location.token)) acknowledgeLater(options, write, resultOf)
  else if (epoch !== ownership.epoch || readiness(now) === 'fenced') {
    const detail = `${self} was paused or partitioned while the write was in flight, so its outcome is unknown`
    done.fail(new RingholdError('RINGHOLD_OWNER_TIMEOUT', { detail, node: self }))
  } else if (error !== undefined) done.fail(error)
  else done.succeed(resultOf(write))
}

/** It is separate from `acknowledge` because V8 would otherwise allocate its closure's context for every write. */
function acknowledgeLater(options: AcknowledgeOptions, write: Write, resultOf: (write: Write) => CommandResult): void {
  write.isReusable = false
  options.permits.afterReply(() => acknowledge(options, write, resultOf))
}
