/**
 * The workload of typed operations: clients increment a field and a score, add and remove members, and use two rate
 * limiters. No call may return an error. While all links work, no write may take effect twice. While no fault can have
 * lost a write either, which includes one crash in a fleet with replicas, all results must be exact:
 *
 *   - A counter, or a bucket that hardly refills, never returns a number twice, nor one below an earlier result.
 *   - A new member is added once, is then found, and is removed once, also if the reply comes from a retry.
 *   - In no interval does a bucket allow more than its policy, and it denies only if the requests could have emptied it.
 */
import {
  type Operation,
  type OperationResults,
  type OperationType,
  RingholdError,
} from '@ringhold/sdk/internal/protocol'
import { operationCommand, operationResultOf } from '#node/operations/typed/commands.js'
import { cacheName } from '../keys.ts'
import type { SimNode } from '../sim-node.ts'
import { integerBetween, oneOf, type Random, streamOf } from '../streams.ts'
import type { World } from '../world.ts'

/** The average number of operations of the main workload per call. */
const operationsPerCall = 3
/** The most calls on one key that are sent within a round trip, so that they are committed in groups. */
const burstMax = 4
/** The clocks of simulated nodes run at most this much faster or slower than the simulation. */
const drift = 1.011
const quota = { limit: 1, periodMs: 86_400_000, burst: 1_000_000 }
const busy = { limit: 3, periodMs: 1_000, burst: 4 }

/** A number that each call raises by one. */
class Tally {
  /** The calls that may have taken effect. */
  asked = 0
  highest = 0
  readonly seen = new Set<number>()
}

/** A request to the busy limiter. Until it has a result, it may take its token at any time. */
interface Consumption {
  readonly sentAt: number
  endedAt: number
  isAllowed: boolean | undefined
}

export class TypedCalls {
  readonly #world: World
  readonly #random: Random
  readonly #tallies = { field: new Tally(), score: new Tally(), quota: new Tally() }
  readonly #consumptions: Consumption[] = []
  #members = 0
  #isOn = false
  #hasCrashed = false
  /** Whether a write was acknowledged without a replica, so that a crash can lose it. */
  #hasSingleCopy = false
  #mayBeLost: boolean

  constructor(world: World) {
    const { seed, faults } = world.plan
    this.#world = world
    this.#random = streamOf(seed, 'typed calls')
    this.#mayBeLost = faults.some(({ type }) => type === 'squeeze')
  }

  start(): void {
    const { schedule, plan } = this.#world
    this.#isOn = plan.hasTypedCalls === true
    const calls = [this.#field, this.#score, this.#quota, this.#member, this.#consume, this.#consume]
    const next = () => {
      if (!this.#isOn) return
      const call = oneOf(this.#random, calls)
      const burst = integerBetween(this.#random, [1, burstMax])
      for (let at = 0; at < burst; at++) schedule.after(this.#random() * plan.latencyMs[1], () => call.call(this))
      schedule.after(2 * this.#random() * burst * operationsPerCall * plan.gapMs, next)
    }
    next()
  }

  stop(): void {
    this.#isOn = false
  }

  /** Called when a node announces that it has left, and again when its process ends. */
  ended({ membership, ring }: SimNode): void {
    const isCrash = membership.self.status !== 'left'
    const isMoving = this.#world.plan.faults.some(({ type }) => type === 'leave' || type === 'join' || type === 'roll')
    const isSurvivable = !this.#hasCrashed && !this.#hasSingleCopy && !isMoving && this.#world.running.length > 0
    this.#mayBeLost ||= isCrash ? !isSurvivable || this.#world.plan.copies < 2 : ring.members.length === 0
    this.#hasCrashed ||= isCrash
  }

  /** Whether no link has been broken and no node wrongly suspected so far, and the nodes have their default limits. */
  get #areLinksIntact(): boolean {
    const { oracle, plan } = this.#world
    // The oracle distrusts every early failover, but the first fault of a run meets a fleet that has converged.
    const isOneCrash = plan.faults.length === 1 && plan.faults[0]?.type === 'crash'
    return (isOneCrash || (oracle.isStrict && oracle.healedAt < 0)) && plan.limits === undefined
  }

  get #isExact(): boolean {
    return this.#areLinksIntact && !this.#mayBeLost
  }

  #field(): void {
    const operation = { type: 'hash.increment', name: 'visits' } as const
    this.#raise('field', operation, (result) => (result.stored ? result.value : 0))
  }

  #score(): void {
    const operation = { type: 'sortedSet.increment', name: 'ada', keepHighest: 1 } as const
    this.#raise('score', operation, (result) => (result.stored ? result.value : 0))
  }

  #quota(): void {
    this.#raise('quota', { type: 'limiter.consume', ...quota }, ({ remaining }) => quota.burst - remaining)
  }

  #raise<Type extends OperationType>(
    name: 'field' | 'score' | 'quota',
    operation: Operation<Type> & { readonly type: Type },
    numberIn: (result: OperationResults[Type]) => number,
  ): void {
    const { oracle } = this.#world
    const tally = this.#tallies[name]
    const { highest } = tally
    tally.asked++
    const onResult = (result: OperationResults[Type]) => {
      const number = numberIn(result)
      if (this.#areLinksIntact && number > tally.asked) oracle.breach(`${name} is ${number} after ${tally.asked} calls`)
      if (this.#isExact && (number <= highest || tally.seen.has(number)))
        oracle.breach(`${name} is ${number} again, although it had reached ${highest} before the call`)
      tally.highest = Math.max(tally.highest, number)
      tally.seen.add(number)
    }
    this.#call<Type>(name, operation, onResult, () => tally.asked--)
  }

  #member(): void {
    const name = `member-${++this.#members}`
    const expect = (isMet: boolean, what: string) => {
      if (this.#isExact && !isMet) this.#world.oracle.breach(`${name} was not ${what}`)
    }
    this.#call('members', { type: 'memberSet.add', names: [name] }, (result) => {
      expect(result.stored && result.added === 1, 'added')
      this.#call('members', { type: 'memberSet.has', name }, (isFound) => {
        expect(isFound, 'found')
        this.#call('members', { type: 'memberSet.remove', names: [name] }, (result) =>
          expect(result.stored && result.removed === 1, 'removed'),
        )
      })
    })
  }

  #consume(): void {
    const world = this.#world
    const own: Consumption = { sentAt: world.now, endedAt: Number.POSITIVE_INFINITY, isAllowed: undefined }
    this.#consumptions.push(own)
    const end = (isAllowed: boolean) => Object.assign(own, { endedAt: world.now, isAllowed })
    const onResult = ({ allowed }: { allowed: boolean }) => {
      end(allowed)
      if (!this.#isExact) return
      world.count(allowed ? 'allowed request' : 'denied request')
      if (allowed) this.#checkAllowed()
      else this.#checkDenied(own)
    }
    this.#call('busy', { type: 'limiter.consume', ...busy }, onResult, () => end(false))
  }

  /** Checks every interval that ends now. The requests that were sent in it, and are allowed, ran within it. */
  #checkAllowed(): void {
    const { now, oracle } = this.#world
    const allowed = this.#consumptions.filter(({ isAllowed }) => isAllowed)
    for (const [at, { sentAt }] of allowed.entries()) {
      const count = allowed.length - at
      if (count <= busy.burst + ((now - sentAt) * drift * busy.limit) / busy.periodMs) continue
      oracle.breach(`the limiter has allowed ${count} requests in ${now - sentAt} ms`)
      return
    }
  }

  /** A denial needs an interval before it in which the other requests may have taken all but a fraction of a token. */
  #checkDenied(denied: Consumption): void {
    const { oracle, plan } = this.#world
    // Each node that takes over the key starts to count its TTL one message later.
    const lateMs = (1 + plan.faults.length) * 4 * (plan.latencyMs[1] + 1)
    const ends = this.#consumptions.filter(({ isAllowed }) => isAllowed !== false).map(({ endedAt }) => endedAt)
    const isJustified = ends
      .sort((a, b) => (a === b ? 0 : b - a))
      .some((endedAt, at) => {
        const refilled = (Math.max(0, denied.sentAt - endedAt - lateMs) * busy.limit) / busy.periodMs / drift
        return at + 1 - refilled > busy.burst - 1
      })
    if (!isJustified) oracle.breach(`the limiter has denied the request of ${denied.sentAt} although it had a token`)
  }

  /** Sends an operation through a random client that speaks no Redis. `onRefused` means that it has had no effect. */
  #call<Type extends OperationType>(
    name: string,
    operation: Operation<Type> & { readonly type: Type },
    onResult: (result: OperationResults[Type]) => void,
    onRefused?: () => void,
  ): void {
    const { clients, plan, oracle } = this.#world
    const key = `typed-${name}`
    const command = operationCommand(new Map(), { cache: cacheName, key: Buffer.from(key) }, operation as Operation)
    oneOf(this.#random, plan.hasRedisClient ? clients.slice(0, -1) : clients).call(key, command, (ending) => {
      if (ending.type === 'failed') return void (ending.executed === 'no' && onRefused?.())
      this.#hasSingleCopy ||= ending.type === 'hit' && ending.copies === 1
      try {
        onResult(operationResultOf<Type>(operation, ending))
      } catch (error) {
        if (!(error instanceof RingholdError)) throw error
        oracle.breach(`${operation.type} of ${key} has failed: ${error.message}`)
      }
    })
  }
}
