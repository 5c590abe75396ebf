/**
 * Tracks which live peers this node cannot reach, and why. After a failed request, the link is tested until it works or
 * the peer is gone. The list also has the links that keep other nodes off the ring, because those nodes count as gone,
 * and tools would not query them. Nothing here changes a member's status.
 */
import type { Member } from '@ringhold/sdk/internal/membership'
import type { MembershipCore } from './core.ts'
import { checkLink, describeLink } from './link-check.ts'
import type { MessageBuilder } from './message-builder.ts'
import type { BrokenLink, GossipEnvelope } from './messages/message.ts'

/** The most links that a node tests, and the most waiting nodes that it lists. Further ones are ignored. */
export const brokenLinksMax = 32
const checkEveryMs = 2_000
/** A link is reported after this many failed tests, which take longer than declaring a crashed member dead. */
const failuresMin = 4
/** How long the report of a waiting node stays listed without being repeated. */
const reportLifetimeMs = 15_000

interface TestedLink {
  readonly instance: string
  dueAt: number
  failures: number
  broken: BrokenLink | undefined
}

interface WaitingReport {
  readonly link: BrokenLink
  readonly until: number
  /** Whether the node reports ready, or has been on a ring and so probably does. */
  readonly mayBeReady: boolean
}

export class BrokenLinks {
  readonly #core: MembershipCore
  readonly #builder: MessageBuilder
  readonly #tested = new Map<string, TestedLink>()
  readonly #reported = new Map<string, WaitingReport>()

  constructor(core: MembershipCore, builder: MessageBuilder) {
    this.#core = core
    this.#builder = builder
  }

  get list(): BrokenLink[] {
    const tested = [...this.#tested.values()].flatMap(({ broken }) => broken ?? [])
    return [...tested, ...[...this.#reported.values()].map(({ link }) => link)]
  }

  /** Whether another node is waiting to enter the ring. */
  get isAnyWaiting(): boolean {
    return this.#reported.size > 0
  }

  /** Schedules a test of the link to a member, after a request to it has failed. */
  suspect(name: string): void {
    const { memberList, awake, lifecycle } = this.#core
    const peer = memberList.livePeer(name)
    if (!peer || lifecycle.keptOutBy || this.#tested.has(name) || this.#tested.size >= brokenLinksMax) return
    this.#tested.set(name, { instance: peer.instance, dueAt: awake + checkEveryMs, failures: 0, broken: undefined })
  }

  /** Records whether the sender of a message is waiting to enter the ring. */
  received({ from, keptOutBy }: GossipEnvelope): void {
    if (keptOutBy === undefined) return void this.#endReport(from.name)
    const isNew = !this.#reported.has(from.name)
    if (from.name === this.#core.self.name || (isNew && this.#reported.size >= brokenLinksMax)) return
    const link = { ...keptOutBy, waiting: from.name }
    const mayBeReady = link.readyOffRingMs !== undefined || from.status === 'dead'
    this.#reported.set(from.name, { link, until: this.#core.awake + reportLifetimeMs, mayBeReady })
    this.#chooseReadyTurn()
    if (isNew) this.#core.log('warn', `${from.name} stays off the ring, because ${describeLink(link)}`, { link })
  }

  tick(): void {
    const { awake, memberList, lifecycle } = this.#core
    for (const [name, { until }] of this.#reported) if (awake >= until) this.#endReport(name)
    for (const [name, tested] of this.#tested) {
      const peer = memberList.livePeer(name)
      if (peer?.instance !== tested.instance || lifecycle.keptOutBy) this.#tested.delete(name)
      else if (awake >= tested.dueAt) this.#test(peer, tested)
    }
  }

  #endReport(name: string): void {
    if (this.#reported.delete(name)) this.#chooseReadyTurn()
  }

  /** Chooses the unreachable node that may report ready. All members prefer one that is ready, then the first name. */
  #chooseReadyTurn(): void {
    const unreachable = [...this.#reported].filter(
      ([name, { link }]) => link.to === name || link.readyOffRingMs !== undefined,
    )
    const ready = unreachable.filter(([, { mayBeReady }]) => mayBeReady)
    this.#core.readyTurn = (ready.length > 0 ? ready : unreachable).map(([name]) => name).sort()[0]
  }

  #test(peer: Member, tested: TestedLink): void {
    const core = this.#core
    tested.dueAt = core.awake + checkEveryMs
    checkLink({ core, builder: this.#builder }, peer, (link) => {
      if (this.#tested.get(peer.name) !== tested) return
      // The peer itself reports a failure in the other direction.
      if (typeof link === 'string' || link.to !== peer.name) {
        this.#tested.delete(peer.name)
        if (tested.broken) core.log('info', `${core.self.name} reaches ${peer.name} again`, { member: peer.name })
      } else if (++tested.failures >= failuresMin) {
        if (!tested.broken) core.log('warn', describeLink(link), { link })
        tested.broken = link
      }
    })
  }
}
