/**
 * Surveys one fleet repeatedly, for commands that keep running. It stays with that fleet while any of its members
 * responds. Only then does it accept another fleet of the same name at a seed, as after a restart of all nodes.
 */
import type { RequestOptions } from './node-api.ts'
import { NoNodesError, type Survey, surveyFleet, targetsOf } from './survey.ts'
import { type FleetIdentity, isSameFleet, type Target } from './target.ts'

/** How long a fleet whose members time out counts as slow, and not as gone. */
const slowMsMax = 15_000

interface Era {
  readonly number: number
  readonly identity: FleetIdentity
}

export class FleetFollower {
  #last: Survey | undefined
  #lastAt = 0
  /** The fleet that the current one has replaced. The follower returns to it if it responds again. */
  #former: Survey | undefined
  /** The eras of the current fleet and of the one before it. */
  #eras: readonly Era[] = []
  #eraCount = 0

  /** The number of the fleet that it follows, from 0. It changes when another fleet with an ID takes over. */
  get era(): number {
    return this.#eras[0]?.number ?? 0
  }

  /** Returns the addresses at which the fleet may respond: those of its members first, and then the seeds. */
  targets(seeds: readonly string[]): Target[] {
    return this.#last ? targetsOf(this.#last, seeds) : seeds.map((url) => ({ url }))
  }

  /** Surveys the fleet. Rejects like `surveyFleet`. */
  async survey(seeds: readonly string[], options: RequestOptions): Promise<Survey> {
    const survey = await surveyFleet(this.targets(seeds), options).then(
      (current) => this.#formerOr(current, seeds, options),
      (error: unknown) => this.#successor(error, seeds, options),
    )
    this.#last = survey
    this.#lastAt = performance.now()
    if (survey.identity.fleetIds?.length) this.#identify(survey.identity)
    return survey
  }

  #identify(identity: FleetIdentity): void {
    const known = this.#eras.find((era) => isSameFleet(era.identity, identity))
    const current = { number: known?.number ?? this.#eraCount++, identity }
    this.#eras = [current, ...this.#eras.filter((era) => era !== known).slice(0, 1)]
  }

  async #formerOr(current: Survey, seeds: readonly string[], options: RequestOptions): Promise<Survey> {
    if (this.#former === undefined || current.strangers.length === 0) return current
    const former = await surveyFleet(targetsOf(this.#former, seeds), options).catch(() => undefined)
    if (former) this.#former = undefined
    return former ?? current
  }

  async #successor(error: unknown, seeds: readonly string[], options: RequestOptions): Promise<Survey> {
    const last = this.#last
    if (last === undefined || !(error instanceof NoNodesError)) throw error
    if (error.hasTimeout && performance.now() - this.#lastAt < slowMsMax) throw error
    const identity = { fleet: last.fleet }
    const successor = await surveyFleet(
      seeds.map((url) => ({ url, identity })),
      options,
    )
    this.#former = last
    return successor
  }
}
