/**
 * A lease lets one client load what all lack. The node that coordinates the key gives it; the others wait until the value is there.
 *
 *      ask ─┬─► given ──► load, prolonged meanwhile ──► store under the lease, or end it
 *           ├─► changed: somebody has stored a value, or deleted one: read again
 *           └─► none: loaded without one, by a fleet that knows no leases, or where there is nothing to wait for
 *
 * What is stored under a lease is refused when the key was written to or deleted since. A client that ends without a word keeps its
 * lease for 2 seconds.
 */
import type { CallSettings } from '../call-options.ts'
import type { Engine, ResultDecoder } from '../engine.ts'
import type { Condition, GetCommand, LeaseCommand } from '../protocol/index.ts'
import { clearInterval, now, setInterval, setTimeout } from '../time/timers.ts'

const leaseMs = 2_000
const prolongEveryMs = 500
/** How long a node lets others wait at a time, and the pause where it does not. */
const waitMs = 500
const pauseMs = 50

type Answer = 'given' | 'held' | 'changed' | 'none'

const answers: Partial<Record<string, Answer>> = { accepted: 'given', held: 'held', 'condition-failed': 'changed' }
const reading: ResultDecoder<LeaseCommand, Answer> = {
  read: ({ type }) => answers[type] ?? 'none',
  whenUnreachable: 'none',
}

/** Asked is a key, as the client has seen it. */
export interface LeaseRequest {
  readonly command: GetCommand
  readonly seen: Condition
  /** How long a node may take to answer. */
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
    this.#timer = setInterval(() => void this.#prolong(), prolongEveryMs).unref()
  }

  /** ask waits for a lease until `untilMs` at most. */
  static async ask(
    engine: Engine,
    { command, seen, timeoutMs }: LeaseRequest,
    untilMs: number,
  ): Promise<Lease | 'changed' | 'none'> {
    const lease = 1 + Math.floor(Math.random() * (Number.MAX_SAFE_INTEGER - 1))
    const { cache, key } = command
    const ask: LeaseCommand = { type: 'lease', cache, key, lease, condition: seen, ttlMs: leaseMs, waitMs }
    for (let askedMs = now(); askedMs < untilMs; askedMs = now()) {
      const answer = await tell(engine, ask, timeoutMs)
      if (answer === 'given') return new Lease(engine, ask, timeoutMs)
      if (answer !== 'held') return answer
      if (now() - askedMs < pauseMs) await new Promise((resolve) => setTimeout(resolve, pauseMs))
    }
    return 'none'
  }

  /** stored says that the value is there, which ends the lease. */
  stored(): void {
    clearInterval(this.#timer)
  }

  /** end gives it up: whoever waits has to load for himself. */
  end(): void {
    clearInterval(this.#timer)
    void tell(this.#engine, { ...this.#command, ttlMs: undefined }, this.#timeoutMs)
  }

  async #prolong(): Promise<void> {
    const answer = await tell(this.#engine, { ...this.#command, ttlMs: leaseMs }, this.#timeoutMs)
    if (answer === 'changed') clearInterval(this.#timer)
  }
}

/** A node that does not know leases, and a fleet that is away, are as good as none. */
function tell(engine: Engine, command: LeaseCommand, timeoutMs: number): Promise<Answer> {
  const call: CallSettings = { timeoutMs, signal: undefined, failOpen: false }
  return new Promise<Answer>((resolve) => resolve(engine.run(command, call, reading))).catch(() => 'none')
}
