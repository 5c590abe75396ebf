/**
 * 20 clients change one cart and one leaderboard and use one rate limiter, while the coordinator of all three keys
 * crashes and every node restarts.
 */
import { setTimeout as pause } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import type { Ringhold, RingholdError } from '@ringhold/sdk'
import { until } from '#support/until.ts'
import type { Scenario } from '../scenario.ts'
import type { Random } from '../soak/random.ts'
import type { Stage } from '../stage.ts'
import { crashAndRestartAll, keysOf, wait } from './steps.ts'

const size = 3
const clientCount = 20
const items = keysOf(10, 'item')
const players = keysOf(1_000, 'player')
/** The bucket takes ten seconds to fill, so it keeps the tokens that no client can take during a failover. */
const policy = { limit: 100, periodMs: 1_000, burst: 1_000 }
const shortfallMax = 0.02
/** The mean pause between two calls of a loop in a short run. Nodes restart much faster if the load leaves them CPU time. */
const shortRunPauseMs = 50

export const sharedKeys: Scenario = {
  name: 'shared-keys',
  title: '20 clients share a cart, a leaderboard and a rate limiter through a crash and a rolling restart',
  async play(stage) {
    const fleet = await stage.fleet({ size })
    const connect = async (_: unknown, at: number) =>
      (await stage.client(fleet.urls, { awakeUs: 0, ...(at % 4 === 3 && { transport: 'post' }) })).sdk
    const clients = await Promise.all(Array.from({ length: clientCount }, connect))
    const [first] = clients as [Ringhold]
    const victim = 0
    const keyAtVictim = (prefix: string) =>
      keysOf(100, prefix).find((key) => first.ownerOf(key) === fleet.node(victim).name) as string
    const [cartKey, boardKey] = [keyAtVictim('cart'), keyAtVictim('board')]
    const id = keyAtVictim('api').slice('api:'.length)

    const cart = new Increments(items, (client, item) => client.hash(cartKey, 'number').increment(item))
    const board = new Increments(players, (client, player) => client.sortedSet(boardKey).increment(player))
    const limiter = new Admissions(id)
    await limiter.drain(first)
    const callers = new Callers(stage, clients, [cart, board, limiter])
    try {
      await until(() => callers.calls > 1_000 || callers.failures.size > 0, 'the callers make progress')
      await wait(stage, 0, 15)
      await crashAndRestartAll(stage, fleet, victim, clients)
      const restartedMs = performance.now()
      await until(() => limiter.lastDeniedMs > restartedMs || callers.failures.size > 0, 'the bucket is empty')
      // Each failover delays the refill by the transit time of a message, which is long on a busy machine. That loss
      // stays the same while the run goes on, so only a refill that is too slow keeps the shortfall above its bound.
      const isOver = () => limiter.isShortfallSmall || callers.failures.size > 0
      await until(isOver, 'the limiter has allowed nearly all that is due', { everyMs: 100 }).catch(() => {})
      limiter.checkShortfall(stage)
    } finally {
      await callers.stop()
    }

    stage.record('calls', callers.calls)
    stage.check('no call fails', callers.failures.size === 0, Object.fromEntries(callers.failures))
    cart.check(stage, 'cart', await first.hash(cartKey, 'number').getAll())
    const ranked = await first.sortedSet(boardKey).range()
    board.check(stage, 'leaderboard', Object.fromEntries(ranked.map(({ member, score }) => [member, score])))
    limiter.checkExcess(stage)
  },
}

interface Activity {
  call(client: Ringhold): Promise<void>
}

/** Runs one loop for each client and activity. A loop ends at its first error. */
class Callers {
  calls = 0
  /** The number of failed calls by error code. */
  readonly failures = new Map<string, number>()
  #isOver = false
  readonly #pauseMs: number
  readonly #loops: readonly Promise<void>[]

  constructor(stage: Stage, clients: readonly Ringhold[], activities: readonly Activity[]) {
    this.#pauseMs = stage.isLong ? 0 : shortRunPauseMs
    this.#loops = clients.flatMap((client) => activities.map((each) => this.#loop(client, each, stage.random())))
  }

  async stop(): Promise<void> {
    this.#isOver = true
    await Promise.all(this.#loops)
  }

  async #loop(client: Ringhold, activity: Activity, random: Random): Promise<void> {
    try {
      for (; !this.#isOver; this.calls++) {
        await activity.call(client)
        if (this.#pauseMs > 0) await pause(2 * this.#pauseMs * random.next())
      }
    } catch (error) {
      const { code } = error as RingholdError
      this.failures.set(code, (this.failures.get(code) ?? 0) + 1)
    }
  }
}

type Increment = (client: Ringhold, name: string) => Promise<{ readonly stored: boolean; readonly value?: number }>

/** Increments the elements of one collection in turn, and records the values that the calls return. */
class Increments implements Activity {
  readonly #names: readonly string[]
  readonly #increment: Increment
  readonly #returned = new Map<string, number[]>()
  #started = 0

  constructor(names: readonly string[], increment: Increment) {
    this.#names = names
    this.#increment = increment
  }

  async call(client: Ringhold): Promise<void> {
    const name = this.#names[this.#started++ % this.#names.length] as string
    const values = this.#returned.get(name) ?? []
    this.#returned.set(name, values)
    values.push((await this.#increment(client, name)).value ?? Number.NaN)
  }

  check(stage: Stage, subject: string, stored: object): void {
    const returned = [...this.#returned]
    const totals = Object.fromEntries(returned.map(([name, values]) => [name, values.length]))
    const seen = { increments: this.#started, total: Object.values(stored).reduce((sum, each) => sum + each, 0) }
    stage.check(`the ${subject} has exactly the sum of its increments`, isDeepStrictEqual({ ...stored }, totals), seen)
    const wrong = returned.filter(([, values]) => values.sort((a, b) => a - b).some((value, at) => value !== at + 1))
    stage.check(`each value in the ${subject} was returned to exactly one caller`, wrong.length === 0, {
      wrong: wrong.slice(0, 5).map(([name]) => name),
    })
  }
}

/** Uses one rate limiter faster than it refills, and counts the requests that it allows. */
class Admissions implements Activity {
  /** When the last denied request was sent. The bucket was empty at some later time. */
  lastDeniedMs = 0
  readonly #id: string
  #allowed = 0
  #drain = { sentMs: 0, repliedMs: 0 }
  #lastAllowedMs = 0

  constructor(id: string) {
    this.#id = id
  }

  /** Empties the bucket, so that every later token comes from the refill. */
  async drain(client: Ringhold): Promise<void> {
    const sentMs = performance.now()
    await client.limiter('api', policy).consume(this.#id, { cost: policy.burst })
    this.#drain = { sentMs, repliedMs: performance.now() }
  }

  async call(client: Ringhold): Promise<void> {
    const sentMs = performance.now()
    if ((await client.limiter('api', policy).consume(this.#id)).allowed) {
      this.#allowed++
      this.#lastAllowedMs = performance.now()
    } else this.lastDeniedMs = Math.max(this.lastDeniedMs, sentMs)
  }

  /** Whether the limiter has allowed nearly all the requests for which its policy had tokens. */
  get isShortfallSmall(): boolean {
    return this.#allowed >= this.#due * (1 - shortfallMax)
  }

  get #due(): number {
    return tokensIn(this.lastDeniedMs - this.#drain.repliedMs)
  }

  checkExcess(stage: Stage): void {
    const allowed = this.#allowed
    const most = tokensIn(this.#lastAllowedMs - this.#drain.sentMs)
    stage.check('the limiter allows no more than its policy', allowed <= most, { allowed, most })
  }

  checkShortfall(stage: Stage): void {
    const seen = { allowed: this.#allowed, due: this.#due }
    stage.check('the limiter allows at most 2 % fewer requests than its policy', this.isShortfallSmall, seen)
  }
}

function tokensIn(ms: number): number {
  return Math.floor((ms * policy.limit) / policy.periodMs)
}
