/**
 * The routing decision: a pure function that says whether this node executes, delays, forwards or rejects a command.
 *
 *                       this node's role for the token
 *      origin           coordinator   claiming   replica   not an owner
 *      plain            execute       wait       forward   forward
 *      direct           execute       wait       forward   421: the client refreshes its ring
 *      failover         execute       wait       forward   421
 *      forwarded        execute       wait       421       421: the forwarding node routes again
 *
 * A ring-aware client contacts a replica when it cannot reach the coordinator. The replica tries the coordinator
 * itself, and fails over if it cannot reach it either. A command that a peer forwards for the same reason has the
 * origin 'failover'. No other command is forwarded twice, so rings that disagree cause a rejection but never a loop.
 */
import type { ErrorCode } from '@ringhold/sdk/internal/protocol'
import type { TokenState } from './ownership.ts'

/**
 * The sender of a command: a client that does not know the ring ('plain'), a ring-aware client ('direct'), or a peer
 * that forwarded it to the coordinator ('forwarded') or to a replica ('failover'). A 'hedge' is a read that a client or
 * a peer sends to a replica because the coordinator is slow (see hedging/replica-reads.ts).
 */
export type Origin = 'plain' | 'direct' | 'forwarded' | 'failover' | 'hedge'

/**
 * Whether the node may serve commands. It may not while it is joining the fleet, or while it is fenced, which means
 * that it was paused or disconnected and has not reached a peer since.
 */
export type Readiness = 'yes' | 'joining' | 'fenced'

export type Decision =
  | { readonly type: 'execute' }
  | { readonly type: 'wait' }
  | { readonly type: 'forward' }
  | { readonly type: 'refuse'; readonly code: ErrorCode; readonly detail: string; readonly owner?: string }

export interface RoutingInput {
  readonly self: string
  readonly readiness: Readiness
  readonly origin: Origin
  readonly state: TokenState
  /** The token's owners according to this node's ring, with the coordinator first. */
  readonly owners: readonly string[]
}

const execute: Decision = { type: 'execute' }
const wait: Decision = { type: 'wait' }
const forward: Decision = { type: 'forward' }
const joining = notReady('the node is still joining its fleet')
const fenced = notReady('the node was paused or disconnected and has not reached a peer since')
const emptyRing = notReady('the ring has no members')

/** Returns whether this node should execute, delay, forward or reject a command. */
export function decide({ self, readiness, origin, state, owners }: RoutingInput): Decision {
  if (readiness !== 'yes') return readiness === 'joining' ? joining : fenced
  if (state === 'held' || state === 'provisional') return execute
  const [coordinator] = owners
  if (coordinator === undefined) return emptyRing
  if (state === 'claiming' || coordinator === self) return wait
  if (origin === 'plain') return forward
  if (origin !== 'forwarded' && owners.includes(self)) return forward
  const detail = `this key belongs to ${coordinator}, not to ${self}`
  return { type: 'refuse', code: 'RINGHOLD_WRONG_OWNER', detail, owner: coordinator }
}

function notReady(detail: string): Decision {
  return { type: 'refuse', code: 'RINGHOLD_NOT_READY', detail }
}
