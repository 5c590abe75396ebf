/**
 * Paces the listings of channels and patterns for each access token. A list can have megabytes, which every node must
 * encode, and which delay the messages behind them. An access token's listings therefore run one at a time, and those
 * that have waited together share one list.
 */
import { setTimeout as pause } from 'node:timers/promises'
import type { Broker } from './broker.ts'
import type { Kind } from './message.ts'

/** The rate at which one access token may fetch names from the fleet. Each name counts 64 bytes more than its length. */
export const listedBytesPerSecondMax = 16_777_216

interface Queue {
  /** Resolves when the newest listing has ended. */
  last: Promise<unknown>
  /** Resolves when the rate allows another list. */
  rested: Promise<void> | undefined
  /** The next list of each kind, until it is requested. */
  readonly next: Map<Kind, { names?: Promise<readonly string[]> }>
}

export class Listings {
  readonly #broker: Pick<Broker, 'list'>
  readonly #queues = new Map<string | undefined, Queue>()

  constructor(broker: Pick<Broker, 'list'>) {
    this.#broker = broker
  }

  /** Passes a list that was requested after this call to `select`. The access token's next listing waits for its result. */
  list(
    accessToken: string | undefined,
    kind: Kind,
    select: (names: readonly string[]) => Promise<string[]>,
  ): Promise<string[]> {
    const queue: Queue = this.#queues.get(accessToken) ?? {
      last: Promise.resolve(),
      rested: undefined,
      next: new Map(),
    }
    this.#queues.set(accessToken, queue)
    const shared = queue.next.get(kind) ?? {}
    queue.next.set(kind, shared)
    const selected = queue.last.then(async () => {
      shared.names ??= this.#fetch(queue, kind)
      return select(await shared.names)
    })
    const ignore = (): void => {}
    queue.last = selected.then(ignore, ignore)
    return selected
  }

  async #fetch(queue: Queue, kind: Kind): Promise<readonly string[]> {
    await queue.rested
    queue.next.delete(kind)
    const names = await new Promise<string[]>((resolve) => this.#broker.list(kind, resolve))
    const ms = (1_000 * names.reduce((bytes, { length }) => bytes + 64 + length, 0)) / listedBytesPerSecondMax
    queue.rested = ms < 1 ? undefined : pause(ms, undefined, { ref: false })
    return names
  }
}
