/**
 * Rejects calls that have waited too long to be sent, because the node or this process is overloaded. They are not
 * retried, because that would only add to the load.
 */
import { RingholdError, withUnknownOutcome } from '../protocol/index.ts'
import { soon } from '../time/timers.ts'
import { readLagAdvice } from '../transport/read-lag.ts'

interface ShedCall {
  readonly isCancelled: boolean
  readonly isInDoubt: boolean
  end(error: RingholdError): void
}

/** The calls that are about to be rejected, by node. They share one error, which costs more to create than a call. */
const callsByNode = new Map<string, ShedCall[]>()

/** Rejects a call in a microtask. Ending a call can start others, which must not happen while a stream is sending. */
export function shedCall(call: ShedCall, node: string, isLagging: boolean): void {
  const known = callsByNode.get(node)
  if (known !== undefined) {
    known.push(call)
    return
  }
  const calls = [call]
  callsByNode.set(node, calls)
  soon(() => {
    callsByNode.delete(node)
    const error = isLagging ? busyProcessError(node) : busyNodeError(node)
    for (const each of calls) if (!each.isCancelled) each.end(each.isInDoubt ? withUnknownOutcome(error) : error)
  })
}

function busyNodeError(node: string): RingholdError {
  const detail = `calls to ${node} arrive faster than it can serve them`
  return new RingholdError('RINGHOLD_OVERLOADED', { detail, advice: 'Send fewer calls, or add nodes or CPU.', node })
}

function busyProcessError(node: string): RingholdError {
  const detail = `this process starts calls to ${node} faster than it reads their replies`
  return new RingholdError('RINGHOLD_QUEUE_FULL', { detail, advice: readLagAdvice, node })
}
