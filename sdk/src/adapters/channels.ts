/**
 * Pub/sub for the adapters of libraries that ignore errors. Their subscriptions outlast every failure, and the messages
 * that they fail to publish become gaps in the other processes.
 */
import type { Ringhold } from '../client.ts'
import { messageBytesMax, RingholdError, utf8BytesPerUnit, utf8Length } from '../protocol/index.ts'
import { adapterAccessOf } from '../pubsub/adapter-access.ts'
import type { MessageHandler } from '../pubsub/subscription.ts'
import { systemRuntime } from '../time/timers.ts'

/** The shortest timeout of a message that no caller waits for. It lets a long burst drain, and bridges a failover. */
export const backgroundTimeoutMs = 10_000
const backoffBaseMs = 100
const backoffMaxMs = 3_000

export interface Listening<Value> {
  /** The handlers by channel. Only a gap on the first channel is reported. */
  readonly handlers: ReadonlyMap<string, MessageHandler<Value>>
  readonly signal: AbortSignal
  readonly onGap: () => unknown
  readonly warn: (error: unknown) => void
}

/**
 * Subscribes until the signal is aborted or the client is closed. If a subscription is refused or ends, as when its
 * access token is revoked, it subscribes again and then reports a gap. Resolves after the first attempt, and never
 * rejects.
 */
export function keepSubscribed<Value>(client: Ringhold, listening: Listening<Value>): Promise<void> {
  return new Promise((onAttempted) => void subscribeRepeatedly(client, listening, onAttempted))
}

async function subscribeRepeatedly<Value>(
  client: Ringhold,
  { handlers, signal, onGap, warn }: Listening<Value>,
  onAttempted: () => void,
): Promise<void> {
  for (let failures = 0; ; await backoff(++failures)) {
    const attempts = [...handlers].map(([channel, handler], at) =>
      client.subscribe(channel, handler, { signal, failOpen: true, onGap: at === 0 ? onGap : ignore, onError: warn }),
    )
    try {
      const subscriptions = await Promise.all(attempts)
      onAttempted()
      if (failures > 0) (async () => onGap())().catch(warn)
      failures = 0
      if ((await Promise.race(subscriptions.map(({ closed }) => closed))) === undefined) return
    } catch (error) {
      onAttempted()
      if (signal.aborted) return
      warn(error)
      if (isFinal(error)) return
    } finally {
      for (const attempt of attempts) attempt.then((subscription) => subscription.close(), ignore)
    }
  }
}

/** Publishes the messages that tell other processes of a loss, and retries each until it succeeds. */
export class GapMarkers {
  readonly #client: Ringhold
  readonly #contentType: string | undefined
  readonly #pending = new Map<string, unknown>()
  #isPublishing = false

  constructor(client: Ringhold, contentType?: string) {
    this.#client = client
    this.#contentType = contentType
  }

  /** Makes sure that a marker is published after this call. One marker covers all earlier losses on its channel. */
  add(channel: string, marker: unknown): void {
    this.#pending.set(channel, marker)
    if (!this.#isPublishing) void this.#publishAll()
  }

  async #publishAll(): Promise<void> {
    const options = { ...backgroundOptionsOf(this.#client), contentType: this.#contentType }
    this.#isPublishing = true
    let failures = 0
    // The loop also visits the entries that are added while it runs.
    for (const [channel, marker] of this.#pending) {
      this.#pending.delete(channel)
      try {
        await this.#client.publish(channel, marker, options)
        failures = 0
      } catch (error) {
        if (isFinal(error)) continue
        this.#pending.set(channel, marker)
        await backoff(++failures)
      }
    }
    this.#isPublishing = false
  }
}

/** Returns the options of `publish` for a message that no caller waits for. */
export function backgroundOptionsOf(client: Ringhold): { timeoutMs: number; failOpen: false } {
  return { timeoutMs: Math.max(backgroundTimeoutMs, adapterAccessOf(client).timeoutMs), failOpen: false }
}

/** Returns whether a string is small enough for one message. */
export function fitsInMessage(text: string): boolean {
  return text.length * utf8BytesPerUnit <= messageBytesMax || utf8Length(text) <= messageBytesMax
}

/** Resolves after a delay, without keeping the process alive. */
export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => systemRuntime.setTimeout(resolve, ms).unref())
}

function backoff(failures: number): Promise<void> {
  return pause(Math.min(backoffMaxMs, backoffBaseMs * 2 ** failures) * (1 - Math.random() / 2))
}

/** Returns whether no later attempt can succeed. */
function isFinal(error: unknown): boolean {
  return error instanceof RingholdError && (error.code === 'RINGHOLD_CLOSED' || error.code === 'RINGHOLD_BAD_CHANNEL')
}

function ignore(): void {}
