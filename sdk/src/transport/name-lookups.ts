/**
 * Lets a client connect although its name lookups take longer than a connection may. Each attempt keeps its timeout, so
 * failover is as fast as without this. But its lookup goes on, and the next attempts use the late answer.
 *
 *       attempt 1   ── lookup ──── times out
 *                        └──────────────────── answer ──── kept for 10 s
 *       attempt 2                     ── lookup ──┴─ connected
 *
 * A quick answer is neither shared nor kept, so that each connection follows the DNS records as they are.
 */
import type { LookupFunction } from 'node:net'
import { Alarm, type Deadlines } from '../time/deadlines.ts'
import type { Runtime } from '../time/timers.ts'

/** The longest lookup for which `connect` and a client's first calls wait. */
export const lookupMsMax = 10_000
const keptMs = 10_000

type Callback = Parameters<LookupFunction>[2]

interface Lookup {
  readonly host: string
  /** The host and the options, which determine the answer. */
  readonly id: string
  readonly beganMs: number
  readonly callback: Callback | undefined
}

export interface NameLookupsOptions {
  readonly runtime: Runtime
  readonly deadlines: Deadlines
  /** A lookup is slow if it takes at least this long. */
  readonly slowMs: number
  /** Called when a slow lookup has succeeded, so that connections to its host can be opened. */
  onLateAnswer(host: string): void
}

export class NameLookups {
  readonly #options: NameLookupsOptions
  readonly #pending = new Set<Lookup>()
  readonly #kept = new Map<
    string,
    { readonly host: string; readonly atMs: number; readonly answer: Parameters<Callback> }
  >()
  readonly #onEnd = new Set<() => void>()

  constructor(options: NameLookupsOptions) {
    this.#options = options
  }

  /** The `lookup` option of the client's sockets. It reads `dns.lookup` each time, because applications replace that. */
  readonly lookup: LookupFunction = (host, options, callback) => {
    const { runtime } = this.#options
    const [id, beganMs] = [`${host} ${JSON.stringify(options)}`, runtime.now()]
    for (const [id, { atMs }] of this.#kept) if (beganMs - atMs > keptMs) this.#kept.delete(id)
    const kept = this.#kept.get(id)
    if (kept !== undefined) runtime.setImmediate(() => callback(...kept.answer))
    // A kept answer is checked in the background, because the name may have moved.
    if (kept !== undefined && [...this.#pending].some((other) => other.id === id)) return
    const lookup = { host, id, beganMs, callback: kept ? undefined : callback }
    this.#pending.add(lookup)
    process.getBuiltinModule('node:dns').lookup(host, options, (...answer) => this.#ended(lookup, answer))
  }

  /**
   * Waits for the slow lookups of some addresses, and resolves with whether one has succeeded since `sinceMs`. If so,
   * an attempt that has failed in that time is worth repeating.
   */
  async whenAnswered(urls: readonly string[], sinceMs: number): Promise<boolean> {
    const { runtime, deadlines } = this.#options
    const hosts = urls.map((url) => new URL(url).hostname)
    const isAnswered = () => [...this.#kept.values()].some(({ host, atMs }) => atMs > sinceMs && hosts.includes(host))
    const isOver = () => isAnswered() || ![...this.#pending].some(({ host }) => hosts.includes(host))
    const leftMs = Math.ceil(sinceMs + lookupMsMax - runtime.now())
    if (isOver() || leftMs <= 0) return isAnswered()
    await new Promise<void>((resolve) => {
      const check = () => isOver() && alarm.expire()
      const alarm = new Alarm(() => {
        this.#onEnd.delete(check)
        deadlines.remove(alarm)
        resolve()
      })
      this.#onEnd.add(check)
      deadlines.add(alarm, leftMs, runtime.now())
    })
    return isAnswered()
  }

  /** Whether any lookup is in progress, or has been slow lately. */
  get mayBeSlow(): boolean {
    return this.#pending.size + this.#kept.size > 0
  }

  #ended(lookup: Lookup, answer: Parameters<Callback>): void {
    const { runtime, slowMs, onLateAnswer } = this.#options
    const { host, id, beganMs } = lookup
    if (!this.#pending.has(lookup)) return
    const isLate = !answer[0] && runtime.now() - beganMs >= slowMs
    if (isLate) this.#kept.set(id, { host, atMs: runtime.now(), answer })
    else this.#kept.delete(id)
    for (const each of isLate ? [...this.#pending] : [lookup])
      if (each.id === id && this.#pending.delete(each)) each.callback?.(...answer)
    for (const check of [...this.#onEnd]) check()
    if (isLate && lookup.callback !== undefined) onLateAnswer(host)
  }
}
