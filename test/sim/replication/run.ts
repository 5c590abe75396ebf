/**
 * Runs one simulation plan through its phases:
 *
 *  start ─► inject faults ─► heal ─► converge ─► traffic without faults ─► converge ─► final checks
 */

import { type RingholdError, selfChecks } from '@ringhold/sdk/internal/protocol'
import { findDivergence, findLostWrite } from './convergence.ts'
import type { Plan } from './plan.ts'
import { World } from './world.ts'

export interface Result {
  readonly plan: Plan
  /** One message per invariant violation. Empty if the run passed. */
  readonly breaches: readonly string[]
  /** A hash of the event trace. Two runs of the same plan must have the same hash. */
  readonly hash: string
  readonly messages: number
  readonly virtualMs: number
  readonly counts: ReadonlyMap<string, number>
  readonly endings: ReadonlyMap<string, number>
  readonly lines: readonly string[]
}

const startMsMax = 20_000
const convergeMsMax = 60_000
const finalTrafficMs = 1_500
const callMsMax = 3_000
const lastingMsMax = 20_000
const stepMs = 200
/**
 * The most messages per second that an idle node may cause. This allows for gossip with three peers about twice a
 * second, plus the digest comparisons of anti-entropy repair.
 */
const messagesPerSecondMax = 80

export function run(plan: Plan, options: { keepsLines?: boolean } = {}): Result {
  const world = new World(plan, options)
  // The engine survives most failed assertions, so they are collected here.
  const onFailure = ({ stack, message }: RingholdError) => world.oracle.breach(stack ?? message)
  selfChecks.poisons = true
  selfChecks.listeners.add(onFailure)
  try {
    phases(world)
  } catch (error) {
    world.oracle.breach(`thrown: ${error instanceof Error ? (error.stack ?? error.message) : String(error)}`)
  } finally {
    selfChecks.listeners.delete(onFailure)
  }
  const { oracle, hash, network, now, counts, traffic, lines } = world
  for (const node of world.running) world.count('refutations', node.membership.detectorCounts.refutations)
  if (world.running.some(({ store }) => store.floors.isActive)) world.count('version floors')
  world.count('provisional coordination', world.coordination.provisional)
  return {
    plan,
    breaches: oracle.breaches,
    hash,
    messages: network.messages,
    virtualMs: now,
    counts,
    endings: traffic.endings,
    lines,
  }
}

function phases(world: World): void {
  const { plan, schedule, chaos, traffic, counting, clearing, tickets, deleting, collecting, oracle } = world
  const loads = [traffic, counting, clearing, tickets, deleting, collecting, world.typedCalls, world.sessions]
  const isBroken = () => oracle.breaches.length > 0
  const wait = (ms: number) => !schedule.runUntil(world.now + ms, isBroken)
  for (const name of world.seedNames) world.start(name)
  if (!converge(world, 'at the start', startMsMax)) return
  oracle.isStrict = true
  oracle.areLinksIntact = true
  world.isChaos = true
  for (const load of loads) load.start()
  chaos.begin()
  if (!wait(plan.chaosMs)) return
  world.isChaos = false
  chaos.end()
  world.log('healed')
  if (!wait(1_000)) return
  for (const load of loads) load.stop()
  if (!wait(callMsMax) || !converge(world, 'after the faults', convergeMsMax)) return
  if (!oracle.isStrict) oracle.healedAt = world.now
  oracle.isStrict = true
  oracle.areLinksIntact = true
  for (const history of oracle.histories) history.resetShown()
  for (const load of loads) load.start()
  if (!wait(finalTrafficMs)) return
  for (const load of loads) load.stop()
  if (!wait(callMsMax) || !converge(world, 'at the end', convergeMsMax)) return
  traffic.readAll()
  counting.check()
  clearing.check()
  deleting.check()
  world.sessions.check()
  if (!wait(callMsMax)) return
  checkIdle(world)
  for (const { store } of world.running) store.audit()
  if (!isBroken()) checkReturned(world)
}

/** Checks that no node has anything borrowed or queued, now that all clients have been answered. */
function checkReturned({ running, oracle }: World): void {
  for (const { name, borrowed } of running)
    if (borrowed.length > 0) oracle.breach(`${name} is idle, but still has ${borrowed.join(', ')}`)
}

/**
 * Runs the simulation until the fleet has converged, then checks for lost writes. Returns false if an invariant was
 * violated.
 */
function converge(world: World, when: string, msMax: number): boolean {
  const { schedule, oracle } = world
  const giveUpAt = world.now + msMax
  for (;;) {
    if (schedule.runUntil(world.now + stepMs, () => oracle.breaches.length > 0)) return false
    const wrong = findDivergence(world)
    if (wrong === undefined) break
    if (world.now < giveUpAt) continue
    oracle.breach(`the fleet did not converge ${when}: ${wrong}`)
    return false
  }
  const wrong = findLostWrite(world)
  if (wrong === undefined) return true
  oracle.breach(`${when}: ${wrong}`)
  return false
}

/** Checks that a converged fleet sends few messages, and that it is still converged a few seconds later. */
function checkIdle(world: World): void {
  const { network, schedule, oracle, running } = world
  const seconds = 3
  const before = network.messages
  schedule.runUntil(world.now + seconds * 1_000)
  const rate = (network.messages - before) / seconds / running.length
  if (rate > messagesPerSecondMax) oracle.breach(`each idle node sends ${Math.round(rate)} messages per second`)
  // An entry expires at a slightly different time on each replica, so anti-entropy repair may briefly find differences.
  converge(world, 'that lasts', lastingMsMax)
}
