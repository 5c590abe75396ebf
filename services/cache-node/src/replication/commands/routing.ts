/**
 * Routing: where a command is executed, and getting it there.
 *
 *      decide ─┬─► here      the key is fetched first while its token syncs
 *              ├─► wait      until something changes
 *              ├─► pass on   to the coordinator ──► refused, or silent and suspect ──► the next owner …
 *              └─► refuse                                                             … who is this node: provisionally
 *
 * A node coordinates in the stead of another only when it could not reach any owner before it, and was its replica when
 * it went (failovers.ts). So two coordinators at once take a broken link, or one that is so slow that its node is suspect.
 */
import { type CommandView, type ErrorCode, RingholdError, withUnknownOutcome } from '@ringhold/sdk/protocol'
import type { Core } from '../context.ts'
import type { Cuts } from '../invalidation/invalidations.ts'
import type { Claims } from '../ownership/claims.ts'
import { type Decision, decide, type Readiness } from '../ownership/decide.ts'
import type { Failover } from '../ownership/failover.ts'
import type { Ownership } from '../ownership/ownership.ts'
import type { TokenSync } from '../rebalance/sync.ts'
import type { AskSettled } from '../wire/messages.ts'
import type { Counters } from './counters.ts'
import { isDerived } from './derive.ts'
import type { Executed } from './executed.ts'
import type { Execution } from './execution.ts'
import type { PendingCommand } from './pending-command.ts'
import type { Waiting } from './waiting.ts'

const retryAfterMs = 1_000
/** How long nobody else tries what just failed. */
const unreachableMs = 250
/** A client's commands on one key are passed on one by one: with more than these behind one, to claim its token is quicker. */
const behindMax = 8
/** What a node answers that is not ready for the token yet: asking again helps. */
const passing = new Set<ErrorCode>(['RINGHOLD_WRONG_OWNER', 'RINGHOLD_NOT_READY', 'RINGHOLD_RING_UNSETTLED'])

export interface RoutingOptions {
  readonly core: Core
  readonly ownership: Ownership
  readonly claims: Pick<Claims, 'holderOf' | 'hurry'>
  readonly sync: Pick<TokenSync, 'isSettled' | 'fetchKey'>
  readonly waiting: Waiting
  readonly execution: Execution
  readonly cuts: Pick<Cuts, 'isKept'>
  readonly failovers: Failover
  readonly counters: Counters
  readonly answers: (now: number) => Readiness
}

export class Routing {
  readonly #options: RoutingOptions
  readonly #core: Core
  /** When a member could not be reached last; forgotten when it answers. */
  readonly #unreachableAt = new Map<string, number>()

  constructor(options: RoutingOptions) {
    this.#options = options
    this.#core = options.core
  }

  /** heard says that a member answered. */
  heard(member: string): void {
    this.#unreachableAt.delete(member)
    this.#options.failovers.heard(member)
  }

  /** start returns the outcome of a pending command where it is known at once; undefined: it is told later. Throws what refuses it. */
  start(pending: PendingCommand): Executed | undefined {
    const { waiting } = this.#options
    if (waiting.order.ahead(pending.command, pending.origin) !== undefined) {
      pending.why = 'an earlier command of its client on this key waits'
      waiting.admit(pending)
      return undefined
    }
    try {
      const executed = this.#route(pending)
      if (executed !== undefined) waiting.dismiss(pending)
      return executed
    } catch (error) {
      waiting.dismiss(pending)
      throw error
    }
  }

  #route(pending: PendingCommand): Executed | undefined {
    const { waiting, ownership, answers, execution, cuts } = this.#options
    const { self, ring, now } = this.#core
    const { token, origin } = pending
    const owners = ring.owners(token)
    const decision = decide({ self, answers: answers(now), origin, state: ownership.state(token), owners })
    if (decision.type === 'refuse') throw this.#refusal(decision)
    // Whom it could not reach before, it has to try again: the token may have gone to a new process of that name.
    if (decision.type !== 'pass-on') pending.rank = 0
    if (decision.type === 'here') {
      if (!this.#fetch(pending)) return undefined
      if (cuts.isKept(pending.command)) return execution.run(pending)
      pending.why = 'not all members have said whether they can keep it'
      waiting.pause(pending)
      return undefined
    }
    pending.isFetched = false
    if (decision.type === 'pass-on') return this.#passOn(pending, owners)
    this.#await(pending)
    return undefined
  }

  /** The token is to come here. What was passed on is not passed on once more. */
  #await(pending: PendingCommand): void {
    const { claims, waiting } = this.#options
    const { token, origin } = pending
    const isPassedOn = origin === 'forwarded' || origin === 'failover'
    const isCrowded = (pending.line?.behind.length ?? 0) > behindMax
    const holder = isPassedOn || isCrowded || pending.isSentBack ? undefined : claims.holderOf(token)
    if (holder !== undefined && !this.#isUnreachable(holder)) {
      pending.isSentBack = true
      this.#ask(pending, holder)
      return
    }
    claims.hurry(token)
    pending.why = 'it is claiming the token'
    waiting.stay(pending)
  }

  /** resume goes on with a pending command, in a later input than the one that it came with. */
  resume(pending: PendingCommand): void {
    const { waiting } = this.#options
    try {
      if (pending.dueAt <= this.#core.now || pending.command.caller?.destroyed) throw waiting.overdue(pending)
      const executed = this.#route(pending)
      if (executed === undefined) return
      waiting.dismiss(pending)
      pending.done.succeed(executed)
    } catch (error) {
      if (!(error instanceof RingholdError)) throw error
      this.#fail(pending, error)
    }
  }

  #fail(pending: PendingCommand, error: RingholdError): void {
    if (error.retryable) this.#options.waiting.sendBack(pending)
    this.#options.waiting.dismiss(pending)
    pending.done.fail(pending.mayBeDone && pending.command.isWrite ? withUnknownOutcome(error) : error)
  }

  /** Whether the key can be relied on now; otherwise the pending command goes on when it was fetched. */
  #fetch(pending: PendingCommand): boolean {
    const { sync, waiting } = this.#options
    if (pending.isFetched || sync.isSettled(pending.token)) return true
    waiting.admit(pending)
    const { token, command } = pending
    let isReturned = false
    let isDone = false
    sync.fetchKey({ token, cache: command.cache, key: command.key }, (isFetched) => {
      isDone = true
      // The version of an unconditional write is higher than whatever could have been fetched, unless it comes again.
      pending.isFetched = isFetched || (isBlind(command) && command.reserved === 0)
      if (isReturned && pending.isFetched) this.resume(pending)
      else if (isReturned) this.#again(pending)
    })
    isReturned = true
    if (!pending.isFetched) pending.why = 'the entries of the token are on their way'
    if (isDone && !pending.isFetched) waiting.pause(pending)
    return pending.isFetched
  }

  #passOn(pending: PendingCommand, owners: readonly string[]): Executed | undefined {
    const { failovers } = this.#options
    const { self, ring, now } = this.#core
    if (pending.rankedBy !== ring.checksum) {
      pending.rankedBy = ring.checksum
      pending.rank = 0
    }
    if (pending.rank === 0) pending.firstTriedAt = now
    for (let rank = pending.rank; rank < owners.length; rank++) {
      const owner = owners[rank] as string
      if (owner === self) {
        const isBack = owners.slice(0, rank).some((before) => failovers.hasHeard(before, pending.firstTriedAt))
        if (!isBack && failovers.mayFailOver(pending.token)) return this.#standIn(pending)
        break
      }
      if (this.#core.isAway(owner) || this.#isUnreachable(owner)) continue
      pending.rank = rank
      this.#ask(pending, owner)
      return undefined
    }
    pending.rank = 0
    pending.code = 'RINGHOLD_OWNER_UNREACHABLE'
    pending.why = 'no owner can be reached'
    this.#options.waiting.pause(pending)
    return undefined
  }

  /** All owners before this node are out of reach. */
  #standIn(pending: PendingCommand): Executed | undefined {
    const { ownership } = this.#options
    const coordinator = this.#core.ring.coordinator(pending.token)
    if (ownership.count('provisional') === 0)
      this.#core.log('info', 'coordinates in the stead of another', { coordinator })
    ownership.set(pending.token, 'provisional')
    return this.#route(pending)
  }

  #ask(pending: PendingCommand, owner: string): void {
    const { waiting, counters } = this.#options
    const { now, settings } = this.#core
    waiting.admit(pending)
    counters.forwarded++
    const { command, rank, origin } = pending
    const isSuspect = this.#isSuspect(owner)
    const leftMs = Math.max(1, Math.min(pending.dueAt - now, settings.commandTimeoutMs))
    const timeoutMs = isSuspect ? Math.min(leftMs, settings.suspectTimeoutMs) : leftMs
    // Who was asked for a failover asks for none: so a command passes two nodes at most before it is executed.
    const failover = rank > 0 && origin !== 'failover'
    if (command.isWrite) this.#identify(pending, leftMs)
    const request = failover
      ? ({ type: 'command', command, failover } as const)
      : ({ type: 'command', command } as const)
    this.#core.ask(owner, request, (outcome) => this.#asked(pending, { owner, askedAt: now }, outcome), timeoutMs)
  }

  /** Whoever executes it is to know it again, and how long it may be begun: from the time of the fleet that the request names. */
  #identify(pending: PendingCommand, leftMs: number): void {
    const { command } = pending
    const { clock, wallMs, identity } = this.#core
    pending.reserved = clock.next(wallMs)
    command.leftMs = leftMs
    if (command.sequence !== 0) return
    command.client = identity.client
    identity.sequence = (identity.sequence % 0xffff_ffff) + 1
    command.sequence = identity.sequence
  }

  #asked(pending: PendingCommand, { owner, askedAt }: { owner: string; askedAt: number }, outcome: AskSettled): void {
    if (outcome.type !== 'reply') this.#unanswered(pending, { owner, askedAt }, outcome.type)
    else if (outcome.reply.type === 'outcome') {
      this.#options.waiting.dismiss(pending)
      pending.done.succeed({ outcome: outcome.reply.outcome, by: owner })
    } else {
      const { reply } = outcome
      const error = reply.type === 'refused' ? reply.error : new RingholdError('RINGHOLD_INTERNAL', { node: owner })
      this.#refused(pending, owner, error)
    }
  }

  #refused(pending: PendingCommand, owner: string, error: RingholdError): void {
    const mayBeDone = error.executed === 'unknown'
    if (error.code === 'RINGHOLD_WRONG_OWNER') this.#core.effects.push({ type: 'suspect-ring', member: owner })
    if (!passing.has(error.code) || (mayBeDone && isOnce(pending))) this.#fail(pending, error)
    else {
      if (mayBeDone) doubt(pending)
      pending.why = `${owner} answered ${error.code}`
      this.#again(pending)
    }
  }

  #unanswered(
    pending: PendingCommand,
    { owner, askedAt }: { owner: string; askedAt: number },
    type: 'refused' | 'failed',
  ): void {
    const { now } = this.#core
    // It was a process before the present one that did not answer.
    const isBack = this.#options.failovers.hasHeard(owner, askedAt)
    const isLost = type === 'failed' && (isOnce(pending) || pending.dueAt <= now)
    if (type === 'failed') doubt(pending)
    pending.why = `${owner} did not answer`
    if (isLost) {
      const detail = `${owner} did not answer in time`
      this.#fail(pending, new RingholdError('RINGHOLD_OWNER_TIMEOUT', { detail, node: owner }))
    } else if (isBack || (type === 'failed' && !this.#isSuspect(owner))) this.#again(pending)
    else {
      this.#unreachableAt.set(owner, now)
      pending.rank++
      this.resume(pending)
    }
  }

  #again(pending: PendingCommand): void {
    pending.rank = 0
    try {
      this.#options.waiting.pause(pending)
    } catch (error) {
      this.#fail(pending, error as RingholdError)
    }
  }

  #isSuspect(member: string): boolean {
    return this.#core.view.get(member)?.status === 'suspect'
  }

  #isUnreachable(member: string): boolean {
    const at = this.#unreachableAt.get(member)
    return at !== undefined && this.#core.now - at < unreachableMs
  }

  #refusal({ code, detail, owner }: Decision & { type: 'refuse' }): RingholdError {
    if (owner === undefined) return new RingholdError(code, { detail, retryAfterMs })
    this.#options.counters.wrongOwner++
    return new RingholdError(code, { detail, owner, ring: this.#core.ring.checksum })
  }
}

/** Somebody may have executed it: whoever executes it from now on, and does not know of that, must not overwrite what came after. */
function doubt(pending: PendingCommand): void {
  pending.mayBeDone = true
  pending.command.reserved ||= pending.reserved
}

/** Whether executing a command twice is not the same as once: the first release does not know again what comes again. */
function isOnce({ command }: PendingCommand): boolean {
  return command.condition !== undefined
}

/** Whether a command is a write that does not ask what is there. */
function isBlind(command: CommandView): boolean {
  return command.isWrite && command.condition === undefined && !isDerived(command)
}
