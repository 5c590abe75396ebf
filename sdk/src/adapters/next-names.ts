/** The names of a Next.js site's caches, and the end of a server that cannot use them. */
import type { RingholdError } from '../protocol/errors.ts'
import { isDeveloping } from './next-build.ts'
import { cacheNameLengthMax, hasVariable, siteNameIn } from './site-name.ts'

/** Returns the names of the site's caches. Throws RINGHOLD_BAD_OPTION unless RINGHOLD_NEXT_NAME is valid. */
export function cacheNames(): { pages: string; components: string } {
  // `next dev` reads the same .env as `next start`. With its suffix at the end, no other name gives the same caches.
  const suffix = isDeveloping() ? '-dev' : ''
  const name = siteNameIn('RINGHOLD_NEXT_NAME', cacheNameLengthMax - `-components${suffix}`.length)
  return { pages: `${name}-pages${suffix}`, components: `${name}-components${suffix}` }
}

/**
 * Ends a production server that was given a fleet, but whose variables are invalid. It is one of several, and would
 * look healthy while it serves the pages that the others have invalidated.
 */
export function exitIfInFleet(error: unknown): void {
  if (isDeveloping() || !hasVariable('RINGHOLD_NODES')) return
  console.error(`Ringhold stops this Next.js server: ${reasonOf(error)}`)
  process.exit(2)
}

export function reasonOf(error: unknown): unknown {
  return (error as RingholdError).facts?.detail ?? error
}
