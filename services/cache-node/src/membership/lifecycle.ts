/**
 * The state machine of this node's own membership. No other file writes the node's record.
 *
 *      searching ─► testing ─► filling ─► member ◄─► merging          any phase ─► leaving ─► left
 *                      └────────────────────▲
 *
 *      testing, filling, member, merging ─► withdrawn ─► testing, filling or member
 *
 *      searching   The node looks for a fleet through its seeds, and serves no commands.
 *      testing     It is a newcomer, and tests its links (see admission.ts).
 *      filling     It receives the entries that it will own. It skips this phase if no other node has any.
 *      member      It is on the ring.
 *      merging     It is a founder that has met a fleet, and tests its links while it keeps serving.
 *      withdrawn   A broken link keeps it off the ring. It forwards commands, and keeps testing.
 *
 * Three conditions can outlast a change of phase:
 *
 * - A node that refutes its death holds the new record back. The refutation takes effect locally at once, so that the
 *   node gives up its ring tokens. Peers receive it only after a link to one of them has passed its test.
 * - A founder has started a ring alone, and no peer has been on that ring yet. It is the newcomer to any fleet, and to
 *   an older founder. The other side lists it as `joining` until it has tested its links and stops sending `founderId`.
 * - A stopped node has lost its name, shares its address or met the wrong fleet, and handles no more input.
 */
import { compareMembers, type Member } from '@ringhold/sdk/internal/membership'
import { assert, isOnRing, type RingholdError } from '@ringhold/sdk/internal/protocol'
import type { MembershipEffect } from './effect.ts'
import { newFleetId } from './fleet-ids.ts'
import type { MemberList } from './member-list.ts'
import type { BrokenLink, GossipEnvelope, PeerMessage } from './messages/message.ts'
import type { PartitionTracker } from './partition.ts'
import type { MembershipSettings } from './settings.ts'
import { type DropReason, verdictOnPause } from './verdict.ts'

type LifecycleState =
  | { readonly phase: 'searching' | 'testing' | 'filling' | 'member' | 'merging' }
  | {
      readonly phase: 'withdrawn'
      /** The phase from which the node goes on when it is admitted. */
      resumes: LifecyclePhase
      link: BrokenLink
      /** When the node withdrew, plus the time for which it has waited for its turn to report ready. */
      since: number
      /** When the node's entries become outdated. It is infinite once they have been dropped. */
      outdatedAt: number
    }
  | { readonly phase: 'leaving' | 'left'; isNewcomer: boolean }

export type LifecyclePhase = LifecycleState['phase']

const exits = ['leaving', 'left'] as const

/** For each phase, the status in the node's own record, and the phases that may follow. */
const phases: Record<LifecyclePhase, { status: Member['status']; next: readonly LifecyclePhase[] }> = {
  searching: { status: 'joining', next: ['testing', ...exits] },
  testing: { status: 'joining', next: ['filling', 'member', 'withdrawn', ...exits] },
  filling: { status: 'joining', next: ['member', 'withdrawn', ...exits] },
  member: { status: 'alive', next: ['merging', 'withdrawn', ...exits] },
  merging: { status: 'alive', next: ['member', 'withdrawn', ...exits] },
  withdrawn: { status: 'joining', next: ['testing', 'filling', 'member', ...exits] },
  leaving: { status: 'leaving', next: ['left'] },
  left: { status: 'left', next: [] },
}

/** The fields of `MembershipCore` that the lifecycle uses. */
interface LifecycleContext {
  readonly now: number
  readonly self: Member
  readonly liveCount: number
  readonly settings: MembershipSettings
  readonly memberList: MemberList
  readonly partition: PartitionTracker
  readonly sides: { join(): void }
  readonly effects: MembershipEffect[]
  fleetIds: readonly string[]
}

export class Lifecycle {
  /** Called when this node's record has changed, or is no longer held back. */
  onChanged: () => void = () => {}
  readonly #core: LifecycleContext
  readonly #startedAtWallMs: number
  #state: LifecycleState = { phase: 'searching' }
  #announced: Member | undefined
  #founderId: string | undefined
  #isStopped = false
  /** Whether this node has ever been on the ring. */
  #hasEntered = false
  /** Whether the links have passed their tests. A node that entered without a peer has yet to test them. */
  #isVerified = false
  #isReadyOffRing = false
  #goneUpTo = 0

  constructor(core: LifecycleContext, startedAtWallMs: number) {
    this.#core = core
    this.#startedAtWallMs = startedAtWallMs
  }

  get phase(): LifecyclePhase {
    return this.#state.phase
  }

  get isStopped(): boolean {
    return this.#isStopped
  }

  get hasEntered(): boolean {
    return this.#hasEntered
  }

  /** Whether the phase lets the node serve commands. A pause can still forbid it (see fence.ts). */
  get readiness(): 'yes' | 'joining' | 'fenced' {
    if (this.#isStopped || this.phase === 'left') return 'fenced'
    return this.phase === 'searching' ? 'joining' : 'yes'
  }

  /** Whether the node reports ready although it was not reached. It stays true, so that the name stays published. */
  get isReadyOffRing(): boolean {
    return this.#isReadyOffRing
  }

  /** The record that messages carry while the current one is held back. Its incarnation is lower. */
  get announced(): Member | undefined {
    return this.#announced
  }

  /** The highest incarnation of this node that peers have marked dead or left. */
  get goneUpTo(): number {
    return this.#goneUpTo
  }

  /** The link because of which this node has withdrawn. */
  get keptOutBy(): BrokenLink | undefined {
    if (this.#state.phase !== 'withdrawn') return undefined
    const { link, since } = this.#state
    return this.#isReadyOffRing ? { ...link, readyOffRingMs: Math.max(0, Math.floor(this.#core.now - since)) } : link
  }

  /** Set while this node is a founder. An older founder has the smaller ID. */
  get founderId(): string | undefined {
    return this.#founderId
  }

  /** Whether the fleet that this node has met has never admitted it. */
  get isNewcomer(): boolean {
    const state = this.#state
    if ('isNewcomer' in state) return state.isNewcomer
    const phase = state.phase === 'withdrawn' ? state.resumes : state.phase
    return phase !== 'filling' && phase !== 'member'
  }

  get awaitsAdmission(): boolean {
    return this.isNewcomer || this.#announced !== undefined
  }

  get needsLinkTests(): boolean {
    const { phase } = this
    if (phase === 'searching' || phase === 'leaving' || phase === 'left') return false
    return !this.#isVerified || this.awaitsAdmission
  }

  /** Whether this node has withdrawn, and has either never had entries or dropped them since. */
  get isWaitingEmpty(): boolean {
    return this.#state.phase === 'withdrawn' && !(this.#hasEntered && Number.isFinite(this.#state.outdatedAt))
  }

  endSearch(): void {
    this.#become({ phase: 'testing' })
  }

  /** Makes a founder a newcomer if the sender of a message is on the ring of a fleet, or of an older founder. */
  met(message: GossipEnvelope): void {
    if (!this.#yieldsTo(message)) return
    if ('isNewcomer' in this.#state) this.#state.isNewcomer = true
    else if (this.phase === 'member') this.#become({ phase: 'merging' })
  }

  /** Returns the message with its sender as `joining`, if that is a founder and a newcomer to this node's ring. */
  withFounderJoining(message: PeerMessage): PeerMessage {
    if (message.type === 'refusal' || message.founderId === undefined || message.from.status !== 'alive') return message
    const { self, memberList } = this.#core
    const known = memberList.get(message.from.name)
    if (self.status !== 'alive' || (known && isOnRing(known.status)) || this.#yieldsTo(message)) return message
    const from: Member = { ...message.from, status: 'joining' }
    if (message.type !== 'gossip') return { ...message, from }
    return { ...message, from, rumours: message.rumours.filter(({ member }) => member.name !== from.name) }
  }

  /** Records whether the link tests have passed so far. `isAlone` means that no peer is on this node's ring. */
  tested({ isVerified, isAlone }: { isVerified: boolean; isAlone: boolean }): void {
    this.#isVerified = isVerified
    if (isVerified || !(isAlone || this.isNewcomer)) this.#founderId = undefined
  }

  /**
   * Announces a withdrawn newcomer as joining again, and returns whether it did. The node must then repeat its tests,
   * because other newcomers could not see it while it counted as gone.
   */
  rejoinAsNewcomer(): boolean {
    if (this.#state.phase !== 'withdrawn' || this.#state.resumes !== 'testing') return false
    this.#become({ phase: 'testing' })
    this.#announce()
    return true
  }

  /** Lets this node be filled, enter the ring or return to it. Returns true if its fill must start now. */
  admit(): boolean {
    const from = this.#state.phase === 'withdrawn' ? this.#state.resumes : this.phase
    const members = [...this.#core.memberList.view.values()]
    const startsFill = from === 'testing' && members.some(({ status }) => isOnRing(status) || status === 'leaving')
    this.tick()
    this.#announce()
    if (startsFill || from === 'filling') this.#become({ phase: 'filling' })
    else this.#becomeMember()
    return startsFill
  }

  /** Puts this node on the ring after its fill. A node that has withdrawn meanwhile enters when it is admitted. */
  endFill(): void {
    const state = this.#state
    if (state.phase === 'filling') this.#becomeMember()
    else if (state.phase === 'withdrawn' && state.resumes === 'filling') state.resumes = 'member'
  }

  /**
   * Takes this node off the ring, and announces that it is gone, because claims and invalidations wait for every live
   * member. A former member of the ring counts as dead, because it may return with its entries. A newcomer counts as
   * having left, because the fleet has lost nothing.
   */
  withdraw(link: BrokenLink): void {
    if (this.#state.phase === 'withdrawn') {
      this.#state.link = link
      return
    }
    const { self, partition, settings, now } = this.#core
    // An outage beyond `outageMsMax` does not count again. Either the entries were dropped after it, or this node was
    // on the side that keeps them.
    const { outageMs } = partition
    const outdatedAt = now + settings.outageMsMax - (outageMs < settings.outageMsMax ? outageMs : 0)
    this.#become({ phase: 'withdrawn', resumes: this.phase, link, since: now, outdatedAt }, self.incarnation + 1)
    this.#announced = { ...(this.#announced ?? self), status: this.#hasEntered ? 'dead' : 'left' }
  }

  /** Reports ready. At most `countedMs` of the wait so far count as time off the ring. */
  reportReadyOffRing(countedMs: number): void {
    assert(this.#state.phase === 'withdrawn', 'only a node that has withdrawn is ready off the ring')
    this.#state.since = Math.max(this.#state.since, this.#core.now - countedMs)
    this.#isReadyOffRing = true
    this.#core.effects.push({ type: 'ready-off-ring' })
  }

  leave(phase: 'leaving' | 'left'): void {
    const before = this.#state
    this.#become({ phase, isNewcomer: this.isNewcomer })
    this.#dropIfExpired(before)
    this.#announce()
  }

  stop(error: RingholdError): void {
    this.#isStopped = true
    this.#core.effects.push({ type: 'stop', error })
  }

  /** Moves to a higher incarnation. The refutation of this process's death is held back. */
  refute(incarnation: number, isOwnDeath: boolean): void {
    if (isOwnDeath) this.#announced ??= this.#core.self
    this.#writeRecord(incarnation)
  }

  /** Raises this node's incarnation, also in the announced record, above that of another process with its name. */
  override({ incarnation }: Member): void {
    const { self } = this.#core
    const announced = this.#announced
    if ((announced ?? self).incarnation > incarnation) return
    if (announced) this.#announced = { ...announced, incarnation: incarnation + 1 }
    this.#writeRecord(Math.max(self.incarnation, incarnation + (announced ? 2 : 1)))
  }

  /** Emits 'declared-dead', once for each incarnation of this node that peers marked dead or left. */
  declaredDead({ status, incarnation }: Member): void {
    const { effects, partition } = this.#core
    if (incarnation <= this.#goneUpTo) return
    this.#goneUpTo = incarnation
    if (!this.#hasEntered) return
    partition.declaredDead()
    const why = `other nodes marked this node as ${status} in incarnation ${incarnation}`
    effects.push({ type: 'declared-dead', why, outageMs: partition.outageMs })
    this.dropIfOutdated()
  }

  /**
   * Drops the entries if this node was paused for so long that it may have missed deletes. Called
   * whenever the node learns more about that outage.
   */
  dropIfOutdated(): void {
    const { partition } = this.#core
    const { drops, reason } = verdictOnPause(partition.pauseFacts)
    if (!drops || !this.#hasEntered) return
    this.#dropEntries(
      reason,
      `this node was paused or partitioned from the fleet for ${Math.round(partition.outageMs)} ms`,
    )
  }

  /** Drops the entries of the smaller side of a partition, including those that a newcomer has been filled with. */
  yieldToLargerSide(reason: DropReason, apartMs: number): void {
    if (this.#hasEntered || !this.isNewcomer)
      this.#dropEntries(reason, `this node was on the smaller side of a partition for ${apartMs} ms`)
  }

  /** Drops the entries once this node has been off the ring for so long that it may have missed deletes. */
  tick(): void {
    this.#dropIfExpired(this.#state)
  }

  #dropIfExpired(state: LifecycleState): void {
    if (state.phase !== 'withdrawn' || this.#core.now < state.outdatedAt) return
    this.#dropEntries('off-ring', 'this node has been off the ring for too long')
  }

  #dropEntries(reason: DropReason, why: string): void {
    if (this.#state.phase === 'withdrawn') this.#state.outdatedAt = Number.POSITIVE_INFINITY
    this.#core.partition.forget()
    this.#core.sides.join()
    this.#core.effects.push({ type: 'drop-entries', reason, why })
  }

  #become(state: LifecycleState, incarnation = this.#core.self.incarnation): void {
    const isAllowed = state.phase === this.phase || phases[this.phase].next.includes(state.phase)
    assert(isAllowed, 'a node changes its phase only as its lifecycle allows')
    this.#state = state
    this.#writeRecord(incarnation)
  }

  #becomeMember(): void {
    const core = this.#core
    this.#become({ phase: 'member' })
    if (this.#hasEntered) return
    this.#hasEntered = true
    const ownId = newFleetId(core.self.instance, this.#startedAtWallMs)
    if (core.fleetIds.length === 0) core.fleetIds = [ownId]
    if (core.liveCount === 1) {
      this.#founderId = ownId
      // A node stays a founder until a link test passes, so it must test its links again when it finds new peers.
      this.#isVerified = false
    }
    // An outage during the fill has broken its streams, so it cannot have left any outdated entries.
    core.partition.forget()
    core.effects.push({ type: 'joined' })
  }

  #writeRecord(incarnation: number): void {
    const { self, memberList } = this.#core
    const after = { ...self, incarnation, status: phases[this.phase].status }
    if (compareMembers(after, self) === 0) return
    memberList.setSelf(after)
    this.onChanged()
  }

  /** Lets messages carry this node's current record again. */
  #announce(): void {
    const { self, liveCount } = this.#core
    if (this.#announced === undefined) return
    assert(this.#announced.incarnation < self.incarnation, 'the current record overrides the announced one')
    // Without live peers, the refutation reaches no other node, so the outage continues. Forget that the death was
    // handled, so that the length of the outage is checked again when a peer next reports it.
    if (liveCount === 1) this.#goneUpTo = 0
    this.#announced = undefined
    this.onChanged()
  }

  /** Returns whether this node is a founder, and a newcomer to the ring of a message's sender. */
  #yieldsTo({ from, founderId }: GossipEnvelope): boolean {
    const { self, memberList } = this.#core
    if (this.#founderId === undefined || !isOnRing(from.status) || from.name === self.name) return false
    // A member that this node already knows has joined this node's ring.
    if (founderId === undefined) return memberList.get(from.name)?.instance !== from.instance
    return founderId < this.#founderId
  }
}
