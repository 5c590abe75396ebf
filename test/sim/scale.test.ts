import { messageBytesMax } from '#node/membership/membership.js'
import { defaultSettings } from '#node/membership/settings.js'
import { test } from '#tap'
import { seed as defaultSeed } from '../seed.ts'
import type { SimFleet, SimProcess } from './fleet.ts'
import { warmFleet } from './warm.ts'

const roundsMax = 15
const seed = Number(process.env.SIM_SEED ?? defaultSeed)
/** The two fleet sizes to compare. Setting `SIM_SEEDS` selects the larger pair. */
const [few, many] = process.env.SIM_SEEDS === undefined ? [60, 300] : [100, 1_000]

/** Runs the fleet for the given time, and returns the mean number of bytes that each node sent per second. */
function bytesPerSecond(fleet: SimFleet, seconds: number): number {
  const before = sum(fleet.up, ({ bytesSent }) => bytesSent)
  fleet.run(seconds * 1_000)
  return (sum(fleet.up, ({ bytesSent }) => bytesSent) - before) / seconds / fleet.up.length
}

/** Returns how many gossip rounds pass until all running nodes have marked the victim dead. */
function roundsUntilAllKnow(fleet: SimFleet, victim: SimProcess): number {
  const unaware = new Set(fleet.up)
  fleet.onView = (process) => {
    if (process.status(victim.name) === 'dead') unaware.delete(process)
  }
  const ms = fleet.msUntil(() => unaware.size === 0, 30_000) ?? Number.POSITIVE_INFINITY
  fleet.onView = () => {}
  return ms / defaultSettings.gossipIntervalMs
}

function sum(processes: readonly SimProcess[], figure: (process: SimProcess) => number): number {
  return processes.reduce((total, process) => total + figure(process), 0)
}

test(`membership at scale (SIM_SEED=${seed})`, async (t) => {
  const rates = new Map<number, number>()
  for (const members of [few, many]) {
    const fleet = warmFleet(members, { seed, zoneOf: (name) => `zone-${Number(name.slice(-4)) % 3}` })
    fleet.onView = () => {}
    fleet.run(2_500)
    const rate = bytesPerSecond(fleet, 3)
    rates.set(members, rate)
    t.comment(`${members} members: ${Math.round(rate)} bytes sent per node and second`)

    const [crashed, unplugged] = [fleet.processes[members >> 1], fleet.processes[members >> 2]] as [
      SimProcess,
      SimProcess,
    ]
    crashed.kill()
    const rounds = roundsUntilAllKnow(fleet, crashed)
    t.ok(rounds <= roundsMax, `${members} members: a crash is known to all after ${rounds.toFixed(1)} rounds`)
    unplugged.loseHost()
    const silentRounds = roundsUntilAllKnow(fleet, unplugged)
    t.ok(
      silentRounds <= roundsMax,
      `${members} members: an unreachable host is known to all after ${silentRounds.toFixed(1)} rounds`,
    )

    const largest = Math.max(...fleet.processes.map(({ bytesMax }) => bytesMax))
    t.ok(largest <= messageBytesMax, `${members} members: the largest message has ${largest} bytes`)
    const wrong = fleet.processes.filter((process) => process.happened('declared-dead').length > 0)
    t.same(wrong, [], `${members} members: no other node was declared dead`)
    const stopped = fleet.processes.flatMap((process) => (process.happened('cut-off').length > 0 ? process.name : []))
    t.same(stopped, [], `${members} members: no node has stopped as cut off`)
  }
  const growth = (rates.get(many) ?? 0) / (rates.get(few) ?? 0)
  t.ok(growth <= 3, `bytes per node and second at ${many} are ${growth.toFixed(2)} × those at ${few}`)
})
