/**
 * The simulated network. Each request gets one reply, as over a TCP connection that can break.
 *
 *       request ──latency──► process  up       handles the request; the reply arrives after another delay
 *                            │        down     the connection is refused
 *                            │        silent   no response, as with a partitioned link or a lost message
 *                            └─ dies while handling it: the request fails immediately
 *
 * A cut loses its messages. A held link delivers them late, as TCP does: each connection retransmits with a backoff of
 * its own, so the connections recover at different times. If only the opposite direction is held, a request passes on a
 * connection that is already open, but no new one can be opened.
 *
 * Each direction of each link has its own random stream.
 */
import type { Schedule } from '../schedule.ts'
import type { Plan } from './plan.ts'
import { between, type Random, type Range, streamOf } from './streams.ts'

/**
 * The state of a simulated process. 'down': it has ended and its port refuses connections. 'silent': its host is
 * unreachable. 'frozen': it is paused, and incoming messages queue up.
 */
export type Condition = 'up' | 'down' | 'silent' | 'frozen'

export interface End {
  readonly name: string
}

export interface Server extends End {
  readonly condition: Condition
  /** Callbacks that fail the requests in flight when the process ends. */
  readonly broken: Set<() => void>
}

export type Sent<Reply> =
  { readonly type: 'reply'; readonly reply: Reply } | { readonly type: 'refused' } | { readonly type: 'failed' }

export interface Exchange<Reply> {
  readonly from: End
  readonly to: Server | undefined
  /** Handles the request on the receiving side. */
  readonly serve: (reply: (reply: Reply) => void) => void
  /**
   * Receives the result of the request. It is called twice if the reply is duplicated, and never if there is no
   * response.
   */
  readonly settled: (sent: Sent<Reply>) => void
  /** Whether the network may deliver the request or its reply twice. */
  readonly mayRepeat?: boolean
  /** Whether the request shares one connection with the sender's other such requests. By default, it has its own. */
  readonly sharesConnection?: boolean
}

interface Link {
  readonly from: string
  readonly to: string
  readonly random: Random
  lastArrival: number
  /** How many of the sender's unshared connections are open and have no request. */
  idle: number
  /** Since when the sender's shared connection has waited for a held reply. */
  unansweredSince: number | undefined
  /** The held messages of the sender's shared connection, and of the receiver's. */
  readonly requests: Backlog
  readonly replies: Backlog
}

/** The messages that one direction of a connection has to retransmit, in their order. */
type Backlog = (() => void)[]

const firstRetransmitMs: Range = [200, 260]
/** The backoff stops growing here, because a node or client replaces a connection that stays silent. */
export const retransmitMsMax = 3_200

/** A node closes a connection that has been silent for this long. */
const silentMsMax = 6_000

export class Network {
  /** The blocked links, keyed by `from>to`, with the number of faults that block each one. */
  readonly cuts = new Map<string, number>()
  /** The links that hold their messages back, as `from>to`. */
  readonly held = new Set<string>()
  /** The links on which a firewall holds back the requests of `from`, but not its replies, as `from>to`. */
  readonly blocked = new Set<string>()
  /** The links on which a firewall refuses the connections of `from`, as `from>to`. */
  readonly rejected = new Set<string>()
  loss = 0
  resets = 0
  /** The latency range of each node whose links are currently slow. */
  readonly slow = new Map<string, Range>()
  messages = 0
  readonly #schedule: Schedule
  readonly #plan: Plan
  readonly #links = new Map<string, Map<string, Link>>()

  constructor(schedule: Schedule, plan: Plan) {
    this.#schedule = schedule
    this.#plan = plan
  }

  /** The latency between two nodes, unless one of them is slow. */
  get latencyMs(): Range {
    return this.#plan.latencyMs
  }

  cut(from: string, to: string): void {
    const pair = `${from}>${to}`
    this.cuts.set(pair, (this.cuts.get(pair) ?? 0) + 1)
  }

  heal(from: string, to: string): void {
    const pair = `${from}>${to}`
    const count = (this.cuts.get(pair) ?? 0) - 1
    if (count > 0) this.cuts.set(pair, count)
    else this.cuts.delete(pair)
  }

  /** Returns true if the link between two endpoints is currently blocked, lossy or slow in either direction. */
  isBroken(a: string, b: string): boolean {
    return (
      this.loss > 0 ||
      this.resets > 0 ||
      this.slow.has(a) ||
      this.slow.has(b) ||
      [this.cuts, this.held, this.blocked, this.rejected].some(
        (links) => links.has(`${a}>${b}`) || links.has(`${b}>${a}`),
      )
    )
  }

  isHeld(from: string, to: string): boolean {
    return this.held.size > 0 && this.held.has(`${from}>${to}`)
  }

  exchange<Reply>({ from, to, serve, settled, mayRepeat = false, sharesConnection }: Exchange<Reply>): void {
    const name = to?.name ?? 'nobody'
    const there = this.#link(from.name, name)
    const back = this.#link(name, from.name)
    if (!this.#passes(from.name, name, there.random)) return
    const isOpen = sharesConnection ? this.#isSharedOpen(there) : there.idle > 0
    if (isOpen && !sharesConnection) there.idle--
    const isStuck = (): boolean =>
      this.isHeld(from.name, name) ||
      (!isOpen && this.isHeld(name, from.name)) ||
      (this.blocked.size > 0 && this.blocked.has(`${from.name}>${name}`))
    this.#send(there, sharesConnection ? there.requests : [], isStuck, () => {
      if (to?.condition === 'silent') return
      const isRejected = this.rejected.size > 0 && this.rejected.has(`${from.name}>${name}`)
      if (to === undefined || to.condition === 'down' || isRejected) {
        if (this.#passes(name, from.name, back.random)) this.#after(back, () => settled({ type: 'refused' }))
        return
      }
      const broke = () => {
        if (this.#passes(name, from.name, back.random)) this.#after(back, () => settled({ type: 'failed' }))
      }
      to.broken.add(broke)
      serve((reply) => {
        to.broken.delete(broke)
        if (!this.#passes(name, from.name, back.random)) return
        const isReset = this.resets > 0 && back.random() < this.resets
        const backlog = sharesConnection ? back.replies : []
        const arrive = (): void => {
          if (!sharesConnection) there.idle++
          settled(isReset ? { type: 'failed' } : { type: 'reply', reply })
        }
        this.#send(back, backlog, () => this.isHeld(name, from.name), arrive)
        if (mayRepeat && this.#repeats(back)) this.#after(back, () => settled({ type: 'reply', reply }))
      })
    })
    if (!mayRepeat || !this.#repeats(there)) return
    this.#after(there, () => {
      if (to?.condition === 'up') serve(() => {})
    })
  }

  #passes(from: string, to: string, random: Random): boolean {
    if (this.cuts.size > 0 && this.cuts.has(`${from}>${to}`)) return false
    return !(this.loss > 0 && random() < this.loss)
  }

  #repeats(link: Link): boolean {
    return this.#plan.duplicates > 0 && link.random() < this.#plan.duplicates
  }

  #link(from: string, to: string): Link {
    let links = this.#links.get(from)
    if (links === undefined) {
      links = new Map()
      this.#links.set(from, links)
    }
    let link = links.get(to)
    if (link === undefined) {
      const random = streamOf(this.#plan.seed, `${from}>${to}`)
      link = { from, to, random, lastArrival: 0, idle: 0, unansweredSince: undefined, requests: [], replies: [] }
      links.set(to, link)
    }
    return link
  }

  #isSharedOpen(link: Link): boolean {
    const { now } = this.#schedule
    link.unansweredSince = this.isHeld(link.to, link.from) ? (link.unansweredSince ?? now) : undefined
    return now - (link.unansweredSince ?? now) < silentMsMax
  }

  /** Sends a message on a connection, behind those that it has yet to retransmit. */
  #send(link: Link, backlog: Backlog, isStuck: () => boolean, run: () => void): void {
    const retransmit = (afterMs: number): void =>
      this.#schedule.after(afterMs, () => {
        if (isStuck()) retransmit(Math.min(retransmitMsMax, 2 * afterMs))
        else for (const each of backlog.splice(0)) this.#after(link, each)
      })
    if (backlog.length === 0 && !isStuck()) this.#after(link, run)
    else if (backlog.push(run) === 1) retransmit(between(link.random, firstRetransmitMs))
  }

  #after(link: Link, run: () => void): void {
    this.messages++
    const range = this.slow.get(link.from) ?? this.slow.get(link.to) ?? this.#plan.latencyMs
    let at = this.#schedule.now + between(link.random, range)
    if (this.#plan.ordered) at = Math.max(at, link.lastArrival)
    link.lastArrival = at
    this.#schedule.at(at, run)
  }
}
