/** The handlers that `withRinghold` names. A server creates their client from its own environment variables. */
import { Ringhold } from '../index.ts'
import { cacheComponentsHandler, cacheHandler, type PageHandlerClass } from './next.ts'
import { isBuilding, isDeveloping, optionsVariable, recordedOptions } from './next-build.ts'
import type { WithRingholdOptions } from './next-config.ts'
import { cacheNames, exitIfInFleet, reasonOf } from './next-names.ts'
import { warningsOf } from './warnings.ts'

/** Marks a process that has logged its error. Next.js bundles a second copy of this file into proxy.js. */
const hasLogged = Symbol.for('ringhold.next.hasLogged')

/** Returns the options of `withRinghold`. In standalone output, next.config does not run, but the build has them. */
function passedOptions(): WithRingholdOptions | undefined {
  const { distDir = '.next' } = JSON.parse(process.env.__NEXT_PRIVATE_STANDALONE_CONFIG ?? '{}')
  // In `next dev`, a record is that of an earlier build for production.
  const text = process.env[optionsVariable] ?? (isDeveloping() ? undefined : recordedOptions(distDir))
  return text === undefined ? undefined : JSON.parse(text)
}

function configuredCaches() {
  const names = cacheNames()
  const client = Ringhold.fromEnv()
  // The application cannot listen to this client, which would otherwise keep quiet about an outage or a wrong address.
  client.on('error', warningsOf('the Next.js cache'))
  return { pages: client.cache(names.pages), components: client.cache(names.components), hasFleet: true }
}

/** Returns caches that are always in an outage, because no server can listen on port 0. */
function unreachableCaches() {
  const client = new Ringhold({ nodes: 'http://127.0.0.1:0' })
  return { pages: client.cache('pages'), components: client.cache('components'), hasFleet: false }
}

function cachesOf() {
  if (isBuilding()) return unreachableCaches()
  try {
    return configuredCaches()
  } catch (error) {
    exitIfInFleet(error)
    if (!(hasLogged in globalThis)) console.error(`Ringhold caches nothing for this Next.js server: ${reasonOf(error)}`)
    Object.defineProperty(globalThis, hasLogged, { value: true })
    return unreachableCaches()
  }
}

/**
 * Returns a handler for which every invalidation expires its entries at once. In an outage, a prerendered page that is
 * only marked as stale waits for the fleet's return, which a server without a fleet would never see.
 */
function expiringAtOnce(Handler: PageHandlerClass): PageHandlerClass {
  return class extends Handler {
    override revalidateTag(tags: string | string[]): Promise<void> {
      return super.revalidateTag(tags)
    }
  }
}

const caches = cachesOf()
const handlerOptions = { localBytesMax: passedOptions()?.localBytesMax }
const pagesHandler = cacheHandler(caches.pages, handlerOptions)

export const pages = caches.hasFleet ? pagesHandler : expiringAtOnce(pagesHandler)
export const components = cacheComponentsHandler(caches.components, handlerOptions)
