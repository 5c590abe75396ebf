/**
 * Determines which nodes a command contacts: those that the user names, otherwise the local fleet, otherwise the
 * default URL.
 */
import { listOf, withoutCredentials } from '@ringhold/cache-node/internal/settings'
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import { httpsUrlOf, refusePlaintext } from '@ringhold/sdk/internal/transport'
import { StateFolder } from '../local-fleet/state-folder.ts'
import { requiresTls } from './tls.ts'

/** The URL of the first node of a local fleet with default ports. */
export const defaultSeed = 'http://127.0.0.1:7001'

/** Maximum number of seed URLs, because all of them are queried concurrently. */
const seedsMax = 100

/**
 * Returns the seed URLs from the first source that is set: `--seeds`, RINGHOLD_NODES, the local fleet, or the default
 * URL.
 */
export function findSeeds(option: string | undefined, env: NodeJS.ProcessEnv): string[] {
  if (option !== undefined) return parseSeeds(option, '--seeds', env)
  if (env.RINGHOLD_NODES) return parseSeeds(env.RINGHOLD_NODES, 'RINGHOLD_NODES', env)
  const nodes = new StateFolder(env).read()?.nodes ?? []
  // Try running nodes first. Stopped nodes stay in the list, because one may have been restarted in the meantime.
  const sorted = [...nodes].sort((a, b) => Number(b.phase === 'running') - Number(a.phase === 'running'))
  if (sorted.length > 0) return sorted.map(({ url }) => url)
  return [requiresTls(env) ? httpsUrlOf(defaultSeed) : defaultSeed]
}

/**
 * Parses a list of URLs that are separated by commas or spaces. A bare `host:port` means https if the environment
 * requires TLS, and otherwise http. A path is kept as a prefix, and credentials and a query are dropped. Throws
 * RINGHOLD_BAD_OPTION if the list is invalid, or has an http URL although the environment requires TLS.
 */
export function parseSeeds(text: string, source: string, env: NodeJS.ProcessEnv = {}): string[] {
  const isTls = requiresTls(env)
  const parts = listOf(text)
  if (parts.length === 0) throw badSeeds(`${source} is empty`)
  if (parts.length > seedsMax) throw badSeeds(`${source} lists more than ${seedsMax} nodes`)
  const urls = parts.map((part) => {
    const address = part.includes('://') ? part : `${isTls ? 'https' : 'http'}://${part}`
    const url = URL.canParse(address) ? new URL(address) : undefined
    // An @ after the host means that a password with a slash was taken for a port and a path.
    if (url && /^https?:$/.test(url.protocol) && !url.pathname.includes('@'))
      return url.origin + url.pathname.replace(/\/+$/, '')
    // A password may contain a separator, so that it is spread over several parts.
    const shown = withoutCredentials(text.includes('@') ? text : part)
    throw badSeeds(`${source} contains ${JSON.stringify(shown)}, which is not a valid http(s) URL`)
  })
  if (isTls) refusePlaintext(urls, source, 'variables')
  return urls
}

function badSeeds(detail: string): RingholdError {
  return new RingholdError('RINGHOLD_BAD_OPTION', {
    detail: `${detail}; expected addresses such as ${defaultSeed} or 127.0.0.1:7001, separated by commas or spaces`,
  })
}
