/**
 * Counts the writes that a node refuses as too large, on all interfaces. Cache libraries tend to swallow the error, and
 * then load the largest values from their source on every request.
 */
import { RingholdError } from '@ringhold/sdk/protocol'
import type { ClientInterface } from './client-list.ts'

export interface WritingClient {
  readonly interface: ClientInterface
  readonly name?: string | undefined
  readonly address?: string | undefined
}

interface Logger {
  warn(fields: object, message: string): void
}

export class OversizedWrites {
  count = 0
  readonly #logger: Logger
  readonly #logged = new Set<ClientInterface>()

  constructor(logger: Logger) {
    this.#logger = logger
  }

  /** Counts a refused write, and logs the first one of each interface. */
  record(client: WritingClient): void {
    this.count++
    if (this.#logged.has(client.interface)) return
    this.#logged.add(client.interface)
    this.#logger.warn(
      { interface: client.interface, client: client.name, address: client.address },
      'refused a write as too large; the client may hide this error, and repeats are only counted',
    )
  }
}

/** Returns whether an error refuses a value that a client has sent. The same code also refuses a large reply. */
export function isOversizedWrite(type: string, error: unknown): boolean {
  return type === 'set' && error instanceof RingholdError && error.code === 'RINGHOLD_VALUE_TOO_LARGE'
}
