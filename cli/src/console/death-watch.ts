/** Tracks which members the nodes' events report as dead. A poll waits for a silent node, so it learns that later. */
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

  /** Returns the members that are dead according to a report that has arrived since the given time. */
  since(time: number): string[] {
    return [...this.#verdicts].filter(([, { isDead, at }]) => isDead && at >= time).map(([name]) => name)
  }

  add(report: EventReport, at: number): void {
    if (report.type !== 'member') return
    const { name, incarnation, status } = report
    const known = this.#verdicts.get(name)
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
