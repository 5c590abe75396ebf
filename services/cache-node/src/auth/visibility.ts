/** Decides how much a principal may see of other clients and their slow commands. */
import type { SlowEntry } from '../observability/slow-log.ts'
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

/** Returns what identifies a client in the audit log: the name of its access token, or its address if it has none. */
export function auditNameOf(principal: Principal | undefined, address: string | undefined): string {
  const name = principal && accessTokenNameOf(principal)
  return name === undefined || name === 'anonymous' ? String(address) : name
}
