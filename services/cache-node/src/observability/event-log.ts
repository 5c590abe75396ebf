/**
 * A node's event log. Subscribers receive every new event, and recent events are retained for subscribers that connect
 * later.
 *
 *      add ─┬─► retained events, limited per type      since(id) returns the ones after `id`
 *           └─► subscribers
 *
 * The limit is per type, so a burst of one type never pushes out events of another. An event ID is a random prefix,
 * chosen at start-up, followed by a sequence number, so subscribers can detect both gaps and restarts.
 */
import type { NodeEvent } from './node-event.ts'

/** The maximum number of retained events of each type. */
export const keptMax = 128

/** An event with its ID, its timestamp and the name of the node that observed it. */
export type LoggedEvent = NodeEvent & { readonly id: string; readonly time: string; readonly node: string }

export interface EventLogOptions {
  readonly node: string
  /** The prefix of event IDs. It must be unique for each start of the node and must not contain a dash. */
  readonly start: string
  /** Returns the current time as an ISO 8601 string. */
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

  /**
   * Returns the retained events after `id`, or all of them if `id` is undefined or predates the node's last restart.
   */
  since(id: string | undefined): LoggedEvent[] {
    const [start, number] = id?.split('-') ?? []
    const last = start === this.#options.start ? Number(number) : 0
    const later = [...this.#kept.values()].flat().filter((kept) => !(kept.number <= last))
    return later.sort((a, b) => a.number - b.number).map(({ event }) => event)
  }

  /** Subscribes to all future events, and returns a function that unsubscribes. */
  follow(follower: Follower): () => void {
    this.#followers.add(follower)
    return () => this.#followers.delete(follower)
  }
}
