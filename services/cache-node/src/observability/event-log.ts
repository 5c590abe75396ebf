/**
 * The events of a node: the last of each type are kept for whoever comes later, and all go to those who follow.
 *
 *      add ─┬─► kept, so many of each type: a burst of one never pushes out another      since(id) ─► what is later
 *           └─► followers
 *
 * Events have consecutive numbers behind a word that differs with each start of the node: a gap shows, and so does a restart.
 */
import type { NodeEvent } from './node-event.ts'

/** keptMax is how many events of each type are kept. */
export const keptMax = 128

/** LoggedEvent is an event with its place, when it happened, and at which node. */
export type LoggedEvent = NodeEvent & { readonly id: string; readonly time: string; readonly node: string }

export interface EventLogOptions {
  readonly node: string
  /** Differs from that of any other start; without a dash. */
  readonly start: string
  /** The time as a text, by ISO 8601. */
  readonly time: () => string
}

type Follower = (event: LoggedEvent) => void

interface Kept {
  readonly number: number
  readonly event: LoggedEvent
}

export class EventLog {
  readonly #options: EventLogOptions
  readonly #kept = new Map<NodeEvent['type'], Kept[]>()
  readonly #followers = new Set<Follower>()
  #count = 0

  constructor(options: EventLogOptions) {
    this.#options = options
  }

  add(event: NodeEvent): void {
    const { node, start, time } = this.#options
    const number = ++this.#count
    const logged = { id: `${start}-${number}`, time: time(), node, ...event }
    const kept = this.#kept.get(event.type) ?? []
    kept.push({ number, event: logged })
    if (kept.length > keptMax) kept.shift()
    this.#kept.set(event.type, kept)
    for (const follower of this.#followers) follower(logged)
  }

  /** since returns what is kept of the events behind the one with that id: all, if it is not of this start. */
  since(id: string | undefined): LoggedEvent[] {
    const [start, number] = id?.split('-') ?? []
    const last = start === this.#options.start ? Number(number) : 0
    const later = [...this.#kept.values()].flat().filter((kept) => !(kept.number <= last))
    return later.sort((a, b) => a.number - b.number).map(({ event }) => event)
  }

  /** follow tells of each event from now on, until what it returns is called. */
  follow(follower: Follower): () => void {
    this.#followers.add(follower)
    return () => this.#followers.delete(follower)
  }
}
