import { revokedMs } from '../net/abort-socket.ts'

/** The timeouts of a Redis connection, in milliseconds. As in Redis, an idle connection stays open. */
export interface RespTimeouts {
  /** The time allowed for a TLS handshake. */
  readonly handshakeMs: number
  /** The time allowed to authenticate, and the longest silence in the middle of a request or a reply. */
  readonly requestMs: number
  /** How long a closing connection waits for a silent client to close its side, after the last reply. */
  readonly lingerMs: number
  /** How long a client may keep sending after the node has sent its last reply. */
  readonly closingMs: number
  /** The grace period for answering the commands in flight after the access token is revoked. */
  readonly revokedMs: number
  /** How long the node holds back small replies while the commands behind them wait for memory. */
  readonly heldRepliesMs: number
  /** The interval between timeout checks. A timeout can fire this much later. */
  readonly checkMs: number
}

export const defaultRespTimeouts: RespTimeouts = {
  handshakeMs: 8_000,
  requestMs: 30_000,
  lingerMs: 1_000,
  closingMs: 2_000,
  revokedMs,
  heldRepliesMs: 2_000,
  checkMs: 1_000,
}
