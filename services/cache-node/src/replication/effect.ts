/** An action that the replication engine asks the I/O layer to perform. Effects must be performed in order. */
import type { PeerEnvelope, PeerReply, PeerRequest } from './wire/messages.ts'

export type ReplicationEffect =
  /**
   * Send a request to the named member, and pass the result to `requestCompleted()`. The engine enforces the timeout.
   */
  | {
      readonly type: 'ask'
      readonly id: number
      readonly to: string
      readonly envelope: PeerEnvelope
      readonly request: PeerRequest
    }
  /** Send the reply to a request that was passed to `receive()`. */
  | { readonly type: 'answer'; readonly requestId: number; readonly envelope: PeerEnvelope; readonly reply: PeerReply }
  /** Exchange membership views with this member, because its ring differs from the local one. */
  | { readonly type: 'suspect-ring'; readonly member: string }
  /** Report that a whole cache, or all entries with a tag, were invalidated. */
  | { readonly type: 'cut'; readonly cache: string; readonly isOfTag: boolean }
  | {
      readonly type: 'log'
      readonly level: 'debug' | 'info' | 'warn'
      readonly text: string
      readonly fields: Record<string, unknown>
    }
