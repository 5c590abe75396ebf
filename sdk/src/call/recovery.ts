/**
 * The slow path of a call: carries out the router's decisions to retry, wait or give up.
 *
 *        failed ─► decide ─┬─► back off, or wait for a new ring ─► route ─► retry
 *                          └─► the call rejects
 *
 * Retries are charged to the retry budget. Calls that are queued behind a retried write to the same key, and then sent
 * to the node that answered it, are not charged separately. A call that has meanwhile timed out or been aborted is not
 * retried.
 *
 * Time that a call has spent inside the client is never blamed on a node. An attempt that was sent with little time left
 * says nothing about the node, so its timeout costs no tokens, and affects neither the breaker nor the connection,
 * unless the node has also left the earlier attempts on the key unanswered.
 */

import type { Availability } from '../fleet/availability.ts'
import type { Endpoint, Fleet } from '../fleet/fleet.ts'
import {
  backoffOf,
  candidatesMax,
  type Decision,
  decide,
  executedOf,
  noAttempts,
  type RoutedCall,
  type Routes,
  type Step,
  stepOf,
} from '../fleet/router.ts'
import type { RoutingChoice } from '../fleet/routing-choice.ts'
import type { TopologyRefresher } from '../fleet/topology-refresher.ts'
import {
  type Command,
  capabilities,
  capabilityOf,
  conditionOf,
  isOtherFleet,
  RingholdError,
  tlsAdviceOf,
  unpackTags,
  withUnknownOutcome,
} from '../protocol/index.ts'
import { type Runtime, soon } from '../time/timers.ts'
import { commandNameOf, retryChannel } from '../tracing/channels.ts'
import { type AttemptFailure, cancel } from '../transport/attempt.ts'
import { readLagAdvice } from '../transport/read-lag.ts'
import { BatchCall } from './batch-call.ts'
import type { Call, Counters } from './call.ts'
import { busyKeyError, responseMsOf } from './key-capacity.ts'
import {
  isOverwrite,
  isSlowIfPipelined,
  isWrite,
  type KeyOrder,
  keyIdOf,
  mustWait,
  overwrittenOutcome,
} from './key-order.ts'
import { KeyQueue, type KnownRoute, type Waiter } from './key-queue.ts'
import { type FailedDelete, type LateDeletes, lateDeletesMax } from './late-deletes.ts'
import type { RetryBudget } from './retry-budget.ts'

export interface RecoveryOptions {
  readonly runtime: Runtime
  readonly fleet: Fleet
  readonly refresher: TopologyRefresher
  readonly routing: RoutingChoice
  readonly availability: Availability
  readonly budget: RetryBudget
  readonly counters: Counters
  readonly lateDeletes: LateDeletes
  readonly order: KeyOrder<Call>
}

/**
 * How long a node must have ignored a ping before calls bypass it. A healthy node can stop reading for half a second,
 * while its writes wait for a paused replica.
 */
const bypassAfterMs = 600

export class Recovery {
  readonly #options: RecoveryOptions
  readonly #runtime: Runtime
  readonly #allows = (name: string) => this.#options.fleet.node(name)?.breaker.allows(this.#runtime.now()) ?? false

  /** The per-key queues, for keys with a call that waits or is being retried, or whose coordinator has failed. */
  readonly #queues = new Map<string, KeyQueue<Call>>()
  /** Number of keys that currently have a per-key queue. */
  queuedKeys = 0
  /** The latest refusal because of the access token's rate limit, and when it arrived. */
  #rateLimit: { readonly error: RingholdError; readonly atMs: number } | undefined

  constructor(options: RecoveryOptions) {
    this.#options = options
    this.#runtime = options.runtime
  }

  /** Returns whether the call must queue behind an earlier call on the same key. */
  mustQueue({ command, skipsQueue }: Call): boolean {
    return !skipsQueue && this.#queues.has(keyIdOf(command))
  }

  /** Returns whether a new call must wait for the calls in flight on its key, which has no queue yet. */
  mustWait(call: Call): boolean {
    if (mustWait(call)) return true
    if (!isSlowIfPipelined(call)) return false
    // Before the handshake, expect batches. If the node has none, the calls are pipelined after the first replies.
    const isUnknown = this.#options.fleet.coordinatorOf(call.command.key)?.connection.capabilities === 0
    return isUnknown || this.#acceptsBatches(call.command)
  }

  /** Returns the latest refusal because of the rate limit, or undefined if there was none since the given time. */
  rateLimitSince(ms: number): RingholdError | undefined {
    return this.#rateLimit !== undefined && this.#rateLimit.atMs >= ms ? this.#rateLimit.error : undefined
  }

  /** Handles a failed attempt by retrying the call or rejecting it. */
  async recover(call: Call, reported: AttemptFailure): Promise<void> {
    // A node of another fleet has executed nothing, and counts as an address that cannot be reached.
    const isForeign = reported.type === 'reply' && isOtherFleet(reported.error)
    const failure: AttemptFailure = isForeign ? { type: 'refused', error: reported.error, ring: undefined } : reported
    const { fleet, counters } = this.#options
    const endpoint = call.endpoint as Endpoint
    const node = endpoint.name ?? endpoint.url
    const ringSent = call.routes?.ring.checksum ?? ''
    this.#recordFailure(call, failure)
    call.endpoint = undefined
    // If a rate limit delayed the retry until the node reported a timeout, keep the rate limit error, which is the real
    // cause.
    if (failure.error.code !== 'RINGHOLD_TIMEOUT' || !isRateLimit(call.lastError)) call.lastError = failure.error
    if (executedOf(failure) === 'unknown') call.inDoubtSinceMs ??= call.sentMs
    // From here on, this client's other calls on the same key queue behind this one.
    const queue = call.skipsQueue ? undefined : this.#enter(call)
    if (queue !== undefined) {
      queue.failed(call)
      queue.lastError = call.lastError
      if (failure.type === 'reply') this.noteReply(call, failure.error)
      else queue.capacity.failed(this.#runtime.now())
    }
    // Before retrying a write that may have run, complete the handshakes with all nodes. They show whether every node
    // deduplicates writes, which makes the retry safe.
    if (call.mayHaveRun && !isIdempotent(call.command)) await fleet.handshakeAll()
    if (call.isCancelled) return
    const ringNow = fleet.routes?.ring.checksum ?? ''
    // Without jitter, an urgent call is back as soon as the rate limit allows, before the client's other calls.
    const random = call.settings.isUrgent && isRateLimit(failure.error) ? 0 : this.#runtime.random()
    const situation = { call: this.#routed(call), ringSent, ringNow, random }
    const decision = decide({ ...failure, node }, situation)
    if (decision.type === 'give-up' || failure.error.facts.outcomeForgotten) {
      const isPermanent = failure.type === 'reply' && !failure.error.retryable
      const mayBeApplied = call.mayHaveRun && call.command.type !== 'get'
      call.end(mayBeApplied ? withUnknownOutcome(failure.error) : failure.error, isPermanent ? endpoint : undefined)
      return
    }
    call.attempts = decision.attempts
    const isFree = decision.isFree || call.settings.isUrgent || (isExpiry(failure.error) && wasSentLate(call))
    const waited = (await queue?.wait(call)) ?? 'alone'
    if (waited === 'ended') return
    if (failure.error.code === 'RINGHOLD_WRONG_OWNER') counters.redirects++
    else if (isFree || waited === 'sent') this.#countRetry(call)
    if (waited === 'sent' || this.#endIfOverwritten(call)) return
    // If the node responded with an error, fetch the topology from that node first, because its view of the ring caused
    // the error. Do not prefer a node that did not respond.
    await this.#perform(
      { ...decision, isFree },
      call,
      failure.type === 'reply' || isOtherFleet(failure.error) ? endpoint.url : undefined,
    )
    await this.#sendWhenPossible(call)
  }

  /**
   * Routes a new call that cannot be sent straight to the key's coordinator, for example because that node has recently
   * failed or the call must wait for an earlier write to the key.
   */
  async route(call: Call): Promise<void> {
    const { fleet, lateDeletes, availability } = this.#options
    const error = availability.outageError
    if (error !== undefined) return call.end(error)
    // While the key's coordinator is unknown or failing, one call may go to the coordinator and the next to a replica, so
    // calls on the key must queue to stay in order.
    const isInDoubt = fleet.coordinatorOf(call.command.key)?.breaker.failures !== 0
    const isBlocked = this.mustQueue(call) || this.mustWait(call) || lateDeletes.precedes(call.command)
    const isQueued = !call.skipsQueue && (isInDoubt || isBlocked)
    await (isQueued ? this.requeue(call) : this.#sendWhenPossible(call))
  }

  /** Reports a node's reply to the capacity of the call's key. The call may have ended before the reply arrived. */
  noteReply(call: Call, error: RingholdError | undefined): void {
    const { queue } = call
    if (queue === undefined) return
    const nowMs = this.#runtime.now()
    if (error?.retryable && !(isExpiry(error) && wasSentLate(call))) queue.capacity.failed(nowMs)
    else {
      queue.capacity.answered(call, nowMs)
      shed(queue, nowMs)
    }
  }

  /** Makes new calls wait for the calls in flight on their key, which take another path and could be overtaken. */
  queueBehindCallsInFlight(): void {
    for (const call of this.#options.order.all())
      if (call.endpoint !== undefined && !this.mustQueue(call)) this.#enter(call)
  }

  /**
   * Ends the calls in flight that would fail open, once the client knows of an outage. A write that was sent keeps its
   * deadline: a node may execute it until then, and so after a delete that the caller makes next.
   */
  endCallsInOutage(error: RingholdError): void {
    const calls = [...this.#options.order.all()].sort((one, other) => one.number - other.number)
    for (const call of calls) {
      const { endpoint, mayHaveRun } = call.batch ?? call
      const isHarmless = !isWrite(call.command) || (endpoint === undefined && !mayHaveRun)
      if (call.isCancelled || call.list < 0 || !isHarmless) continue
      if (!call.settings.failOpen && call.command.type !== 'lease') continue
      cancel(call)
      call.end(error)
    }
  }

  /** Makes a call wait in its key's queue, and then sends it. */
  async requeue(call: Call): Promise<void> {
    call.endpoint = undefined
    if ((await this.#enter(call).wait(call)) === 'alone') await this.#sendWhenPossible(call)
  }

  /** Removes an ended call from its key's queue. `answeredBy` is the node that sent a result or a permanent error. */
  leave(call: Call, answeredBy: Endpoint | undefined): void {
    if (answeredBy !== undefined) this.noteReply(call, undefined)
    call.queue?.leave(call, answeredBy && this.#routeOf(call, answeredBy))
  }

  /** Returns whether a failed delete would overtake an earlier write of its key, or undo a later one that was sent. */
  blocks({ command, number }: FailedDelete): boolean {
    const { fleet, order } = this.#options
    return order
      .callsOn(command, fleet.tokenOf(command.key))
      .some((call) => isWrite(call.command) && (call.number < number || call.endpoint !== undefined))
  }

  /** Returns whether a call on the key of two failed deletes was started between them, and is unfinished. */
  hasCallBetween({ command, number }: FailedDelete, second: FailedDelete): boolean {
    const { fleet, order } = this.#options
    return order
      .callsOn(command, fleet.tokenOf(command.key))
      .some((call) => call.number > number && call.number < second.number)
  }

  /**
   * Queues a delete behind each unfinished plain set, up to the call `lastCall`, that has a tag whose invalidation has
   * failed open. The set's next attempt follows the late invalidation, and would otherwise bring the old value back.
   */
  deleteAfterSets(cache: string, tags: readonly string[], lastCall: number): void {
    const { order, lateDeletes } = this.#options
    const invalidated = new Set(tags)
    for (const { command, number, overwrittenBy } of [...order.all()]) {
      if (number > lastCall || command.type !== 'set' || command.cache !== cache) continue
      if (command.tags === undefined || !isOverwrite(command) || overwrittenBy !== undefined) continue
      // An invalidation never displaces a waiting delete.
      if (lateDeletes.counts.lateDeletes >= lateDeletesMax) return
      // The number lies before that of a batch which begins with the next call.
      if (unpackTags(command.tags).some((tag) => invalidated.has(tag)))
        lateDeletes.add({ command: { type: 'delete', cache, key: command.key }, number: number + 0.25 })
    }
  }

  /** Records the version of a failed delete's retry, which may have undone a later write whose reply was lost. */
  deletedLate(command: Command, version: number): void {
    const queue = this.#queues.get(keyIdOf(command))
    if (queue !== undefined) queue.version = Math.max(queue.version, version)
  }

  /** Completes a set or delete whose retry would undo a later one. Returns whether it did so. */
  #endIfOverwritten(call: Call): boolean {
    const { command, overwrittenBy } = call
    if (overwrittenBy === undefined) return false
    // End the call in a later microtask. The key's queue may be in the middle of sending its calls, and must finish
    // that before this call is removed from it.
    soon(() => {
      if (!call.isCancelled) call.complete(overwrittenOutcome(command, overwrittenBy))
    })
    return true
  }

  /**
   * If the key's coordinator has lost a connection and still does not respond, returns the decision to send the call to
   * a replica instead. Connecting to a paused node would use up the call's time.
   */
  #bypassStep({ ring }: Routes, { command, attempts }: Call): Step | undefined {
    const { fleet } = this.#options
    const [coordinator, ...replicas] = ring.owners(ring.token(command.key)).map((name) => fleet.node(name))
    const isSilent = (endpoint: Endpoint | undefined) =>
      (endpoint?.connection.silentMs(this.#runtime.now()) ?? 0) >= bypassAfterMs
    if (coordinator === undefined || coordinator.breaker.failures === 0 || !isSilent(coordinator)) return undefined
    coordinator.connection.ping()
    const isUsable = (endpoint: Endpoint | undefined) =>
      endpoint?.name !== undefined &&
      !isSilent(endpoint) &&
      !attempts.failedNodes.includes(endpoint.name) &&
      this.#allows(endpoint.name)
    const node = replicas.find(isUsable)?.name
    return node === undefined ? undefined : { type: 'send', node, isDirect: true }
  }

  /** Returns the node for a call's next attempt, or undefined if the call must back off. */
  #nextNode(routes: Routes, call: Call): { readonly endpoint: Endpoint; readonly isDirect: boolean } | undefined {
    const { fleet } = this.#options
    if (fleet.gateway === undefined) {
      const step = this.#bypassStep(routes, call) ?? stepOf(routes, this.#routed(call), this.#allows)
      return step.type === 'send' ? { endpoint: fleet.node(step.node) as Endpoint, isDirect: step.isDirect } : undefined
    }
    // An open circuit breaker does not rule out the last gateway, because a load balancer's next connection may lead to
    // a healthy node.
    const untried = fleet.entrances().filter(({ url }) => !call.attempts.failedNodes.includes(url))
    const endpoint =
      untried.find(({ breaker }) => breaker.allows(this.#runtime.now())) ??
      (this.#options.availability.isAway ? undefined : untried[0])
    if (endpoint === undefined) return undefined
    return { endpoint, isDirect: false }
  }

  /**
   * Returns a wait that may give a call a route although every node has failed: for the first choice between direct and
   * forwarded routing, or for the topology of a fleet that was restarted as a whole.
   */
  #lastChance({ lastError }: Call): Promise<void> | undefined {
    const { routing, refresher } = this.#options
    return (
      routing.firstChoice ?? (isOtherFleet(lastError) && refresher.mayFindSuccessor ? refresher.refresh() : undefined)
    )
  }

  /** Sends a call to the node that the router chooses, waiting until one is available. */
  async #sendWhenPossible(call: Call): Promise<void> {
    const { fleet, lateDeletes, availability } = this.#options
    let hasHadLastChance = false
    while (!call.isCancelled) {
      const { routes } = fleet
      if (routes === undefined) {
        if (await this.#isConnected(call)) continue
        return
      }
      this.#track(call)
      if (availability.isOutage) {
        const error = await availability.confirmOutage()
        if (call.isCancelled) return
        if (error !== undefined) return call.end(call.mayHaveRun ? withUnknownOutcome(error) : error)
      }
      const { command, number, skipsQueue } = call
      const isUnblocked =
        skipsQueue || !lateDeletes.precedes(command, number) || (await lateDeletes.sendBefore(command, number))
      if (call.isCancelled || this.#endIfOverwritten(call)) return
      const next = this.#nextNode(fleet.routes as Routes, call)
      if (next !== undefined && isUnblocked) {
        const { endpoint } = next
        if (endpoint.isGateway) fleet.forwardThrough(endpoint.url)
        call.sentMs = this.#runtime.now()
        endpoint.breaker.sent(call.sentMs)
        call.send(endpoint, next.isDirect)
        return
      }
      const lastChance = hasHadLastChance ? undefined : this.#lastChance(call)
      if (lastChance !== undefined) {
        hasHadLastChance = true
        await lastChance
        call.attempts = { ...call.attempts, failedNodes: [] }
        continue
      }
      availability.failed()
      // Fail immediately if the call is fail-open, the fleet is unavailable, or no node has a usable address (waiting
      // would not fix that). A gateway gets as many attempts as a call has nodes to try with direct routing.
      const hasRoute = fleet.gateway !== undefined || fleet.urls.size > 0
      const hasTriedAll = fleet.gateway === undefined || call.attempts.backoffs >= candidatesMax
      if ((call.settings.failOpen && hasTriedAll) || availability.isAway || !hasRoute) {
        call.end(this.#unreachable(call))
        return
      }
      await this.#perform({ ...backoffOf(call.attempts, this.#runtime.random()), refresh: true, isFree: true }, call)
    }
  }

  /**
   * Records that a call's deadline has passed, and returns the error to reject it with. That is the node's refusal if
   * the rate limit of the access token used up the call's time, and otherwise a timeout.
   */
  timedOut(call: Call, isSent: boolean): RingholdError {
    const { budget, counters } = this.#options
    const { endpoint, lastError: cause, settings, queue } = call
    const nowMs = this.#runtime.now()
    const silentMs = (endpoint && queue?.capacity.timedOut(call, endpoint, nowMs)) ?? 0
    const isExcused = wasSentLate(call) && silentMs < responseMsOf(settings.timeoutMs, queue?.capacity)
    const isKeyBusy =
      queue !== undefined && (endpoint === undefined || isExcused) && queue.capacity.isSteady(call, nowMs)
    const delay = isKeyBusy ? undefined : (cause ?? queue?.lastError)
    // If rate limiting delayed the call, report that instead of a timeout, unless the last attempt still had at least
    // half of the timeout left.
    if (isRateLimit(delay) && (endpoint === undefined || call.leftMs < settings.timeoutMs / 2))
      return isSent ? withUnknownOutcome(delay) : delay
    // Failing over from a node that has merely fallen behind would add forwarding to the fleet's load.
    if (endpoint !== undefined && !isExcused && !endpoint.connection.noteTimeout(settings.timeoutMs)) {
      this.#noteSilence(endpoint, call.sentMs)
      endpoint.connection.distrust(call.sentMs)
      this.#options.refresher.noteSilence()
      if (!isSent) this.#options.routing.checkAddresses()
    }
    counters.timeouts++
    if (isSent && !isExcused) budget.timedOut()
    if (isKeyBusy) {
      queue.capacity.shedUpTo(settings.timeoutMs)
      shed(queue, nowMs)
      return busyKeyError('RINGHOLD_TIMEOUT', call, {
        executed: isSent ? 'unknown' : 'no',
        hasConflicts: queue.hasConflicts,
      })
    }
    const node = endpoint?.name ?? endpoint?.url ?? cause?.facts.node ?? 'any node'
    const waited = queue?.isWaiting(call) ? '; the call was still waiting for earlier calls on its key' : ''
    const before = cause ? `; previous error: ${cause.facts.detail ?? cause.code}` : waited
    const detail = `no response from ${node} within ${settings.timeoutMs} ms${before}`
    const timeout = new RingholdError('RINGHOLD_TIMEOUT', {
      detail,
      advice: tlsAdviceOf(cause) ?? (endpoint?.connection.isLagging ? readLagAdvice : undefined),
      node,
      executed: isSent ? 'unknown' : 'no',
      cause,
    })
    return this.#options.availability.explain(timeout)
  }

  /** Updates the node's circuit breaker and the fleet's availability after a failed attempt. */
  #recordFailure(call: Call, failure: AttemptFailure): void {
    const { routes, sentMs } = call
    const endpoint = call.endpoint as Endpoint
    const { url, breaker } = endpoint
    if (failure.type === 'reply') {
      breaker.succeeded()
      if (isRateLimit(failure.error)) this.#rateLimit = { error: failure.error, atMs: this.#runtime.now() }
      const { availability } = this.#options
      if (failure.error.code === 'RINGHOLD_NOT_READY') {
        endpoint.lastError = failure.error
        availability.refused()
        this.#options.fleet.leaveUnready(endpoint)
      } else availability.served()
      if (failure.ring !== undefined && failure.ring !== routes?.ring.checksum) {
        this.#options.refresher.noteRing(failure.ring, url)
      }
      return
    }
    endpoint.lastError = failure.error
    this.#noteSilence(endpoint, sentMs)
    // One lost connection to an address that has worked says nothing about the addresses.
    if (failure.type === 'refused' || !endpoint.hasAnswered || breaker.failures > 1)
      this.#options.routing.checkAddresses()
  }

  #noteSilence(endpoint: Endpoint, sentMs: number): void {
    endpoint.failures++
    endpoint.breaker.failed(sentMs, this.#runtime.now())
    this.#options.availability.failed()
  }

  async #perform(decision: Exclude<Decision, { type: 'give-up' }>, call: Call, url?: string): Promise<void> {
    const { refresher, fleet, budget } = this.#options
    const before = fleet.routes?.ring
    call.attempts = decision.attempts
    if (decision.type === 'refresh') {
      void refresher.refresh(url)
      return refresher.refreshed.wait()
    }
    if (decision.refresh) void refresher.refresh(url)
    if (decision.type === 'backoff') await refresher.changed.wait(decision.backoffMs)
    if (decision.isFree) return
    this.#countRetry(call)
    // If the retry budget is exhausted, wait until it refills or the ring changes. Failing immediately would turn the
    // loss of one node into an error for every call that was in flight to it.
    for (let backoffs = 0; !call.isCancelled; backoffs++) {
      if (fleet.routes?.ring !== before || budget.take(this.#runtime.now())) return
      await refresher.changed.wait(backoffOf({ ...noAttempts, backoffs }, this.#runtime.random()).backoffMs)
    }
  }

  #countRetry({ carried, lastError }: Call): void {
    this.#options.counters.retries += carried.length
    if (!retryChannel.hasSubscribers) return
    for (const { command } of carried) {
      const { cache, key } = command
      retryChannel.publish({ command: commandNameOf(command), cache, key, code: lastError?.code })
    }
  }

  /** Waits for the first topology. If it cannot be fetched, rejects the call and returns false. */
  async #isConnected(call: Call): Promise<boolean> {
    const { fleet, refresher, availability } = this.#options
    void refresher.refresh()
    if (!availability.hasFreshError) await refresher.refreshed.wait()
    if (fleet.routes !== undefined) return true
    if (!call.isCancelled) call.end(availability.fetchError)
    return false
  }

  /**
   * Adds a call to the lists of calls in flight if it is not there yet. The lists are indexed by ring token, which is
   * unknown for a call that began before the client had a topology.
   */
  #track(call: Call): void {
    const { fleet, order } = this.#options
    if (call.list < 0 && !call.skipsQueue) order.add(call, fleet.tokenOf(call.command.key))
  }

  #enter(call: Call): KeyQueue<Call> {
    const id = keyIdOf(call.command)
    const known = this.#queues.get(id)
    const queue = known ?? this.#newQueue(id)
    if (known === undefined) queue.version = call.queue?.version ?? 0
    // Add the call to its key's queue. If the queue is new, also add the other calls in flight on that key, because
    // they may need a retry too.
    for (const each of known === undefined ? [call, ...this.#options.order.callsOn(call.command, call.list)] : [call]) {
      if (known === undefined && each.queue !== undefined) queue.capacity = each.queue.capacity
      queue.enter(each)
      each.queue = queue
    }
    return queue
  }

  #newQueue(id: string): KeyQueue<Call> {
    const queue = new KeyQueue<Call>(() => {
      this.#queues.delete(id)
      this.queuedKeys = this.#queues.size
    }, this.#combine)
    this.queuedKeys = this.#queues.set(id, queue).size
    return queue
  }

  readonly #combine = (members: readonly Call[]): Waiter<Call> | undefined => {
    const { command, queue, number } = members.at(-1) as Call
    if (this.#options.lateDeletes.precedes(command, number)) return undefined
    if (!this.#acceptsBatches(command)) return void queue?.capacity.batchEnded(0)
    for (const member of members) this.#track(member)
    const call = new BatchCall(members)
    return { call, resolve: (result) => result === 'alone' && soon(() => void this.#sendWhenPossible(call)) }
  }

  /**
   * Returns whether the node that gets a key's commands accepts batches, and no node to which a retry could go is known
   * to refuse them. Starts the handshakes that are missing for this.
   */
  #acceptsBatches({ key }: Command): boolean {
    const { fleet } = this.#options
    const accepts = (announced = 0) => (announced & capabilities.keyBatches) !== 0
    if (!accepts(fleet.coordinatorOf(key)?.connection.capabilities)) return false
    if (fleet.gateway !== undefined) return true
    return (fleet.routes as Routes).ring.owners(fleet.tokenOf(key)).every((name) => {
      const connection = fleet.node(name)?.connection
      if (connection?.capabilities === 0) void connection.handshake()
      return !connection?.capabilities || accepts(connection.capabilities)
    })
  }

  /** Returns the route on which a call got its response, or undefined if queued calls cannot safely reuse it. */
  #routeOf({ command, routes, isDirect }: Call, endpoint: Endpoint): KnownRoute<Call> | undefined {
    const { fleet, lateDeletes } = this.#options
    const isOutdated = routes?.ring !== fleet.routes?.ring || !fleet.isInUse(endpoint)
    if (isOutdated || lateDeletes.precedes(command)) return undefined
    return {
      isDefault: endpoint === fleet.coordinatorOf(command.key),
      send: (call) => {
        this.#track(call)
        if (this.#endIfOverwritten(call)) return
        call.sentMs = this.#runtime.now()
        call.send(endpoint, isDirect || !this.#routed(call).isRepeatable)
      },
    }
  }

  /**
   * Returns the facts about a call that the router needs. If all nodes deduplicate writes, every write counts as safe
   * to retry.
   */
  #routed({ command, attempts }: Call): RoutedCall {
    return {
      key: command.key,
      isRepeatable: isIdempotent(command) || this.#options.fleet.deduplicates,
      attempts,
    }
  }

  #unreachable(call: Call): RingholdError {
    const { fleet, refresher } = this.#options
    void refresher.refresh()
    const reports: string[] = []
    const gateways = fleet.gateway === undefined ? [] : fleet.entrances()
    for (const { url, lastError } of gateways) reports.push(`${url} (${lastError?.facts.detail ?? 'timed out'})`)
    for (const { name } of gateways.length > 0 ? [] : (fleet.routes?.ring.members ?? [])) {
      const url = fleet.urls.get(name)
      if (url === undefined) {
        reports.push(`${name} (no usable address)`)
        continue
      }
      const { facts } = fleet.endpoint(url).lastError ?? { facts: { detail: 'timed out' } }
      reports.push(`${name} ${url} (${facts.detail})`)
    }
    return new RingholdError('RINGHOLD_NO_NODES', {
      detail: `no node could be reached: ${reports.join(', ')}`,
      advice: tlsAdviceOf(call.lastError),
      cause: call.lastError,
      executed: call.mayHaveRun ? 'unknown' : 'no',
    })
  }
}

/** Returns whether a call's latest attempt had too little time left to show whether the node responds. */
function wasSentLate({ leftMs, settings, queue }: Call): boolean {
  return leftMs < responseMsOf(settings.timeoutMs, queue?.capacity)
}

/** Returns whether a node has refused a command because its deadline had passed. */
function isExpiry(error: RingholdError | undefined): boolean {
  return error?.code === 'RINGHOLD_TIMEOUT'
}

/** Refuses the waiting writes that exceed their key's capacity. A call that waits for its retry keeps its place. */
function shed(queue: KeyQueue<Call>, nowMs: number): void {
  if (!queue.capacity.isSearchDue(queue.length, nowMs)) return
  const waiting = queue.waitingCalls().filter((call) => !call.isCancelled && call.overwrittenBy === undefined)
  for (const call of queue.capacity.excessOf(waiting, nowMs)) {
    // Ending a call runs its callbacks, which can end or release the others.
    if (call.isCancelled || !queue.isWaiting(call) || call.lastError !== undefined || call.mayHaveRun) continue
    cancel(call)
    call.end(busyKeyError('RINGHOLD_QUEUE_FULL', call, { executed: 'no', hasConflicts: queue.hasConflicts }))
  }
}

/** Returns whether a command leaves the same state when it is executed twice, even without deduplication. */
function isIdempotent(command: Command): boolean {
  return capabilityOf(command) === 0 && conditionOf(command) === undefined
}

function isRateLimit(error: RingholdError | undefined): error is RingholdError & { code: 'RINGHOLD_QUOTA_EXCEEDED' } {
  return error?.code === 'RINGHOLD_QUOTA_EXCEEDED'
}
