/**
 * A node's member list. It holds the newest record for each name, the set of live members, the time at which each other
 * member died or left, and a digest of the live records that two nodes compare to detect differences.
 *
 * `compareMembers` decides which of two records wins, so the order of arrival does not matter. At `membersMax` records,
 * the member that died or left earliest is evicted. If all members are live, new names are rejected.
 */
import { compareMembers, isGone, type Member, type View } from '@ringhold/sdk/internal/membership'
import { hash32 } from '@ringhold/sdk/ring'

export interface MemberListOptions {
  readonly self: Member
  readonly membersMax: number
  /** How long members that died or left are kept, in milliseconds of real time. */
  readonly rememberMs: number
}

/** The circumstances in which a member record was received. */
export interface MergeOptions {
  /** The current real time, in milliseconds. */
  readonly now: number
  /** How long ago the member died or left, if it did. Default: 0. */
  readonly ageMs?: number
  /** Whether to add a dead or left member that is not yet in the member list. Default: false. */
  readonly adoptGone?: boolean
}

/** The result of merging a member record: it was newer than the stored one, equal to it, older, or rejected. */
export type MergeResult =
  { readonly type: 'newer'; readonly before: Member | undefined } | { readonly type: 'known' | 'older' | 'unwanted' }

export class MemberList {
  readonly #options: MemberListOptions
  readonly #members = new Map<string, Member>()
  /** The time at which each former member died or left, on this node's clock. */
  readonly #goneAt = new Map<string, number>()
  readonly #live = new Set<string>()
  #self: Member
  #digest = 0
  #snapshot: View | undefined
  #names: readonly string[] | undefined

  constructor(options: MemberListOptions) {
    this.#options = options
    this.#self = options.self
    this.#put(options.self)
  }

  get self(): Member {
    return this.#self
  }

  /**
   * A 32-bit hash of the live records. Two nodes with equal digests have the same live records, except for a 1 in 2^32
   * chance of a collision.
   */
  get digest(): number {
    return this.#digest >>> 0
  }

  get view(): View {
    this.#snapshot ??= new Map(this.#members)
    return this.#snapshot
  }

  /** The names of all members that have neither died nor left, including this node. */
  get live(): ReadonlySet<string> {
    return this.#live
  }

  /** The names of all members, sorted. */
  get names(): readonly string[] {
    this.#names ??= [...this.#members.keys()].sort()
    return this.#names
  }

  get(name: string): Member | undefined {
    return this.#members.get(name)
  }

  /** Returns a member's record, or undefined if the member is unknown, has died or left, or is this node. */
  livePeer(name: string): Member | undefined {
    return name !== this.#self.name && this.#live.has(name) ? this.#members.get(name) : undefined
  }

  /** Yields the records of dead members, in the order in which they were marked dead. */
  *dead(): Generator<Member> {
    for (const name of this.#goneAt.keys()) {
      const member = this.#members.get(name)
      if (member?.status === 'dead') yield member
    }
  }

  /** Returns how many milliseconds ago a member died or left, or undefined if it is live or unknown. */
  goneMs(name: string, now: number): number | undefined {
    const goneAt = this.#goneAt.get(name)
    return goneAt === undefined ? undefined : Math.max(0, Math.floor(now - goneAt))
  }

  /** Moves the time at which a member died or left forward. */
  postponeGone(name: string, ms: number): void {
    const goneAt = this.#goneAt.get(name)
    if (goneAt !== undefined) this.#goneAt.set(name, goneAt + ms)
  }

  /** Replaces this node's own record, which gossip from other nodes never overwrites. */
  setSelf(self: Member): void {
    this.#self = self
    this.#put(self)
  }

  /**
   * Merges a record about another member. The record of an unknown member that died or left is normally ignored. It is
   * added only during a push/pull (full state exchange), and only if the member has been gone for less than
   * `rememberMs`. Otherwise nodes would keep reintroducing records that their peers have already expired.
   */
  merge(record: Member, { now, ageMs = 0, adoptGone = false }: MergeOptions): MergeResult {
    const before = this.#members.get(record.name)
    if (before) {
      const order = compareMembers(record, before)
      if (order <= 0) return { type: order < 0 ? 'older' : 'known' }
    } else if (isGone(record.status) && (!adoptGone || ageMs >= this.#options.rememberMs)) return { type: 'unwanted' }
    if (!before && !this.#ensureCapacity()) return { type: 'unwanted' }
    this.#put(record)
    if (isGone(record.status)) this.#goneAt.set(record.name, now - ageMs)
    return { type: 'newer', before }
  }

  /** Removes the members that died or left at least `rememberMs` ago, and returns their names. */
  forget(now: number): string[] {
    const forgotten: string[] = []
    for (const [name, goneAt] of this.#goneAt) {
      if (now - goneAt < this.#options.rememberMs) continue
      this.remove(name)
      forgotten.push(name)
    }
    return forgotten
  }

  /** Removes a member that has died or left. */
  remove(name: string): void {
    this.#members.delete(name)
    this.#goneAt.delete(name)
    this.#live.delete(name)
    this.#snapshot = undefined
    this.#names = undefined
  }

  #put(record: Member): void {
    const { name } = record
    const before = this.#members.get(name)
    if (before) {
      if (!isGone(before.status)) this.#digest = (this.#digest - recordHash(before)) | 0
    } else this.#names = undefined
    this.#members.set(name, record)
    this.#snapshot = undefined
    this.#goneAt.delete(name)
    if (isGone(record.status)) this.#live.delete(name)
    else {
      this.#live.add(name)
      this.#digest = (this.#digest + recordHash(record)) | 0
    }
  }

  #ensureCapacity(): boolean {
    if (this.#members.size < this.#options.membersMax) return true
    const [longestGone] = this.#goneAt.keys()
    if (longestGone === undefined) return false
    this.remove(longestGone)
    return true
  }
}

const hashes = new WeakMap<Member, number>()

/** Returns the hash of a member record. It is cached, because records are long-lived and hashed often. */
function recordHash(record: Member): number {
  let hash = hashes.get(record)
  if (hash === undefined) {
    const { name, incarnation, status, instance, urls, zone, weight } = record
    hash = hash32(JSON.stringify([name, incarnation, status, instance, urls.client, urls.peer, zone, weight]), 0)
    hashes.set(record, hash)
  }
  return hash
}
