/**
 * Leases prevent a cache stampede across processes. The key's coordinator grants the lease to one client, which loads
 * the value while the other clients wait.
 *
 *       acquire ─┬─► granted ──► load, renewing the lease ──► store under the lease, or release it
 *                ├─► changed: the key was written or deleted, so read it again
 *                └─► none: load without a lease, because the fleet does not support leases or waiting would not help
 *
 * A write under a lease is rejected if the key has been written or deleted since the lease was granted. If a client
 * crashes, its lease expires after 2 seconds.
 */
import type { CallSettings } from '../call-options.ts'
import type { Engine, ResultDecoder } from '../engine.ts'
import type { Condition, GetCommand, LeaseCommand } from '../protocol/index.ts'
import { clearInterval, now, setInterval, setTimeout } from '../time/timers.ts'

const leaseMs = 2_000
const renewEveryMs = 500
/**
 * `waitMs` is how long a node keeps a lease request waiting while another client has the lease. If the node refuses
 * immediately instead, the client waits `backoffMs` before it retries.
 */
const waitMs = 500
const backoffMs = 50

type Answer = 'given' | 'held' | 'changed' | 'none'

const answers: Partial<Record<string, Answer>> = { accepted: 'given', held: 'held', 'condition-failed': 'changed' }
const decoder: ResultDecoder<LeaseCommand, Answer> = {
  read: ({ type }) => answers[type] ?? 'none',
  whenUnreachable: 'none',
}

/** A request for a key's lease. `seen` is the state in which the client last read the key. */
export interface LeaseRequest {
  readonly command: GetCommand
  readonly seen: Condition
  /** The timeout for each lease command, in milliseconds. */
  readonly timeoutMs: number
}

export class Lease {
  readonly condition: Condition
  readonly #engine: Engine
  readonly #command: Omit<LeaseCommand, 'ttlMs'>
  readonly #timeoutMs: number
  readonly #timer: NodeJS.Timeout

  private constructor(engine: Engine, command: LeaseCommand, timeoutMs: number) {
    this.condition = { type: 'lease', versions: [command.lease] }
    this.#engine = engine
    this.#command = { ...command, condition: this.condition, waitMs: 0 }
    this.#timeoutMs = timeoutMs
    this.#timer = setInterval(() => void this.#renew(), renewEveryMs).unref()
  }

  /**
   * Acquires the lease for a key, waiting until `untilMs` at the latest. Returns 'changed' if the key changed
   * meanwhile, and 'none' if the caller must load without a lease.
   */
  static async acquire(
    engine: Engine,
    { command, seen, timeoutMs }: LeaseRequest,
    untilMs: number,
  ): Promise<Lease | 'changed' | 'none'> {
    const lease = 1 + Math.floor(Math.random() * (Number.MAX_SAFE_INTEGER - 1))
    const { cache, key } = command
    const acquire: LeaseCommand = { type: 'lease', cache, key, lease, condition: seen, ttlMs: leaseMs, waitMs }
    for (let sentMs = now(); sentMs < untilMs; sentMs = now()) {
      const answer = await send(engine, acquire, timeoutMs)
      if (answer === 'given') return new Lease(engine, acquire, timeoutMs)
      if (answer !== 'held') return answer
      if (now() - sentMs < backoffMs) await new Promise((resolve) => setTimeout(resolve, backoffMs))
    }
    return 'none'
  }

  /** Stops renewing the lease after the value was stored. The write has already ended the lease on the node. */
  stored(): void {
    clearInterval(this.#timer)
  }

  /** Releases the lease without storing a value, so that a waiting client can load it. */
  release(): void {
    clearInterval(this.#timer)
    void send(this.#engine, { ...this.#command, ttlMs: undefined }, this.#timeoutMs)
  }

  async #renew(): Promise<void> {
    const answer = await send(this.#engine, { ...this.#command, ttlMs: leaseMs }, this.#timeoutMs)
    if (answer === 'changed') clearInterval(this.#timer)
  }
}

/** Sends a lease command. Any failure, such as an unreachable fleet or a node without lease support, yields 'none'. */
function send(engine: Engine, command: LeaseCommand, timeoutMs: number): Promise<Answer> {
  const call: CallSettings = { timeoutMs, signal: undefined, failOpen: false }
  return new Promise<Answer>((resolve) => resolve(engine.run(command, call, decoder))).catch(() => 'none')
}
