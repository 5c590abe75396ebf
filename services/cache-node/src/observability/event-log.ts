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
import type { Status } from '@ringhold/sdk/internal/membership'

/** The maximum number of retained events of each type. */
export const retainedMax = 128

/** An event with its ID, its timestamp and the name of the node that observed it. */
export type LoggedEvent = NodeEvent & { readonly id: string; readonly time: string; readonly node: string }

export interface EventLogOptions {
  readonly node: string
  /** The prefix of event IDs. It must be unique for each start of the node and must not contain a dash. */
  readonly start: string
  /** Returns the current time as an ISO 8601 string. */
  readonly time: () => string
}

type Subscriber = (event: LoggedEvent) => void

interface RetainedEvent {
  readonly number: number
  readonly event: LoggedEvent
}

export class EventLog {
  readonly #options: EventLogOptions
  readonly #retained = new Map<NodeEvent['type'], RetainedEvent[]>()
  readonly #subscribers = new Set<Subscriber>()
  #count = 0

  constructor(options: EventLogOptions) {
    this.#options = options
  }

  add(event: NodeEvent): void {
    const { node, start, time } = this.#options
    const number = ++this.#count
    const logged = { id: `${start}-${number}`, time: time(), node, ...event }
    const retained = this.#retained.get(event.type) ?? []
    retained.push({ number, event: logged })
    if (retained.length > retainedMax) retained.shift()
    this.#retained.set(event.type, retained)
    for (const subscriber of this.#subscribers) subscriber(logged)
  }

  /**
   * Returns the retained events after `id`, or all of them if `id` is undefined or predates the node's last restart.
   */
  since(id: string | undefined): LoggedEvent[] {
    const [start, number] = id?.split('-') ?? []
    const last = start === this.#options.start ? Number(number) : 0
    const later = [...this.#retained.values()].flat().filter((retained) => !(retained.number <= last))
    return later.sort((a, b) => a.number - b.number).map(({ event }) => event)
  }

  /** Subscribes to all future events, and returns a function that unsubscribes. */
  follow(subscriber: Subscriber): () => void {
    this.#subscribers.add(subscriber)
    return () => this.#subscribers.delete(subscriber)
  }
}

/** The state of a prolonged activity, such as rebalancing, which is reported once at its start and once at its end. */
export type BurstState =
  { readonly state: 'begun' } | { readonly state: 'done'; readonly entries: number; readonly ms: number }

/** A change to the fleet or to the cached entries, as observed by one node. */
export type NodeEvent =
  | {
      readonly type: 'member'
      readonly name: string
      readonly url: string
      /** The member's new status. `forgotten` means that it was removed from the member list. */
      readonly status: Status | 'forgotten'
      readonly incarnation: number
    }
  /** The ring changed. `members` counts the nodes on it, and `tokens` the ring tokens assigned to this node. */
  | { readonly type: 'ring'; readonly ring: string; readonly members: number; readonly tokens: number }
  /** The node is about to stop. `isComplete` is false if it holds entries that other nodes have not taken over. */
  | { readonly type: 'handover'; readonly isComplete: boolean }
  /** The node is fetching entries from other nodes. */
  | ({ readonly type: 'move' } & BurstState)
  | ({ readonly type: 'evictions' } & BurstState)
  | {
      readonly type: 'cut'
      readonly cache: string
      /** The number of invalidated tags. Absent if the whole cache was cleared. */
      readonly tags?: number
      /** The lowest and the highest version of these invalidations. An invalidation has one version on all nodes. */
      readonly versions: readonly [number, number]
    }
