/**
 * The state that all parts of the membership protocol share: the member list, the broadcast queue, the requests in
 * flight and the time of the current input. The parts have no clock or sockets of their own. They read `now` and
 * `awake`, and append to `effects`.
 */
import type { AwakeClock, Member } from '@ringhold/sdk/internal/membership'
import { BroadcastQueue } from './broadcast-queue.ts'
import { Contacts, type OtherTraffic } from './contacts.ts'
import type { MembershipEffect } from './effect.ts'
import { type ExchangeOutcome, Exchanges } from './exchanges.ts'
import { FalseDeathNotices } from './false-deaths.ts'
import { Heartbeats } from './heartbeats.ts'
import { Lifecycle } from './lifecycle.ts'
import { LocalHealth } from './local-health.ts'
import { MemberList } from './member-list.ts'
import type { PeerMessage } from './messages/message.ts'
import { PartitionTracker } from './partition.ts'
import { PeerOrder } from './peer-order.ts'
import type { MembershipSettings } from './settings.ts'
import { Sides } from './sides.ts'
import type { Suspicion } from './suspicion.ts'
import { WriteOffs } from './write-offs.ts'

/** Counters of failure detector events. They only increase, and they stay constant in a healthy fleet. */
export interface DetectorCounts {
  /** How many times a member became a suspect, regardless of which node suspected it. */
  suspicions: number
  /** How many times a live member was declared dead, regardless of which node declared it. */
  deaths: number
  /** How many times this node refuted a gossiped record about itself. */
  refutations: number
}

export interface MembershipCoreOptions {
  readonly self: Member
  readonly fleet: { readonly name: string; readonly copies: number; readonly grouping?: number | undefined }
  readonly settings: MembershipSettings
  readonly version?: string | undefined
  readonly startedAtWallMs?: number
  readonly otherTraffic?: Partial<OtherTraffic> | undefined
  readonly random: () => number
}

export class MembershipCore {
  readonly settings: MembershipSettings
  readonly fleet: MembershipCoreOptions['fleet']
  readonly version: string | undefined
  readonly random: () => number
  readonly memberList: MemberList
  readonly contacts: Contacts
  readonly lifecycle: Lifecycle
  readonly writeOffs: WriteOffs
  readonly heartbeats: Heartbeats
  readonly broadcasts = new BroadcastQueue()
  readonly suspicions = new Map<string, Suspicion>()
  readonly falseDeaths: FalseDeathNotices
  readonly partition: PartitionTracker
  readonly sides: Sides
  readonly peerOrder: PeerOrder
  readonly health: LocalHealth
  readonly exchanges: Exchanges
  readonly effects: MembershipEffect[] = []
  /** Counts of suspicions, deaths and refutations that this node has observed since it started. */
  readonly detectorCounts: DetectorCounts = { suspicions: 0, deaths: 0, refutations: 0 }
  /** The waiting node whose turn it is to report ready, as `BrokenLinks` has chosen it. */
  readyTurn: string | undefined
  /** When this node started, on the clock of `now`. */
  startedAt = 0
  /** The IDs that the fleet answers to, sorted. See fleet-ids.ts. */
  fleetIds: readonly string[] = []
  /** This node's own heartbeat counter. */
  heartbeat = 1
  /** The name of the node that sent the message being processed, or an empty string if there is no such message. */
  sender = ''
  /** The time of the message or tick being handled, in milliseconds. Unlike `awake`, it includes process pauses. */
  now = 0
  /** The current time in milliseconds. This clock does not advance while the process is paused (see `AwakeClock`). */
  awake = 0

  constructor({ self, fleet, settings, version, startedAtWallMs = 0, otherTraffic, random }: MembershipCoreOptions) {
    this.settings = settings
    this.fleet = fleet
    this.version = version
    this.random = random
    this.memberList = new MemberList({ self, membersMax: settings.membersMax, rememberMs: settings.rememberMs })
    this.contacts = new Contacts(this.memberList, otherTraffic)
    this.lifecycle = new Lifecycle(this, startedAtWallMs)
    this.writeOffs = new WriteOffs(this.memberList)
    this.heartbeats = new Heartbeats(settings.gossipIntervalMs)
    this.falseDeaths = new FalseDeathNotices(this)
    this.partition = new PartitionTracker(this)
    this.sides = new Sides(this)
    this.peerOrder = new PeerOrder(random)
    this.health = new LocalHealth(settings.healthMax)
    this.exchanges = new Exchanges(settings.exchangesMax, this.effects)
  }

  get self(): Member {
    return this.memberList.self
  }

  get uptimeMs(): number {
    return Math.floor(this.now - this.startedAt)
  }

  /** Whether this node is still looking for a fleet through its seeds. */
  get isSearching(): boolean {
    return this.lifecycle.phase === 'searching'
  }

  /** The number of members that have neither died nor left, including this node. */
  get liveCount(): number {
    return this.memberList.live.size
  }

  /** The current timeout for a peer's reply. It grows while this node itself is slow (Lifeguard's local health). */
  get deadlineMs(): number {
    return this.settings.probeTimeoutMs * this.health.multiplier
  }

  at(now: number, clock: AwakeClock): void {
    this.now = now
    this.awake = clock.at(now)
  }

  /** Sends a request to a peer. Returns false, without sending, if too many requests are in flight. */
  send(
    to: string,
    message: PeerMessage,
    done: (outcome: ExchangeOutcome) => void,
    deadlineMs = this.deadlineMs,
  ): boolean {
    return this.exchanges.send({ to, message, deadlineMs, done }, this.now, this.awake)
  }

  log(level: 'debug' | 'info' | 'warn', text: string, fields: Record<string, unknown> = {}): void {
    this.effects.push({ type: 'log', level, text, fields })
  }
}
