/**
 * A principal is an identity with permissions: that of an access token, or of anonymous clients. Each command needs one
 * of three scopes, and each scope includes the ones before it:
 *
 *      read       get, list and count keys
 *      write      change, delete, lease, invalidate by tag
 *      admin      clear a cache, or all keys with a prefix
 */
import { type ByteCommand, RingholdError } from '@ringhold/sdk/protocol'
import { AccessTokenError } from '../net/problems.ts'
import { quoted } from '../net/validation-errors.ts'

export const scopes = ['none', 'read', 'write', 'admin'] as const
export type Scope = (typeof scopes)[number]

export interface Principal {
  /** The principal's name in the access token file. */
  readonly name: string
  /** The scope for all caches that are not listed in `caches`. */
  readonly scope: Scope
  readonly caches: ReadonlyMap<string, Scope>
  /** The rate limit in commands per second on each node, or undefined for no limit. */
  readonly perSecond: number | undefined
}

/** The principal of all clients when authentication is off. */
export const unrestricted: Principal = { name: 'unrestricted', scope: 'admin', caches: new Map(), perSecond: undefined }

/** An operation to authorize: a command on one key, or on a whole cache. */
export interface AccessRequest {
  readonly type: ByteCommand['type'] | 'keys' | 'count' | 'clear' | 'invalidate'
  readonly cache: string
}

const needed: Readonly<Record<AccessRequest['type'], Scope>> = {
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
  clear: 'admin',
}

/** Returns whether a principal has the scope that a command needs. */
export function allowed(principal: Principal, access: AccessRequest): boolean {
  if (principal === unrestricted) return true
  // A stream command decodes its cache name lazily, so the name is read only if there are per-cache scopes.
  const scope = principal.caches.size === 0 ? undefined : principal.caches.get(access.cache)
  return scopes.indexOf(scope ?? principal.scope) >= scopes.indexOf(needed[access.type])
}

/**
 * Returns the error for a principal that lacks the scope for a command. If the client sent no access token, the
 * challenge has no error code (RFC 6750 §3.1).
 */
export function forbidden({ name }: Principal, { type, cache }: AccessRequest, hasToken: boolean): RingholdError {
  const detail = `"${name}" does not have ${needed[type]} permission for the cache ${quoted(cache)}`
  const challenge = hasToken ? `Bearer error="insufficient_scope", scope="${needed[type]}"` : 'Bearer'
  return new AccessTokenError('RINGHOLD_FORBIDDEN', detail, challenge)
}

/** Rate limits per access token, implemented as a token bucket that holds one second's worth of commands. */
interface TokenBucket {
  commands: number
  at: number
}

export class Quotas {
  readonly #now: () => number
  /** The remaining allowance by principal name, so that reloading the access token file does not reset it. */
  readonly #left = new Map<string, TokenBucket>()

  /** `now` is in milliseconds on the monotonic clock. Default: performance.now. */
  constructor(now = () => performance.now()) {
    this.#now = now
  }

  /** Counts a command. Throws RINGHOLD_QUOTA_EXCEEDED if the principal is over its rate limit. */
  take({ name, perSecond }: Principal): void {
    if (perSecond === undefined) return
    const now = this.#now()
    const left = this.#left.get(name) ?? { commands: perSecond, at: now }
    this.#left.set(name, left)
    left.commands = Math.min(perSecond, left.commands + ((now - left.at) / 1_000) * perSecond)
    left.at = now
    if (left.commands < 1) {
      const detail = `"${name}" is limited to ${perSecond} commands per second on each node`
      throw new RingholdError('RINGHOLD_QUOTA_EXCEEDED', {
        detail,
        retryAfterMs: ((1 - left.commands) / perSecond) * 1_000,
      })
    }
    left.commands--
  }
}
