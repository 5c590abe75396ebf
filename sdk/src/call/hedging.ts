/**
 * Reads around a slow node. A read that has waited for `hedgeAfterMs` is also sent to a replica, and the first answer
 * wins (Dean and Barroso, "The Tail at Scale", 2013). The replica declines if it may have missed a write.
 *
 *       a call is slow ─► ping its node ─┬─► the node responds    hedges are paid from a budget
 *                                        └─► the node is silent   useful hedges are free; new reads ask the replica first
 *
 * Writes are not hedged. For a slow write, the client tells the key's replica that the coordinator is silent. The
 * replica then starts probing, and is ready to take over by the time that the client gives up on the connection.
 */
import type { Fleet, Peer } from '../fleet/fleet.ts'
import { RecentWrites } from '../fleet/recent-writes.ts'
import { capabilities, type GetCommand, HedgeBudget, type Outcome } from '../protocol/index.ts'
import { now } from '../time/timers.ts'
import { type Attempt, type Carrier, cancel } from '../transport/attempt.ts'
import type { Call, Counters } from './call.ts'
import type { LateDeletes } from './late-deletes.ts'

export interface HedgingOptions {
  readonly afterMs: number
  readonly fleet: Fleet
  readonly counters: Counters
  readonly lateDeletes: LateDeletes
  /** Sends a call on its normal route. */
  readonly route: (call: Call) => void
}

export class Hedging {
  readonly writes = new RecentWrites()
  readonly #options: HedgingOptions
  readonly #budget = new HedgeBudget()

  constructor(options: HedgingOptions) {
    this.#options = options
  }

  /**
   * Sends a new read to a replica instead of its silent coordinator. Returns false, and does nothing, if the call must
   * take its normal route. The call also takes that route later if the replica declines or is slow too.
   */
  tryFirst(call: Call, coordinator: Peer): boolean {
    if (!this.#isSilent(coordinator, call.sentMs)) return false
    // Keep pinging, because no call may reach the coordinator to find out that it has recovered.
    coordinator.connection.ping()
    const replica = this.#mayHedge(call, call.sentMs) ? this.#replicaOf(call, call.sentMs) : undefined
    if (replica !== undefined) this.#send(call, replica, { isPaid: false, route: () => this.#options.route(call) })
    return replica !== undefined
  }

  /** Handles a call that has been waiting for `afterMs`. It is called repeatedly until the call ends. */
  slow(call: Call): void {
    const { fleet } = this.#options
    const { hedge, command } = call
    // A lease request can wait for another client, so its delay says nothing about the node.
    if (command.type === 'lease') return
    if (hedge !== undefined) {
      if (hedge.isPending) hedge.peer.connection.ping()
      hedge.fallBack()
      return
    }
    const coordinator = fleet.coordinatorAt(call.token)
    if (coordinator === undefined) return
    const nowMs = now()
    const isSilent = this.#isSilent(coordinator, nowMs)
    coordinator.connection.ping()
    if (command.type !== 'get') {
      if (isSilent) this.#replicaOf(call, nowMs)?.connection.reportSilent(coordinator.name ?? '')
      return
    }
    const replica = this.#mayHedge(call, nowMs) ? this.#replicaOf(call, nowMs) : undefined
    if (replica !== undefined) this.#send(call, replica, { isPaid: !isSilent, route: undefined })
  }

  #isSilent({ connection }: Peer, nowMs: number): boolean {
    return connection.silentMs(nowMs) >= this.#options.afterMs
  }

  #mayHedge({ command, token }: Call, nowMs: number): boolean {
    const { counters, lateDeletes } = this.#options
    if (command.type !== 'get' || !this.#budget.allows(counters.requests)) return false
    return lateDeletes.before(command) === undefined && !this.writes.blocks(token, nowMs)
  }

  /** Returns the first replica of a call's key that responds and supports hedged reads. */
  #replicaOf({ token }: Call, nowMs: number): Peer | undefined {
    const { fleet } = this.#options
    for (const name of fleet.routes?.ring.owners(token).slice(1) ?? []) {
      const peer = fleet.node(name)
      if (peer === undefined || !peer.breaker.allows(nowMs) || this.#isSilent(peer, nowMs)) continue
      // The capabilities are 0 before the handshake. An older node treats a hedged read as a normal one.
      const known = peer.connection.capabilities
      if (known === 0 || (known & capabilities.hedges) !== 0) return peer
    }
    return undefined
  }

  #send(call: Call, replica: Peer, { isPaid, route }: Pick<HedgeOptions, 'isPaid' | 'route'>): void {
    const { counters } = this.#options
    counters.hedgedReads++
    replica.requests++
    if (isPaid) this.#budget.spend()
    call.hedge = new Hedge(call, replica, { isPaid, route, counters, budget: this.#budget })
    replica.connection.submit(call.hedge)
  }
}

interface HedgeOptions {
  /** Whether the hedge has been charged to the budget. */
  readonly isPaid: boolean
  /** Sends the call to its coordinator. It is undefined if that has happened already. */
  readonly route: (() => void) | undefined
  readonly counters: Counters
  readonly budget: HedgeBudget
}

/** The attempt that carries a read to a replica, beside the call's own attempts. */
export class Hedge implements Attempt {
  readonly command: GetCommand
  readonly peer: Peer
  readonly isDirect = true
  readonly isHedge = true
  readonly sequence = 0
  readonly sentMs = 0
  readonly leftMs = 0
  id = 0
  isCancelled = false
  carrier: Carrier | undefined = undefined
  /** Whether the replica has yet to answer. */
  isPending = true
  readonly #call: Call
  readonly #counters: Counters
  readonly #budget: HedgeBudget
  #route: (() => void) | undefined
  #isPaid: boolean

  constructor(call: Call, peer: Peer, { isPaid, route, counters, budget }: HedgeOptions) {
    // Only the coordinator reports changes to a near cache, so the hedge does not subscribe to them.
    const { cache, key, isWhole } = call.command as GetCommand
    this.command = { type: 'get', cache, key, isWhole }
    this.peer = peer
    this.#call = call
    this.#route = route
    this.#isPaid = isPaid
    this.#counters = counters
    this.#budget = budget
  }

  succeed(outcome: Outcome): void {
    if (outcome.type === 'held') this.fail()
    else {
      this.isPending = false
      this.#counters.hedgeWins++
      if (this.#route !== undefined) this.#budget.earn()
      this.#call.answeredBy(this.peer, outcome)
    }
  }

  fail(): void {
    this.isPending = false
    this.#pay()
    this.fallBack()
  }

  /** Cancels the hedge, because its call has ended without it. */
  abandon(): void {
    cancel(this)
    this.#pay()
  }

  /** Sends the call on its normal route, unless that has happened already. */
  fallBack(): void {
    const route = this.#route
    if (route === undefined) return
    this.#route = undefined
    this.#pay()
    route()
  }

  #pay(): void {
    if (!this.#isPaid) this.#budget.spend()
    this.#isPaid = true
  }
}
