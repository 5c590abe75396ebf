/**
 * The page's connection to the console server: it holds the latest fleet state from the server's event stream, and
 * sends API requests.
 */
import type { FeedEvent, Sample } from '../fleet-feed.ts'
import type { FleetSnapshot } from '../fleet-snapshot.ts'
import { Colours } from './colours.ts'

/** Number of chart samples to keep. Like the console server, the page keeps 15 minutes. */
export const samplesMax = 180

const keyName = 'ringhold-console-key'

type DataOf<Type extends FeedEvent['type']> = Extract<FeedEvent, { type: Type }>['data']

/** A cache to open in the Keys view, optionally with a key. */
export interface Wanted {
  readonly cache: string
  readonly key?: string | undefined
}

export class Live {
  picture: FleetSnapshot | undefined
  samples: readonly Sample[] = []
  /** Whether the fleet was started by `ringhold up`, which lets the console kill and start its nodes. */
  isLocal = false
  /** The message to show while the page receives no fleet data. Undefined while it is connected. */
  silence: string | undefined
  /** Whether the nodes reject the console's requests because it lacks a valid access token. */
  wantsToken = false
  readonly colours = new Colours()

  constructor(onChange: () => void) {
    const feed = openStream('/feed')
    const on = <Type extends FeedEvent['type']>(type: Type, take: (data: DataOf<Type>) => void) => {
      feed.addEventListener(type, ({ data }) => {
        take(JSON.parse(data) as DataOf<Type>)
        onChange()
      })
    }
    feed.addEventListener('console', ({ data }) => {
      this.isLocal = (JSON.parse(data) as { isLocal: boolean }).isLocal
    })
    on('history', (samples) => {
      this.samples = samples
    })
    on('sample', (sample) => {
      this.samples = [...this.samples, sample].slice(-samplesMax)
    })
    on('picture', (picture) => {
      this.picture = picture
      this.silence = undefined
      this.wantsToken = false
      for (const { name } of picture.nodes) this.colours.place(name)
    })
    on('lost', ({ reason, wantsToken }) => {
      this.silence = wantsToken ? 'Authentication required: enter an access token for this fleet.' : reason
      this.wantsToken = wantsToken
    })
    feed.addEventListener('error', () => {
      this.silence = 'Lost the connection to the console. Reconnecting …'
      onChange()
    })
  }

  /**
   * Whether the page may make changes. Changes require the console key, a secret in the URL that the console prints at
   * startup.
   */
  get canChange(): boolean {
    return sessionStorage.getItem(keyName) !== null
  }

  /**
   * Sends an API request through the console server and returns the parsed response. Rejects with the server's error
   * message.
   */
  async ask<T>(method: string, path: string, body?: unknown, signal?: AbortSignal): Promise<T> {
    const response = await fetch(path, {
      method,
      signal: signal ?? null,
      headers: { [keyName]: sessionStorage.getItem(keyName) ?? '' },
      ...(body !== undefined && { body: JSON.stringify(body) }),
    })
    const text = await response.text()
    signal?.throwIfAborted()
    const answer = text === '' ? undefined : JSON.parse(text)
    if (response.ok) return answer as T
    const { title, detail = response.statusText } = (answer ?? {}) as { title?: string; detail?: string }
    throw new Error(title === undefined || title === detail ? detail : `${title}: ${detail}`)
  }

  /** Deletes keys in one batch. Rejects with the first failure. */
  async deleteKeys(cache: string, keys: readonly string[]): Promise<void> {
    const commands = keys.map((key) => ({ type: 'delete', key }))
    const { outcomes } = await this.ask<{ outcomes: { status: number; detail?: string }[] }>(
      'POST',
      cachePath(cache, 'batch'),
      { commands },
    )
    // A key that has expired or been deleted meanwhile is not a failure.
    const failure = outcomes.find(({ status }) => status >= 400 && status !== 404)
    if (failure) throw new Error(failure.detail)
  }
}

/** Returns the path of one of a cache's routes. */
export function cachePath(cache: string, route: string): string {
  return `/v1/caches/${encodeURIComponent(cache)}/${route}`
}

/** Opens an event stream. `EventSource` cannot send headers, so the console key goes in the query. */
export function openStream(path: string): EventSource {
  const key = sessionStorage.getItem(keyName)
  return new EventSource(key === null ? path : `${path}?key=${key}`)
}

/**
 * Moves the console key from the URL fragment into session storage, so that it disappears from the address bar. Returns
 * whether the URL had a key.
 */
export function takeKey(): boolean {
  const key = /^#key=([\w-]+)$/.exec(location.hash)?.[1]
  if (key === undefined) return false
  sessionStorage.setItem(keyName, key)
  history.replaceState(undefined, '', '#overview')
  return true
}
