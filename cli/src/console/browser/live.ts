/**
 * The page's connection to the console server, and the one owner of all that the page knows about the fleet and its own
 * access. It polls, because a browser has only six connections to the console for all its tabs.
 */
import { Ring } from '@ringhold/sdk/ring'
import type { Feed } from '../console-server.ts'
import type { Sample } from '../fleet-feed.ts'
import type { LocalNode, Loss } from '../fleet-loss.ts'
import type { FleetSnapshot } from '../fleet-snapshot.ts'
import type { LocatedKey } from '../key-location.ts'
import { Colours } from './colours.ts'
import { ringInputOf } from './sums.ts'

/** Number of chart samples to keep. Like the console server, the page keeps 15 minutes. */
export const samplesMax = 180

const keyName = 'ringhold-console-key'
const pollMs = 400
/** How long a poll may take before the figures count as outdated. The page still waits for its reply. */
const silentMs = 5_000
const pollMsMax = 60_000

const consoleLoss: Loss = {
  text: 'The console does not respond.',
  advice:
    'If it has stopped, start it again, and open the new address that it prints. Paste it into this tab to keep unsaved edits.',
}

/** A cache to open in the Keys view, optionally with a key. */
export interface Wanted {
  readonly cache: string
  readonly key?: string | undefined
}

export class Live {
  /** The fleet's current state. Undefined until the first reply, and while there is a `loss`. */
  picture: FleetSnapshot | undefined
  loss: Loss | undefined
  samples: readonly Sample[] = []
  processes: readonly LocalNode[] = []
  /** Whether the fleet was started by `ringhold up`, which lets the console kill and start its nodes. */
  isLocal = false
  /** The state of the console key, a secret in the URL that the console prints. Undefined until the first reply. */
  key: 'valid' | 'missing' | 'outdated' | undefined
  /** Whether the page may not see the names of caches and keys, for lack of the console key. */
  isLocked = false
  /** Whether the console holds an access token. */
  hasToken = false
  /** Changes with the access token, the fleet, and each start of the console. Undefined until the first reply. */
  session: string | undefined
  eventsRevision: string | undefined
  readonly colours = new Colours()
  #ring: { readonly input: string; readonly ring: Ring } | undefined

  get canChange(): boolean {
    return this.key === 'valid'
  }

  /** Returns the ring of a snapshot, as every node and client computes it. It is the same object until it changes. */
  ringOf(picture: FleetSnapshot): Ring {
    const input = JSON.stringify(ringInputOf(picture))
    if (this.#ring?.input !== input) this.#ring = { input, ring: new Ring(ringInputOf(picture)) }
    return this.#ring.ring
  }

  /** Polls the console for as long as the page is open. */
  async follow(onChange: () => void): Promise<never> {
    const take = (feed: Feed | undefined) => {
      this.#take(feed)
      onChange()
    }
    for (;;) {
      const late = setTimeout(take, silentMs)
      const path = `/feed?after=${this.samples.at(-1)?.at ?? 0}`
      const feed = await this.ask<Feed>('GET', path, undefined, AbortSignal.timeout(pollMsMax)).catch(() => undefined)
      clearTimeout(late)
      take(feed)
      await new Promise((resolve) => setTimeout(resolve, pollMs))
    }
  }

  #take(feed: Feed | undefined): void {
    this.picture = feed?.picture
    this.loss = feed ? feed.loss : consoleLoss
    this.processes = feed?.processes ?? []
    this.isLocal ||= this.processes.length > 0
    if (feed === undefined) return
    this.key = feed.hasKey ? 'valid' : sessionStorage.getItem(keyName) === null ? 'missing' : 'outdated'
    this.isLocked = feed.isLocked
    this.hasToken = feed.hasToken
    // A restarted console may show another fleet, so the next poll fetches its own samples.
    if (this.session !== undefined && this.session !== feed.session) this.samples = []
    else if (feed.samples.length > 0) this.samples = [...this.samples, ...feed.samples].slice(-samplesMax)
    this.session = feed.session
    this.eventsRevision = feed.eventsRevision
    for (const { name } of feed.picture?.nodes ?? []) this.colours.place(name)
  }

  /** Returns the stored forms of a key, and whether its cache groups by hash tag. Rejects for an invalid cache name. */
  locate(cache: string, key: string, signal?: AbortSignal): Promise<LocatedKey> {
    return this.ask('POST', '/entries/locate', { cache, key }, signal)
  }

  /** Sends an API request through the console server and returns the parsed response. Rejects with a `RequestError`. */
  async ask<T>(method: string, path: string, body?: unknown, signal?: AbortSignal): Promise<T> {
    const read = async () => {
      const response = await fetch(path, {
        method,
        signal: signal ?? null,
        headers: { [keyName]: sessionStorage.getItem(keyName) ?? '' },
        ...(body !== undefined && { body: JSON.stringify(body) }),
      })
      return { response, text: await response.text() }
    }
    const wasResponding = this.loss !== consoleLoss
    const reply = await read().catch(() => undefined)
    signal?.throwIfAborted()
    if (reply === undefined)
      throw new RequestError({
        detail: `${consoleLoss.text} Check that it is running`,
        executed: wasResponding ? 'unknown' : 'no',
      })
    const answer = reply.text === '' ? undefined : JSON.parse(reply.text)
    if (reply.response.ok) return answer as T
    throw new RequestError(answer ?? { detail: reply.response.statusText })
  }
}

export interface Problem {
  readonly code?: string
  readonly title?: string
  readonly detail: string
  readonly advice?: string
  readonly executed?: 'no' | 'unknown'
}

/** An error of the console or a node, with a sentence as its message. */
export class RequestError extends Error {
  readonly code: string | undefined
  /** Whether the request may have taken effect, as when only its reply was lost. */
  readonly isInDoubt: boolean

  constructor(problem: Problem) {
    super(sentenceOf(problem))
    this.code = problem.code
    this.isInDoubt = problem.executed === 'unknown'
  }
}

/** Words an error of the console or a node. Most titles add to the detail, and most advice is meant for programs. */
function sentenceOf({ code, title, detail, advice }: Problem): string {
  const sentence = detail.replace(/\.?$/, '.')
  const capitalized = sentence.charAt(0).toUpperCase() + sentence.slice(1)
  if (code === 'RINGHOLD_BAD_CACHE') return `${capitalized} ${advice}`
  return code === 'RINGHOLD_BAD_REQUEST' || title === undefined || title === detail
    ? capitalized
    : `${title}: ${sentence}`
}

/** Returns the path of one of a cache's routes. */
export function cachePath(cache: string, route: string): string {
  return `/v1/caches/${encodeURIComponent(cache)}/${route}`
}

/** Moves the console key from the URL fragment into session storage, and puts `fragment` into the address bar. */
export function takeKey(fragment: string): void {
  const key = /^#key=([\w-]+)$/.exec(location.hash)?.[1]
  if (key === undefined) return
  sessionStorage.setItem(keyName, key)
  history.replaceState(undefined, '', fragment || '#overview')
}
