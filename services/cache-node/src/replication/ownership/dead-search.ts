/**
 * Makes an isolated node contact the members that it has declared dead before it serves the first command after a
 * silence. That command may be the first sign that the node's network has returned. The other nodes have then taken
 * over its keys, and a write on an outdated value would win over theirs.
 *
 * Commands only wait, so the node keeps its ring tokens, leases and watches. A member that answers reports this node's
 * own death, and the node then gives them up as after any refutation (../roles.ts). Clients on the node's own side of a
 * partition leave no silence, or wait once after each.
 */
import type { ReplicationContext } from '../context.ts'
import type { PeerStates } from '../peer-states.ts'

/** A silence is this long without a command. A node needs longer to declare its peers dead. */
export const commandSilenceMs = 2_000
/** How long commands wait for dead members that neither answer nor refuse. */
export const deadSearchMsMax = 500

export interface DeadSearchOptions {
  readonly context: ReplicationContext
  readonly peers: PeerStates
}

export class DeadSearch {
  /** Whether commands must wait. */
  isRunning = false
  readonly #context: ReplicationContext
  readonly #peers: PeerStates
  #commandAt = Number.NEGATIVE_INFINITY
  #endsAt = 0

  constructor({ context, peers }: DeadSearchOptions) {
    this.#context = context
    this.#peers = peers
  }

  /** Whether the search must end by the next tick. */
  get isOverdue(): boolean {
    const { now, settings } = this.#context
    return this.isRunning && now + settings.tickIntervalMs > this.#endsAt
  }

  noteCommand(): void {
    const { now } = this.#context
    if (now - this.#commandAt >= commandSilenceMs) this.#begin()
    this.#commandAt = now
  }

  end(): void {
    this.isRunning = false
  }

  #begin(): void {
    if (!this.#peers.isAnyAbsent || !this.#peers.isIsolated) return
    this.isRunning = true
    this.#endsAt = this.#context.now + deadSearchMsMax
    this.#context.effects.push({ type: 'seek-dead' })
  }
}
