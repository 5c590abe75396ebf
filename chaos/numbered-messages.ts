/** Publishes numbered messages, and checks what subscribers of all three interfaces receive. */
import { get } from 'node:http'
import { createInterface } from 'node:readline'
import { setTimeout as pause } from 'node:timers/promises'
import type { Ringhold, RingholdError } from '@ringhold/sdk'
import { Redis } from 'ioredis'

const channel = 'numbers'
const reconnectMs = 100

export interface Published {
  /** The index of the publisher and the message's number, such as `1:204`. */
  readonly text: string
  readonly atMs: number
  failure?: { readonly error: RingholdError; readonly atMs: number }
}

export interface Publishing {
  /** The messages so far. */
  readonly published: readonly Published[]
  /** Resolves with all messages once they are answered. */
  stop(): Promise<Published[]>
}

/** The log of one subscriber. A disconnect counts as a gap, and so does the confirmation after it. */
export class Listener {
  readonly name: string
  readonly payloads: string[] = []
  readonly gapsAtMs: number[] = []
  isConfirmed = false
  close = (): void => {}

  constructor(name: string) {
    this.name = name
  }

  gap(): void {
    this.gapsAtMs.push(performance.now())
  }

  confirmed(): void {
    if (this.gapsAtMs.length > 0) this.gap()
    this.isConfirmed = true
  }

  disconnected(): void {
    this.isConfirmed = false
    this.gap()
  }

  /** Counts the violations. A message counts as published unless its call failed and it is not among `seen`. */
  verdict(published: readonly Published[], seen: ReadonlySet<string>) {
    const newest = new Map<number, number>()
    let misordered = 0
    for (const [publisher = 0, number = 0] of this.payloads.map((text) => text.split(':').map(Number))) {
      if (number <= (newest.get(publisher) ?? -1)) misordered++
      else newest.set(publisher, number)
    }
    const received = new Set(this.payloads)
    const lost = published.filter(
      ({ text, failure }) => (failure === undefined || seen.has(text)) && !received.has(text),
    )
    const silent = lost.filter(({ atMs }) => atMs > (this.gapsAtMs.at(-1) ?? 0))
    return { misordered, lost: lost.length, silent: silent.length, gaps: this.gapsAtMs.length }
  }
}

export async function sdkListener(name: string, client: Ringhold): Promise<Listener> {
  const listener = new Listener(name)
  const onGap = () => listener.gap()
  const subscription = await client.subscribe<string>(channel, ({ value }) => listener.payloads.push(value), { onGap })
  listener.confirmed()
  listener.close = () => subscription.close()
  return listener
}

/** Subscribes with server-sent events, and reconnects to the same node. */
export function httpListener(name: string, url: string): Listener {
  const listener = new Listener(name)
  const abort = new AbortController()
  const connect = (): void => {
    const request = get(`${url}/v1/channels/${channel}`, { agent: false, signal: abort.signal }, (response) => {
      createInterface({ input: response })
        .on('error', () => {})
        .on('line', (line) => {
          if (line === 'event: subscribed') listener.confirmed()
          else if (line === 'event: gap') listener.gap()
          else if (line.startsWith('data: {"channel":')) listener.payloads.push(JSON.parse(line.slice(6)).text)
        })
    })
    request.on('error', () => {})
    request.on('close', () => {
      if (abort.signal.aborted) return
      listener.disconnected()
      setTimeout(connect, reconnectMs)
    })
  }
  connect()
  listener.close = () => abort.abort()
  return listener
}

/** Subscribes with ioredis, which reconnects to the same node. */
export function redisListener(name: string, host: string, port: number): Listener {
  const listener = new Listener(name)
  const client = new Redis({ host, port, autoResubscribe: false, retryStrategy: () => reconnectMs })
  client.on('ready', () =>
    client.subscribe(channel).then(
      () => listener.confirmed(),
      () => client.stream.destroy(),
    ),
  )
  client.on('message', (_, text) => listener.payloads.push(text))
  client.on('close', () => listener.disconnected())
  client.on('error', () => {})
  listener.close = () => client.disconnect()
  return listener
}

/** Publishes on a fixed schedule, with the clients in turn. */
export function publishNumbers(clients: readonly Ringhold[], perSecond: number): Publishing {
  const published: Published[] = []
  const calls: Promise<unknown>[] = []
  const startedAt = performance.now()
  let isStopped = false
  const run = async (): Promise<void> => {
    for (; !isStopped; await pause(2)) {
      while (published.length < ((performance.now() - startedAt) * perSecond) / 1_000) {
        const index = published.length % clients.length
        const message: Published = { text: `${index}:${published.length}`, atMs: performance.now() }
        published.push(message)
        const call = (clients[index] as Ringhold).publish(channel, message.text)
        calls.push(call.catch((error) => Object.assign(message, { failure: { error, atMs: performance.now() } })))
      }
    }
  }
  const running = run()
  return {
    published,
    async stop() {
      isStopped = true
      await running
      await Promise.all(calls)
      return published
    },
  }
}
