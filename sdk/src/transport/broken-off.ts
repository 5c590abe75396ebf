import { RingholdError } from '../protocol/index.ts'
import type { Unanswered } from './attempt.ts'

/** Returns the failure for an attempt whose connection was lost or could not be established. */
export function connectionFailure(
  url: string,
  { isSent, cause }: { readonly isSent: boolean; readonly cause: Error | undefined },
): Unanswered {
  const reason = reasonOf(cause)
  const error = new RingholdError('RINGHOLD_CONNECTION_LOST', {
    detail: isSent ? `connection lost before the response arrived: ${reason}` : `could not connect: ${reason}`,
    node: url,
    cause,
    ...(!isSent && { executed: 'no' }),
  })
  return { type: isSent ? 'lost' : 'refused', error, ring: undefined }
}

/**
 * Returns the failure for an attempt on a connection that had a protocol error. An invalid response from the node fails
 * all pending attempts with that error. If the node could not parse a frame, only one unknown attempt was at fault, so
 * all are treated as having lost their connection.
 */
export function protocolFailure(url: string, error: RingholdError): Unanswered {
  if (error.code === 'RINGHOLD_BAD_REPLY') return { type: 'reply', error, ring: undefined }
  return connectionFailure(url, { isSent: true, cause: error })
}

/**
 * Returns the message of a socket error, such as ECONNREFUSED. If several addresses were tried, it uses the first
 * error.
 */
function reasonOf(error: (Error & { readonly code?: unknown }) | undefined): string {
  if (error === undefined) return 'closed by the remote side'
  const first = error instanceof AggregateError ? (error.errors[0] as Error | undefined) : undefined
  if (error.message === '' && first) return first.message
  return error.message || String(error.code ?? error.name)
}
