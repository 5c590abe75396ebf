/**
 * Applies incoming messages: merges member records and heartbeats, queues changes for broadcast, and notifies the
 * failure detector.
 */
import { isGone, type Member } from '@ringhold/sdk/internal/membership'
import { isOnRing } from '@ringhold/sdk/internal/protocol'
import type { MembershipCore } from './core.ts'
import type { Detector } from './detector.ts'
import { mergeFleetIds } from './fleet-ids.ts'
import type { Gossip, Heartbeat, MemberUpdate, Probe, Probed } from './messages/message.ts'

export interface MessageEvents {
  /**
   * Called when gossip contains a member record with this node's own name. `goneMs` is how long ago the sender marked
   * this node as dead or left.
   */
  readonly ownName: (received: Member, goneMs: number) => void
  /** Called with a record that was not merged, and that the member it names must receive instead. */
  readonly disputed: (update: MemberUpdate) => void
  /** Called when a live member has died or left. */
  readonly gone: () => void
  readonly viewChanged: () => void
  readonly fleetIdsChanged: () => void
  /** Called when a member that this node had marked dead turns out to be alive. */
  readonly returned: (name: string) => void
  /** Called when an update must be broadcast without waiting for the next gossip round. */
  readonly urgent: () => void
}

interface Source {
  /** True if the record came from a peer, and false if this node's failure detector produced it. Default: true. */
  readonly received?: boolean
  /** Whether the record arrived in an exchange of full member lists (push/pull). Default: false. */
  readonly full?: boolean
  /** Collects the names of members whose received record is older than the local one. */
  readonly outdated?: Set<string>
}

export class MessageHandler {
  readonly #core: MembershipCore
  readonly #detector: Detector
  readonly #events: MessageEvents
  /** When a disputed record was last forwarded to each member, keyed by the member's current record. */
  readonly #forwardedAt = new WeakMap<Member, number>()

  constructor(core: MembershipCore, detector: Detector, events: MessageEvents) {
    this.#core = core
    this.#detector = detector
    this.#events = events
  }

  /**
   * Merges all fleet IDs, records and heartbeats in a message. Returns the names of the members for which the sender
   * has outdated records.
   */
  merge(message: Gossip | Probe | Probed): Set<string> {
    const outdated = new Set<string>()
    this.#core.sender = message.from.name
    if (message.fleetIds) this.#mergeFleetIds(message.fleetIds)
    const full = message.type === 'gossip' && message.page !== undefined
    this.#mergeUpdate({ member: message.from }, { full, outdated })
    this.#mergeHeartbeat([message.from.name, message.from.incarnation, message.heartbeat])
    if (message.type === 'probed' && message.target) {
      const { member, heartbeat } = message.target
      this.#mergeUpdate({ member }, { outdated })
      this.#mergeHeartbeat([member.name, member.incarnation, heartbeat])
    }
    if (message.type === 'gossip') {
      for (const update of message.rumours) this.#mergeUpdate(update, { full, outdated })
      for (const heartbeat of message.heartbeats) this.#mergeHeartbeat(heartbeat)
    }
    return outdated
  }

  /** Applies a status change that this node's own failure detector decided on. */
  applyVerdict(verdict: Member): void {
    this.#mergeUpdate({ member: verdict }, { received: false })
  }

  #mergeFleetIds(received: readonly string[]): void {
    const merged = mergeFleetIds(this.#core.fleetIds, received)
    if (merged === this.#core.fleetIds) return
    this.#core.fleetIds = merged
    this.#events.fleetIdsChanged()
  }

  #mergeHeartbeat(heartbeat: Heartbeat): void {
    if (this.#core.heartbeats.merge(heartbeat, this.#core.awake)) this.#detector.alive(heartbeat[0], heartbeat[1])
  }

  #mergeUpdate(update: MemberUpdate, { received = true, full = false, outdated }: Source): void {
    const { member, accusers, ageMs } = update
    const { memberList, self, now } = this.#core
    if (member.name === self.name) {
      this.#events.ownName(member, ageMs ?? 0)
      return
    }
    if (received && this.#forwardIfDisputed(member, ageMs ?? 0)) return void outdated?.add(member.name)
    const merged = memberList.merge(member, { now, adoptGone: full, ...(ageMs !== undefined && { ageMs }) })
    if (update.isWrittenOff) this.#core.writeOffs.add(member)
    if (merged.type === 'older') outdated?.add(member.name)
    if (merged.type === 'newer') {
      this.#onChanged(member, merged.before)
      if (received && merged.before?.status !== member.status) this.#log(member)
      // A joining node pulls member records from a seed. It does not broadcast these records, because the rest of the
      // fleet already has them.
      if (!(full && self.status === 'joining')) this.#broadcast(member)
      this.#detector.changed(member, received)
    }
    if (accusers && member.status === 'suspect') this.#detector.accused(member.name, member.incarnation, accusers)
  }

  /**
   * Forwards a record to a member on the ring, instead of merging it, if it would wrongly take the member's place on
   * the ring away. The member answers with a newer record, or is found dead. Returns whether the record is disputed.
   */
  #forwardIfDisputed(member: Member, ageMs: number): boolean {
    const { memberList, exchanges, settings, awake } = this.#core
    const known = memberList.get(member.name)
    if (known?.incarnation !== member.incarnation || !isOnRing(known.status)) return false
    const isDisputed =
      known.instance === member.instance
        ? member.status === 'dead' && this.#isPartitionVerdict(member.name, ageMs)
        : known.status === 'alive' && isOnRing(member.status) && known.urls.peer !== member.urls.peer
    // After a partition, a large fleet disputes too many records to forward. The excess is merged, and refuted later.
    if (!isDisputed || exchanges.size >= settings.exchangesMax / 2) return false
    if (awake - (this.#forwardedAt.get(known) ?? Number.NEGATIVE_INFINITY) >= settings.hintGapMs) {
      this.#forwardedAt.set(known, awake)
      this.#events.disputed({ member, ageMs })
    }
    return true
  }

  /**
   * Returns whether a death comes from the other side of a partition, and the member has sent heartbeats since it was
   * suspected. The death itself can be younger than the last heartbeat, if the partition has only just healed.
   */
  #isPartitionVerdict(name: string, ageMs: number): boolean {
    const { memberList, falseDeaths, heartbeats, sender, awake, settings } = this.#core
    const wasSenderDead = memberList.get(sender)?.status === 'dead' || falseDeaths.noticeFor(sender) !== undefined
    return wasSenderDead && awake - (heartbeats.progressedAt(name) ?? 0) < ageMs + settings.suspicionMinMs
  }

  #onChanged(member: Member, before: Member | undefined): void {
    const { heartbeats, peerOrder, falseDeaths, partition, detectorCounts, awake } = this.#core
    const { name, incarnation, status } = member
    if (status === 'suspect') detectorCounts.suspicions++
    if (status === 'dead' && before && !isGone(before.status)) {
      detectorCounts.deaths++
      partition.died(name)
    }
    if (isGone(status) && before && !isGone(before.status)) this.#events.gone()
    if (isGone(status)) heartbeats.forget(name)
    else {
      if (before?.incarnation !== incarnation) heartbeats.begin(name, incarnation, awake)
      if (!before || isGone(before.status)) peerOrder.add(name)
    }
    this.#events.viewChanged()
    if (!falseDeaths.note(before, member)) return
    this.#detector.falselyDeclaredDead(name)
    this.#events.returned(name)
  }

  #broadcast({ name }: Member): void {
    this.#core.broadcasts.add(name)
    this.#events.urgent()
  }

  #log({ name, status, incarnation }: Member): void {
    this.#core.log('info', `${name} is ${status}`, { member: name, status, incarnation })
  }
}
