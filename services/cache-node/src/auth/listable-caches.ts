import type { IncomingMessage } from 'node:http'
import type { Authorizer } from './authorizer.ts'
import { allowed } from './principal.ts'

export interface ListableCaches {
  readonly includes: (cache: string) => boolean
  /** Whether the principal's permissions exclude some requested caches. It does not reveal whether those exist. */
  readonly isRestricted: boolean
}

/**
 * Authorizes a request for the keys of one cache or, without `cache`, of all caches that its principal may read. The
 * request counts as one command. Throws like `Authorizer.check` if the principal may read none of them.
 */
export function listableCaches(
  authorizer: Authorizer,
  request: IncomingMessage,
  cache: string | undefined,
): ListableCaches {
  const principal = authorizer.principalOf(request)
  const includes = (name: string): boolean =>
    name === (cache ?? name) && allowed(principal, { type: 'keys', cache: name })
  // No cache can be named `*`, so that name has the permission of all caches that the principal does not list.
  const requested = cache === undefined ? ['*', ...principal.caches.keys()] : [cache]
  authorizer.check(principal, { type: 'keys', cache: requested.find(includes) ?? cache ?? 'default' })
  return { includes, isRestricted: !requested.every(includes) }
}
