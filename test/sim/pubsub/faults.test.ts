/** Numbered messages under random faults. `PUBSUB_SEEDS=10000` runs more seeds. */
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import { test } from '#tap'
import { sampledRuns } from '../../sample.ts'
import { publication, type Recorder, type SimNode, World } from './world.ts'

const names = ['a', 'b', 'c', 'd']
const channels = ['news.1', 'news.2', 'other']
const seeds = Number(process.env.PUBSUB_SEEDS ?? sampledRuns(20))
const runMs = 30_000

interface Published {
  readonly payload: string
  readonly channel: string
  readonly at: number
  readonly node: SimNode
  isAnswered: boolean
}

/** Returns the violations of one run. `disturb` is called every few seconds. */
function run(seed: number, disturb: (world: World, pick: <T>(list: readonly T[]) => T) => void, allowsGaps: boolean) {
  const world = new World(seed, names)
  const { fleet } = world
  const pick = <T>(list: readonly T[]): T => list[Math.floor(fleet.random() * list.length)] as T
  const published: Published[] = []
  const subscribers: { node: SimNode; recorder: Recorder; wanted: readonly string[]; until: number }[] = []
  const end = fleet.now + runMs
  const every = (ms: number, act: () => void): void =>
    fleet.schedule.after(fleet.draw([ms / 2, ms * 1.5]), () => {
      if (fleet.now > end) return
      try {
        act()
      } catch (error) {
        if (!(error instanceof RingholdError) || error.code !== 'RINGHOLD_NOT_READY') throw error
      }
      every(ms, act)
    })
  const publish = (node: SimNode, publisher: number, term: number): Published => {
    const message = { payload: `${publisher}:${published.length}`, channel: pick(channels), at: fleet.now, node }
    const record = { ...message, isAnswered: false }
    node.broker.publish(publication(message.channel, message.payload, { publisher, term }), () => {
      record.isAnswered = true
    })
    published.push(record)
    return record
  }

  // One client stays with each process. Another one changes its node, after its reply or after a timeout.
  every(25, () => {
    const node = world.node(pick(names))
    if (node.process.condition === 'up') publish(node, 100 + world.nodes.indexOf(node), 0)
  })
  let roaming: { last?: Published; node: SimNode; term: number } = { node: world.node('a'), term: 0 }
  every(50, () => {
    const { last, node, term } = roaming
    const maySwitch = last === undefined || last.isAnswered || fleet.now - last.at > 1_000
    if (maySwitch && fleet.random() < 0.2) roaming = { node: world.node(pick(names)), term: term + 1 }
    else if (node.process.condition === 'up') roaming.last = publish(node, 1, term)
  })
  every(700, () => {
    const node = world.node(pick(names))
    if (node.process.condition !== 'up') return
    const channel = pick([...channels, undefined])
    const recorder = world.beginSubscription(node, channel ? 'channel' : 'pattern', channel ?? 'news.*')
    const subscriber = { node, recorder, wanted: channel ? [channel] : channels.slice(0, 2), until: Infinity }
    subscribers.push(subscriber)
    if (fleet.random() < 0.3) return
    // This subscriber leaves after a flush, as the SDK does when it moves.
    fleet.schedule.after(fleet.draw([100, 5_000]), () => {
      const at = fleet.now
      if (node.process.condition !== 'up' || recorder.confirmedAt === undefined) return
      node.broker.flush((isComplete) => {
        subscriber.until = at
        if (!isComplete) recorder.gap()
        node.broker.remove(recorder)
      })
    })
  })
  every(4_000, () => disturb(world, pick))
  fleet.run(runMs + 12_000)
  fleet.heal()
  fleet.run(25_000)

  const violations: string[] = []
  for (const { node, payload, isAnswered } of published)
    if (!isAnswered && node.process.condition === 'up') violations.push(`${payload} was never answered`)
  for (const { node, recorder, wanted, until } of subscribers) {
    const { confirmedAt, gapsAt, payloads } = recorder
    const where = `seed ${seed}, subscriber of ${wanted} on ${node.process.name} since ${confirmedAt}`
    const newest = new Map<number, number>()
    for (const [publisher = 0, number = 0] of payloads.map((payload) => payload.split(':').map(Number))) {
      if (number <= (newest.get(publisher) ?? -1)) violations.push(`${where}: ${number} was repeated or reordered`)
      newest.set(publisher, number)
    }
    if (node.process.condition !== 'up') continue
    if (!allowsGaps && gapsAt.length > 0) violations.push(`${where}: gap at ${gapsAt}`)
    if (confirmedAt === undefined) violations.push(`${where}: never confirmed`)
    const received = new Set(payloads)
    const from = Math.max(confirmedAt ?? 0, gapsAt.at(-1) ?? 0)
    // A node learns what a process published while it was not a live member only when that process returns.
    const canKnow = ({ node: origin, at }: Published): boolean =>
      world.wasLiveFor(node, origin, at) || (origin.process.condition === 'up' && until === Infinity)
    const lost = published
      .filter(
        ({ at, channel, payload }) => at > from && at < until && wanted.includes(channel) && !received.has(payload),
      )
      .find((message) => !allowsGaps || canKnow(message))
    if (lost) violations.push(`${where}: lost ${lost.payload} of ${lost.node.process.name} at ${lost.at} silently`)
  }
  return { violations, delivered: subscribers.reduce((sum, { recorder }) => sum + recorder.messages.length, 0) }
}

function restartLater(world: World, name: string, ms: number): void {
  world.fleet.schedule.after(ms, () => world.start(name, names))
}

function check(title: string, allowsGaps: boolean, disturb: Parameters<typeof run>[1]): void {
  test(title, { timeout: 30_000 + 5_000 * seeds }, async (t) => {
    for (let seed = 1; seed <= seeds; seed++) {
      const { violations, delivered } = run(seed, disturb, allowsGaps)
      t.strictSame(violations.slice(0, 3), [], `seed ${seed}`)
      t.ok(delivered > 100, `${delivered} deliveries`)
    }
  })
}

check('planned restarts lose no message and cause no gap', false, (world, pick) => {
  if (!world.fleet.agreed(names) || world.fleet.up.length < names.length) return
  const name = pick(names)
  world.stop(world.node(name))
  restartLater(world, name, 1_000)
})

check('after kills, pauses and partitions, no message is repeated, reordered or silently lost', true, (world, pick) => {
  const { fleet } = world
  const name = pick(names)
  const { process } = world.node(name)
  const others = names.filter((other) => other !== name)
  const ms = pick([300, 1_500, 4_000, 9_000])
  const fault = pick(['kill', 'host', 'stop', 'pause', 'isolate', 'one way', 'one link'])
  if (process.condition !== 'up' || process.status(name) === 'left' || process.status(name) === 'leaving') return
  if (fault === 'pause') {
    process.freeze()
    fleet.schedule.after(ms, () => process.thaw())
  } else if (fault === 'kill' || fault === 'host' || fault === 'stop') {
    if (fault === 'stop') world.stop(world.node(name))
    else if (fault === 'kill') process.kill()
    else process.loseHost()
    fleet.schedule.after(Math.max(ms, 1_500), () => process.kill())
    restartLater(world, name, Math.max(ms, 1_500) + 1)
  } else {
    fleet.cut([name], fault === 'one link' ? [pick(others)] : others, fault === 'one way' ? fault : 'both ways')
    fleet.schedule.after(ms, () => fleet.heal())
  }
})
