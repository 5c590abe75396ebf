/**
 * Counts the writes that a node refuses as too large, on all interfaces. Cache libraries tend to swallow the error, and
 * then load the largest values from their source on every request.
 */
import { checkCacheName, defaultLimits, RingholdError } from '@ringhold/sdk/internal/protocol'
import type { ClientInterface } from './client-list.ts'
import { keyTextOf, type StableKey } from './command-timer.ts'

export interface WritingClient {
  readonly interface: ClientInterface
  readonly name?: string | undefined
  readonly address?: string | undefined
}

/** The cache and the key of a write. The key is unknown if a whole batch or transaction was too large. */
export interface WriteTarget {
  readonly cache: string
  readonly key?: string | undefined
}

export interface OversizedKey {
  readonly cache: string
  readonly key?: string
  readonly count: number
}

/** The most keys that a node remembers. */
export const oversizedKeysMax = 32

interface Logger {
  warn(fields: object, message: string): void
}

export class OversizedWrites {
  count = 0
  readonly #logger: Logger
  readonly #logged = new Set<ClientInterface>()
  /** The keys in the order of their latest refusal. */
  readonly #keys = new Map<string, OversizedKey>()

  constructor(logger: Logger) {
    this.#logger = logger
  }

  /** Counts a refused write, and logs the first one of each interface. Keys are never logged. */
  record(client: WritingClient, target?: WriteTarget): void {
    this.count++
    const cache = validCacheOf(target)
    if (cache !== undefined) this.#remember(cache, target?.key)
    if (this.#logged.has(client.interface)) return
    this.#logged.add(client.interface)
    this.#logger.warn(
      { interface: client.interface, client: client.name, address: client.address, cache },
      'refused a write as too large; the client may hide this error, and repeats are only counted',
    )
  }

  /** Returns the refused keys, the latest first. A cache that the caller may not read has one row, without a key. */
  list(isReadable: (cache: string) => boolean): OversizedKey[] {
    const rows = new Map<string, OversizedKey>()
    for (const [id, row] of [...this.#keys].reverse()) {
      const { cache, count } = row
      if (isReadable(cache)) rows.set(id, row)
      else rows.set(cache, { cache, count: count + (rows.get(cache)?.count ?? 0) })
    }
    return [...rows.values()]
  }

  #remember(cache: string, wholeKey: string | undefined): void {
    const key = wholeKey && Buffer.from(wholeKey).toString('utf8', 0, defaultLimits.keyBytesMax)
    const id = `${cache}/${key ?? ''}`
    const count = 1 + (this.#keys.get(id)?.count ?? 0)
    this.#keys.delete(id)
    this.#keys.set(id, { cache, ...(key && { key }), count })
    if (this.#keys.size > oversizedKeysMax) this.#keys.delete(this.#keys.keys().next().value as string)
  }
}

/** Returns the cache of a write unless its name is invalid. The size of a write can be checked before its names are. */
function validCacheOf(target: WriteTarget | undefined): string | undefined {
  try {
    checkCacheName(target?.cache)
    return target?.cache
  } catch {
    return undefined
  }
}

export function targetOf(key: StableKey): WriteTarget {
  return { cache: key.cache, key: keyTextOf(key) }
}

/** Returns whether an error refuses a value that a client has sent. The same code also refuses a large reply. */
export function isOversizedWrite(type: string, error: unknown): boolean {
  return type === 'set' && error instanceof RingholdError && error.code === 'RINGHOLD_VALUE_TOO_LARGE'
}
