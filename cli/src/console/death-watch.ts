/**
 * Tracks which members the nodes' events report as dead, and which have left as planned. A poll waits for a silent node,
 * so it learns of a death later, and a quick restart can fall between two polls.
 */
import type { EventReport } from './fleet-history.ts'

interface Verdict {
  readonly incarnation: number
  readonly isDead: boolean
  /** When the report arrived, as a time of `performance.now()`. */
  readonly at: number
}

export class DeathWatch {
  /** The latest state of each member that any node has reported. */
  readonly #verdicts = new Map<string, Verdict>()
  readonly #departures = new Set<string>()

  /** Returns the members that are dead according to a report that has arrived since the given time. */
  since(time: number): string[] {
    return [...this.#verdicts].filter(([, { isDead, at }]) => isDead && at >= time).map(([name]) => name)
  }

  /** Returns the members that have left as planned since the previous call. */
  takeDepartures(): string[] {
    const names = [...this.#departures]
    this.#departures.clear()
    return names
  }

  /** Drops the departures when the whole fleet has stopped, because no node was left to take over the subscribers. */
  dropDepartures(): void {
    this.#departures.clear()
  }

  add(report: EventReport, at: number): void {
    if (report.type !== 'member') return
    const { name, incarnation, status } = report
    const known = this.#verdicts.get(name)
    if (status === 'left' && incarnation >= (known?.incarnation ?? 0)) this.#departures.add(name)
    const isDead = status === 'dead'
    const isNewer =
      !known || incarnation > known.incarnation || (incarnation === known.incarnation && isDead && !known.isDead)
    if (isNewer) this.#verdicts.set(name, { incarnation, isDead, at })
  }

  /** Drops what it knows of all other members. */
  keep(names: readonly string[]): void {
    for (const name of this.#verdicts.keys()) if (!names.includes(name)) this.#verdicts.delete(name)
  }
}
