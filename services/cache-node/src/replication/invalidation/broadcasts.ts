/** Sends invalidations to several members, and repeats them until each has confirmed or has been declared dead. */
import { RingholdError } from '@ringhold/sdk/protocol'
import type { Core } from '../context.ts'
import type { AskSettled, Cut } from '../wire/messages.ts'

/** Called once. `isComplete` is false if a member went away before it confirmed. */
export type BroadcastDone = (error: RingholdError | undefined, isComplete: boolean) => void

interface Broadcast {
  readonly cuts: readonly Cut[]
  /** The capabilities that each member must have. */
  readonly needs: number
  /** Whether it goes to all members, including those that join meanwhile. */
  readonly isToAll: boolean
  readonly addressed: Set<string>
  /** The members that have not confirmed, and when to retry each; never while a request is in flight. */
  readonly pending: Map<string, number>
  readonly dueAt: number
  readonly done: BroadcastDone
  isComplete: boolean
}

/** How long a broadcast waits: as long as it may take until a silent member is declared dead. */
export const broadcastMsMax = 10_000

export class Broadcasts {
  readonly #core: Core
  readonly #open = new Set<Broadcast>()

  constructor(core: Core) {
    this.#core = core
  }

  get size(): number {
    return this.#open.size
  }

  /**
   * Sends invalidations to all members. Each must confirm under this node's ring, because a member with another ring
   * may have handed entries to a node that this one has not heard of yet.
   */
  toAll(cuts: readonly Cut[], done: BroadcastDone): void {
    this.#begin({ cuts, needs: 0, isToAll: true, done }, this.#core.peers)
  }

  /** Checks that some members have capabilities, by sending them an empty list that requires these. */
  checkCapabilities(names: readonly string[], needs: number, done: BroadcastDone): void {
    this.#begin({ cuts: [], needs, isToAll: false, done }, names)
  }

  tick(): void {
    if (this.#open.size === 0) return
    const { now } = this.#core
    const peers = new Set(this.#core.peers)
    for (const broadcast of [...this.#open]) {
      for (const [name, retryAt] of broadcast.pending) {
        if (!peers.has(name)) {
          broadcast.pending.delete(name)
          broadcast.addressed.delete(name)
          broadcast.isComplete = false
        } else if (retryAt <= now) this.#send(broadcast, name)
      }
      if (broadcast.pending.size === 0) this.#endIfConfirmed(broadcast)
      else if (broadcast.dueAt <= now) {
        const detail = `no answer from ${[...broadcast.pending.keys()].join(', ')}`
        this.#end(broadcast, new RingholdError('RINGHOLD_OWNER_TIMEOUT', { detail }))
      }
    }
  }

  #begin(what: Pick<Broadcast, 'cuts' | 'needs' | 'isToAll' | 'done'>, names: readonly string[]): void {
    const dueAt = this.#core.now + broadcastMsMax
    const broadcast: Broadcast = { ...what, addressed: new Set(), pending: new Map(), dueAt, isComplete: true }
    this.#open.add(broadcast)
    for (const name of names) this.#send(broadcast, name)
    if (names.length === 0) this.#end(broadcast)
  }

  #send(broadcast: Broadcast, name: string): void {
    const { ring, view } = this.#core
    const { cuts, needs, isToAll } = broadcast
    broadcast.addressed.add(name)
    broadcast.pending.set(name, Number.POSITIVE_INFINITY)
    // A joining member has handed nothing to anyone, and may not know the whole ring yet.
    const checked = isToAll && view.get(name)?.status !== 'joining' ? { ring: ring.checksum } : {}
    this.#core.ask(name, { type: 'cut', cuts, needs, ...checked }, (outcome) =>
      this.#answered(broadcast, name, outcome),
    )
  }

  #answered(broadcast: Broadcast, name: string, outcome: AskSettled): void {
    if (!this.#open.has(broadcast) || !broadcast.pending.has(name)) return
    const { now, settings, effects } = this.#core
    const reply = outcome.type === 'reply' ? outcome.reply : undefined
    if (reply?.type === 'refused') this.#end(broadcast, reply.error)
    else if (reply?.type === 'noted') {
      broadcast.pending.delete(name)
      if (broadcast.pending.size === 0) this.#endIfConfirmed(broadcast)
    } else {
      if (reply?.type === 'other-ring') effects.push({ type: 'suspect-ring', member: name })
      broadcast.pending.set(name, now + settings.claimRetryMs)
    }
  }

  #endIfConfirmed(broadcast: Broadcast): void {
    if (broadcast.isToAll) {
      for (const name of this.#core.peers) if (!broadcast.addressed.has(name)) this.#send(broadcast, name)
    }
    if (broadcast.pending.size === 0) this.#end(broadcast)
  }

  #end(broadcast: Broadcast, error?: RingholdError): void {
    if (this.#open.delete(broadcast)) broadcast.done(error, broadcast.isComplete)
  }
}
