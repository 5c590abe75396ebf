/** Decides how much a principal may see of other clients and their slow commands. */
import { AccessTokenError } from '../net/problems.ts'
import type { SlowEntry } from '../observability/slow-log.ts'
import type { Audit } from './audit.ts'
import { allowed, type Principal, unrestricted } from './principal.ts'

/** Returns whether a principal may see other clients. The admin permission for single caches is not enough. */
function seesClients({ scope }: Principal): boolean {
  return scope === 'admin'
}

/** Returns whether `visibleEntries` can hide anything from a principal. */
export function isRestricted(principal: Principal): boolean {
  return !seesClients(principal) || [...principal.caches.values()].includes('none')
}

/** Returns the entries of the caches that a principal may read, without their clients unless it may see those. */
export function visibleEntries(entries: readonly SlowEntry[], principal: Principal): SlowEntry[] {
  const readable = entries.filter(({ cache }) => allowed(principal, { type: 'get', cache }))
  if (seesClients(principal)) return readable
  return readable.map((entry) =>
    entry.client.interface === 'peer' ? entry : { ...entry, client: { interface: entry.client.interface } },
  )
}

/** Returns the name of a principal's access token, or undefined if authentication is off. */
export function accessTokenNameOf(principal: Principal): string | undefined {
  return principal === unrestricted ? undefined : principal.name
}

/** Throws RINGHOLD_FORBIDDEN unless a principal has the admin permission for the whole node. */
export function checkAdmin(principal: Principal, action: string, audit: Audit): void {
  if (seesClients(principal)) return
  const { name } = principal
  audit.refused('RINGHOLD_FORBIDDEN', { by: name, command: action })
  const detail = `"${name}" may not ${action}; use an access token with the admin permission, not only for single caches`
  const challenge = name === 'anonymous' ? 'Bearer' : 'Bearer error="insufficient_scope", scope="admin"'
  throw new AccessTokenError('RINGHOLD_FORBIDDEN', detail, challenge)
}
