/**
 * Recovery performs what the router decides for calls that have no outcome yet: it sends them on, has them wait, or gives up.
 *
 *      failed ─► decide ─┬─► wait for a while, or for the ring ─► route ─► sent again
 *                        └─► the call rejects
 *
 * What is sent again is paid for by the retry budget, once for all that follow a call in the line of its key.
 * A call that ended meanwhile, by its deadline or signal, is left alone.
 */

import type { Fleet, Peer } from '../fleet/fleet.ts'
import { type Decision, decide, executedOf, noAttempts, pauseOf, type RoutedCall, stepOf } from '../fleet/router.ts'
import type { TopologyWatch } from '../fleet/topology-watch.ts'
import {
  type Command,
  capabilities,
  capabilityOf,
  conditionOf,
  RingholdError,
  withUnknownOutcome,
} from '../protocol/index.ts'
import { now } from '../time/timers.ts'
import { retryChannel } from '../tracing/channels.ts'
import type { Unanswered } from '../transport/attempt.ts'
import type { Call, Counters } from './call.ts'
import { KeyLine, type Way } from './key-queue.ts'
import type { LateDeletes } from './late-deletes.ts'
import type { RetryBudget } from './retry-budget.ts'

export interface RecoveryOptions {
  readonly fleet: Fleet
  readonly watch: TopologyWatch
  readonly budget: RetryBudget
  readonly counters: Counters
  readonly lateDeletes: LateDeletes
}

export class Recovery {
  readonly #options: RecoveryOptions
  readonly #allows = (name: string) => this.#options.fleet.node(name)?.breaker.allows(now()) ?? false

  /** By key, where a write is sent again or its way is in doubt. */
  readonly #lines = new Map<string, KeyLine<Call>>()
  /** How many keys have such writes. */
  lines = 0

  constructor(options: RecoveryOptions) {
    this.#options = options
  }

  /** isBefore tells whether an earlier write of the same key is sent again. */
  isBefore({ command, skipsLine }: Call): boolean {
    return !skipsLine && this.#lines.has(placeOf(command))
  }

  /** recover goes on with a call whose attempt brought no outcome. */
  async recover(call: Call, failure: Unanswered): Promise<void> {
    const { fleet, counters } = this.#options
    const peer = call.peer as Peer
    const node = peer.name ?? peer.url
    const ringSent = call.routes?.ring.checksum ?? ''
    this.#note(call, failure)
    call.peer = undefined
    call.lastError = failure.error
    if (executedOf(failure) === 'unknown') call.mayHaveRun = true
    // What its client sends to this key meanwhile waits from here on.
    const line = call.skipsLine ? undefined : this.#enter(call)
    // Whether it can be sent again depends on all who may get it, and a young client has not met them.
    if (call.mayHaveRun && !isBlind(call.command)) await fleet.introduced()
    if (call.isCancelled) return
    const ringNow = fleet.routes?.ring.checksum ?? ''
    const situation = { call: this.#routed(call), ringSent, ringNow, random: Math.random() }
    const decision = decide({ ...failure, node }, situation)
    if (decision.type === 'give-up') {
      const isForGood = failure.type === 'reply' && !failure.error.retryable
      const mayBeApplied = call.mayHaveRun && call.command.type !== 'get'
      call.end(mayBeApplied ? withUnknownOutcome(failure.error) : failure.error, isForGood ? peer : undefined)
      return
    }
    call.attempts = decision.attempts
    const turn = (await line?.wait(call)) ?? 'alone'
    if (turn === 'ended') return
    if (failure.error.code === 'RINGHOLD_WRONG_OWNER') counters.redirects++
    else if (decision.isFree || turn === 'sent') this.#countRetry(call)
    if (turn === 'sent') return
    // A node that answered knows best; one that did not is the last to ask.
    await this.#perform(decision, call, failure.type === 'reply' ? fleet.urls.get(node) : undefined)
    await this.#findWay(call)
  }

  /** route sends a new call that cannot go the usual way at once. */
  async route(call: Call): Promise<void> {
    // While a coordinator is in doubt, one call may go there and the next to its replica.
    const isInDoubt = (this.#options.fleet.coordinatorOf(call.command.key)?.breaker.failures ?? 0) > 0
    const isLined = this.isBefore(call) || (isInDoubt && !call.skipsLine)
    if (!isLined || (await this.#enter(call).wait(call)) === 'alone') await this.#findWay(call)
  }

  /** Sends a call where the router says, as soon as there is somebody to send it to. */
  async #findWay(call: Call): Promise<void> {
    const { fleet, lateDeletes } = this.#options
    while (!call.isCancelled) {
      const { routes } = fleet
      if (routes === undefined) {
        if (await this.#isConnected(call)) continue
        return
      }
      const late = lateDeletes.before(call.command)
      const isFree = late === undefined || (await lateDeletes.send(late))
      if (call.isCancelled) return
      const step = stepOf(routes, this.#routed(call), this.#allows)
      if (step.type === 'send' && isFree) {
        const peer = fleet.node(step.node) as Peer
        call.sentMs = now()
        peer.breaker.sent(call.sentMs)
        call.send(peer, step.isDirect)
        return
      }
      const { availability } = fleet
      availability.failed(now())
      // Nobody waits for nodes without a usable address, which come back by no time.
      if (call.settings.failOpen || availability.isAway || fleet.urls.size === 0) {
        call.end(this.#unreachable(call))
        return
      }
      await this.#perform({ ...pauseOf(call.attempts, Math.random()), refresh: true, isFree: true }, call)
    }
  }

  /** timedOut notes that the time of a call is up, and returns its error. */
  timedOut(call: Call, isSent: boolean): RingholdError {
    const { budget, counters } = this.#options
    const { peer, lastError: cause, settings } = call
    if (peer !== undefined) {
      this.#noteSilence(peer, call.sentMs)
      peer.connection.distrust(call.sentMs)
    }
    counters.timeouts++
    if (isSent) budget.timedOut()
    const node = peer?.name ?? peer?.url ?? cause?.facts.node ?? 'any node'
    const before = cause ? `; previous error: ${cause.facts.detail ?? cause.code}` : ''
    const detail = `no response from ${node} within ${settings.timeoutMs} ms${before}`
    return new RingholdError('RINGHOLD_TIMEOUT', { detail, node, executed: isSent ? 'unknown' : 'no', cause })
  }

  /** Notes what a failure says about the node. */
  #note(call: Call, failure: Unanswered): void {
    const { routes, sentMs } = call
    const peer = call.peer as Peer
    const { url, breaker } = peer
    if (failure.type === 'reply') {
      breaker.succeeded()
      const { availability } = this.#options.fleet
      if (failure.error.code === 'RINGHOLD_NOT_READY') {
        peer.lastError = failure.error
        availability.refused(now())
      } else availability.served()
      if (failure.ring !== undefined && failure.ring !== routes?.ring.checksum) {
        this.#options.watch.noteRing(failure.ring, url)
      }
      return
    }
    peer.lastError = failure.error
    this.#noteSilence(peer, sentMs)
  }

  #noteSilence(peer: Peer, sentMs: number): void {
    peer.failures++
    peer.breaker.failed(sentMs, now())
    this.#options.fleet.availability.failed(now())
  }

  async #perform(decision: Exclude<Decision, { type: 'give-up' }>, call: Call, url?: string): Promise<void> {
    const { watch, fleet, budget } = this.#options
    const before = fleet.routes?.ring
    call.attempts = decision.attempts
    if (decision.type === 'refresh') {
      void watch.refresh(url)
      return watch.refreshed.wait()
    }
    if (decision.refresh) void watch.refresh(url)
    if (decision.type === 'pause') await watch.changed.wait(decision.pauseMs)
    if (decision.isFree) return
    this.#countRetry(call)
    // Where the budget is used up, the call waits until successes have filled it again or the ring has changed: failing
    // at once would turn the loss of one node into an error for every call that was on its way there.
    for (let pauses = 0; !call.isCancelled; pauses++) {
      if (fleet.routes?.ring !== before || budget.take(now())) return
      await watch.changed.wait(pauseOf({ ...noAttempts, pauses }, Math.random()).pauseMs)
    }
  }

  #countRetry({ command: { type, cache, key }, lastError }: Call): void {
    this.#options.counters.retries++
    if (retryChannel.hasSubscribers) retryChannel.publish({ command: type, cache, key, code: lastError?.code })
  }

  /** Waits for the first topology; false where there is none, and the call has ended. */
  async #isConnected(call: Call): Promise<boolean> {
    const { fleet, watch } = this.#options
    void watch.refresh()
    if (!watch.isDown) await watch.refreshed.wait()
    if (fleet.routes !== undefined) return true
    if (!call.isCancelled) call.end(watch.lastError)
    return false
  }

  #enter(call: Call): KeyLine<Call> {
    const place = placeOf(call.command)
    const line = this.#lines.get(place) ?? this.#newLine(place)
    line.enter(call)
    call.onEnd = (answeredBy) => line.leave(call, answeredBy && this.#wayOf(call, answeredBy))
    return line
  }

  #newLine(place: string): KeyLine<Call> {
    const line = new KeyLine<Call>(() => {
      this.#lines.delete(place)
      this.lines = this.#lines.size
    })
    this.lines = this.#lines.set(place, line).size
    return line
  }

  /** The way by which a call was answered; undefined where others cannot take it as it is. */
  #wayOf({ command, routes, isDirect }: Call, peer: Peer): Way<Call> | undefined {
    const { fleet, lateDeletes } = this.#options
    const isOutdated = routes?.ring !== fleet.routes?.ring || peer.name === undefined
    if (isOutdated || lateDeletes.before(command) !== undefined) return undefined
    return {
      isUsual: peer === fleet.coordinatorOf(command.key),
      send: (call) => {
        call.sentMs = now()
        call.send(peer, isDirect || !this.#routed(call).isRepeatable)
      },
    }
  }

  /** Nodes that know a write again execute it once, whatever its condition. */
  #routed({ command, attempts }: Call): RoutedCall {
    return {
      key: command.key,
      isRepeatable: isBlind(command) || this.#options.fleet.knows(capabilities.identity),
      attempts,
    }
  }

  #unreachable(call: Call): RingholdError {
    const { fleet, watch } = this.#options
    void watch.refresh()
    const reports: string[] = []
    for (const { name } of fleet.routes?.ring.members ?? []) {
      const url = fleet.urls.get(name)
      if (url === undefined) {
        reports.push(`${name} (no usable address)`)
        continue
      }
      const { facts } = fleet.peer(url).lastError ?? { facts: { detail: 'timed out' } }
      reports.push(`${name} ${url} (${facts.detail})`)
    }
    return new RingholdError('RINGHOLD_NO_NODES', {
      detail: `no node could be reached: ${reports.join(', ')}`,
      cause: call.lastError,
      executed: call.mayHaveRun ? 'unknown' : 'no',
    })
  }
}

/** What a blind command leaves behind is the same when it runs twice. */
function isBlind(command: Command): boolean {
  return capabilityOf(command) === 0 && conditionOf(command) === undefined
}

function placeOf({ cache, key }: Command): string {
  return `${cache}/${key}`
}
