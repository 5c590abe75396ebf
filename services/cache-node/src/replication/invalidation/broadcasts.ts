/**
 * Broadcasts cache and tag invalidations to the members, and retries until each member has acknowledged them or has
 * been declared dead.
 */
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import type { ReplicationContext } from '../context.ts'
import type { PeerStates } from '../peer-states.ts'
import type { PeerRpc } from '../rpc.ts'
import type { ReplicatedInvalidation, RpcResult } from '../wire/messages.ts'

/**
 * Called once when an invalidation broadcast ends. `isComplete` is false if a member died or left before it
 * acknowledged the invalidations.
 */
export type BroadcastDone = (error: RingholdError | undefined, isComplete: boolean) => void

interface Broadcast {
  readonly invalidations: readonly ReplicatedInvalidation[]
  readonly addressed: Set<string>
  /**
   * The members that have not acknowledged the invalidations, and when to retry each. The time is Infinity while a
   * request is in flight.
   */
  readonly pending: Map<string, number>
  readonly dueAt: number
  readonly done: BroadcastDone
  isComplete: boolean
}

/** The timeout of an invalidation broadcast, which is long enough for an unresponsive member to be declared dead. */
export const broadcastMsMax = 10_000

export interface BroadcastsOptions {
  readonly context: ReplicationContext
  readonly rpc: PeerRpc
  readonly peers: PeerStates
}

export class Broadcasts {
  readonly #options: BroadcastsOptions
  readonly #context: ReplicationContext
  readonly #open = new Set<Broadcast>()

  constructor(options: BroadcastsOptions) {
    this.#options = options
    this.#context = options.context
  }

  get size(): number {
    return this.#open.size
  }

  /**
   * Sends invalidations to all members, including those that join during the broadcast. An acknowledgement counts only
   * if the member has the same hash ring as this node. A member with a different ring may have handed entries to a new
   * node that the broadcast would miss.
   */
  toAll(invalidations: readonly ReplicatedInvalidation[], done: BroadcastDone): void {
    const { now } = this.#context
    const peers = this.#options.peers.live
    const dueAt = now + broadcastMsMax
    const broadcast: Broadcast = {
      invalidations,
      done,
      addressed: new Set(),
      pending: new Map(),
      dueAt,
      isComplete: true,
    }
    this.#open.add(broadcast)
    for (const name of peers) this.#send(broadcast, name)
    if (peers.length === 0) this.#end(broadcast)
  }

  tick(): void {
    if (this.#open.size === 0) return
    const { now } = this.#context
    const peers = new Set(this.#options.peers.live)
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

  #send(broadcast: Broadcast, name: string): void {
    const { ring, view } = this.#context
    broadcast.addressed.add(name)
    broadcast.pending.set(name, Number.POSITIVE_INFINITY)
    // A joining member's acknowledgement counts even if its ring differs from this node's. Such a member has handed no
    // entries to other nodes, and may not know the whole ring yet.
    const checked = view.get(name)?.status !== 'joining' ? { ring: ring.checksum } : {}
    this.#options.rpc.request(
      name,
      { type: 'invalidate', invalidations: broadcast.invalidations, ...checked },
      (outcome) => this.#onResult(broadcast, name, outcome),
    )
  }

  #onResult(broadcast: Broadcast, name: string, outcome: RpcResult): void {
    if (!this.#open.has(broadcast) || !broadcast.pending.has(name)) return
    const { now, settings, effects } = this.#context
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
    for (const name of this.#options.peers.live) if (!broadcast.addressed.has(name)) this.#send(broadcast, name)
    if (broadcast.pending.size === 0) this.#end(broadcast)
  }

  #end(broadcast: Broadcast, error?: RingholdError): void {
    if (this.#open.delete(broadcast)) broadcast.done(error, broadcast.isComplete)
  }
}
