/** What the shell shall do, in this order. */
import type { PeerEnvelope, PeerReply, PeerRequest } from './wire/messages.ts'

export type ReplicationEffect =
  /** Send this to the member of that name, and report by settled(id, …). The core judges the deadline itself. */
  | {
      readonly type: 'ask'
      readonly id: number
      readonly to: string
      readonly envelope: PeerEnvelope
      readonly request: PeerRequest
    }
  /** Answer the request that receive() was called with. */
  | { readonly type: 'answer'; readonly requestId: number; readonly envelope: PeerEnvelope; readonly reply: PeerReply }
  /** The member has another ring than this node: exchange views with it. */
  | { readonly type: 'suspect-ring'; readonly member: string }
  /** Entries were deleted at once: all of a cache, or those with a tag. */
  | { readonly type: 'cut'; readonly cache: string; readonly isOfTag: boolean }
  | {
      readonly type: 'log'
      readonly level: 'debug' | 'info' | 'warn'
      readonly text: string
      readonly fields: Record<string, unknown>
    }
