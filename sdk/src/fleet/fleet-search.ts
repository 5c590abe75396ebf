/**
 * Finds a fleet with another ID when the client's own has gone, which happens when all its nodes restart at once. Only
 * a seed can supply such a fleet, and it must have the same name. The new fleet might still be the wrong one, so the
 * client goes on looking for the fleet that it has left, and returns if that reappears.
 *
 * A client with forwarded routing knows its fleet only through its seeds. It therefore also follows them while the old
 * fleet is still running, and needs more evidence, because it cannot ask the members.
 */
import { isOnRing, isOtherFleet, type Topology } from '../protocol/index.ts'
import type { Runtime } from '../time/timers.ts'
import type { TopologyAnswer } from '../transport/connection.ts'
import type { Fleet } from './fleet.ts'
import { type FleetIdentity, identityOf, isSameFleet, resemblance, sharesMember } from './identity.ts'

/** How long a client looks for a fleet that it has left. */
export const formerFleetMs = 3_600_000
/** The most former fleets that a client looks for. It forgets the oldest first. */
export const formerFleetsMax = 4
/** The most addresses of one former fleet that a search tries. */
const addressesTriedMax = 5

/** While its connections hold, a client with direct routing checks a seed once in this many periodic polls. */
const pollsPerSeedCheck = 12
/** How many connections a search opens to a seed, because a load balancer may have only one node of another fleet. */
const seedProbes = 8
/** How often a client with forwarded routing repeats those probes before it moves, and the pause in between. */
const forwardedRounds = 4
const roundPauseMs = 50

/** A fleet that the client could use: its topology, and the address that it came from. */
export interface Candidate {
  readonly url: string
  readonly topology: Topology
}

/** Requests a topology on a new connection, without adopting it. */
type TopologyRequest = (url: string, fleetId: string | undefined) => Promise<TopologyAnswer>

interface FormerFleet {
  readonly identity: FleetIdentity
  readonly urls: readonly string[]
  readonly leftMs: number
}

export interface FleetSearchOptions {
  readonly runtime: Runtime
  readonly fleet: Fleet
  readonly seeds: readonly string[]
  /** Whether the client must contact nothing but its seeds. */
  readonly isSeedsOnly: boolean
  readonly checkIntervalMs: number
  /** Called when a seed leads to another fleet, and the client stays with its own. */
  onForeignSeed(url: string): void
}

export class FleetSearch {
  readonly #runtime: Runtime
  readonly #fleet: Fleet
  readonly #seeds: readonly string[]
  readonly #options: FleetSearchOptions
  readonly #request: TopologyRequest
  #former: FormerFleet[] = []
  #nextSearchMs = 0
  #seedCheckedMs: number
  /** The checks that come early, one for each seed, because a poll has failed or has needed another address. */
  #earlyChecks = 0
  #seedChecks = 0

  constructor(options: FleetSearchOptions, request: TopologyRequest) {
    this.#options = options
    this.#runtime = options.runtime
    this.#fleet = options.fleet
    this.#seeds = options.seeds
    this.#request = request
    this.#seedCheckedMs = options.runtime.now()
  }

  /** Returns the topology at an address, or undefined if the request fails. */
  async probe(url: string, fleetId?: string): Promise<Topology | undefined> {
    const answer = await this.#request(url, fleetId)
    return answer.type === 'topology' ? answer.reply?.topology : undefined
  }

  /** Checks where the next seed leads, at most once per periodic poll. Returns the fleet to move to, if any. */
  async checkSeedIfDue(hasChanged: boolean): Promise<Candidate | undefined> {
    const { fleet, seeds, checkIntervalMs, onForeignSeed } = this.#options
    const { identity } = fleet
    if (hasChanged) this.#earlyChecks = seeds.length
    const polls = fleet.gateway === undefined && this.#earlyChecks <= 0 ? pollsPerSeedCheck : 1 / 2
    if (!identity?.id || this.#runtime.now() < this.#seedCheckedMs + polls * checkIntervalMs) return undefined
    this.#earlyChecks--
    this.#seedCheckedMs = Number.POSITIVE_INFINITY
    const url = seeds[this.#seedChecks++ % seeds.length] as string
    const answer = await this.#request(url, identity.id)
    const isForeign = answer.type === 'reply' && isOtherFleet(answer.error)
    const found = isForeign && fleet.gateway !== undefined ? await this.successor([], [url]) : undefined
    this.#seedCheckedMs = this.#runtime.now()
    if (!isForeign || fleet.identity?.id !== identity.id) return undefined
    return found === undefined || isSameFleet(identity, found.topology) ? void onForeignSeed(url) : found
  }

  /** Works like `former`, at most once per periodic poll. */
  async formerIfDue(): Promise<Candidate | undefined> {
    if (this.#runtime.now() < this.#nextSearchMs) return undefined
    this.#nextSearchMs = Number.POSITIVE_INFINITY
    const former = await this.former()
    this.#nextSearchMs = this.#runtime.now() + this.#options.checkIntervalMs / 2
    return former
  }

  /**
   * Returns the fleet that the client should use after a fetch has found only other fleets, or undefined if there is
   * none. That is still its own if a seed shows it after all, or a member whose address is not in `tried`.
   */
  async successor(tried: readonly string[], foreignUrls: readonly string[]): Promise<Candidate | undefined> {
    const { identity, urls } = this.#fleet
    const seeds = foreignUrls.filter((url) => this.#seeds.includes(url))
    if (identity === undefined || seeds.length === 0) return undefined
    const untried = this.#options.isSeedsOnly ? [] : [...urls.values()].filter((url) => !tried.includes(url))
    const isForwarded = this.#fleet.gateway !== undefined
    const probed = (isForwarded ? this.#seeds : seeds).flatMap((url) => Array<string>(seedProbes).fill(url))
    for (let round = 1; ; round++) {
      const candidates = await this.#candidatesAt(identity, round === 1 ? [...untried, ...probed] : probed)
      const own = candidates.find(({ topology }) => isSameFleet(identity, topology))
      const found = own ?? this.#likeliest(identity, candidates)
      if (!isForwarded || found === undefined || found === own) return found
      if (mayBeStray(identity, found, candidates)) return undefined
      if (round === forwardedRounds) return found
      await new Promise<void>((resolve) => this.#runtime.setTimeout(resolve, roundPauseMs))
    }
  }

  /** Returns a fleet that the client has left and should return to, if one can be reached now. */
  async former(nowMs = this.#runtime.now()): Promise<Candidate | undefined> {
    this.#former = this.#former.filter(({ leftMs }) => nowMs - leftMs < formerFleetMs)
    for (const { identity, urls } of this.#former) {
      // The calls to the current members would reveal it if one of their addresses changed hands.
      const inUse = new Set(this.#fleet.urls.values())
      const unused = this.#options.isSeedsOnly
        ? this.#seeds
        : [...new Set([...this.#seeds, ...urls])].filter((url) => !inUse.has(url))
      const candidates = await this.#candidatesAt(identity, shuffled(this.#runtime, unused).slice(0, addressesTriedMax))
      const current = this.#fleet.identity as FleetIdentity
      const others = candidates.filter(({ topology }) => !isSameFleet(current, topology))
      const same = others.find(({ topology }) => isSameFleet(identity, topology))
      if (same !== undefined) return same
      if (this.#fleet.gateway !== undefined) continue
      // The former fleet may have been restarted as a whole, more slowly than another fleet took one of its addresses.
      const restarted = this.#likeliest(identity, others)
      if (restarted && resemblance(identity, restarted.topology) > resemblance(identity, current.topology))
        return restarted
    }
    return undefined
  }

  /** Makes the client adopt a candidate, and remembers the fleet that it leaves. Throws like `Fleet.adopt`. */
  adopt({ topology }: Candidate): ReturnType<Fleet['adopt']> {
    const identity = this.#fleet.identity as FleetIdentity
    const urls = [...this.#fleet.urls.values()]
    const problems = this.#fleet.adopt(topology)
    const returned = this.#former.findIndex((former) => isSameFleet(former.identity, topology))
    // After a return, the fleets that the client has used in the meantime were mistakes.
    if (returned >= 0) this.#former.length = returned
    else if (!isSameFleet(identity, topology) && !this.#isCorrection(identity, topology))
      this.#former = [...this.#former, { identity, urls, leftMs: this.#runtime.now() }].slice(-formerFleetsMax)
    return problems
  }

  /** Returns whether a new fleet resembles a former one more than the fleet that the client is leaving does. */
  #isCorrection(leaving: FleetIdentity, topology: Topology): boolean {
    return this.#former.some(
      ({ identity }) => resemblance(identity, topology) > resemblance(identity, leaving.topology),
    )
  }

  #likeliest(identity: FleetIdentity, candidates: readonly Candidate[]): Candidate | undefined {
    return candidates
      .filter(({ url, topology }) => this.#seeds.includes(url) && topology.fleet === identity.topology.fleet)
      .sort((one, other) => resemblance(identity, other.topology) - resemblance(identity, one.topology))[0]
  }

  /**
   * Returns the topologies of the nodes at these addresses that answer and have joined a fleet. Only a seed may answer
   * for another fleet than the given one.
   */
  async #candidatesAt({ id }: FleetIdentity, urls: readonly string[]): Promise<Candidate[]> {
    const probe = (url: string) => this.probe(url, this.#seeds.includes(url) ? undefined : id)
    const answers = await Promise.all(urls.map(async (url) => ({ url, topology: await probe(url) })))
    return answers.filter((answer): answer is Candidate =>
      Boolean(answer.topology?.members.some(({ status }) => isOnRing(status))),
    )
  }
}

/**
 * Returns whether a candidate may be one foreign node behind a load balancer whose other nodes are down. A member that
 * has restarted with its name and address is not foreign.
 */
function mayBeStray(identity: FleetIdentity, { url, topology }: Candidate, all: readonly Candidate[]): boolean {
  const fleet = identityOf(topology, undefined)
  const answers = all.filter((each) => each.url === url && isSameFleet(fleet, each.topology))
  const isAlone = answers.every((each) => each.topology.node === topology.node)
  return isAlone && answers.length < seedProbes && !sharesMember(identity.topology, topology)
}

export function shuffled<T>(runtime: Runtime, items: readonly T[]): T[] {
  const result = [...items]
  for (let index = result.length - 1; index > 0; index--) {
    const other = Math.floor(runtime.random() * (index + 1))
    const item = result[index] as T
    result[index] = result[other] as T
    result[other] = item
  }
  return result
}
