/**
 * The per-key queue, which preserves the order of a client's calls on one key while a write is being retried. Later
 * calls wait in the order in which they were started. One write (the leader) finds a node that responds, and all the
 * others then follow it together. If they went one at a time, the queue of a hot key would never drain.
 *
 *       in flight │ waiting
 *       A         │ B  C  D       A ends without a response, so B becomes the leader.
 *       B         │ C  D          B succeeds, so C and D are sent to the same node, in order, on one connection.
 *       C  D      │ E             E waits only if it would be routed to a different node. Otherwise the queue ends.
 *
 * Calls never wait for a read, or for a lease request, which may itself be waiting for a write. The client's limit on
 * calls in flight also bounds its queues.
 */

import type { RingholdError } from '../protocol/index.ts'

/** The fields of a call that are needed to keep calls on the same key in order. */
export interface QueuedCall {
  /** The position of this call in the order in which the client started its calls. */
  readonly number: number
  readonly command: { readonly type: string }
}

/** A route to a node that has just responded, which the queued calls can reuse. */
export interface KnownRoute<C> {
  /** Whether a newly started call would be routed to the same node. */
  readonly isDefault: boolean
  send(call: C): void
}

/**
 * How a call's wait behind earlier writes to its key ended. `'alone'`: the call must now choose a node itself.
 * `'sent'`: the queue has sent the call to the node that answered the write ahead of it. `'ended'`: the call timed out
 * or was aborted.
 */
export type WaitResult = 'alone' | 'sent' | 'ended'

export class KeyQueue<C extends QueuedCall> {
  /** The error of the latest failed attempt on this key, which explains why the queued calls are waiting. */
  lastError: RingholdError | undefined = undefined
  readonly #inFlight = new Set<C>()
  readonly #waiting: { readonly call: C; readonly resolve: (result: WaitResult) => void }[] = []
  readonly #onDrained: () => void
  /** The write that is sent ahead of the other queued calls on this key, to find a node that responds. */
  #leader: C | undefined
  #isDrained = false

  /** `onDrained` is called once, when no call has to wait any more and the queue can be discarded. */
  constructor(onDrained: () => void) {
    this.#onDrained = onDrained
  }

  /** Adds a call as in flight. No queued call proceeds until this one calls `wait()` or `leave()`. */
  enter(call: C): void {
    this.#inFlight.add(call)
  }

  /**
   * Moves a call that was added with `enter()` from the in-flight set to the waiting list, and resolves when the call
   * may proceed.
   */
  wait(call: C): Promise<WaitResult> {
    return new Promise((resolve) => {
      const before = this.#waiting.findLastIndex((other) => other.call.number < call.number)
      this.#waiting.splice(before + 1, 0, { call, resolve })
      this.#inFlight.delete(call)
      this.#advance(undefined)
    })
  }

  /** Removes a call that has ended. `route` is the route on which it got a response, if any. */
  leave(call: C, route: KnownRoute<C> | undefined): void {
    if (this.#isDrained) return
    if (this.#inFlight.delete(call)) this.#advance(call === this.#leader ? route : undefined)
    else {
      const at = this.#waiting.findIndex((other) => other.call === call)
      if (at >= 0) this.#waiting.splice(at, 1)[0]?.resolve('ended')
    }
  }

  #advance(route: KnownRoute<C> | undefined): void {
    if (this.#inFlight.size > 0) return
    this.#leader = undefined
    if (route === undefined) this.#lead()
    else this.#follow(route)
    if (this.#inFlight.size > 0) return
    this.#isDrained = true
    this.#onDrained()
  }

  #lead(): void {
    const firstWrite = this.#waiting.findIndex(({ call }) => isWrite(call))
    this.#leader = this.#waiting[firstWrite]?.call
    if (this.#leader !== undefined) this.#inFlight.add(this.#leader)
    const count = firstWrite < 0 ? this.#waiting.length : firstWrite + 1
    for (const { resolve } of this.#waiting.splice(0, count)) resolve('alone')
  }

  #follow(route: KnownRoute<C>): void {
    for (const { call, resolve } of this.#waiting.splice(0)) {
      if (isWrite(call) && !route.isDefault) this.#inFlight.add(call)
      route.send(call)
      resolve('sent')
    }
  }
}

function isWrite({ command }: QueuedCall): boolean {
  return command.type !== 'get' && command.type !== 'lease'
}
