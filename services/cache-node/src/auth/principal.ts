/**
 * A principal is a client's identity together with its permissions. Each access token has one, and anonymous clients
 * share one. Each command needs one of three permissions, and each permission includes the ones before it:
 *
 *      read       get, list and count keys
 *      write      change, delete, lease, invalidate by tag, clear a cache or a prefix
 *      admin      flush: FLUSHDB, FLUSHALL and SCRIPT FLUSH, which Redis also counts as dangerous commands
 */
import { type ByteCommand, RingholdError } from '@ringhold/sdk/internal/protocol'
import { AccessTokenError } from '../net/problems.ts'
import { quoted } from '../net/validation-errors.ts'
import type { ChannelGrant } from './channels.ts'

export const permissions = ['none', 'read', 'write', 'admin'] as const
export type Permission = (typeof permissions)[number]

export interface Principal {
  /** The principal's name in the access token file. */
  readonly name: string
  /** The permission for all caches that are not listed in `caches`. */
  readonly scope: Permission
  readonly caches: ReadonlyMap<string, Permission>
  /** The permissions for channels, if the principal's line has any. */
  readonly channels?: readonly ChannelGrant[]
  /** The rate limit in commands per second on each node, or undefined for no limit. */
  readonly perSecond: number | undefined
}

/** The principal of all clients when authentication is off. */
export const unrestricted: Principal = { name: 'unrestricted', scope: 'admin', caches: new Map(), perSecond: undefined }

/** An operation to authorize: a command on one key, or on a whole cache. */
export interface AccessRequest {
  readonly type: ByteCommand['type'] | 'keys' | 'count' | 'clear' | 'flush' | 'invalidate'
  readonly cache: string
  /** The program of an operation, which may be a batch of several commands. */
  readonly operation?: Uint8Array | undefined
}

const needed: Readonly<Record<AccessRequest['type'], Permission>> = {
  get: 'read',
  keys: 'read',
  count: 'read',
  set: 'write',
  delete: 'write',
  increment: 'write',
  touch: 'write',
  'get-and-touch': 'write',
  take: 'write',
  lease: 'write',
  invalidate: 'write',
  clear: 'write',
  flush: 'admin',
}

/** Returns whether a principal has the permission that a command needs. */
export function allowed(principal: Principal, access: AccessRequest): boolean {
  if (principal === unrestricted) return true
  // Reading `access.cache` may have to decode the name from a frame, so skip it unless it can make a difference.
  const scope = principal.caches.size === 0 ? undefined : principal.caches.get(access.cache)
  return permissions.indexOf(scope ?? principal.scope) >= permissions.indexOf(needed[access.type])
}

/** Returns a function that says whether a principal may read a cache. */
export function readableBy(principal: Principal): (cache: string) => boolean {
  return (cache) => allowed(principal, { type: 'get', cache })
}

/**
 * Returns the error for a principal that lacks the permission for a command. Its WWW-Authenticate header names an error
 * only if the client sent an access token (RFC 6750 §3.1).
 */
export function forbidden({ name }: Principal, { type, cache }: AccessRequest, hasToken: boolean): RingholdError {
  const detail = `"${name}" does not have ${needed[type]} permission for the cache ${quoted(cache)}`
  const challenge = hasToken ? `Bearer error="insufficient_scope", scope="${needed[type]}"` : 'Bearer'
  return new AccessTokenError('RINGHOLD_FORBIDDEN', detail, challenge)
}

/**
 * The state of one rate limit (token bucket algorithm): how many commands were still allowed at the time `at`. The
 * allowance refills continuously, up to one second's worth of commands.
 */
interface TokenBucket {
  commands: number
  at: number
  /**
   * Running totals: `queued` counts the commands that had to wait for the rate limit, and `served` those that have
   * since been allowed to run.
   */
  queued: number
  served: number
}

/**
 * Each rate limit reserves this many seconds' worth of commands for clients that are not being throttled. Until the
 * reserve is full, it gets half of the token bucket's refill and the queued commands get the rest, so neither starves.
 */
const reserveSeconds = 0.1

function reserveOf(perSecond: number): number {
  return Math.max(1, perSecond * reserveSeconds)
}

export class RateLimits {
  /** Reports a request that has to wait or is cut short. `take` reports the requests that it refuses. */
  readonly onThrottled: (name: string) => void
  readonly #now: () => number
  /**
   * The token bucket of each principal. It is keyed by name, so that reloading the access token file does not reset it.
   */
  readonly #left = new Map<string, TokenBucket>()

  /** `now` is in milliseconds on the monotonic clock. Default: performance.now. */
  constructor(now = () => performance.now(), onThrottled: (name: string) => void = () => {}) {
    this.onThrottled = onThrottled
    this.#now = now
  }

  /** Charges one command to a principal's rate limit. Throws RINGHOLD_QUOTA_EXCEEDED if the limit is used up. */
  take({ name, perSecond }: Principal): void {
    if (perSecond === undefined) return
    const left = this.#refilled(name, perSecond)
    if (left.commands < 1) {
      this.onThrottled(name)
      const detail = `"${name}" is limited to ${perSecond} commands per second on each node`
      throw new RingholdError('RINGHOLD_QUOTA_EXCEEDED', {
        detail,
        retryAfterMs: ((1 - left.commands) / perSecond) * 1_000,
      })
    }
    left.commands--
  }

  /**
   * Charges up to `count` commands to a principal's rate limit, and returns how many may run now. The share reserved
   * for unthrottled clients is used only if `mayUseReserve` is set and all the commands can then run.
   */
  takeAvailable({ name, perSecond }: Principal, count: number, mayUseReserve: boolean): number {
    if (perSecond === undefined) return count
    const left = this.#refilled(name, perSecond)
    const surplus = Math.max(0, Math.floor(left.commands - reserveOf(perSecond)))
    const taken = mayUseReserve && count <= left.commands ? count : Math.min(count, surplus)
    left.commands -= taken
    return taken
  }

  /** Adds `count` commands to the rate limit's FIFO wait queue, and returns their queue position for `msUntil`. */
  enqueue({ name, perSecond }: Principal, count: number): number {
    if (perSecond === undefined) return 0
    const left = this.#refilled(name, perSecond)
    left.queued += count
    return left.queued
  }

  /**
   * Returns the minimum wait in milliseconds until the rate limit lets queued commands run, or 0 if they may run now.
   * `ticket` is the queue position that `enqueue` returned.
   */
  msUntil({ name, perSecond }: Principal, ticket: number): number {
    if (perSecond === undefined) return 0
    return (Math.max(0, ticket - this.#refilled(name, perSecond).served) / perSecond) * 1_000
  }

  #refilled(name: string, perSecond: number): TokenBucket {
    const now = this.#now()
    const left = this.#left.get(name) ?? { commands: perSecond, at: now, queued: 0, served: 0 }
    this.#left.set(name, left)
    const refill = ((now - left.at) / 1_000) * perSecond
    const forReserve = Math.min(refill / 2, Math.max(0, reserveOf(perSecond) - left.commands))
    const served = Math.min(left.queued, left.served + refill - forReserve)
    left.commands = Math.min(perSecond, left.commands + refill - (served - left.served))
    left.served = served
    left.at = now
    return left
  }
}
