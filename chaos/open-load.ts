/**
 * Open-loop load generator: operations start on a fixed schedule, whether or not earlier ones have completed. A closed
 * loop would send fewer requests exactly when the fleet is slow, and so hide the latency (coordinated omission).
 */
import type { Client, Operation } from './operation.ts'
import type { Random } from './soak/random.ts'

export interface OpenLoadOptions {
  readonly clients: readonly Client[]
  readonly keys: readonly string[]
  readonly perSecond: number
  /** Fraction of operations that are reads. Default: 0.8. */
  readonly reads?: number
  /** A label that is included in every written value to keep the values unique. Default: 'load'. */
  readonly writer?: string
}

const tickMs = 5
/** Maximum number of operations in flight. Further operations are skipped and counted, which invalidates the run. */
const inFlightMax = 20_000

export class OpenLoad {
  /** Number of operations that were skipped because too many were in flight. */
  skipped = 0
  readonly #options: OpenLoadOptions
  readonly #random: Random
  readonly #inFlight = new Set<Promise<Operation>>()
  #timer: NodeJS.Timeout | undefined
  #begunMs = 0
  #count = 0

  constructor(options: OpenLoadOptions, random: Random) {
    this.#random = random
    this.#options = options
  }

  start(): void {
    this.#begunMs = performance.now()
    this.#timer = setInterval(() => this.#tick(), tickMs)
  }

  /** Stops starting operations and waits for those in flight to complete. */
  async stop(): Promise<void> {
    clearInterval(this.#timer)
    await Promise.all(this.#inFlight)
  }

  #tick(): void {
    const { perSecond } = this.#options
    const due = Math.floor(((performance.now() - this.#begunMs) * perSecond) / 1000)
    while (this.#count < due) {
      this.#count++
      if (this.#inFlight.size >= inFlightMax) this.skipped++
      else this.#begin(this.#begunMs + (this.#count * 1000) / perSecond)
    }
  }

  #begin(dueMs: number): void {
    const { clients, keys, reads = 0.8, writer = 'load' } = this.#options
    const client = clients[this.#count % clients.length] as Client
    const key = this.#random.pick(keys)
    const isRead = this.#random.chance(reads)
    const run = isRead ? client.get(key, dueMs) : client.set(key, `${key} ${writer}:${this.#count}`, dueMs)
    this.#inFlight.add(run)
    void run.finally(() => this.#inFlight.delete(run))
  }
}
