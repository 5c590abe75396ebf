/**
 * Lets clients whose read-modify-writes of a key conflict take turns, first come first served. A turn is a short lease
 * on an existing key. It only avoids wasted work: the version condition of the write is what makes an update atomic.
 *
 *      request ─► queue ─► turn ─┬─► the key is written      ─┐
 *                                ├─► the client releases it   ├─► the next client in the queue has the turn
 *                                └─► `turnMsMax` passes      ─┘
 *
 * A request waits only briefly, and over POST often not at all. Its client keeps its place for another `turnMsMax`, so
 * that it can ask again. Like leases, turns are not replicated, and keys with the same 32-bit hash share a queue.
 *
 * The waiters for a lock take turns in the same way, but no turn begins while the key has a value. A release therefore
 * wakes the first waiter, whose write of the lock ends its turn. An expiry is noticed at the next request.
 */

/**
 * The result of a request for a turn. 'free': the client may go on, and no other client was ahead of it. 'given': it has
 * the turn after waiting for it. 'taken': it must ask again.
 */
export type TurnResult = 'free' | 'given' | 'taken'

export interface TurnRequest {
  /** The ID that the client has chosen. Requesting the same ID again keeps the place, and does not extend a turn. */
  readonly id: number
  /** The key's ring token. */
  readonly token: number
  readonly waitMs: number
  readonly now: number
  /** The ID of the client, or 0 if it is unknown. */
  readonly client?: number
  /** Whether the request is for a lock that has a holder. */
  readonly isLocked?: boolean
}

interface Place {
  readonly id: number
  readonly client: number
  /** When the request stops waiting or, if none waits, when the place or the turn is lost. */
  until: number
  /** Whether the client has been told that it has the turn. */
  hasTurn: boolean
  onResult: ((result: TurnResult) => void) | undefined
}

interface Queue {
  readonly hash: number
  readonly token: number
  /** The places by ID, in order of arrival. The turn belongs to the first. */
  readonly places: Map<number, Place>
  isLocked: boolean
  /** Whether a client has missed its turn since the lock last had a holder. */
  hasLapsed: boolean
}

/** The duration of a turn, and how long a client keeps its place between two requests. */
export const turnMsMax = 250
/** The maximum number of clients' places in all queues. Further clients go on without a turn. */
export const placesMax = 65_536

export class Turns {
  /** The number of places in all queues. */
  size = 0
  readonly #queues = new Map<number, Queue>()
  /** The time of the latest request or tick. */
  #now = 0
  /** The earliest time at which a wait, a place or a turn can end. */
  #dueAt = Number.POSITIVE_INFINITY

  /** Returns whether a client has the turn on the key with this hash, or is about to get it. */
  isTaken(hash: number): boolean {
    return this.#queues.has(hash)
  }

  /**
   * Returns whether a free lock is kept for another client. After a missed turn it is not, because clients that are
   * slower than `turnMsMax` would refuse each other forever.
   */
  isReservedAgainst(hash: number, client: number): boolean {
    const queue = this.#queues.get(hash)
    const next = queue === undefined || queue.hasLapsed ? 0 : (firstOf(queue) as Place).client
    return next !== 0 && client !== 0 && next !== client
  }

  /** Requests a turn. Returns the result if it is known at once; otherwise returns undefined and calls `onResult` once. */
  request(hash: number, request: TurnRequest, onResult: (result: TurnResult) => void): TurnResult | undefined {
    const { id, token, waitMs, now, client = 0, isLocked = false } = request
    this.#now = now
    const queue = this.#queues.get(hash) ?? {
      hash,
      token,
      places: new Map<number, Place>(),
      isLocked,
      hasLapsed: false,
    }
    queue.isLocked = isLocked
    const isFree = queue.places.size === 0
    let place = queue.places.get(id)
    if (place === undefined) {
      if (this.size >= placesMax) return 'free'
      place = { id, client, until: now, hasTurn: false, onResult: undefined }
      this.size++
      this.#queues.set(hash, queue)
      queue.places.set(id, place)
    }
    if (place.hasTurn) return 'given'
    // A retry replaces the request that is still waiting.
    this.#answer(place, 'taken')
    if (place === firstOf(queue) && !isLocked) {
      place.hasTurn = true
      this.#keep(place, turnMsMax)
      return isFree ? 'free' : 'given'
    }
    this.#grant(queue)
    this.#keep(place, waitMs > 0 ? waitMs : turnMsMax)
    if (waitMs <= 0) return 'taken'
    place.onResult = onResult
    return undefined
  }

  /** Ends a client's turn, or gives up its place. */
  release(hash: number, id: number, now: number): void {
    this.#now = now
    const queue = this.#queues.get(hash)
    const place = queue?.places.get(id)
    if (queue === undefined || place === undefined) return
    this.#remove(queue, place)
    this.#grant(queue)
  }

  /** Ends the turn on a key that was written. If another client wrote it, the holder's write would fail anyway. */
  changed(hash: number): void {
    const queue = this.#queues.get(hash)
    const first = queue && firstOf(queue)
    if (first?.hasTurn) this.release(hash, first.id, this.#now)
  }

  /** Handles a write of a key that has waiters for its lock: a new holder ends the turn, and a release begins one. */
  lockChanged(hash: number, isLocked: boolean): void {
    const queue = this.#queues.get(hash) as Queue
    queue.isLocked = isLocked
    if (isLocked) {
      queue.hasLapsed = false
      this.changed(hash)
    } else this.#grant(queue)
  }

  /** Drops the queues of keys that this node no longer coordinates. */
  retainTokens(isOurs: (token: number) => boolean): void {
    for (const queue of this.#queues.values()) {
      if (!isOurs(queue.token)) for (const place of queue.places.values()) this.#remove(queue, place)
    }
  }

  /** Ends the waits, places and turns whose time has passed. */
  tick(now: number): void {
    this.#now = now
    if (now < this.#dueAt) return
    this.#dueAt = Number.POSITIVE_INFINITY
    for (const queue of this.#queues.values()) {
      for (const place of queue.places.values()) {
        if (place.until > now) this.#dueAt = Math.min(this.#dueAt, place.until)
        else if (place.onResult === undefined) {
          queue.hasLapsed ||= !queue.isLocked
          this.#remove(queue, place)
        } else {
          this.#keep(place, turnMsMax)
          this.#answer(place, 'taken')
        }
      }
      this.#grant(queue)
    }
  }

  /** Gives the turn to the first client if its request is waiting. Otherwise that client gets it when it asks again. */
  #grant(queue: Queue): void {
    const first = firstOf(queue)
    if (first?.onResult === undefined || queue.isLocked) return
    first.hasTurn = true
    this.#keep(first, turnMsMax)
    this.#answer(first, 'given')
  }

  #keep(place: Place, ms: number): void {
    place.until = this.#now + ms
    this.#dueAt = Math.min(this.#dueAt, place.until)
  }

  #remove({ hash, places }: Queue, place: Place): void {
    places.delete(place.id)
    this.size--
    if (places.size === 0) this.#queues.delete(hash)
    this.#answer(place, 'taken')
  }

  #answer(place: Place, result: TurnResult): void {
    const { onResult } = place
    place.onResult = undefined
    onResult?.(result)
  }
}

function firstOf({ places }: Queue): Place | undefined {
  return places.values().next().value
}
