/** The handlers that `withRinghold` names. A server creates their client from its own environment variables. */
import { Ringhold, type RingholdError } from '../index.ts'
import { badOption } from '../protocol/bad-option.ts'
import { cacheComponentsHandler, cacheHandler } from './next.ts'
import { isBuilding, isDeveloping, optionsVariable, recordedOptions } from './next-build.ts'
import { siteName, type WithRingholdOptions } from './next-config.ts'
import { warningsOf } from './warnings.ts'

/** Marks a process that has logged its error. Next.js bundles a second copy of this file into proxy.js. */
const hasLogged = Symbol.for('ringhold.next.hasLogged')

const cacheNameLengthMax = 64

/** Returns the options of `withRinghold`. In standalone output, next.config does not run, but the build has them. */
function passedOptions(): WithRingholdOptions | undefined {
  const { distDir = '.next' } = JSON.parse(process.env.__NEXT_PRIVATE_STANDALONE_CONFIG ?? '{}')
  // In `next dev`, a record is that of an earlier build for production.
  const text = process.env[optionsVariable] ?? (isDeveloping() ? undefined : recordedOptions(distDir))
  return text === undefined ? undefined : JSON.parse(text)
}

/**
 * Returns the names of the site's caches. The site's name has no default and is no part of the build, because one build
 * runs in several environments, which must not share their data.
 */
function cacheNames(): { pages: string; components: string } {
  const name = siteName()
  if (name === '')
    throw badOption(
      'RINGHOLD_NEXT_NAME is not set; set it to a name for this site and environment, such as shop-staging',
    )
  // `next dev` reads the same .env as `next start`. With its suffix at the end, no other name gives the same caches.
  const suffix = isDeveloping() ? '-dev' : ''
  const lengthMax = cacheNameLengthMax - `-components${suffix}`.length
  if (!/^[a-z0-9][a-z0-9_-]*$/.test(name) || name.length > lengthMax) {
    const rule = `must be 1 to ${lengthMax} lowercase letters, digits, "-" or "_", and start with a letter or digit`
    throw badOption(`RINGHOLD_NEXT_NAME ${rule}, not ${JSON.stringify(name)}`)
  }
  return { pages: `${name}-pages${suffix}`, components: `${name}-components${suffix}` }
}

function configuredCaches() {
  const names = cacheNames()
  const client = Ringhold.fromEnv()
  // The application cannot listen to this client, which would otherwise keep quiet about an outage or a wrong address.
  client.on('error', warningsOf('the Next.js cache'))
  return { pages: client.cache(names.pages), components: client.cache(names.components) }
}

/** Returns caches that are always in an outage, because no server can listen on port 0. */
function unreachableCaches() {
  const client = new Ringhold({ nodes: 'http://127.0.0.1:0' })
  return { pages: client.cache('pages'), components: client.cache('components') }
}

function cachesOf() {
  if (isBuilding()) return unreachableCaches()
  try {
    return configuredCaches()
  } catch (error) {
    const reason = (error as RingholdError).facts?.detail ?? error
    if (!(hasLogged in globalThis)) console.error(`Ringhold caches nothing for this Next.js server: ${reason}`)
    Object.defineProperty(globalThis, hasLogged, { value: true })
    return unreachableCaches()
  }
}

const caches = cachesOf()
const handlerOptions = { localBytesMax: passedOptions()?.localBytesMax }

export const pages = cacheHandler(caches.pages, handlerOptions)
export const components = cacheComponentsHandler(caches.components, handlerOptions)
