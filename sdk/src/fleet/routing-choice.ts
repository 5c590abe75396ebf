/**
 * Chooses between direct and forwarded routing, for the whole client. A client starts with direct routing, which costs
 * nothing extra where it works. When the members' addresses seem not to work, it surveys a few of them:
 *
 *       direct ──most members cannot be reached, but a seed answers──▶ forwarded
 *          ▲                                                               │
 *          └────────── a survey after each topology fetch finds them ──────┘
 *
 * An address that has worked before and fails now means that its node is down, which failover handles. Only addresses
 * that have never worked, or that lead to other members, count against direct routing, unless all of them fail.
 */
import { Alarm, type Deadlines } from '../time/deadlines.ts'
import type { Runtime, Timer } from '../time/timers.ts'
import { isHttpsOnly } from '../transport/plaintext.ts'
import type { Endpoint, Fleet, Routing } from './fleet.ts'
import { shuffled } from './fleet-search.ts'
import type { FleetIdentity } from './identity.ts'
import type { TopologyRefresher } from './topology-refresher.ts'

/** The most members that one survey covers. */
const sampleMax = 5
/** The shortest interval between two surveys, and the age up to which a survey relies on the last topology fetch. */
const surveyIntervalMs = 1_000
/** How long after the first topology the client starts a survey if no member has answered at its own address. */
const firstSurveyMs = 100

/**
 * What is known about a member's address. 'unusable': it has never led to that member, or leads to other members too.
 * 'down': it has worked before, or is a seed.
 */
export type Reach = 'works' | 'unusable' | 'down'

/** Returns whether a sample of the members' addresses calls for forwarded routing. One dead node never does. */
export function needsForwarding(sample: readonly Reach[]): boolean {
  const unusable = sample.filter((reach) => reach === 'unusable').length
  return (sample.length > 0 && !sample.includes('works')) || (unusable >= 2 && unusable * 2 > sample.length)
}

export interface RoutingChoiceOptions {
  readonly runtime: Runtime
  readonly routing: Routing | 'auto'
  readonly seeds: readonly string[]
  /** How long a survey waits for the members before the client starts to forward, in milliseconds. */
  readonly provisionalMs: number
  readonly fleet: Fleet
  readonly refresher: TopologyRefresher
  readonly deadlines: Deadlines
  warn(code: string, message: string): void
}

export class RoutingChoice {
  /** Resolves when the client's first survey has chosen a route. Undefined before that survey, and after its choice. */
  firstChoice: Promise<void> | undefined = undefined
  readonly #options: RoutingChoiceOptions
  #isSurveying = false
  #surveyedMs = Number.NEGATIVE_INFINITY
  #firstTimer: Timer | undefined
  #isStopped = false

  constructor(options: RoutingChoiceOptions) {
    this.#options = options
  }

  /** Reacts to a successful topology fetch. */
  fetched(isFirst: boolean): void {
    const { fleet, routing, refresher } = this.#options
    const source = refresher.sourceUrl as string
    if (isFirst && routing === 'forwarded') fleet.forwardThrough(source)
    if (routing !== 'auto') return
    if (fleet.gateway !== undefined || fleet.entrances().some(({ forwards }) => forwards) || fleet.urls.size === 0)
      this.checkAddresses()
    else if (isFirst && !this.#hasAnyAnswered())
      this.#firstTimer = this.#options.runtime
        .setTimeout(() => this.#hasAnyAnswered() || this.checkAddresses(), firstSurveyMs)
        .unref()
  }

  /** Reports that an address has failed or is slow to connect. Starts a survey if that could change the route. */
  checkAddresses(): void {
    const { fleet, routing } = this.#options
    if (routing !== 'auto' || this.#isSurveying || this.#isStopped || fleet.identity === undefined) return
    if (this.#options.runtime.now() - this.#surveyedMs < surveyIntervalMs) return
    const sample = this.#sample(fleet.identity)
    const suspect = sample.filter((one) => !one.hasAnswered || one.forwards || isFailing(one) || fleet.gateway)
    const atWorst = sample.map((one) => this.#reachOf(one, suspect.includes(one)))
    if (fleet.gateway === undefined && sample.length > 0 && !needsForwarding(atWorst)) return
    const isFirst = this.#surveyedMs === Number.NEGATIVE_INFINITY
    this.#isSurveying = true
    const chosen = new Promise<void>((resolve) => {
      void this.#survey(sample, suspect, () => {
        this.firstChoice = undefined
        resolve()
      })
    })
    if (isFirst) this.firstChoice = chosen
  }

  stop(): void {
    this.#isStopped = true
    this.#options.runtime.clearTimeout(this.#firstTimer)
  }

  #hasAnyAnswered(): boolean {
    return this.#options.fleet.entrances().some(({ hasAnswered }) => hasAnswered)
  }

  /** Returns the endpoints of a few members, leaving out those that the fleet itself suspects. */
  #sample({ topology }: FleetIdentity): Endpoint[] {
    const alive = topology.members.filter(({ status }) => status === 'alive')
    const endpoints = new Set(alive.map(({ name }) => this.#options.fleet.node(name)))
    const usable = [...endpoints].filter((endpoint) => endpoint !== undefined)
    return shuffled(this.#options.runtime, usable).slice(0, sampleMax)
  }

  /** Probes the suspect addresses. A member that has not answered after `provisionalMs` counts as unreachable so far. */
  async #survey(sample: readonly Endpoint[], suspect: readonly Endpoint[], onChosen: () => void): Promise<void> {
    const { fleet, refresher, deadlines, provisionalMs } = this.#options
    const wasDirect = fleet.gateway === undefined
    const unanswered = new Set(suspect)
    const probes = Promise.all(suspect.map(async (one) => (await this.#probe(one)) && unanswered.delete(one)))
    const choose = () => this.#choose(sample, unanswered)
    const alarm = new Alarm(() => void choose().then(onChosen))
    // Addresses that are known to lead to other members need no wait, and a slow network gets a longer one.
    if (suspect.every(({ forwards }) => forwards)) void choose()
    else if (wasDirect)
      deadlines.add(alarm, Math.ceil(Math.max(provisionalMs, 2 * refresher.lastFetchMs)), this.#options.runtime.now())
    await probes
    deadlines.remove(alarm)
    await choose()
    onChosen()
    // The calls need not wait for this last check that the members have not just moved to other addresses.
    if (wasDirect && fleet.gateway !== undefined) {
      await refresher.refresh()
      if (!this.#isStopped && !this.#isNeeded(sample, unanswered)) fleet.routeDirectly()
    }
    if (fleet.gateway !== undefined) this.#warn(fleet.gateway, sample, unanswered)
    this.#isSurveying = false
    this.#surveyedMs = this.#options.runtime.now()
  }

  /** Returns whether a node of the client's fleet answers at a member's address. */
  async #probe(endpoint: Endpoint): Promise<boolean> {
    const topology = await this.#options.refresher.probeOwn(endpoint.url)
    if (topology !== undefined) endpoint.answeredAs(topology.node)
    return topology !== undefined
  }

  async #choose(sample: readonly Endpoint[], unanswered: ReadonlySet<Endpoint>): Promise<void> {
    const { fleet, refresher, seeds } = this.#options
    // The members may have moved to new addresses, and only a seed that answers now is worth forwarding through.
    const isCurrent = refresher.isFresh(surveyIntervalMs) && ![...unanswered].some(({ hasAnswered }) => hasAnswered)
    if (fleet.gateway === undefined && !isCurrent && this.#isNeeded(sample, unanswered)) await refresher.refresh()
    const isNeeded = this.#isNeeded(sample, unanswered)
    if (this.#isStopped || isNeeded === undefined || refresher.hasFailed) return
    const source = refresher.sourceUrl as string
    const seed = isNeeded && (seeds.includes(source) ? source : await this.#answeringSeed())
    if (this.#isStopped) return
    if (!seed) fleet.routeDirectly()
    else if (fleet.gateway === undefined) fleet.forwardThrough(seed)
  }

  async #answeringSeed(): Promise<string | undefined> {
    const seeds = shuffled(this.#options.runtime, this.#options.seeds).slice(0, sampleMax)
    const answers = await Promise.all(seeds.map((url) => this.#options.refresher.probeOwn(url)))
    return seeds.find((_, at) => answers[at] !== undefined)
  }

  /** Returns whether a survey calls for forwarding, or undefined if too few of its addresses are still in the topology. */
  #isNeeded(sample: readonly Endpoint[], unanswered: ReadonlySet<Endpoint>): boolean | undefined {
    const { fleet, refresher } = this.#options
    if (fleet.urls.size === 0) return true
    const current = sample.filter((one) => one.name !== undefined && fleet.node(one.name) === one)
    if (current.length < Math.min(2, sample.length)) return undefined
    return needsForwarding(
      current.map((one) => this.#reachOf(one, unanswered.has(one) && one.url !== refresher.sourceUrl)),
    )
  }

  /** An address that the user has configured is as trustworthy as one that has worked. Its node may just be overloaded. */
  #reachOf({ url, forwards, hasAnswered }: Endpoint, isSilent: boolean): Reach {
    if (forwards) return 'unusable'
    if (!isSilent) return 'works'
    return hasAnswered || this.#options.seeds.includes(url) ? 'down' : 'unusable'
  }

  #warn({ url }: Endpoint, sample: readonly Endpoint[], unanswered: ReadonlySet<Endpoint>): void {
    const example = sample.find((one) => one.forwards || unanswered.has(one))
    const fault = example?.forwards ? 'leads to other nodes too' : 'cannot be reached'
    const reason = example === undefined ? '' : ` (${example.url}, the address of ${example.name}, ${fault})`
    const advertised = this.#options.fleet.identity?.topology.members.find(({ name }) => name === example?.name)?.url
    const cure =
      !example?.forwards && advertised?.startsWith('http:') && isHttpsOnly(this.#options.seeds)
        ? 'The nodes advertise http, which a client with only https addresses never uses. For direct routing, give the nodes TLS and reachable addresses, or list http:// addresses.'
        : 'For direct routing, give each node a reachable RINGHOLD_URL, or set `addressMap`.'
    this.#options.warn(
      'RINGHOLD_FORWARDED',
      `The nodes' own addresses do not work from this process${reason}, so the client sends its calls through ${url}. ` +
        `That adds a hop, and turns off near caches and hedged reads. ${cure} ` +
        "To keep this route without the warning, set `routing: 'forwarded'`.",
    )
  }
}

function isFailing({ breaker, connection }: Endpoint): boolean {
  return breaker.failures > 0 || connection.isPinged
}
