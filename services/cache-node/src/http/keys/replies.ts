/** Describes the replies that the routes for one key share, for the OpenAPI document. */
import { headerNames } from '@ringhold/sdk/internal/protocol'
import type { ResponseHeader } from '../header-schemas.ts'
import { anyValue, type ReplyDescription } from '../schema.ts'

/** The response headers that identify the executing node and its ring. */
export const nodeHeaders: readonly ResponseHeader[] = ['cache-status', headerNames.ring]
/** The response headers that describe an entry. */
export const entryHeaders: readonly ResponseHeader[] = [...nodeHeaders, 'etag', headerNames.ttl]

/** The reply that carries a value. */
export const hit: ReplyDescription = {
  description: 'The body is the value, and Content-Type is the type that it was stored with.',
  content: anyValue,
  headers: entryHeaders,
}

/** The reply to a write with ack=none. */
export const accepted: ReplyDescription = {
  description: 'The command was accepted with ack=none. Its outcome is not reported.',
  headers: nodeHeaders,
}

/** The error reply for a missing key. */
export const miss: ReplyDescription = {
  description: 'The key is absent. If the node remembers why, "reason" says so.',
  headers: nodeHeaders,
}

/** The error reply for a failed precondition. */
export const failedCondition: ReplyDescription = {
  description: 'The condition failed. ETag is the current version, if the key exists.',
  headers: [...nodeHeaders, 'etag'],
}

/** The error replies that every write of one key can get. */
export const writeErrors: Readonly<Record<number, ReplyDescription>> = {
  412: { ...failedCondition, headers: [...nodeHeaders, 'etag', headerNames.copies] },
  503: {
    description:
      'The fleet cannot execute the command now. With RINGHOLD_TOO_FEW_COPIES, it took effect on fewer nodes than min-copies.',
    headers: [...entryHeaders, headerNames.copies],
  },
}

/** Returns the OpenAPI description of the reply to a successful write. */
export function written(description: string): ReplyDescription {
  return { description, headers: [...entryHeaders, headerNames.copies] }
}
