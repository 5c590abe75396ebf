/**
 * Counts the commands and scripts that a node refuses although Redis would run them. Many libraries swallow such
 * errors, so these counts may be the only sign that a rate limiter or a cache does nothing.
 *
 * The code that refuses a command gives its error a refusal code, and the client's node counts it with the reply.
 */
import type { FastifyBaseLogger } from 'fastify'
import type { OversizedWrites } from '../observability/oversized-writes.ts'
import { type CommandError, oversizedWrite } from '../operations/wire/errors.ts'
import type { Access } from './access.ts'

/** The client that gets an error reply. */
export interface RefusedClient {
  readonly name: string | undefined
  readonly address: string | undefined
  /** The selected cache. */
  readonly cache: string
  readonly access: Pick<Access, 'allows'>
}

export class Refusals {
  readonly #logger: Pick<FastifyBaseLogger, 'warn'>
  readonly #oversizedWrites: OversizedWrites
  readonly #counts = new Map<string, number>()

  constructor(logger: Pick<FastifyBaseLogger, 'warn'>, oversizedWrites: OversizedWrites) {
    this.#logger = logger
    this.#oversizedWrites = oversizedWrites
  }

  /** The number of refusals since the start, by code. */
  get counts(): Record<string, number> {
    return Object.fromEntries(this.#counts)
  }

  /** Counts an error reply if it is a refusal, and logs the first of each code. Arguments are never logged. */
  record({ refusal, target }: CommandError, { name, address, cache, access }: RefusedClient): void {
    if (refusal === undefined) return
    if (refusal === oversizedWrite) {
      // The parser refuses a size before permissions are checked, and a client must not add keys to another's report.
      const written = target ?? { cache }
      const mayWrite = access.allows({ type: 'set', cache: written.cache })
      this.#oversizedWrites.record({ interface: 'redis', name, address }, mayWrite ? written : undefined)
      return
    }
    const count = this.#counts.get(refusal) ?? 0
    this.#counts.set(refusal, count + 1)
    if (count > 0) return
    this.#logger.warn(
      { command: refusal, client: name, address },
      'refused a Redis command that is not supported; the client may hide this error, and repeats are only counted',
    )
  }
}
