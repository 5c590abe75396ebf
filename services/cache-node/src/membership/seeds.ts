/**
 * Discovers the fleet through the configured seeds. Each seed's host name is resolved periodically for the life of the
 * node, and every address that does not belong to a live member is contacted. Parts of a fleet therefore merge
 * automatically if they started separately, or if they all moved to new addresses while this node was partitioned.
 *
 *       seed ──DNS──► addresses ──push/pull──► a live member          join through it
 *        ▲                                     another joining node   join together, once all addresses were tried
 *        └────────────── retry ◄────────────── this node, or no reply start a fleet alone after a timeout
 *                                              a ready node rejects   wait, unless a live member replies elsewhere
 *
 * A restarted seed cannot know that its fleet exists, so the others retry a missing seed without backoff.
 */
import type { Member } from '@ringhold/sdk/internal/membership'
import type { MembershipCore } from './core.ts'
import type { Refusal } from './messages/message.ts'
import { shuffle } from './peer-order.ts'
import type { PushPull, PushPullResult } from './push-pull.ts'
import { pushPullIntervalMs } from './settings.ts'

/** The maximum number of seed addresses that are contacted concurrently. */
const parallelMax = 8
/** The maximum number of peers that are used as extra seeds because they contacted this node while it was joining. */
const extraSeedsMax = 8
/** For how long after a member has gone a node without a working seed also contacts the members that have left. */
export const eagerMs = 900_000
/** The average number of nodes in a large fleet that retry their seeds without backoff. */
const eagerNodesMean = 16
/** How long a seed's rejection counts if the seed then stays silent. A busy seed misses single requests. */
const rejectionLifetimeMs = 5_000
/** Seeds are reported as lost only after this long, so that a restart of a seed causes no report. */
export const lostAfterMs = 25_000
const lossCheckEveryMs = 1_000

/** One resolved address of a seed, with its retry state. */
interface SeedAddress {
  readonly url: string
  dueAt: number
  pauseMs: number
  isBusy: boolean
  /** When the last attempt to contact this address ended, successfully or not. */
  triedAt: number | undefined
  /** The member that replied to the last attempt, or undefined if that attempt failed. */
  answeredBy: Member | undefined
  /** True while another machine at this address has neither answered nor refused. Only the search updates it. */
  isSilent: boolean
  /** The rejection by a ready node at this address, until the address gives another answer. */
  rejection?: SeedRejection | undefined
  /** The code of the last logged rejection, which keeps the same rejection from being logged again. */
  loggedCode?: string | undefined
}

export interface SeedRejection extends Refusal {
  readonly url: string
  readonly at: number
}

export interface SeedSilence {
  /** The addresses on other machines that have neither answered nor refused. */
  readonly urls: readonly string[]
  /** The host names whose latest lookup has failed. */
  readonly hosts: readonly string[]
}

export class Seeds {
  readonly #core: MembershipCore
  readonly #pushPull: PushPull
  readonly #isOnThisMachine: (url: string) => boolean
  #names: readonly SeedName[] = []
  /** The name of the node at each extra seed's URL. Only a configured seed may answer with any name. */
  readonly #extraSeeds = new Map<string, string>()
  readonly #addresses = new Map<string, SeedAddress>()
  /**
   * `#hasMet` is true once another node has replied at a seed address. `#hasMetMember` is true once such a node had the
   * status alive.
   */
  #hasMet = false
  #hasMetMember = false
  #eagerUntil = Number.NEGATIVE_INFINITY
  /** Whether this node was one of those that retry their seeds without backoff when a member last went. */
  #isEager = false
  #listsSelf = false
  #lostSince: number | undefined
  #lossCheckAt = 0

  constructor(core: MembershipCore, pushPull: PushPull, isOnThisMachine: (url: string) => boolean) {
    this.#core = core
    this.#pushPull = pushPull
    this.#isOnThisMachine = isOnThisMachine
  }

  /** Sets the configured seed URLs, leaving out this node's own. */
  begin(urls: readonly string[]): void {
    const { self } = this.#core
    // While TLS is optional, a node has both schemes.
    const isOwn = (url: string): boolean => url.replace(/^https?/, '') === self.urls.peer.replace(/^https?/, '')
    const others = new Set(urls.filter((url) => !isOwn(url)))
    this.#listsSelf = urls.some(isOwn)
    this.#names = [...others].map((url) => new SeedName(url, this.#firstTry))
    this.#updateAddresses()
  }

  /** Adds a peer's URL as an extra seed. Called when a peer contacts this node while this node is still joining. */
  addExtraSeed({ name, urls: { peer: url } }: Member): void {
    if (this.#addresses.has(url) || this.#extraSeeds.size >= extraSeedsMax) return
    this.#extraSeeds.set(url, name)
    this.#updateAddresses()
  }

  /** True if there are no seeds to contact. */
  get isEmpty(): boolean {
    return this.#names.length === 0 && this.#extraSeeds.size === 0
  }

  /** True if this node is one of its own seeds, so that other nodes may be looking for it. */
  get listsSelf(): boolean {
    return this.#listsSelf
  }

  /**
   * True once this node has exchanged member lists with a seed. If only joining or leaving nodes have replied, every
   * address must have been tried, because another one may lead to an existing fleet.
   */
  get hasMet(): boolean {
    return this.#hasMetMember || (this.#hasMet && this.isAllTried)
  }

  /** The rejection that shows a running fleet which this node cannot join, unless a live member has accepted the node. */
  get rejection(): SeedRejection | undefined {
    if (this.#hasMetMember) return undefined
    for (const { rejection } of this.#addresses.values())
      if (rejection && this.#core.awake - rejection.at < rejectionLifetimeMs) return rejection
    return undefined
  }

  /** True if a member has gone recently, and none of the configured seeds leads to a live member. */
  get areLost(): boolean {
    return this.#core.awake < this.#eagerUntil && this.#leadNowhere
  }

  /** The configured seeds, if none has led to a live member for `lostAfterMs`. Otherwise the list is empty. */
  get lostUrls(): string[] {
    return this.#lostSince !== undefined && this.#core.awake - this.#lostSince >= lostAfterMs ? this.urls : []
  }

  /** Records since when no seed has led to a live member. Called on each tick once the search has ended. */
  checkLoss(): void {
    const { awake } = this.#core
    if (awake < this.#lossCheckAt) return
    this.#lossCheckAt = awake + lossCheckEveryMs
    this.#lostSince = this.#leadNowhere ? (this.#lostSince ?? awake) : undefined
  }

  get #leadNowhere(): boolean {
    return !this.#listsSelf && this.#names.length > 0 && !this.#names.some((name) => this.#leadsToMember(name))
  }

  /** True while the first attempt at an address is in flight, which may yet reveal a running fleet. */
  get awaitsFirstAnswer(): boolean {
    return [...this.#addresses.values()].some(({ isBusy, triedAt }) => isBusy && triedAt === undefined)
  }

  /** True while a lookup or an attempt is in flight. */
  get isBusy(): boolean {
    return [...this.#names, ...this.#addresses.values()].some(({ isBusy }) => isBusy)
  }

  /** Records that the node at a URL has rejected a request, also after the request's timeout. */
  rejected(url: string, refusal: Refusal): void {
    const address = this.#addresses.get(url)
    if (address === undefined) return
    const { code, detail, isUnready } = refusal
    const isReady = !isUnready && code !== 'RINGHOLD_NOT_READY'
    if ((isReady || code === 'RINGHOLD_WRONG_FLEET') && address.loggedCode !== code) {
      address.loggedCode = code
      this.#core.log('warn', `seed ${url} rejected this node: ${detail}`, { seed: url, code })
    }
    address.rejection = isReady ? { ...refusal, url, at: this.#core.awake } : undefined
  }

  /** Retries the seeds without backoff, because the member that has gone may be a seed that restarts. */
  memberGone(): void {
    const { awake, liveCount, random, settings } = this.#core
    this.#isEager = liveCount <= eagerNodesMean || random() * liveCount < eagerNodesMean
    if (!this.#isEager) return
    this.#eagerUntil = awake + eagerMs
    this.#retryBy(awake + settings.seedRetryMs)
  }

  retryNow(): void {
    this.#retryBy(this.#core.awake)
    this.tick()
  }

  #retryBy(dueAt: number): void {
    for (const tried of [...this.#names, ...this.#addresses.values()])
      if (Number.isFinite(tried.dueAt)) tried.dueAt = Math.min(tried.dueAt, dueAt)
  }

  /**
   * True if the seeds show no sign of another node: each seed name either has no addresses or resolves to this node,
   * and no address is silent. A headless Service lists this node beside peers that a firewall may be hiding.
   */
  get leadOnlyToSelf(): boolean {
    const { instance } = this.#core.self
    const isOurs = (url: string): boolean => this.#addresses.get(url)?.answeredBy?.instance === instance
    const isEmptyOrOurs = ({ urls }: SeedName): boolean =>
      urls !== undefined && (urls.length === 0 || urls.some(isOurs))
    return this.#names.every(isEmptyOrOurs) && this.#silentUrls.length === 0
  }

  /** The silent addresses and the failed lookups, which may hide a running fleet. Undefined if there are none. */
  get silence(): SeedSilence | undefined {
    const urls = this.#silentUrls
    const hosts = new Set(this.#names.filter(({ isResolved }) => !isResolved).map(({ host }) => host))
    return urls.length + hosts.size > 0 ? { urls, hosts: [...hosts] } : undefined
  }

  get #silentUrls(): string[] {
    const configured = new Set(this.#names.flatMap(({ urls = [] }) => urls))
    return [...configured].filter((url) => this.#addresses.get(url)?.isSilent).sort()
  }

  get urls(): string[] {
    return this.#names.map(({ url }) => url)
  }

  /** Applies the result of a DNS lookup for a seed host. `addresses` is undefined if the lookup failed. */
  lookedUp(host: string, addresses: readonly string[] | undefined): void {
    for (const name of this.#names) {
      if (name.host !== host || !name.isBusy) continue
      name.isBusy = false
      name.found(addresses, this.#core.random)
      this.#tryLater(name, !this.#leadsToMember(name))
    }
    this.#updateAddresses()
    this.tick()
  }

  tick(): void {
    const { awake, effects } = this.#core
    for (const name of this.#names) {
      if (name.isBusy || awake < name.dueAt) continue
      name.isBusy = true
      effects.push({ type: 'look-up', host: name.host })
    }
    const addresses = [...this.#addresses.values()]
    let busy = addresses.filter(({ isBusy }) => isBusy).length
    for (const address of addresses) {
      if (busy >= parallelMax) return
      if (address.isBusy || awake < address.dueAt || this.#canSkip(address)) continue
      busy++
      address.isBusy = true
      const isConfigured = this.#names.some(({ urls }) => urls?.includes(address.url))
      const to = isConfigured ? undefined : this.#extraSeeds.get(address.url)
      this.#pushPull.run(address.url, (result) => this.#onPushPullDone(address, result), to)
    }
  }

  get #firstTry(): Pick<SeedAddress, 'dueAt' | 'pauseMs'> {
    return { dueAt: this.#core.awake, pauseMs: this.#core.settings.seedRetryMs }
  }

  /**
   * Updates the table of seed addresses to match the latest DNS results, adding new addresses and removing old ones.
   */
  #updateAddresses(): void {
    const urls = new Set([...this.#names.flatMap((name) => name.urls ?? []), ...this.#extraSeeds.keys()])
    for (const url of this.#addresses.keys()) if (!urls.has(url)) this.#addresses.delete(url)
    for (const url of urls) {
      if (this.#addresses.has(url)) continue
      const untried = { isBusy: false, triedAt: undefined, answeredBy: undefined, isSilent: true }
      this.#addresses.set(url, { url, ...this.#firstTry, ...untried })
    }
  }

  #onPushPullDone(address: SeedAddress, result: PushPullResult): void {
    address.isBusy = false
    address.triedAt = this.#core.awake
    address.answeredBy = result.type === 'done' ? result.peer : undefined
    if (this.#core.isSearching) address.isSilent = isUnanswered(result) && !this.#isOnThisMachine(address.url)
    if (result.type === 'done') address.loggedCode = undefined
    if (result.type === 'done' || result.outcome.type === 'refused') address.rejection = undefined
    this.#tryLater(address, result.type !== 'done' && address.rejection === undefined)
    // If another node replied, record that and reset the backoff. A reply from this node itself does not count, but the
    // address is retried, because it may be a load balancer in front of several nodes.
    if (result.type === 'done' && result.peer.instance !== this.#core.self.instance) {
      address.pauseMs = this.#core.settings.seedRetryMs
      this.#hasMet = true
      this.#hasMetMember ||= result.peer.status === 'alive'
    }
  }

  get isAllTried(): boolean {
    const isLookedUp = this.#names.every(({ urls }) => urls !== undefined)
    return isLookedUp && [...this.#addresses.values()].every(({ triedAt }) => triedAt !== undefined)
  }

  /**
   * Whether missing seeds are retried without backoff. A small fleet that has lost no member does so too, because it may
   * have started before its seed. A node that has joined after a death leaves that to the members that saw the death.
   */
  get #retriesEagerly(): boolean {
    const { liveCount, memberList } = this.#core
    return this.#isEager || (liveCount <= eagerNodesMean && [...memberList.dead()].length === 0)
  }

  /** Schedules the next attempt. `isMissing` means that a restarted seed may appear at this name or address. */
  #tryLater(tried: Pick<SeedAddress, 'dueAt' | 'pauseMs'>, isMissing: boolean): void {
    const { awake, settings, isSearching, liveCount } = this.#core
    if (isMissing && this.#retriesEagerly) tried.pauseMs = settings.seedRetryMs
    tried.dueAt = awake + tried.pauseMs
    if (isSearching) return
    tried.pauseMs = Math.min(liveCount === 1 ? settings.aloneRetryMs : settings.reconnectMs, 2 * tried.pauseMs)
  }

  /**
   * Returns true if a seed address can be skipped for now. That is the case if the address belongs to a live member, or
   * if a live member recently replied there. A skipped address is checked again later, because a node from a separate
   * part of the fleet may take it over.
   */
  #canSkip(address: SeedAddress): boolean {
    const { memberList, isSearching, settings, awake, liveCount } = this.#core
    if (isSearching) return false
    const { url, answeredBy, triedAt = awake } = address
    const visitMs = pushPullIntervalMs(settings, liveCount) * this.#addresses.size
    const isKnown = answeredBy !== undefined && memberList.livePeer(answeredBy.name) !== undefined
    if (!(isKnown && awake - triedAt < visitMs) && !this.#isAddressOfMember(url)) return false
    address.dueAt = awake + settings.reconnectMs
    return true
  }

  #leadsToMember({ urls = [] }: SeedName): boolean {
    return urls.some((url) => {
      const name = this.#addresses.get(url)?.answeredBy?.name
      return (name !== undefined && this.#core.memberList.live.has(name)) || this.#isAddressOfMember(url)
    })
  }

  #isAddressOfMember(url: string): boolean {
    const { memberList } = this.#core
    for (const peer of memberList.live) if (memberList.livePeer(peer)?.urls.peer === url) return true
    return false
  }
}

function isUnanswered(result: PushPullResult): boolean {
  if (result.type === 'done') return false
  const { outcome } = result
  return outcome.type === 'late' || (outcome.type === 'failed' && !outcome.refusal && !outcome.isAnswered)
}

/** If a seed name has more addresses than this, each DNS lookup picks a random subset. */
const addressesMax = 64

/** Matches an IPv4 address or a bracketed IPv6 address, neither of which needs a DNS lookup. */
export const isAddress = /^(\d+\.\d+\.\d+\.\d+|\[.*\])$/

/**
 * One configured seed, whose host name is resolved periodically for the life of the node. The name may have many
 * changing addresses, as with a headless Kubernetes Service, `docker compose --scale` or Docker Swarm's `tasks.NAME`.
 */
export class SeedName {
  readonly url: string
  readonly host: string
  /** The seed's current addresses as URLs, or undefined before the first successful DNS lookup. */
  urls: readonly string[] | undefined
  /** False before the first DNS lookup has ended, and if the latest one has failed. */
  isResolved = false
  isBusy = false
  dueAt: number
  pauseMs: number

  constructor(url: string, first: { readonly dueAt: number; readonly pauseMs: number }) {
    this.url = url
    this.host = new URL(url).hostname
    this.dueAt = first.dueAt
    this.pauseMs = first.pauseMs
    if (isAddress.test(this.host)) {
      this.urls = [url]
      this.isResolved = true
      this.dueAt = Number.POSITIVE_INFINITY
    }
  }

  /**
   * Stores the result of a DNS lookup. If the lookup failed (`addresses` is undefined), the previous addresses are
   * kept.
   */
  found(addresses: readonly string[] | undefined, random: () => number): void {
    this.isResolved = addresses !== undefined
    if (addresses === undefined) return
    const drawn = shuffle([...new Set(addresses)], random).slice(0, addressesMax)
    this.urls = drawn.map((address) => urlAt(this.url, address))
  }
}

/** Returns the URL with its host name replaced by the given IP address. */
function urlAt(url: string, address: string): string {
  const { protocol, port } = new URL(url)
  const host = address.includes(':') ? `[${address}]` : address
  return `${protocol}//${host}${port === '' ? '' : `:${port}`}`
}

/** How often the warning that this node has no peers is repeated. */
const aloneWarningIntervalMs = 60_000

/** Logs a periodic warning while a node that has seeds knows no other live member, and logs again when it finds one. */
export class AloneWarning {
  readonly #core: MembershipCore
  #isAlone = false
  #warnAt = 0

  constructor(core: MembershipCore) {
    this.#core = core
  }

  /** `seeds` lists the configured seed URLs, without this node's own. */
  tick(seeds: readonly string[]): void {
    const { liveCount, awake } = this.#core
    if (liveCount > 1 || seeds.length === 0) {
      if (this.#isAlone) this.#core.log('info', 'this node has found other members and is no longer alone')
      this.#isAlone = false
      return
    }
    if (this.#isAlone && awake < this.#warnAt) return
    this.#isAlone = true
    this.#warnAt = awake + aloneWarningIntervalMs
    const text = 'no other node is reachable through the seeds; this node serves requests alone and keeps retrying them'
    this.#core.log('warn', text, { seeds, code: 'RINGHOLD_SEEDS_UNREACHABLE' })
  }
}
