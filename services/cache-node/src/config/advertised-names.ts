/** Periodically checks that the host names in a node's advertised URLs resolve, and warns if they do not. */
import { hostname } from 'node:os'
import type { FastifyBaseLogger } from 'fastify'
import { addressesOf } from '../net/reachability.ts'
import type { SharedTimer } from '../runtime/shared-timer.ts'
import { isPod } from './addresses.ts'

/** The interval between DNS checks. The first check also waits, because a new name may not have propagated yet. */
const lookMs = 10_000

export interface AdvertisedNamesOptions {
  readonly urls: { readonly client: string; readonly peer: string }
  readonly logger: Pick<FastifyBaseLogger, 'warn'>
  /** Looks up all addresses of a host. Default: the system's resolver. */
  readonly lookUp?: typeof addressesOf
}

interface Advertised {
  /** The environment variable that sets the URL. */
  readonly variable: 'RINGHOLD_URL' | 'RINGHOLD_PEER_URL'
  readonly url: string
}

/** Periodically checks that the host names in a node's advertised URLs resolve, and warns if they do not. */
export class AdvertisedNames {
  readonly #advertised: readonly Advertised[]
  readonly #logger: Pick<FastifyBaseLogger, 'warn'>
  readonly #lookUp: typeof addressesOf
  /** One message for each advertised URL whose host name failed the latest DNS check. */
  warnings: readonly string[] = []

  constructor({ urls, logger, lookUp = addressesOf }: AdvertisedNamesOptions) {
    this.#advertised = [
      { variable: 'RINGHOLD_URL', url: urls.client },
      { variable: 'RINGHOLD_PEER_URL', url: urls.peer },
    ]
    this.#logger = logger
    this.#lookUp = lookUp
  }

  /** Starts the periodic DNS check, and returns a function that stops it. */
  watch(timer: Pick<SharedTimer, 'every'>): () => void {
    return timer.every(lookMs, () => void this.look())
  }

  async look(): Promise<void> {
    const warnings = await Promise.all(this.#advertised.map((advertised) => this.#warningOf(advertised)))
    const known = new Set(this.warnings)
    this.warnings = warnings.filter((warning) => warning !== undefined)
    for (const warning of this.warnings) if (!known.has(warning)) this.#logger.warn(warning)
  }

  async #warningOf({ variable, url }: Advertised): Promise<string | undefined> {
    const host = new URL(url).hostname
    const isOwnNameOfPod = isPod && host === hostname()
    if (!isOwnNameOfPod && (await this.#lookUp(host))?.length !== 0) return undefined
    return `other machines cannot resolve the advertised host name ${host}: set ${variable} to a URL with a reachable name or IP address`
  }
}
