/** A BentoCache bus, which invalidates the in-memory (L1) layers of an application's other processes. */
import type { Ringhold } from '../client.ts'
import { RingholdError } from '../protocol/index.ts'
import { optional } from '../pubsub/adapter-access.ts'
import { lateDeleteListeners, localClears, runningClears, startingBuses, storePrefixes } from './bentocache-order.ts'
import { GapMarkers, keepSubscribed } from './channels.ts'
import { aClient, aString, checkedOptions, checkValue, type OptionTable } from './option-checks.ts'
import { warningsOf } from './warnings.ts'

export interface BentoBusOptions {
  readonly client: Ringhold
  /**
   * The `prefix` of the BentoCache store, which the bus needs to clear its L1 layer. Pass it only if the store's L2
   * layer is not `ringholdDriver`, from which the bus learns it. Default: 'bentocache'.
   *
   * BentoCache cannot clear L1 if the prefix is empty.
   */
  readonly prefix?: string | undefined
  /** BentoCache's own settings for messages that could not be published. */
  readonly retryQueue?: {
    readonly enabled?: boolean
    readonly maxSize?: number
    readonly retryInterval?: number | string | false
  }
}

const optionTable: OptionTable = {
  subject: 'ringholdBus',
  rules: {
    client: aClient,
    prefix: aString,
    retryQueue: { expected: 'an object', accepts: (value) => typeof value === 'object' && value !== null },
  },
  advice: { connection: 'use `client`', cache: 'use `client`' },
}

/**
 * Returns the bus to pass to BentoCache's `useBus`.
 *
 * A failed publish is reported as a gap in the other processes. The bus subscribes again when a revoked access token is
 * restored.
 */
export function ringholdBus(options: BentoBusOptions): { options: BentoBusOptions; factory: () => BentoBus } {
  const checked = checkedOptions(options, optionTable)
  checkValue(checked.client, aClient, 'ringholdBus', '`client`')
  return { options: checked, factory: () => new BentoBus(checked) }
}

interface Envelope {
  readonly busId: string
  readonly payload: unknown
}

const contentType = 'application/json'
const defaultPrefix = 'bentocache'

/** Implements the `Transport` interface of @boringnode/bus. */
export class BentoBus {
  readonly #client: Ringhold
  readonly #prefix: string
  readonly #subscriptions = new Map<string, AbortController>()
  /** The function that applies a message to this process's L1 layer, by channel. */
  readonly #receivers = new Map<string, (payload: unknown) => unknown>()
  readonly #warn = warningsOf('the BentoCache bus')
  readonly #markers: GapMarkers
  #id = ''
  #onReconnect: (() => void) | undefined

  constructor({ client, prefix = defaultPrefix }: BentoBusOptions) {
    this.#client = client
    this.#markers = new GapMarkers(client, contentType)
    this.#prefix = namespaceOf(prefix)
  }

  setId(id: string): this {
    this.#id = id
    return this
  }

  onReconnect(callback: () => void): void {
    this.#onReconnect = callback
  }

  /**
   * Rejects if the message may be lost, so that BentoCache queues it for a retry. That queue can be off or overflow, so
   * the other processes are also told to clear their L1 layers.
   */
  async publish(channel: string, payload: unknown): Promise<void> {
    if (isClear(payload) && runningClears.size > 0) {
      await Promise.allSettled(runningClears)
      // Readers in this process may have refilled its L1 layer meanwhile.
      this.#receivers.get(channel)?.(payload)
    }
    try {
      await this.#send(channel, payload).catch((error) => {
        const isTooLarge = error instanceof RingholdError && error.code === 'RINGHOLD_MESSAGE_TOO_LARGE'
        const { keys, namespace } = (payload ?? {}) as { keys?: unknown; namespace?: string }
        if (!isTooLarge || !Array.isArray(keys)) throw error
        // Clearing the keys' namespace invalidates them too.
        return this.#send(channel, clearOf(namespace))
      })
    } catch (error) {
      // BentoCache's logger is off by default, and a missing permission does not go away.
      if (!(error instanceof RingholdError && error.retryable)) this.#warn(error)
      this.#clearOthers(channel)
      throw error
    }
  }

  /** Never rejects, because BentoCache does not wait for the result. */
  subscribe<T>(channel: string, handler: (payload: T) => unknown): Promise<void> {
    const abort = this.#subscriptions.get(channel) ?? new AbortController()
    this.#subscriptions.set(channel, abort)
    const apply = (payload: unknown) => {
      if (isClear(payload)) localClears.count++
      return handler(payload as T)
    }
    this.#receivers.set(channel, apply)
    lateDeleteListeners.add(this.#onLateDelete)
    // The bus cannot tell which of the prefixes is its store's, but BentoCache ignores a clear of any other.
    const clearStore = () => {
      const namespaces = new Set([this.#prefix, ...Array.from(storePrefixes, namespaceOf)])
      return Promise.all(Array.from(namespaces, (namespace) => apply(clearOf(namespace))))
    }
    // Any entry may have been invalidated during a gap.
    const onGap = () => {
      this.#onReconnect?.()
      return clearStore()
    }
    const receive = ({ value: { busId, payload } }: { value: Envelope }) => {
      if (busId === this.#id) return undefined
      // A bus without the option `prefix` uses the default one in its gap markers.
      return isClear(payload) && payload.namespace === defaultPrefix ? clearStore() : apply(payload)
    }
    const handlers = new Map([[channel, receive]])
    const started = keepSubscribed(this.#client, { handlers, signal: abort.signal, onGap, warn: this.#warn })
    startingBuses.add(started)
    return started.then(() => void startingBuses.delete(started))
  }

  async unsubscribe(channel: string): Promise<void> {
    this.#subscriptions.get(channel)?.abort()
    this.#subscriptions.delete(channel)
    this.#receivers.delete(channel)
    if (this.#receivers.size === 0) lateDeleteListeners.delete(this.#onLateDelete)
  }

  /** Ends the subscriptions. The application owns the client and closes it. */
  async disconnect(): Promise<void> {
    for (const channel of this.#subscriptions.keys()) await this.unsubscribe(channel)
  }

  readonly #onLateDelete = (): void => {
    for (const channel of this.#subscriptions.keys()) this.#clearOthers(channel)
  }

  /** Clears the L1 layers of the other processes, as soon as the fleet is reachable. */
  #clearOthers(channel: string): void {
    this.#markers.add(channel, this.#envelopeOf(clearOf(this.#prefix)))
  }

  #send(channel: string, payload: unknown): Promise<number> {
    const options = { contentType, failOpen: false, [optional]: true }
    return this.#client.publish(channel, this.#envelopeOf(payload), options)
  }

  #envelopeOf(payload: unknown): Envelope {
    return { busId: this.#id, payload }
  }
}

/** Returns BentoCache's message that clears a namespace of the L1 layer, and the namespaces inside it. */
function clearOf(namespace: string | undefined): object {
  return { type: 'clear', keys: [], namespace }
}

/** Returns the name that BentoCache gives a store with this prefix in its messages. */
function namespaceOf(prefix: string): string {
  return prefix.replace(/:+$/, '')
}

function isClear(payload: unknown): payload is { readonly namespace?: string } {
  return (payload as { type?: unknown } | undefined)?.type === 'clear'
}
