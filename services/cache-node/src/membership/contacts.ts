/** What this node knows of each member at first hand: its last message and its open connections. */
import type { Member } from '@ringhold/sdk/internal/membership'
import type { MemberList } from './member-list.ts'
import type { GossipEnvelope } from './messages/message.ts'

/** What the rest of the node knows about a member. Without it, membership relies on its own messages. */
export interface OtherTraffic {
  /** Returns whether a message of another protocol has arrived from a member after the given time. */
  readonly hasContactSince: (member: string, since: number) => boolean
  /** Like `hasContactSince`, but counts only the replies that the member has sent without holding the request. */
  readonly hasRoundTripSince: (member: string, since: number) => boolean
  /** Returns whether a member has missed a replicated write, and has not replied since. */
  readonly isMissingWrites: (member: string) => boolean
  /** Returns whether a gossip or replication connection from the process with this instance ID is open. */
  readonly isConnected: (instance: string) => boolean
}

const never = (): boolean => false

export class Contacts {
  readonly other: OtherTraffic
  readonly #memberList: MemberList
  readonly #heardAt = new Map<string, number>()
  /** The members that have refused a connection while one of their own was open, and have not replied since. */
  readonly #refusing = new Set<string>()

  constructor(memberList: MemberList, other: Partial<OtherTraffic> = {}) {
    this.#memberList = memberList
    this.other = {
      hasContactSince: never,
      hasRoundTripSince: never,
      isMissingWrites: never,
      isConnected: never,
      ...other,
    }
  }

  /** Records a message, after it has been merged into the member list. */
  received({ from: { name } }: GossipEnvelope, now: number): void {
    if (this.#memberList.get(name) !== undefined) this.#heardAt.set(name, now)
  }

  replied(name: string): void {
    this.#refusing.delete(name)
  }

  /** Returns whether a message of any protocol has arrived from a member after the given time. */
  hasMessageSince(name: string, since: number): boolean {
    return (this.#heardAt.get(name) ?? since) > since || this.other.hasContactSince(name, since)
  }

  /**
   * Handles a refused connection, and returns whether it can mean a crash. It cannot while a connection from the same
   * process is open, because a crash closes those too. A firewall may be rejecting the member's port instead.
   */
  refused({ name, instance }: Member): boolean {
    if (!this.other.isConnected(instance)) return true
    this.#refusing.add(name)
    return false
  }

  /** Handles the close of a process's connections. Returns its member if a refusal must now be checked again. */
  closed(instance: string): Member | undefined {
    if (this.other.isConnected(instance)) return undefined
    for (const name of this.#refusing) {
      const member = this.#memberList.livePeer(name)
      if (member?.instance !== instance) continue
      this.#refusing.delete(name)
      return member
    }
    return undefined
  }

  /** Forgets the members that are no longer listed. */
  tick(): void {
    const memberList = this.#memberList
    for (const name of this.#refusing) if (!memberList.live.has(name)) this.#refusing.delete(name)
    if (this.#heardAt.size <= memberList.names.length) return
    for (const name of this.#heardAt.keys()) if (memberList.get(name) === undefined) this.#heardAt.delete(name)
  }
}
