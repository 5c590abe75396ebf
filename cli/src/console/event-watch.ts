/** Follows the event stream of every node, whether or not a page is open, and keeps the fleet's history. */
import { followEvents, type RequestOptions } from '../fleet/node-api.ts'
import { byName, type Survey, type SurveyedMember } from '../fleet/survey.ts'
import { DeathWatch } from './death-watch.ts'
import { type EventReport, FleetHistory, type HistoryLine, roughDurationText } from './fleet-history.ts'

/** Timeout for opening a stream. */
const timeoutMs = 5_000

/** The reply to `GET /events`. */
export interface FleetEvents {
  /** The events, newest first. */
  readonly lines: readonly HistoryLine[]
  /** The nodes whose streams have opened, and that still respond. */
  readonly reporters: readonly string[]
}

export class EventWatch {
  readonly deaths = new DeathWatch()
  readonly #history = new FleetHistory()
  readonly #streams = new Map<string, AbortController>()
  readonly #reporters = new Set<string>()
  /** The era of the open streams. Undefined until the fleet has responded. */
  #era: number | undefined
  /** While no node responds, the time since when, in milliseconds since the Unix epoch. */
  #lostAt: number | undefined

  /** Changes whenever the result of `read` may have changed. */
  get revision(): string {
    return [this.#history.revision, ...this.#reporters].join()
  }

  read(): FleetEvents {
    return { lines: this.#history.lines, reporters: [...this.#reporters].sort(byName) }
  }

  /**
   * Opens a stream to each responding member that has none. A new stream repeats the events that were missed. `era` is
   * the follower's number for the surveyed fleet.
   */
  follow({ identity, members }: Survey, era: number, options: RequestOptions): void {
    if (this.#lostAt !== undefined) {
      const now = Date.now()
      const duration = roughDurationText(now - this.#lostAt)
      this.#history.note(`The console reaches the fleet again. It was unreachable for ${duration}.`, now)
    }
    this.#lostAt = undefined
    if (era !== this.#era) {
      this.close()
      this.deaths.keep([])
      this.deaths.dropDepartures()
    }
    this.#era = era
    // A fleet or a node without a fleet ID is still starting, and may belong to the next era.
    const responding = identity.fleetIds?.length ? members.filter(({ view }) => view?.fleetIds?.length) : []
    // The connection to a machine that has vanished would stay open.
    this.#keepStreams(responding.map(({ name }) => name))
    this.#history.setMembers(identity.fleetIds?.length ? members : [], era)
    this.deaths.keep(members.map(({ name }) => name))
    for (const member of responding) if (!this.#streams.has(member.name)) void this.#open(member, era, options)
  }

  /** Records that no node has responded to a poll that has waited for `waitedMs`. */
  lose(waitedMs: number): void {
    if (this.#era !== undefined && this.#lostAt === undefined) {
      this.#lostAt = Date.now() - Math.round(waitedMs)
      this.#history.note('No node responds to the console.', this.#lostAt)
    }
    this.deaths.dropDepartures()
    this.close()
  }

  close(): void {
    this.#keepStreams([])
  }

  #keepStreams(names: readonly string[]): void {
    for (const [name, stream] of this.#streams) if (!names.includes(name)) stream.abort()
    for (const name of this.#reporters) if (!names.includes(name)) this.#reporters.delete(name)
  }

  async #open({ name, target }: SurveyedMember, era: number, options: RequestOptions): Promise<void> {
    const stream = new AbortController()
    this.#streams.set(name, stream)
    try {
      for await (const event of await followEvents(target, { ...options, timeoutMs, signal: stream.signal })) {
        const report = event as unknown as EventReport
        // A load balancer may lead to another node, whose events are then read twice or out of order.
        if (report.node !== name) break
        this.#reporters.add(name)
        this.#history.add(report, era)
        this.deaths.add(report, performance.now())
      }
    } catch {
      // The next poll opens the stream again, if the node responds.
      this.#reporters.delete(name)
    }
    stream.abort()
    this.#streams.delete(name)
  }
}
