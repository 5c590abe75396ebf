/**
 * Leases: who loads what the fleet lacks. There is one for a key at most, with the node that coordinates the key, in memory only.
 *
 *      ask ─┬─► given ───────────► the key is written to: the lease is gone, and whoever waits is told
 *           └─► another has it ─┬─► the same
 *                               ├─► it was given up: whoever waits loads without one
 *                               ├─► its time is over: the first who waits has it
 *                               └─► waited long enough: may ask again
 *
 * A value that was loaded is stored only under a lease that is still there: whatever happened to the key meanwhile has ended it.
 * A node that takes a token over knows nothing of its leases: that costs one more load. Keys are told apart by 32 bits of a hash;
 * of two that share them one waits for the other, or loads once more.
 */
import { hash32, hash32Bytes } from '@ringhold/sdk/ring'
import { tagHashes } from '../../store/tag-log.ts'
import { InvalidatedTags } from './invalidated-tags.ts'

/** KeyPlace is a key of a cache, and the token that it belongs to. */
export interface LeasedKey {
  readonly token: number
  readonly cache: string
  readonly key: Uint8Array
}

/**
 * Answer is what becomes of an request. 'held': another has the lease, still. 'changed': the key is not as it was any more. 'free': the
 * holder has nothing to share, so that all who wait had better load at once, not one behind the other.
 */
export type LeaseResult = 'given' | 'held' | 'changed' | 'free'

export interface LeaseRequest {
  /** The number that its holder has chosen for it. Who asks again with the same one still has it. */
  readonly lease: number
  /** For how long it is given, in milliseconds. */
  readonly ttlMs: number
  /** How long to wait for that of another. */
  readonly waitMs: number
  readonly now: number
  /** The number of the requesting client. Clients without one, such as plain HTTP clients, count as a single client. */
  readonly client?: number
}

interface Waiter extends LeaseRequest {
  readonly onResult: (result: LeaseResult) => void
  readonly dueAt: number
}

interface Lease {
  readonly id: number
  readonly token: number
  readonly cache: string
  readonly waiters: Waiter[]
  readonly holder: LeaseHolder
  /** The number of the latest tag invalidation before the lease was granted. */
  readonly since: number
  readonly until: number
}

/** The leases that one client holds in one cache. */
interface LeaseHolder {
  readonly name: string
  /** The hashes of their keys, oldest first. */
  readonly hashes: Set<number>
}

export interface LeasesLimits {
  /** The most leases at a time. Beyond it, the holder with the most leases loses its oldest one. */
  readonly leasesMax: number
  /** Who waits for them, all together. Who comes then is told to ask again. */
  readonly waitersMax: number
  /** The most tag invalidations that are remembered for loads in progress. */
  readonly invalidatedTagsMax: number
}

/** A lease is given for so long at most: its holder prolongs it. */
const ttlMsMax = 60_000
/** Less than the time that a node waits for the answer to a command that it has passed on. */
const waitMsMax = 500

const defaultLimits: LeasesLimits = { leasesMax: 65_536, waitersMax: 65_536, invalidatedTagsMax: 65_536 }

export class Leases {
  /** By the hash of their keys. */
  readonly #leases = new Map<number, Lease>()
  readonly #holders = new Map<string, LeaseHolder>()
  /** The holder with the most leases, as of the last grant to each. A client that floods the table is soon this one. */
  #largest: LeaseHolder | undefined
  readonly #invalidated: InvalidatedTags
  readonly #limits: LeasesLimits
  #waiting = 0
  /** Nothing ends by itself before. */
  #dueAt = Number.POSITIVE_INFINITY

  constructor(limits: Partial<LeasesLimits> = {}) {
    this.#limits = { ...defaultLimits, ...limits }
    this.#invalidated = new InvalidatedTags(this.#limits.invalidatedTagsMax)
  }

  get size(): number {
    return this.#leases.size
  }

  /** ask returns the answer where it is known at once; otherwise `tell` is called with it, once. */
  request(place: LeasedKey, request: LeaseRequest, onResult: (result: LeaseResult) => void): LeaseResult | undefined {
    const hash = hashOf(place)
    const present = this.#leases.get(hash)
    if (present === undefined || present.until <= request.now || present.id === request.lease) {
      const since = present?.id === request.lease ? present.since : this.#invalidated.latest
      this.#grant(hash, place, { request, waiters: present?.waiters ?? [], since })
      return 'given'
    }
    if (request.waitMs <= 0 || this.#waiting >= this.#limits.waitersMax) return 'held'
    const dueAt = request.now + Math.min(request.waitMs, waitMsMax)
    this.#waiting++
    present.waiters.push({ ...request, onResult, dueAt })
    this.#dueAt = Math.min(this.#dueAt, dueAt)
    return undefined
  }

  /** isHeld tells whether a lease is still there, and nothing has happened to its key, nor to these tags. */
  isHeld(place: LeasedKey, lease: number, now: number, tags?: Uint8Array): boolean {
    const hash = hashOf(place)
    const present = this.#leases.get(hash)
    if (present === undefined || present.id !== lease || present.until <= now) return false
    const isInvalidated = tags !== undefined && this.#invalidated.hasAny(present.cache, tagHashes(tags), present.since)
    if (isInvalidated) this.#drop(hash, present, 'changed')
    return !isInvalidated
  }

  /** end gives a lease up. */
  release(place: LeasedKey, lease: number): void {
    const hash = hashOf(place)
    const present = this.#leases.get(hash)
    if (present?.id === lease) this.#drop(hash, present, 'free')
  }

  /** changed says that a key was written to or deleted. Cheap as long as there are no leases. */
  changed(place: LeasedKey): void {
    if (this.#leases.size === 0) return
    const hash = hashOf(place)
    const present = this.#leases.get(hash)
    if (present !== undefined) this.#drop(hash, present, 'changed')
  }

  /** cut says that a whole cache was cleared, or a tag in it: which keys have that is known only when they are loaded. */
  invalidated(cache: string, tag?: number): void {
    if (tag !== undefined) this.#invalidated.add(cache, tag)
    else for (const [hash, lease] of this.#leases) if (lease.cache === cache) this.#drop(hash, lease, 'changed')
  }

  /** keep drops the leases of all tokens but those that this node still coordinates. */
  retainTokens(isOurs: (token: number) => boolean): void {
    for (const [hash, lease] of this.#leases) if (!isOurs(lease.token)) this.#drop(hash, lease, 'held')
  }

  /** tick ends what is over. */
  tick(now: number): void {
    if (now < this.#dueAt) return
    this.#dueAt = Number.POSITIVE_INFINITY
    for (const [hash, lease] of this.#leases) {
      if (lease.until <= now) this.#grantToNext(hash, lease, now)
      else this.#timeOutWaiters(lease, now)
    }
  }

  #grant(
    hash: number,
    { token, cache }: Omit<LeasedKey, 'key'>,
    { request, waiters, since }: { request: LeaseRequest; waiters: Waiter[]; since: number },
  ): void {
    const until = request.now + Math.min(request.ttlMs, ttlMsMax)
    // This comes before the removal, so that renewing the only lease of a cache keeps its invalidations.
    this.#invalidated.retain(cache)
    this.#remove(hash)
    const holder = this.#holderOf(cache, request.client)
    holder.hashes.add(hash)
    this.#leases.set(hash, { id: request.lease, token, cache, waiters, holder, since, until })
    this.#dueAt = Math.min(this.#dueAt, until)
    if (this.#largest === undefined || holder.hashes.size > this.#largest.hashes.size) this.#largest = holder
    if (this.#leases.size <= this.#limits.leasesMax) return
    const oldest = this.#largest.hashes.values().next().value as number
    this.#drop(oldest, this.#leases.get(oldest) as Lease, 'held')
  }

  #holderOf(cache: string, client = 0): LeaseHolder {
    const name = `${cache}/${client}`
    const holder = this.#holders.get(name) ?? { name, hashes: new Set<number>() }
    this.#holders.set(name, holder)
    return holder
  }

  #remove(hash: number): void {
    const lease = this.#leases.get(hash)
    if (lease === undefined) return
    const { holder, cache } = lease
    this.#leases.delete(hash)
    this.#invalidated.release(cache)
    holder.hashes.delete(hash)
    if (holder.hashes.size === 0) this.#holders.delete(holder.name)
  }

  /** The first who waits has the lease now. */
  #grantToNext(hash: number, lease: Lease, now: number): void {
    const [next, ...waiters] = lease.waiters
    this.#remove(hash)
    if (next === undefined) return
    this.#waiting--
    this.#grant(hash, lease, { request: { ...next, now }, waiters, since: this.#invalidated.latest })
    next.onResult('given')
  }

  #drop(hash: number, { waiters }: Lease, result: LeaseResult): void {
    this.#remove(hash)
    this.#waiting -= waiters.length
    for (const { onResult: tell } of waiters) tell(result)
  }

  #timeOutWaiters(lease: Lease, now: number): void {
    const { waiters, until } = lease
    for (let at = waiters.length - 1; at >= 0; at--) {
      const { dueAt, onResult: tell } = waiters[at] as Waiter
      if (dueAt <= now) {
        waiters.splice(at, 1)
        this.#waiting--
        tell('held')
      } else this.#dueAt = Math.min(this.#dueAt, dueAt)
    }
    this.#dueAt = Math.min(this.#dueAt, until)
  }
}

function hashOf({ cache, key }: LeasedKey): number {
  return hash32Bytes(key, hash32(cache, 0))
}
