/**
 * The console's feed polls all nodes, and keeps the latest result for the pages. It also keeps 15 minutes of samples, so
 * that the charts already have data when a page opens.
 *
 *      nodes ◄── survey, statistics ── feed ──► snapshot, every second      the last one is kept
 *                                       └─────► sample, every 5 s           the last 180 are kept
 */

import { randomUUID } from 'node:crypto'
import { setTimeout as pause } from 'node:timers/promises'
import type { Topology } from '@ringhold/sdk/internal/protocol'
import { FleetFollower } from '../fleet/follower.ts'
import {
  fetchStats,
  type LatencyHistograms,
  type NodeStats,
  type RequestOptions,
  timedOutReason,
} from '../fleet/node-api.ts'
import { type Rates, ratesOf, sumOf } from '../fleet/rates.ts'
import { NoNodesError, type Survey } from '../fleet/survey.ts'
import type { Addressing, Target } from '../fleet/target.ts'
import { EventWatch } from './event-watch.ts'
import { EvictionWatch } from './eviction-watch.ts'
import { type LocalNode, type Loss, lossOf } from './fleet-loss.ts'
import { type FleetSnapshot, metricsOf, type NodeMetrics, snapshotOf, withDeaths } from './fleet-snapshot.ts'
import { GapWatch } from './gap-watch.ts'
import { type Latency, latencyOf, recordedBetween } from './latency.ts'
import { RefusalWatch } from './refusal-watch.ts'
import { isDoubted, SilenceWatch } from './silence-watch.ts'

/**
 * The polling interval while a console page is open. With no page open, the feed polls only every five seconds, to
 * collect chart samples.
 */
const roundMs = 1_000
/** The shorter polling interval that applies while the fleet is degraded or changing. */
const busyRoundMs = 500
/** How long the feed assumes that a page is open after it has been read. */
const watchedMs = 3_000
const sampleMs = 5_000
const samplesMax = 180
/** Timeout for each request to a node during a poll. */
const answerMsMax = 1_000
/** Timeout for each request that checks a new access token. */
const tokenCheckMsMax = 5_000
/**
 * Maximum age of a node's cached topology and statistics. They are used when a request to the node times out, so that a
 * slow node is not shown as unreachable before the fleet suspects it.
 */
const staleViewMsMax = 5_000
/**
 * Minimum pause between polls, as a multiple of the previous poll's duration. It limits the polling load on a large
 * fleet, where each poll is slow. The wait for a node that times out does not count.
 */
const restPerWork = 1
/** Rates are averaged over this window, because rates over a single second fluctuate too much. */
const ratesOverMs = 4_500

export interface FeedOptions extends Addressing, Pick<RequestOptions, 'token'> {
  /** Returns the URLs of the nodes from which the rest of the fleet is discovered. */
  readonly seeds: () => readonly string[]
  /** Forwards a request to the local fleet's supervisor. Undefined if the fleet is not local. */
  readonly askSupervisor?: ((request: unknown) => Promise<unknown>) | undefined
}

/** One data point for the charts, with the statistics of each node that responded. */
export interface Sample {
  /** The time of the sample, in milliseconds since the Unix epoch. */
  readonly at: number
  readonly nodes: Readonly<Record<string, NodeSample>>
  /** The latency over all nodes. */
  readonly latency: Latency
}

export interface NodeSample extends Rates, Pick<NodeMetrics, 'entries' | 'bytes'> {
  readonly subscribers: number
  readonly latency: Latency
}

/** The result of a poll. It has a snapshot or a loss, except before the first poll has ended. */
export interface FleetState {
  readonly picture?: FleetSnapshot
  readonly loss?: Loss
  /** The nodes of a local fleet, including stopped ones that the members do not know. Empty for any other fleet. */
  readonly processes: readonly LocalNode[]
}

/** The nodes' responses to one poll, with the statistics by node name. */
interface Poll {
  readonly survey: Survey
  readonly stats: ReadonlyMap<string, NodeStats | undefined>
}

interface Measurement {
  readonly stats: NodeStats
  readonly metrics: NodeMetrics
  /** The latency of recent commands. Undefined for a node's first reading. */
  readonly recent: LatencyHistograms | undefined
}

interface Reading {
  readonly at: number
  readonly stats: NodeStats
}

export class FleetFeed {
  readonly #seeds: () => readonly string[]
  readonly #addressing: Addressing
  readonly #askSupervisor: FeedOptions['askSupervisor']
  readonly #samples: Sample[] = []
  readonly #follower = new FleetFollower()
  readonly #refusals = new RefusalWatch()
  readonly #gaps = new GapWatch()
  readonly #silences = new SilenceWatch()
  /** Recent statistics by node name, oldest first. */
  #readings = new Map<string, readonly Reading[]>()
  #token: string | undefined
  /** Changes whenever the feed discards what it has read with an access token. */
  #accessId = randomUUID()
  #views = new Map<string, { readonly at: number; readonly view: Topology }>()
  #evictions = new EvictionWatch()
  #events = new EventWatch()
  #last: FleetState = { processes: [] }
  /** When the poll that gave `#last` began. */
  #lastStartedAt = 0
  #readAt = Number.NEGATIVE_INFINITY
  /** The request to the supervisor that is in flight. */
  #status: Promise<readonly LocalNode[]> | undefined
  #timer: NodeJS.Timeout | undefined
  #isWorking = false
  #isClosed = false

  constructor({ seeds, token, addressMap, isHttpsOnly, askSupervisor }: FeedOptions) {
    this.#seeds = seeds
    this.#token = token
    this.#addressing = { addressMap, isHttpsOnly }
    this.#askSupervisor = askSupervisor
    // Delay the first poll, so that it does not take CPU from nodes that are still starting.
    this.#schedule(sampleMs)
  }

  /** Changes with the access token, the fleet, and each start of the console. Pages then drop what they have read. */
  get session(): string {
    return `${this.#accessId}/${this.#follower.era}`
  }

  /** The nodes that responded to the last successful poll, followed by the seeds. */
  get targets(): readonly Target[] {
    return this.#follower.targets(this.#seeds())
  }

  /** The latest snapshot. Undefined while the fleet does not respond. */
  get picture(): FleetSnapshot | undefined {
    return this.#last.picture
  }

  /** The access token that the console sends to the nodes. */
  get token(): string | undefined {
    return this.#token
  }

  /** The options for a page's requests to the nodes. These do not wait for a node that the fleet has given up. */
  requestOptions(timeoutMs: number): RequestOptions {
    return { ...this.#pollOptions, timeoutMs, signalFor: this.#silences.signalFor }
  }

  /**
   * Switches to another access token, or to none, and discards what was read with the current one. Rejects, and changes
   * nothing, if no node accepts the new access token.
   */
  async useToken(token: string | undefined): Promise<void> {
    const options = { ...this.requestOptions(tokenCheckMsMax), token }
    if (token !== undefined) await this.#follower.survey(this.#seeds(), options)
    this.#token = token
    this.#last = { processes: this.#last.processes }
    this.#discard()
    if (!this.#isWorking) this.#schedule(0)
  }

  get events(): Pick<EventWatch, 'revision' | 'read'> {
    return this.#events
  }

  /** Returns the latest state, and the samples that are newer than `after`. The feed polls faster while it is read. */
  read(after: number): FleetState & { readonly samples: readonly Sample[] } {
    if (!this.#isWatched && !this.#isWorking) this.#schedule(0)
    this.#readAt = performance.now()
    // A poll waits for a silent node, so the events are the first to report its death.
    const picture = this.#last.picture && withDeaths(this.#last.picture, this.#events.deaths.since(this.#lastStartedAt))
    return { ...this.#last, ...(picture && { picture }), samples: this.#samples.filter(({ at }) => at > after) }
  }

  close(): void {
    this.#isClosed = true
    clearTimeout(this.#timer)
    this.#events.close()
  }

  get #isWatched(): boolean {
    return performance.now() - this.#readAt < watchedMs
  }

  /** Discards what was read with the access token, because it may have the names of caches and keys. */
  #discard(): void {
    this.#accessId = randomUUID()
    this.#readings = new Map()
    this.#evictions = new EvictionWatch()
    this.#events.close()
    this.#events = new EventWatch()
  }

  #schedule(afterMs: number): void {
    clearTimeout(this.#timer)
    if (!this.#isClosed) this.#timer = setTimeout(() => this.#round(), afterMs).unref()
  }

  async #round(): Promise<void> {
    this.#isWorking = true
    const startedAt = performance.now()
    // The processes come first, so that a snapshot never shows a node as alive after its process has ended.
    const processes = await this.#fetchProcesses()
    const accessId = this.#accessId
    const polledAt = performance.now()
    const poll = await this.#poll().catch((error: Error) => error)
    this.#isWorking = false
    // A poll that began with the previous access token may have names that the current one must not see.
    if (this.#isClosed || accessId !== this.#accessId) return this.#schedule(0)
    if (poll instanceof NoNodesError) this.#events.lose(performance.now() - polledAt)
    const state = this.#stateOf(poll, processes)
    // Nodes that refuse the access token end its session, as signing out does.
    if (state.loss?.wantsToken && !this.#last.loss?.wantsToken) this.#discard()
    this.#last = { ...state, processes }
    this.#lastStartedAt = startedAt
    const tookMs = performance.now() - startedAt
    const hasTimeout = !(poll instanceof Error) && poll.survey.members.some(({ silence }) => silence === timedOutReason)
    const isCalm = this.#last.picture?.condition.level === 'good'
    const everyMs = !this.#isWatched ? sampleMs : isCalm ? roundMs : busyRoundMs
    this.#schedule(Math.max(everyMs - tookMs, (tookMs - (hasTimeout ? answerMsMax : 0)) * restPerWork))
  }

  get #pollOptions(): RequestOptions {
    return { timeoutMs: answerMsMax, token: this.#token, ...this.#addressing }
  }

  /** Returns the processes of a local fleet. While its supervisor is slow, it returns the previous ones. */
  async #fetchProcesses(): Promise<readonly LocalNode[]> {
    if (this.#askSupervisor === undefined) return []
    this.#status ??= this.#askSupervisor({ action: 'status' })
      .then((nodes) => (nodes as LocalNode[]).map(({ name, phase }) => ({ name, phase })))
      .catch(() => [])
      .finally(() => {
        this.#status = undefined
      })
    return Promise.race([this.#status, pause(answerMsMax, this.#last.processes, { ref: false })])
  }

  async #poll(): Promise<Poll> {
    const options = this.#pollOptions
    const survey = await this.#follower.survey(this.#seeds(), options)
    this.#silences.update(survey.members)
    const answers = survey.members
      .filter(({ view }) => view !== undefined)
      .map(async ({ name, target }) => [name, await fetchStats(target, options).catch(() => undefined)] as const)
    return { survey, stats: new Map(await Promise.all(answers)) }
  }

  #stateOf(poll: Poll | Error, processes: readonly LocalNode[]): Omit<FleetState, 'processes'> {
    try {
      if (poll instanceof Error) throw poll
      return { picture: this.#snapshotOf(poll) }
    } catch (error) {
      this.#silences.update([])
      return { loss: lossOf(error as Error, this.#token !== undefined, processes) }
    }
  }

  #snapshotOf(poll: Poll): FleetSnapshot {
    const survey = this.#withRecentViews(poll.survey)
    this.#events.follow(survey, this.#follower.era, this.#pollOptions)
    // The snapshot does not wait for the misses. Without an open page, they are requested only to clear a notice.
    if (this.#isWatched || this.#evictions.caches.length > 0)
      void this.#evictions.poll(this.targets, this.requestOptions(answerMsMax))
    const measured = this.#measure(survey, poll.stats)
    this.#sample(measured)
    const figures = new Map([...measured].map(([name, { metrics }]) => [name, metrics]))
    const stats = [...measured.values()].map((each) => each.stats)
    const now = performance.now()
    this.#gaps.excuse(this.#events.deaths.takeDepartures())
    const recent = { refusals: this.#refusals.update(stats, now), gaps: this.#gaps.update(stats, survey.members, now) }
    return snapshotOf(survey, figures, stats, this.#evictions.caches, recent)
  }

  #withRecentViews(survey: Survey): Survey {
    const { members } = survey
    const now = performance.now()
    const patient = members.map((member) => {
      if (member.view) this.#views.set(member.name, { at: now, view: member.view })
      if (member.view || member.silence !== timedOutReason || isDoubted(member)) return member
      const before = this.#views.get(member.name)
      return before && now - before.at < staleViewMsMax ? { ...member, view: before.view, silence: undefined } : member
    })
    for (const name of this.#views.keys()) if (!members.some((member) => member.name === name)) this.#views.delete(name)
    return { ...survey, members: patient }
  }

  #measure({ members }: Survey, answers: Poll['stats']): Map<string, Measurement> {
    const at = performance.now()
    const readings = new Map<string, readonly Reading[]>()
    const measured = new Map<string, Measurement>()
    for (const { name } of members.filter(({ view }) => view !== undefined)) {
      const stats = answers.get(name)
      const known = this.#readings.get(name) ?? []
      const last = stats ? { at, stats } : known.at(-1)
      if (!last || at - last.at > staleViewMsMax) continue
      // Compute rates from the oldest reading in the window, or from the latest reading if the window is empty.
      const lately = known.filter((reading) => at - reading.at < ratesOverMs)
      const before = lately[0] ?? known.at(-1)
      readings.set(name, stats ? [...lately, last] : known)
      const rates = before && before !== last ? ratesOf(before.stats, last.stats, last.at - before.at) : noRates
      measured.set(name, {
        stats: last.stats,
        metrics: metricsOf(last.stats, rates),
        recent: before && recordedBetween(before.stats.latency, last.stats.latency),
      })
    }
    this.#readings = readings
    return measured
  }

  #sample(measured: ReadonlyMap<string, Measurement>): void {
    const at = Date.now()
    // Allow half a polling interval of slack, because polls are not exactly one second apart.
    if (at - (this.#samples.at(-1)?.at ?? 0) < sampleMs - roundMs / 2) return
    const nodes = [...measured].map(([name, { metrics, recent }]): [string, NodeSample] => {
      const { entries, bytes, pubsub } = metrics
      const latency = latencyOf(recent ? [recent] : [])
      return [name, { ...sumOf([metrics]), entries, bytes, subscribers: pubsub?.subscribers ?? 0, latency }]
    })
    const latency = latencyOf([...measured.values()].flatMap(({ recent }) => recent ?? []))
    this.#samples.push({ at, nodes: Object.fromEntries(nodes), latency })
    if (this.#samples.length > samplesMax) this.#samples.shift()
  }
}

const noRates: Rates = sumOf([])
