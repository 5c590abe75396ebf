import type { IncomingMessage } from 'node:http'
import type { Authorizer } from './authorizer.ts'
import { allowed, type Principal } from './principal.ts'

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
  const requested = cache === undefined ? allCachesOf(principal) : [cache]
  authorizer.check(principal, { type: 'keys', cache: requested.find(includes) ?? cache ?? 'default' })
  return { includes, isRestricted: !requested.every(includes) }
}

/** Returns names whose permissions stand for those of all caches. No cache is named `*`, so it stands for the unlisted ones. */
export function allCachesOf({ caches }: Principal): string[] {
  return ['*', ...caches.keys()]
}

export interface CompleteListing {
  readonly includes: (cache: string) => boolean
  /** Throws RINGHOLD_FORBIDDEN if the listing would now omit a cache. */
  readonly checkComplete: () => void
}

/**
 * Authorizes a request for the keys of the named caches or, without names, of all stored ones. The request counts as one
 * command. Throws like `Authorizer.check` unless the principal may read all of them, because omitting a cache would make
 * a backup incomplete. The decision uses only the names of caches, which are open, and so reveals nothing about keys.
 */
export function completeListing(
  authorizer: Authorizer,
  request: IncomingMessage,
  named: readonly string[] | undefined,
  stored: () => Iterable<string>,
): CompleteListing {
  const principal = authorizer.principalOf(request)
  const { includes, isRestricted } = listableCaches(authorizer, request, named?.[0])
  const checkComplete = (): void => {
    for (const cache of named ?? (isRestricted ? stored() : []))
      authorizer.checkPermission(principal, { type: 'keys', cache })
  }
  checkComplete()
  const names = new Set(named)
  return { includes: named === undefined ? includes : (cache) => names.has(cache), checkComplete }
}
