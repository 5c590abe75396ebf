/** A BentoCache bus, which invalidates the in-memory (L1) layers of an application's other processes. */
import type { Ringhold } from '../client.ts'
import { warningsOf } from './warnings.ts'

export interface BentoBusOptions {
  readonly client: Ringhold
  /** The `prefix` of the BentoCache store, which the bus needs to clear its L1 layer. Default: 'bentocache'. */
  readonly prefix?: string | undefined
  /** BentoCache's own settings for messages that could not be published. */
  readonly retryQueue?: {
    readonly enabled?: boolean
    readonly maxSize?: number
    readonly retryInterval?: number | string | false
  }
}

/** Returns the bus to pass to BentoCache's `useBus`. */
export function ringholdBus(options: BentoBusOptions): { options: BentoBusOptions; factory: () => BentoBus } {
  return { options, factory: () => new BentoBus(options) }
}

interface Envelope {
  readonly busId: string
  readonly payload: unknown
}

/** Implements the `Transport` interface of @boringnode/bus. */
export class BentoBus {
  readonly #client: Ringhold
  readonly #prefix: string
  readonly #subscriptions = new Map<string, AbortController>()
  readonly #warn = warningsOf('the BentoCache bus')
  #id = ''
  #onReconnect: (() => void) | undefined

  constructor({ client, prefix = 'bentocache' }: BentoBusOptions) {
    this.#client = client
    this.#prefix = prefix.replace(/:+$/, '')
  }

  setId(id: string): this {
    this.#id = id
    return this
  }

  onReconnect(callback: () => void): void {
    this.#onReconnect = callback
  }

  /** Rejects if the fleet is unreachable, so that BentoCache queues the message for a retry. */
  async publish(channel: string, payload: unknown): Promise<void> {
    const envelope: Envelope = { busId: this.#id, payload }
    await this.#client.publish(channel, envelope, { contentType: 'application/json', failOpen: false })
  }

  /** Never rejects, because BentoCache does not wait for the result. */
  async subscribe<T>(channel: string, handler: (payload: T) => unknown): Promise<void> {
    const abort = this.#subscriptions.get(channel) ?? new AbortController()
    this.#subscriptions.set(channel, abort)
    const { signal } = abort
    // Any entry may have been invalidated during a gap.
    const onGap = () => {
      this.#onReconnect?.()
      return handler({ type: 'clear', keys: [], namespace: this.#prefix } as T)
    }
    try {
      await this.#client.subscribe<Envelope>(
        channel,
        ({ value }) => value.busId === this.#id || handler(value.payload as T),
        { signal, failOpen: true, onGap, onError: this.#warn },
      )
    } catch (error) {
      if (!signal.aborted) this.#warn(error)
    }
  }

  async unsubscribe(channel: string): Promise<void> {
    this.#subscriptions.get(channel)?.abort()
    this.#subscriptions.delete(channel)
  }

  /** Ends the subscriptions. The application owns the client and closes it. */
  async disconnect(): Promise<void> {
    for (const channel of this.#subscriptions.keys()) await this.unsubscribe(channel)
  }
}
