/**
 * The workload of heavy-deletes.ts. Sessions are written once at the start, and a few are logged out later. Meanwhile,
 * other keys on the same ring tokens are deleted or expire through all nodes, on both sides of a partition.
 *
 *  - A logout is not undone, unless as many nodes were lost as it had copies.
 *  - The other sessions survive, unless the partition interrupts rebalancing. A missing one is a 'lost session'.
 */
import { type ByteCommand, encodeTag } from '@ringhold/sdk/internal/protocol'
import { tagHash } from '#node/store/tag-log.js'
import type { HeavyDeletes } from '../heavy-deletes.ts'
import { contentType, keysOf, type SimKey } from '../keys.ts'
import type { Ending, SimClient } from '../sim-client.ts'
import { oneOf, type Random, streamOf } from '../streams.ts'
import type { World } from '../world.ts'
import type { Acknowledged } from './deleting.ts'

const cache = 'sessions'
const sessionCount = 300
const leaverCount = 100
/** The churn gets distinct keys on the same ring tokens from several caches. */
const churnCaches = 12
/** The oracle watches the first keys, which belong to the main workload. */
const keys = keysOf(600).slice(20)

export class Sessions {
  readonly #world: World
  readonly #random: Random
  readonly #stored = new Set<SimKey>()
  /** The sessions whose logout was sent, with its result if it was acknowledged. */
  readonly #leavers = new Map<SimKey, Acknowledged | undefined>()
  #churned = 0
  #hasStarted = false
  /** Whether a former owner still had a part of a ring token when the partition began. */
  #wasRebalancing = false

  constructor(world: World) {
    this.#world = world
    this.#random = streamOf(world.plan.seed, 'sessions')
  }

  start(): void {
    const { schedule, plan } = this.#world
    if (plan.heavyDeletes === undefined || this.#hasStarted) return
    this.#hasStarted = true
    for (const key of keys.slice(0, sessionCount + leaverCount))
      schedule.after(2 * key.index, () =>
        this.#call(key, { type: 'set', cache, key: key.bytes, value: key.bytes, contentType }, ({ type }) => {
          if (type === 'created') this.#stored.add(key)
        }),
      )
    for (const key of keys.slice(sessionCount, sessionCount + leaverCount))
      schedule.after(2_000 + this.#random() * (plan.chaosMs - 2_000), () => this.#logOut(key))
    schedule.after(plan.faults.find(({ type }) => type === 'split')?.at ?? 0, () => {
      this.#wasRebalancing = this.#world.running.some(({ engine }) => engine.status.strayTokens > 0)
      if (!this.#wasRebalancing) this.#world.count('partition of a settled fleet')
    })
    const { churn, duringMs, gapMs } = plan.heavyDeletes
    const until = this.#world.now + duringMs[1]
    const next = () => {
      this.#churn(churn)
      if (this.#world.now < until) schedule.after(2 * this.#random() * gapMs, next)
    }
    schedule.after(duringMs[0], next)
  }

  /** The workload ends by itself, with the faults. */
  stop(): void {}

  /** Reads every session. */
  check(): void {
    const { oracle, deleting, plan, counts, clients, schedule } = this.#world
    for (const key of this.#stored)
      schedule.after(key.index, () =>
        oneOf(this.#random, clients).call(key.name, { type: 'get', cache, key: key.bytes }, ({ type }) => {
          const logout = this.#leavers.get(key)
          if (type === 'hit' && logout !== undefined && deleting.mustSurvive(logout))
            oracle.breach(`the logout of ${key.name} was undone`)
          if (type === 'miss' && logout !== undefined) this.#world.count('lasting logout')
          if (type !== 'miss' || this.#leavers.has(key)) return
          this.#world.count('lost session')
          if (!this.#wasRebalancing && counts.get('lost session') === (plan.heavyDeletes?.lostMax ?? sessionCount) + 1)
            oracle.breach(`${key.name} is one of too many sessions that were lost although their copies were intact`)
        }),
      )
  }

  #logOut(key: SimKey): void {
    if (!this.#stored.has(key)) return
    const lossesBefore = this.#world.deleting.losses
    this.#leavers.set(key, undefined)
    this.#call(key, { type: 'delete', cache, key: key.bytes }, (ending) => {
      if (ending.type === 'deleted' || ending.type === 'absent')
        this.#leavers.set(key, { copies: ending.copies ?? 1, lossesBefore })
    })
  }

  #churn(churn: HeavyDeletes['churn']): void {
    const number = this.#churned++
    const key = keys[number % keys.length] as SimKey
    const at = { cache: `churn-${Math.floor(number / keys.length) % churnCaches}`, key: key.bytes }
    const set = { type: 'set', ...at, value: key.bytes, contentType } as const
    if (churn === 'expiries') this.#call(key, { ...set, ttlMs: 500 })
    else if (churn === 'deletes') this.#call(key, { type: 'delete', ...at })
    else if (churn === 'takes') this.#call(key, set, () => this.#call(key, { type: 'take', ...at }))
    // An invalidation goes to every node, so fewer of them fill the budgets.
    else if (number % 6 === 0) {
      const tags = [tagHash(encodeTag(`tag-${number}`))]
      oneOf(this.#random, this.#world.running)?.cut({ cache: churn === 'tags' ? 'churn-0' : cache, tags }, () => {})
    }
  }

  /** Sends a command through a random node, as an application on its machine does. */
  #call({ name }: SimKey, command: ByteCommand, end: (ending: Ending) => void = () => {}): void {
    const { running, clients } = this.#world
    if (running.length > 0) (clients[0] as SimClient).callAt(oneOf(this.#random, running), name, command, end)
  }
}
