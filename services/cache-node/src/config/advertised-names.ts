/** Looks now and then whether the names in the URLs that a node advertises can be resolved, and says what to set when not. */
import { hostname } from 'node:os'
import type { FastifyBaseLogger } from 'fastify'
import { addressesOf } from '../net/reachability.ts'
import type { SharedTimer } from '../runtime/shared-timer.ts'
import { isPod } from './addresses.ts'

/** A name may be new, and not known everywhere yet: the first look is as late as all others. */
const lookMs = 10_000

export interface AdvertisedNamesOptions {
  readonly urls: { readonly client: string; readonly peer: string }
  readonly logger: Pick<FastifyBaseLogger, 'warn'>
  /** Looks up all addresses of a host. Default: the system's resolver. */
  readonly lookUp?: typeof addressesOf
}

interface Advertised {
  /** The variable that sets the URL. */
  readonly variable: 'RINGHOLD_URL' | 'RINGHOLD_PEER_URL'
  readonly url: string
}

export class AdvertisedNames {
  readonly #advertised: readonly Advertised[]
  readonly #logger: Pick<FastifyBaseLogger, 'warn'>
  readonly #lookUp: typeof addressesOf
  /** What is wrong now, in sentences. */
  warnings: readonly string[] = []

  constructor({ urls, logger, lookUp = addressesOf }: AdvertisedNamesOptions) {
    this.#advertised = [
      { variable: 'RINGHOLD_URL', url: urls.client },
      { variable: 'RINGHOLD_PEER_URL', url: urls.peer },
    ]
    this.#logger = logger
    this.#lookUp = lookUp
  }

  /** watch looks for as long as the node lives, and returns what ends that. */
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
    return `nobody can resolve ${host}, which this node advertises: set ${variable} to a URL with a name or address that others reach`
  }
}
