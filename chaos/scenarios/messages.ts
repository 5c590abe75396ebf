/** Publishes 1,000 numbered messages per second while nodes restart or fail. */
import { until } from '#support/until.ts'
import type { Fleet } from '../fleet.ts'
import {
  httpListener,
  type Listener,
  type Published,
  publishNumbers,
  redisListener,
  sdkListener,
} from '../numbered-messages.ts'
import type { Scenario } from '../scenario.ts'
import type { Stage } from '../stage.ts'
import { wait } from './steps.ts'

const perSecond = 1_000
const indexes = [0, 1, 2]
const respPort = 7201

/** Publishes to SDK subscribers while `restart` runs, and checks that they notice nothing of it. */
export async function checkMessagesDuring(stage: Stage, fleet: Fleet, restart: () => Promise<void>): Promise<void> {
  const { verdicts, codes } = await whilePublishing(stage, fleet, [], restart)
  const isClean = Object.values(verdicts).every(({ misordered, lost }) => misordered + lost === 0)
  stage.check('no message is lost, repeated or reordered', isClean, verdicts)
  stage.check('no publish fails', codes.length === 0, codes)
  const gaps = Object.values(verdicts).reduce((sum, verdict) => sum + verdict.gaps, 0)
  stage.check('no subscriber gets a gap', gaps === 0, { gaps })
}

export const messagesThroughFaults: Scenario = {
  name: 'messages-faults',
  title: 'SDK, HTTP and Redis subscribers receive numbered messages while nodes are killed, paused and partitioned',
  async play(stage) {
    const network = await stage.network(indexes.length + 1)
    const envOf = () => ({ RINGHOLD_RESP_PORT: String(respPort) })
    const fleet = await stage.fleet({ size: indexes.length, network, envOf })
    const others = (index: number) => indexes.filter((other) => other !== index)
    const faults = [
      async (index: number) => {
        await fleet.kill(index)
        await declaredDead(fleet, index)
        fleet.spawn(index)
      },
      async (index: number) => {
        fleet.node(index).signal('SIGSTOP')
        await declaredDead(fleet, index)
        fleet.node(index).signal('SIGCONT')
      },
      async (index: number) => {
        await network.partition([index], others(index))
        await declaredDead(fleet, index)
        await network.heal()
      },
    ]
    const listeners = indexes.flatMap((index) => [
      httpListener(`http-${index + 1}`, fleet.node(index).url),
      redisListener(`redis-${index + 1}`, network.hostOf(index), respPort),
    ])
    const { verdicts, codes } = await whilePublishing(stage, fleet, listeners, async (checkpoint) => {
      for (const round of stage.isLong ? indexes : [0]) {
        for (const [at, fault] of faults.entries()) {
          await fault((round + at) % indexes.length)
          await fleet.agree(60_000)
          await wait(stage, 1, 3)
          await checkpoint()
        }
      }
    })
    const isClean = Object.values(verdicts).every(({ misordered }) => misordered === 0)
    stage.check('no message is repeated or reordered', isClean, verdicts)
    stage.record('failedPublishes', codes.length)
  },
}

/**
 * Adds three SDK subscribers, and publishes with two SDK clients while `disturb` runs. That should call `checkpoint` after
 * each fault, because the gap of the next fault would otherwise excuse a silent loss.
 */
async function whilePublishing(
  stage: Stage,
  fleet: Fleet,
  listeners: Listener[],
  disturb: (checkpoint: () => Promise<void>) => Promise<void>,
) {
  try {
    for (const index of indexes)
      listeners.push(await sdkListener(`sdk-${index + 1}`, (await stage.client(fleet.urls)).sdk))
    const areConfirmed = () => listeners.every(({ isConfirmed }) => isConfirmed)
    await until(areConfirmed, 'all subscriptions are confirmed')
    const clients = await Promise.all([1, 2].map(() => stage.client(fleet.urls)))
    const publishers = clients.map(({ sdk }) => sdk)
    const { published, stop } = publishNumbers(publishers, perSecond)
    const judge = (messages: readonly Published[]) => {
      const seen = new Set(listeners.flatMap(({ payloads }) => payloads))
      return Object.fromEntries(listeners.map((listener) => [listener.name, listener.verdict(messages, seen)]))
    }
    const checkpoint = async (): Promise<void> => {
      const messages = [...published]
      const isSettled = () => areConfirmed() && Object.values(judge(messages)).every(({ silent }) => silent === 0)
      const isKept = await until(isSettled, 'all subscribers are up to date', { everyMs: 200 }).catch(() => false)
      const promise = `every subscriber is connected, and has each of the first ${messages.length} messages or a later gap`
      stage.check(promise, isKept, isKept || judge(messages))
    }
    try {
      await wait(stage, 1, 3)
      await disturb(checkpoint)
    } finally {
      await stop()
    }
    await checkpoint()
    return { verdicts: judge(published), codes: published.flatMap(({ failure }) => failure?.error.code ?? []) }
  } finally {
    for (const listener of listeners) listener.close()
  }
}

async function declaredDead(fleet: Fleet, index: number): Promise<void> {
  const { name } = fleet.node(index)
  const isDead = async () =>
    (await fleet.topologies((node) => node.name !== name)).every(({ members }) =>
      members.some((member) => member.name === name && member.status === 'dead'),
    )
  await until(isDead, `the other nodes have declared ${name} dead`, { withinMs: 60_000 })
}
