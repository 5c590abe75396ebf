/** The state of one simulated run under the conditions of real networks, and the violations that it has found. */
import { isOnRing } from '@ringhold/sdk/internal/protocol'
import { SimFleet, type SimProcess, urlOf } from '../fleet.ts'
import { describe } from '../scenario.ts'

export class ConditionsRun {
  readonly seed: number
  readonly fleet: SimFleet
  readonly breaches: string[] = []
  /** The conditions that were drawn, for a failure message. */
  readonly drawn: string[] = []

  constructor(seed: number) {
    this.seed = seed
    this.fleet = new SimFleet({ seed, latencyMs: seed % 5 === 0 ? [10, 30] : [0.5, 3], fillMs: [1, 1_000] })
  }

  pick<const T>(choices: readonly T[]): T {
    const choice = choices[Math.floor(this.fleet.random() * choices.length)] as T
    this.drawn.push(String(choice))
    return choice
  }

  require(holds: boolean, rule: string): void {
    if (!holds) this.breaches.push(`${rule}, at ${Math.round(this.fleet.now)} ms\n${describe(this.fleet.up)}`)
  }

  within(ms: number, holds: () => boolean, rule: string): void {
    this.require(holds() || this.fleet.msUntil(holds, ms) !== undefined, rule)
  }

  /** Starts a healthy fleet in which every node is a seed. */
  healthyFleet(size: number): SimProcess[] {
    const names = namesOf(size)
    const processes = names.map((name) => this.fleet.start(name, { seeds: names.map(urlOf) }))
    this.within(10_000, () => this.fleet.agreed(names, processes), 'the fleet forms')
    this.fleet.run(this.fleet.draw([4_000, 5_000]))
    return processes
  }

  /** Returns a function that tells the most changes which the ring of one of these processes has had since this call. */
  watchRings(processes: readonly SimProcess[]): () => number {
    const rings = new Map(processes.map((process) => [process, [ringOf(process)]]))
    this.fleet.onView = (process) => {
      const seen = rings.get(process)
      if (seen && seen.at(-1) !== ringOf(process)) seen.push(ringOf(process))
    }
    return () => Math.max(...[...rings.values()].map(({ length }) => length - 1))
  }
}

export function namesOf(size: number): string[] {
  return Array.from({ length: size }, (_, index) => `node-${index + 1}`)
}

export function isAlive({ membership }: SimProcess): boolean {
  return membership.self.status === 'alive'
}

function ringOf({ membership }: SimProcess): string {
  const members = [...membership.view.values()].filter(({ status }) => isOnRing(status))
  return members.map(({ instance }) => instance).join()
}
