/**
 * 200 callers continuously increment one counter, over both the stream and POST transports, while nodes crash and
 * restart.
 */
import type { Ringhold, RingholdError } from '@ringhold/sdk'
import { until } from '#support/until.ts'
import type { Fleet } from '../fleet.ts'
import type { Scenario } from '../scenario.ts'
import type { Stage } from '../stage.ts'
import { crashAndRestartAll, wait } from './steps.ts'

const size = 3
const callers = 200
const key = 'visits'

export const counter: Scenario = {
  name: 'counter',
  title: '200 callers increment one counter through a coordinator crash and a rolling restart',
  async play(stage) {
    const fleet = await stage.fleet({ size })
    const { sdk: byStream } = await stage.client(fleet.urls)
    const { sdk: byPost } = await stage.client(fleet.urls, { transport: 'post' })
    const clients = [byStream, byPost]
    await countOnce(stage, fleet, byStream)

    const incrementers = new Incrementers(clients)
    try {
      stage.record('perSecondAtFirst', await incrementers.perSecond(stage))
      const victim = fleet.nodes.findIndex((node) => node?.name === byStream.ownerOf(key))
      await crashAndRestartAll(stage, fleet, victim, clients)
      stage.record('perSecondAtLast', await incrementers.perSecond(stage))
    } finally {
      await incrementers.stop()
    }

    const { returned: heard, failures, slowestMs } = incrementers
    const value = await byStream.get(key)
    const wrongAt = Float64Array.from(heard)
      .sort()
      .findIndex((number, at) => number !== at + 1)
    stage.record('slowestMs', Math.round(slowestMs))
    stage.check('no increment fails', failures.size === 0, Object.fromEntries(failures))
    stage.check('the counter equals the number of increments', value === heard.length, {
      value,
      increments: heard.length,
    })
    stage.check('each counter value was returned to exactly one caller', wrongAt < 0, { wrongAt })
  },
}

async function countOnce(stage: Stage, fleet: Fleet, client: Ringhold): Promise<void> {
  await Promise.all(Array.from({ length: callers }, () => client.increment('once')))
  const commands = Object.values(client.stats().nodes).reduce((sum, { requests }) => sum + requests, 0)
  const writes = (await fleet.reports()).reduce((sum, { sets }) => sum + sets, 0)
  const seen = { commands, writes, value: await client.get('once') }
  const isExact = Object.values(seen).every((count) => count === callers)
  stage.check(`${callers} concurrent increments are sent as ${callers} commands`, isExact, seen)
}

/** Runs the concurrent callers and records the values that their increments return. */
class Incrementers {
  readonly returned: number[] = []
  /** Number of failed increments by error code. */
  readonly failures = new Map<string, number>()
  slowestMs = 0
  #isOver = false
  readonly #callers: readonly Promise<void>[]

  constructor(clients: readonly Ringhold[]) {
    this.#callers = Array.from({ length: callers }, (_, at) => this.#count(clients[at % clients.length] as Ringhold))
  }

  async perSecond(stage: Stage): Promise<number> {
    const [before, since] = [this.returned.length, performance.now()]
    await until(() => this.returned.length >= before + 10 * callers, 'the callers make progress')
    await wait(stage, 0, 15)
    return Math.round((1_000 * (this.returned.length - before)) / (performance.now() - since))
  }

  async stop(): Promise<void> {
    this.#isOver = true
    await Promise.all(this.#callers)
  }

  /**
   * Increments in a loop until stopped. A caller exits on its first error, because a loop of immediate failures would
   * starve the event loop.
   */
  async #count(client: Ringhold): Promise<void> {
    try {
      while (!this.#isOver) {
        const since = performance.now()
        const { value } = await client.increment(key)
        this.returned.push(Number(value))
        this.slowestMs = Math.max(this.slowestMs, performance.now() - since)
      }
    } catch (error) {
      const { code } = error as RingholdError
      this.failures.set(code, (this.failures.get(code) ?? 0) + 1)
    }
  }
}
