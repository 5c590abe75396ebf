/** The actions that the membership state machine returns to its caller, which must perform them in order. */
import type { RingholdError } from '@ringhold/sdk/internal/protocol'
import type { PeerMessage, Refusal } from './messages/message.ts'
import type { DropReason } from './verdict.ts'

export type MembershipEffect =
  /**
   * Send the message to the peer at `to`, and report the result with `completeExchange()`. The state machine enforces
   * `deadlineMs` itself; the caller aborts the request after four times that long.
   */
  | {
      readonly type: 'exchange'
      readonly id: number
      readonly to: string
      readonly message: PeerMessage
      readonly deadlineMs: number
    }
  /** Resolve all addresses of a host name, and report them with `lookedUp()`. */
  | { readonly type: 'look-up'; readonly host: string }
  /** Send the response to a request that was passed to `receive()`. */
  | { readonly type: 'reply'; readonly requestId: number; readonly message: PeerMessage }
  /** The member list changed in a way that affects the ring or the topology. */
  | { readonly type: 'view' }
  /** This node has received fleet IDs that it did not know. */
  | { readonly type: 'fleet-ids' }
  /** This node has found a running fleet. It gossips and serves, but stays `joining` until `enterRing()` is called. */
  | { readonly type: 'found-fleet' }
  /** This node has joined the fleet, and its status is now alive. */
  | { readonly type: 'joined' }
  /** This node stays off the ring because peers cannot reach it, and now reports ready all the same. */
  | { readonly type: 'ready-off-ring' }
  /**
   * A member answered neither the direct nor the indirect probes that were sent at the time `since`. This does not
   * change the member's status.
   */
  | { readonly type: 'unresponsive'; readonly member: string; readonly since: number }
  /** A member has refused a connection at the time `since`, and no other node has reached it. Its status is unchanged. */
  | { readonly type: 'crashed'; readonly member: string; readonly since: number }
  /** A member gets no reply from this node, so this node may be missing its writes. */
  | { readonly type: 'missed-writes-notice'; readonly member: string }
  /** No request from another machine has arrived for so long that this node may be missing any peer's writes. */
  | { readonly type: 'inbound-silence' }
  /** The dead members that `seekDead()` has contacted have all answered or refused. */
  | { readonly type: 'sought-dead' }
  /** This node has heard no peer for so long that its replicas may take over its ring tokens. See cut-off.ts. */
  | { readonly type: 'cut-off' }
  /** The process resumed after a pause of the given length. Other nodes may have taken over its ring tokens. */
  | { readonly type: 'woke'; readonly pausedMs: number }
  /**
   * This node's clock stopped for `ms`, as in a machine suspend, and peers saw the node as down. The caller must
   * advance the clock by `ms`.
   */
  | { readonly type: 'missed'; readonly ms: number }
  /**
   * Other nodes declared this node dead and may have taken over its ring tokens. Emitted before this node announces
   * that it is alive.
   */
  | { readonly type: 'declared-dead'; readonly why: string; readonly outageMs: number }
  /** Drop all entries before sending anything, because a long partition or pause may have made them outdated. */
  | { readonly type: 'drop-entries'; readonly reason: DropReason; readonly why: string }
  /** The node must shut down, because another process uses its name or address, or the seeds are of another fleet. */
  | { readonly type: 'stop'; readonly error: RingholdError }
  | {
      readonly type: 'log'
      readonly level: 'debug' | 'info' | 'warn'
      readonly text: string
      readonly fields: Record<string, unknown>
    }

/**
 * The result of a request to a peer, as the transport saw it. 'refused' means that the connection was refused, and
 * 'failed' covers all other errors, including aborts.
 */
export type ExchangeResult =
  { readonly type: 'reply'; readonly message: PeerMessage } | { readonly type: 'refused' } | ExchangeFailure

export interface ExchangeFailure {
  readonly type: 'failed'
  /** True if the peer's host name did not resolve. */
  readonly isUnresolved?: boolean
  /** True if the address responded, if only with an error. Another server may listen there. */
  readonly isAnswered?: boolean
  /** Why the handshake failed, if one of the two nodes rejected the other. */
  readonly refusal?: Refusal
}
