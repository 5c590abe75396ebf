/**
 * The state of one simulation run: the event schedule, the network, the nodes, the clients and the invariant checkers.
 *
 * Everything happens in a scheduled event, and all randomness derives from the seed. The same plan therefore produces
 * the same sequence of events, which the trace hash verifies.
 */
import { isGone, type Member } from '@ringhold/sdk/internal/membership'
import type { PeerMessage } from '#node/membership/membership.js'
import type { PeerReply, PeerRequest } from '#node/replication/wire/messages.js'
import { commandsIn } from '../../node/replication/operations.ts'
import { Schedule } from '../schedule.ts'
import { Chaos, nameOf } from './chaos.ts'
import { Clearing } from './commands/clearing.ts'
import { Collecting } from './commands/collecting.ts'
import { Counting } from './commands/counting.ts'
import { Deleting } from './commands/deleting.ts'
import { Sessions } from './commands/sessions.ts'
import { Tickets } from './commands/tickets.ts'
import { TypedCalls } from './commands/typed-calls.ts'
import { Coordination } from './coordination.ts'
import { Joins } from './joins.ts'
import { cacheName, keysOf, type SimKey } from './keys.ts'
import { LocalClock } from './local-clock.ts'
import { Network, retransmitMsMax } from './network.ts'
import {
  hasLostOtherMachines,
  hedgedLagMsOf,
  isIsolated,
  limitOnReaching,
  type NetworkFault,
  networkFaultOf,
} from './one-fault.ts'
import { Oracle } from './oracle.ts'
import { Overlaps } from './overlaps.ts'
import type { Plan } from './plan.ts'
import { checkSafeToStop } from './safe-to-stop.ts'
import { SimClient } from './sim-client.ts'
import { type Deployment, SimNode, urlOf } from './sim-node.ts'
import { between, type Random, streamOf } from './streams.ts'
import { Traffic } from './traffic.ts'
import type { HeldVisitor } from './watched-store.ts'

const wallMs = 1_790_000_000_000
const linesMax = Number(process.env.SIM_LINES ?? 120)
const gossipKept = 100
/** How often the simulator checks that a node's command queue is within its limit: once per this many node events. */
const eventsPerStatusCheck = 2_000
const waitingMax = 4_096
/** After this long without a command, an isolated node contacts its peers before it serves. */
const commandSilenceMs = 2_100

/**
 * Returns true if a gossiped member record wrongly reports a running node as suspect, dead or departed. The record may
 * describe the running process itself. A record about an earlier process of the same name also counts in two cases:
 *
 *   - The peers had forgotten the earlier process, so the new process did not take a higher incarnation number.
 *   - The earlier process was declared dead or departed only after the new process had joined.
 */
function isAccused({ instance, membership: { self } }: SimNode, said: Member, isNews: boolean): boolean {
  const isDoubted = said.status === 'suspect' || said.status === 'dead'
  // A node that stops responding during a graceful leave is marked as having left.
  const isGivenUp = said.status === 'left' && self.status !== 'left'
  if ((isDoubted || isGivenUp) && said.instance === instance) return true
  return isGone(said.status) && self.status === 'alive' && (isNews || self.incarnation <= said.incarnation)
}

export class World {
  readonly plan: Plan
  /** The plan's only fault, if the strict checks stay on through it. */
  readonly networkFault: NetworkFault | undefined
  readonly schedule = new Schedule()
  readonly network: Network
  readonly oracle: Oracle
  readonly coordination: Coordination
  readonly joins = new Joins(this)
  readonly chaos: Chaos
  readonly traffic: Traffic
  readonly counting: Counting
  readonly clearing: Clearing
  readonly tickets: Tickets
  readonly deleting: Deleting
  readonly sessions: Sessions
  readonly collecting: Collecting
  readonly typedCalls: TypedCalls
  readonly clients: readonly SimClient[]
  readonly keys: readonly SimKey[]
  readonly seedNames: readonly string[]
  /** Counters for rare events, by name. They show which situations a run has covered. */
  readonly counts = new Map<string, number>()
  /** The most recent lines of the event log. They are recorded only if `keepsLines` is set. */
  readonly lines: string[] = []
  isChaos = false
  readonly #keepsLines: boolean
  readonly #overlaps: Overlaps
  readonly #closes: Random
  readonly #byName = new Map<string, SimNode>()
  readonly #runs = new Map<string, number>()
  readonly #clocks = new Map<string, LocalClock>()
  readonly #gossip = new Map<string, PeerMessage[]>()
  readonly #wrong = new Map<SimNode, Set<string>>()
  /**
   * For each node process, the members that the process believes are still in the fleet (neither dead nor departed).
   * The belief may be wrong. The set is updated whenever the process's membership view changes.
   */
  readonly #present = new Map<SimNode, ReadonlySet<string>>()
  /** When each node last got a client's command. */
  readonly #commandAt = new Map<SimNode, number>()
  /** The isolated nodes that have got their first command after a silence when their network had returned. */
  readonly #returned = new Set<SimNode>()
  #hash = 0x811c9dc5
  #nodeEvents = 0

  constructor(plan: Plan, { keepsLines = false } = {}) {
    this.plan = plan
    this.networkFault = networkFaultOf(plan)
    this.#keepsLines = keepsLines
    this.#closes = streamOf(plan.seed, 'closes')
    this.keys = keysOf(plan.keys)
    this.network = new Network(this.schedule, plan)
    const now = () => this.now
    const breach = (text: string) => this.oracle.breach(text)
    this.#overlaps = new Overlaps({ now, copies: plan.copies, breach, count: (what) => this.count(what) })
    this.oracle = new Oracle(this.keys, {
      now,
      copies: plan.copies,
      note: (text) => this.log(text),
      count: (what) => this.count(what),
      highestFloor: (token) => Math.max(0, ...this.running.map(({ store }) => store.floors.floor(token))),
      highestDropped: (token) => Math.max(0, ...this.running.map(({ store }) => store.floors.dropped(token))),
      coordinatorBeside: (node, token) => {
        const other = this.coordination.otherThan(node, token)
        // A node that has declared its peers dead coordinates their ring tokens, which only its clients could notice.
        return other && [node, other].every((each) => this.#limitOnReaching(each) === undefined) ? other : undefined
      },
      hedgedLagMs: hedgedLagMsOf(plan),
      isIsolated: (node) => isIsolated(plan, node),
      isReplaced: (node, token) =>
        this.running.some(
          ({ condition, membership, engine }) =>
            condition === 'up' &&
            (membership.view.get(node.name)?.status === 'dead' ||
              (node.condition === 'frozen' && engine.ownershipOf(token) === 'provisional')),
        ),
      onAcknowledged: (write) => this.#overlaps.acknowledged(write),
    })
    this.oracle.transferMs = this.transferMs
    this.coordination = new Coordination(
      this.keys.map(({ token }) => token),
      {
        now,
        breach,
        overlaps: this.#overlaps,
        unsettled: (why) => this.#doubted(why),
        isBroken: (a, b) => this.#isBroken(a, b),
      },
    )
    this.seedNames = Array.from({ length: plan.nodes }, (_, index) => nameOf(index + 1))
    this.chaos = new Chaos(this)
    this.traffic = new Traffic(this, this.keys)
    this.counting = new Counting(this)
    this.clearing = new Clearing(this)
    this.tickets = new Tickets(this)
    this.deleting = new Deleting(this)
    this.sessions = new Sessions(this)
    this.collecting = new Collecting(this)
    this.typedCalls = new TypedCalls(this)
    this.clients = Array.from({ length: plan.clients }, (_, index) => new SimClient(this, `client-${index + 1}`))
    checkSafeToStop(this)
  }

  get now(): number {
    return this.schedule.now
  }

  get hash(): string {
    return (this.#hash >>> 0).toString(16).padStart(8, '0')
  }

  /**
   * The seed addresses for a node that starts now: the plan's initial seeds at time 0, and the running nodes after
   * that.
   */
  get seeds(): string[] {
    const names = this.now === 0 ? this.seedNames.slice(0, this.plan.seedsKnown) : this.running.map(({ name }) => name)
    return names.map(urlOf)
  }

  /** The names of all nodes started so far, in the order of their first start. */
  get everStarted(): string[] {
    return [...this.#byName.keys()]
  }

  /** The running node processes, ordered by when each node name was first started. */
  get running(): SimNode[] {
    return [...this.#byName.values()].filter(({ isRunning }) => isRunning)
  }

  /** An upper bound on message delay, which is also how much later a replica's copy of an entry may expire. */
  get transferMs(): number {
    let longest = this.plan.latencyMs[1]
    let frozen = 0
    for (const fault of this.plan.faults) {
      if (fault.type === 'slow') longest = Math.max(longest, fault.latencyMs[1])
      // Messages to a paused process wait in its sockets, so pauses add to the delay.
      if (fault.type === 'freeze') frozen += fault.ms
      if (fault.type === 'outage' || fault.type === 'link') frozen += fault.ms + retransmitMsMax
    }
    return 10 * longest + frozen
  }

  named(name: string): SimNode | undefined {
    return this.#byName.get(name)
  }

  at(url: string): SimNode | undefined {
    for (const node of this.#byName.values()) if (node.url === url) return node
    return undefined
  }

  start(name: string, deployment: Deployment = {}): void {
    if (this.#byName.get(name)?.isRunning) return
    const run = (this.#runs.get(name) ?? 0) + 1
    this.#runs.set(name, run)
    const node = new SimNode(this, { name, clock: this.clockOf(name), run, ...deployment })
    this.#byName.set(name, node)
    this.log(`${name} starts`)
    this.joins.started(node)
    node.start()
  }

  clockOf(name: string): LocalClock {
    let clock = this.#clocks.get(name)
    if (clock === undefined) {
      const random = streamOf(this.plan.seed, `clock of ${name}`)
      const startMs = between(random, [0, 1_000_000])
      const rate = 1 + between(random, [-0.01, 0.01])
      const skewMs = random() < 0.3 ? between(random, [-3_600_000, 3_600_000]) : between(random, [-50, 50])
      clock = new LocalClock({ startMs, rate, wallOffsetMs: wallMs + skewMs })
      this.#clocks.set(name, clock)
    }
    return clock
  }

  visitHeld(node: SimNode, keys: ReadonlyMap<string, SimKey>, visit: HeldVisitor): void {
    for (const { holders, key } of this.oracle.histories) {
      const held = holders.get(node)
      if (held === undefined || !keys.has(key.name)) continue
      visit(key.name, { token: key.token, cache: cacheName, key: key.bytes }, held)
    }
  }

  // Callbacks through which the simulated nodes report events.

  /** Called when a node has announced that it left the fleet. */
  departed(node: SimNode): void {
    this.log(`${node.name} has left`)
    this.joins.ended(node)
    this.oracle.ended(node)
    this.counting.ended(node)
    this.tickets.ended(node)
    this.collecting.ended(node)
    this.typedCalls.ended(node)
  }

  ended(node: SimNode): void {
    this.log(`${node.name} ends (${node.condition})`)
    this.joins.ended(node)
    this.oracle.ended(node)
    this.counting.ended(node)
    this.tickets.ended(node)
    this.collecting.ended(node)
    this.typedCalls.ended(node)
    this.deleting.ended(node)
    this.coordination.gone(node)
    if (this.running.length === 0) this.oracle.outages.push(this.now)
    // If the last node has ended after the fault phase, restart it so that the fleet is not empty.
    if (!this.isChaos && this.running.length === 0) this.schedule.after(100, () => this.start(node.name))
    if (node.condition !== 'down') return
    for (const other of this.running) {
      if (other.name === node.name || this.network.cuts.has(`${node.name}>${other.name}`)) continue
      this.schedule.after(1, () => other.disconnected(node.url))
      // A refused connection can be handled before the close of the others.
      this.schedule.after(between(this.#closes, this.network.latencyMs) * 2, () => other.connectionsClosed(node))
    }
  }

  checkNode(node: SimNode): void {
    this.coordination.check(node)
    this.joins.check(node)
    if (++this.#nodeEvents % eventsPerStatusCheck > 0) return
    const { waiting } = node.engine.status
    if (waiting > waitingMax)
      this.oracle.breach(`${node.name} has ${waiting} waiting commands, which exceeds its limit`)
  }

  /**
   * Called when a node's membership view changes. Records the running members that the node wrongly considers suspect
   * or gone.
   */
  viewChanged(node: SimNode): void {
    this.trace(`view ${node.name} ${node.ring.checksum}`, 0)
    this.deleting.viewChanged(node)
    const before = this.#wrong.get(node)
    const presentBefore = this.#present.get(node)
    const wrong = new Set<string>()
    const present = new Set<string>()
    for (const member of node.membership.view.values()) {
      const { name, status } = member
      if (!isGone(status)) present.add(name)
      const accused = this.#byName.get(name)
      if (accused?.isRunning && isAccused(accused, member, presentBefore?.has(name) === true)) wrong.add(name)
      if (status === 'dead' || (status === 'left' && wrong.has(name))) this.#overlaps.memberDeclaredDead()
    }
    this.#wrong.set(node, wrong)
    this.#present.set(node, present)
    for (const name of new Set([...(before ?? []), ...wrong])) this.coordination.noteFault(node.name, name)
    if (wrong.size > 0) this.#doubted(`${node.name} wrongly suspects ${[...wrong].join(', ')} or considers them gone`)
  }

  /** Called before a node acts on a new view. The commands of clients are waiting at every node that they can reach. */
  viewIsChanging(node: SimNode): void {
    if (!this.network.isHeld('client-1', node.name) && !this.#isAfterSilence(node)) this.#reached(node)
  }

  /** Called when a client's command reaches a node. */
  commandArrived(node: SimNode, isAwaited: boolean): void {
    if (this.#isAfterSilence(node) && this.network.held.size === 0 && hasLostOtherMachines(this, node)) {
      this.#returned.add(node)
      this.count('command at a returning node')
    }
    this.#commandAt.set(node, this.now)
    if (isAwaited) this.#reached(node)
  }

  /** Ends the strict checks, because the plan's only fault has met a limit of the guarantees. */
  beyondLimit(limit: string): void {
    if (this.networkFault === undefined) return
    this.oracle.areLinksIntact = false
    this.#notStrict(limit)
  }

  #isAfterSilence(node: SimNode): boolean {
    return isIsolated(this.plan, node) && this.now - (this.#commandAt.get(node) ?? 0) >= commandSilenceMs
  }

  #reached(node: SimNode): void {
    const limit = this.#returned.has(node) ? undefined : this.#limitOnReaching(node)
    if (limit !== undefined) this.beyondLimit(limit)
  }

  asked(node: SimNode, to: string, request: PeerRequest): void {
    this.trace(`${node.name} asks ${to} ${request.type}`, request.type === 'apply' ? request.records.length : 0)
    this.count(request.type)
    if (request.type === 'evict') this.joins.countByPhase('evict')
    const commands = commandsIn(request)
    if (commands.length > 1) this.count('batch of several commands')
    for (const command of commands) this.oracle.forwarded(command)
  }

  replied(node: SimNode, reply: PeerReply): void {
    this.trace(`${node.name} answers ${reply.type}`, 0)
    if (reply.type === 'applied' && reply.results.includes('no-base')) this.count('patch without its base')
    if (reply.type === 'other-ring' || reply.type === 'refused') this.count(reply.type)
  }

  recordGossip(url: string, message: PeerMessage): void {
    let kept = this.#gossip.get(url)
    if (kept === undefined) {
      kept = []
      this.#gossip.set(url, kept)
    }
    if (kept.length < gossipKept) kept.push(message)
  }

  /** Delivers a random sample of old gossip messages to a node again. */
  replayGossip(name: string, random: Random): void {
    const node = this.named(name)
    const kept = this.#gossip.get(urlOf(name)) ?? []
    for (const message of kept) if (random() < 0.3) node?.gossip(message, () => {})
  }

  /**
   * Records that this node and its peers may legitimately consider each other dead, and suspends the invariants that
   * need a healthy network, such as linearizability.
   */
  markUnreliable(node: SimNode): void {
    for (const name of this.everStarted) if (name !== node.name) this.coordination.noteFault(node.name, name)
    this.#notStrict(`${node.name} is paused`)
  }

  /**
   * Called when a fault begins or ends. If a link is faulty or a node is paused, suspends the invariants that need a
   * healthy network, such as linearizability.
   */
  faultsChanged(): void {
    const { network } = this
    const isCut = [...network.cuts.keys()].some((pair) => !pair.includes('client'))
    const isOneOfSeveral =
      this.networkFault === undefined && network.held.size + network.blocked.size + network.rejected.size > 0
    if (isCut || isOneOfSeveral || network.loss > 0 || network.resets > 0 || network.slow.size > 0) {
      this.oracle.areLinksIntact = false
      this.#notStrict('links are broken')
    }
    for (const node of this.running) if (node.condition === 'frozen') this.markUnreliable(node)
    if (network.loss > 0 || network.resets > 0 || network.slow.size > 0) {
      for (const node of this.running) this.markUnreliable(node)
    }
  }

  count(what: string, by = 1): void {
    this.counts.set(what, (this.counts.get(what) ?? 0) + by)
  }

  /** Adds an event to the trace hash, which must be the same for two runs of one plan. */
  trace(text: string, figure: number): void {
    let hash = Math.imul(this.#hash ^ (this.now * 64), 0x01000193) ^ figure
    for (let at = 0; at < text.length; at++) hash = Math.imul(hash ^ text.charCodeAt(at), 0x01000193)
    this.#hash = hash
    if (this.#keepsLines) this.log(`${text} ${figure || ''}`)
  }

  log(text: string): void {
    if (!this.#keepsLines) return
    this.lines.push(`${this.now.toFixed(1).padStart(9)} ${text}`)
    if (this.lines.length > 2 * linesMax && this.oracle.breaches.length === 0) this.lines.splice(0, linesMax)
  }

  #limitOnReaching(node: SimNode): string | undefined {
    return this.networkFault && limitOnReaching(this, this.networkFault, node)
  }

  /** Handles a suspicion or a takeover. It ends the strict checks unless a single network fault has caused it. */
  #doubted(why: string): void {
    if (this.networkFault === undefined) this.#notStrict(why)
  }

  #notStrict(why: string): void {
    if (!this.oracle.isStrict) return
    if (this.networkFault !== undefined) this.count('network fault beyond a limit')
    this.oracle.isStrict = false
    this.log(`the strict checks are off from here on: ${why}`)
  }

  #isBroken(a: SimNode, b: SimNode): boolean {
    if (this.network.isBroken(a.name, b.name) || a.condition === 'frozen' || b.condition === 'frozen') return true
    return this.#isPartitioned(a, b) || this.#isPartitioned(b, a) || (this.#misjudges(a) && this.#misjudges(b))
  }

  /**
   * Returns true if the first node wrongly considers the second node, or any member of the second node's ring, to be
   * suspect, dead or departed. The first node may have taken over that member's ring tokens without asking the member
   * to release them.
   */
  #isPartitioned(node: SimNode, { name, ring }: SimNode): boolean {
    const wrong = this.#wrong.get(node)
    return wrong !== undefined && (wrong.has(name) || ring.members.some((member) => wrong.has(member.name)))
  }

  /**
   * Returns true if the node wrongly considers any running node gone. This can happen to a node that starts just after
   * a partition heals. Each side may tell the new node that the other side is dead, which leaves it with no live peers.
   * Two new nodes in that state are unaware of each other.
   */
  #misjudges(node: SimNode): boolean {
    return (this.#wrong.get(node)?.size ?? 0) > 0
  }
}
