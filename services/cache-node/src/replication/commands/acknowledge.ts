/** The checks before a coordinator acknowledges a write, or the retry of a write, that has waited for replicas. */
import { RingholdError, violated } from '@ringhold/sdk/internal/protocol'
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

/** A write, or a held reply, whose client is waiting. */
export type Unacknowledged = Pick<Write, 'location' | 'epoch' | 'done'>

/**
 * Replies to a write's client, once no former replica can answer hedged reads of the key. The reply is an error if this
 * node was paused or emptied meanwhile, because another node may have taken over without the write.
 */
export function acknowledge(
  options: AcknowledgeOptions,
  write: Unacknowledged,
  result: CommandResult | RingholdError,
): void {
  const { done, epoch } = write
  if (done === undefined) return void violated('a write is acknowledged once')
  const { ownership, readiness, permits } = options
  const { self, now } = options.context
  if (permits.isBlocked(write.location.token))
    return void permits.afterReply(acknowledge.bind(undefined, options, write, result))
  write.done = undefined
  if (epoch !== ownership.epoch || readiness(now) === 'fenced') {
    const detail = `${self} was paused or partitioned while the write was in flight, so its outcome is unknown`
    done.fail(new RingholdError('RINGHOLD_OWNER_TIMEOUT', { detail, node: self }))
  } else if (result instanceof Error) done.fail(result)
  else done.succeed(result)
}
