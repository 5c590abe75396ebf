/** Execution of a command by the node that coordinates its token: reads at once, writes through their replicas. */
import type { CommandView, Outcome } from '@ringhold/sdk/protocol'
import type { AbsenceReason } from '../../store/store.ts'
import type { Core } from '../context.ts'
import { type HitSink, ttlMsLeft } from '../hit-sink.ts'
import type { Counters } from './counters.ts'
import { isKnownAgain } from './derive.ts'
import { type Done, type Executed, HIT_IN_SINK } from './executed.ts'
import type { Answer } from './leases.ts'
import type { PendingCommand } from './pending-command.ts'
import type { Retries } from './retries.ts'
import type { Waiting } from './waiting.ts'
import type { Writes } from './writes.ts'

export interface ExecutionOptions {
  readonly core: Core
  readonly writes: Writes
  readonly retries: Retries
  readonly waiting: Waiting
  readonly counters: Counters
}

const misses: Record<AbsenceReason, Outcome> = {
  evicted: { type: 'miss', reason: 'evicted' },
  expired: { type: 'miss', reason: 'expired' },
  deleted: { type: 'miss', reason: 'deleted' },
  never: { type: 'miss' },
}
const leaseOutcomes: Record<Answer, Outcome> = {
  given: { type: 'accepted' },
  held: { type: 'held' },
  changed: { type: 'condition-failed' },
  free: { type: 'miss' },
}
const nothing = new Uint8Array(0)

export class Execution {
  readonly #core: Core
  readonly #writes: Writes
  readonly #retries: Retries
  readonly #waiting: Waiting
  readonly #counters: Counters
  readonly #value = new OwnValue()

  constructor({ core, writes, retries, waiting, counters }: ExecutionOptions) {
    this.#core = core
    this.#writes = writes
    this.#retries = retries
    this.#waiting = waiting
    this.#counters = counters
  }

  /**
   * begin executes a command whose token is at hand. Returns undefined when `done` is told later, and 'must-wait', and nothing has
   * happened, where a write of its key in flight goes first.
   */
  begin(command: CommandView, done: Done, sink?: HitSink): Executed | typeof HIT_IN_SINK | 'must-wait' | undefined {
    if (command.type === 'get') {
      const mayWait = command.client !== 0 && this.#writes.isAhead(command)
      return mayWait ? 'must-wait' : this.#read(command, sink)
    }
    const isDeduplicated = isKnownAgain(command)
    const number = isDeduplicated ? this.#core.outcomes.find(command) : 0
    if (this.#writes.mustWait(command, number !== 0)) return 'must-wait'
    const known = number === 0 ? undefined : this.#retries.known(number, command)
    if (known !== undefined) {
      const outcome = this.#retries.confirm(command, known, done)
      return outcome && { outcome, by: this.#core.self }
    }
    if (isDeduplicated && number === 0) this.#retries.checkIsNew(command)
    if (command.type === 'lease') return this.#lease(command, done)
    return this.#writes.begin(command, done, sink !== undefined)
  }

  /** run executes a pending command, perhaps behind others. Returns undefined when its caller is told later. */
  run(pending: PendingCommand): Executed | undefined {
    const executed = this.begin(pending.command, pending.done)
    if (executed === 'must-wait') {
      this.#waiting.admit(pending)
      this.#writes.queue(pending)
      return undefined
    }
    this.#waiting.dismiss(pending)
    return executed as Executed | undefined
  }

  #lease(command: CommandView, done: Done): Executed | undefined {
    const { leases, now, self: by } = this.#core
    const { lease, ttlMs, waitMs, client } = command
    const failed = this.#writes.judge(command)
    if (failed !== undefined) return { outcome: failed, by }
    if (ttlMs === undefined) {
      leases.end(command, lease)
      return { outcome: leaseOutcomes.given, by }
    }
    const tell = (answer: Answer) => done.succeed({ outcome: leaseOutcomes[answer], by })
    const answer = leases.ask(command, { lease, ttlMs, waitMs, now, client }, tell)
    return answer === undefined ? undefined : { outcome: leaseOutcomes[answer], by }
  }

  #read(command: CommandView, sink: HitSink = this.#value): Executed | typeof HIT_IN_SINK {
    const { store, now, self } = this.#core
    sink.now = now
    sink.isWhole = command.isWhole
    const found = store.readInto(command.token, command, now, sink)
    if (found !== 'hit') {
      this.#counters.misses++
      return { outcome: misses[found], by: self }
    }
    if (!sink.isPutOff) this.#counters.hits++
    return sink === this.#value ? { outcome: this.#value.take(), by: self } : HIT_IN_SINK
  }
}

/** OwnValue is the sink of whoever has none: each value gets memory of its own. */
class OwnValue implements HitSink {
  readonly isPutOff = false
  readonly at = 0
  target: Uint8Array = nothing
  length = 0
  contentType = ''
  version = 0
  expiresAt: number | undefined = undefined
  now = 0
  isWhole = false
  tags: Uint8Array | undefined = undefined
  #kept: Uint8Array | undefined = undefined

  onFound(): void {
    this.target = new Uint8Array(this.length)
    this.#kept = this.tags
  }

  take(): Outcome {
    const { target: value, contentType, version, expiresAt, now } = this
    const tags = this.#kept
    this.target = nothing
    const hit = { type: 'hit', value, contentType, version, ttlMs: ttlMsLeft(expiresAt, now) } as const
    return tags === undefined ? hit : { ...hit, tags }
  }
}
