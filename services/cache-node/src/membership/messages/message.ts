/**
 * The messages of the membership protocol, and functions that measure their size. Every request and response is plain
 * data of at most `messageBytesMax` bytes as JSON.
 *
 *    gossip    member updates, heartbeats and a digest of the sender's member list; the response is also gossip
 *    probe     a request for an indirect probe of a member (SWIM's ping-req); the response is probed
 *    refusal   the response to a request that is rejected, for example because it comes from another fleet
 *
 * All messages except refusals name their fleet, so that two fleets never merge by accident. They also carry the
 * sender's record and heartbeat, so each one is a sign of life.
 */
import type { Member } from '@ringhold/sdk/membership'
import type { ErrorCode } from '@ringhold/sdk/protocol'

/** The maximum size of a membership message, in bytes of JSON. */
export const messageBytesMax = 16_384

/** The maximum size of one member record, in bytes of JSON. It ensures that several records always fit in a message. */
export const recordBytesMax = 2_048

/** The maximum size of a fleet name, in bytes of JSON. */
export const fleetBytesMax = 256

/**
 * The maximum number of accusers sent with a suspect's record: the first one, plus the three whose confirmations can
 * shorten the timeout.
 */
export const accusersMax = 4

/** A gossiped member record, with details about its suspicion or death. */
export interface Rumour {
  readonly member: Member
  /** The names of the nodes whose own probes of this suspect failed. */
  readonly accusers?: readonly string[]
  /** How many milliseconds ago the member was marked dead or left. */
  readonly ageMs?: number
}

/** The heartbeat counter of one incarnation of a member, as [name, incarnation, heartbeat]. */
export type Pulse = readonly [name: string, incarnation: number, heartbeat: number]

export interface Envelope {
  readonly fleet: string
  /** The replication factor. All nodes must agree on it, because the ring depends on it. */
  readonly copies: number
  readonly from: Member
  readonly heartbeat: number
}

export interface Gossip extends Envelope {
  readonly type: 'gossip'
  /** A hash of the live records in the sender's member list. */
  readonly digest: number
  readonly rumours: readonly Rumour[]
  readonly heartbeats: readonly Pulse[]
  /**
   * The paging cursor, present only in a push/pull. In a request, `after` is the member name after which the response
   * should start. In a response, it is the name after which the next page starts. If `after` is absent, there are no
   * more pages.
   */
  readonly page?: { readonly after?: string }
}

export interface Probe extends Envelope {
  readonly type: 'probe'
  readonly target: { readonly name: string; readonly peer: string }
  /** How long the requesting node waits for the result of the indirect probe. */
  readonly deadlineMs: number
}

/**
 * The result of an indirect probe. 'unknown' means that no probe was sent, because the relaying node does not know the
 * target or is too busy.
 */
export type ProbeOutcome = 'reply' | 'refused' | 'silent' | 'unknown'

export interface Probed extends Envelope {
  readonly type: 'probed'
  readonly outcome: ProbeOutcome
  /** The record and heartbeat from the target's reply, if it replied. */
  readonly target?: { readonly member: Member; readonly heartbeat: number }
}

export interface Refusal {
  readonly type: 'refusal'
  readonly code: ErrorCode
  readonly detail: string
}

export type PeerMessage = Gossip | Probe | Probed | Refusal
