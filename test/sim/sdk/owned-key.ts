/**
 * A key that one client writes, without awaiting its writes, and that all clients read. The model runs the writes one
 * after another in the order of the calls. It keeps every value that the key may have after each of them, because a
 * write with an unknown outcome may or may not have taken effect.
 */
import type { Cache } from '#sdk/cache.js'
import { staleMsMax } from '#sdk/transport/invalidation-stream.js'
import type { Application } from './application.ts'
import type { Calls } from './calls.ts'

type Value = number | undefined

/** Each key has this many numbers of its own, so that a value shows which key it was written to. */
const numbersPerKey = 1e8
/** The distance between the numbers of two sets, which leaves room for increments. */
const numbersPerSet = 10_000
/** The clocks of two processes may differ by this factor. */
const driftMax = 1.02

interface Step {
  readonly call: (cache: Cache, key: string) => Promise<unknown>
  readonly next: (value: Value) => Value
  readonly resultOf: (value: Value) => unknown
  /** Whether a retry can change the result, as the guarantees allow for writes that are pipelined. */
  readonly isPipelined?: boolean
}

const numberOf = (value: unknown): Value => (value === undefined ? undefined : Number(value))
const deletion = { next: () => undefined, resultOf: (value: Value) => value !== undefined, isPipelined: true }

/** Each kind of write, for a number that the key has not held, and the first of the key's numbers. */
const steps = {
  set: (fresh) => ({
    call: async (cache, key) => (await cache.set(key, fresh)).stored,
    next: () => fresh,
    resultOf: () => true,
  }),
  'set ifAbsent': (fresh) => ({
    call: async (cache, key) => (await cache.set(key, fresh, { ifAbsent: true })).stored,
    next: (value) => value ?? fresh,
    resultOf: (value) => value === undefined,
  }),
  increment: (_, initial) => ({
    call: async (cache, key) => (await cache.increment(key, 1, { initial })).value,
    next: (value) => (value ?? initial) + 1,
    resultOf: (value) => (value ?? initial) + 1,
    isPipelined: true,
  }),
  getAndTouch: () => ({
    call: async (cache, key) => numberOf(await cache.getAndTouch(key, { ttlMs: 3_600_000 })),
    next: (value) => value,
    resultOf: (value) => value,
  }),
  take: () => ({
    call: async (cache, key) => numberOf(await cache.take(key)),
    next: () => undefined,
    resultOf: (value) => value,
  }),
  delete: () => ({ call: (cache, key) => cache.delete(key), ...deletion }),
  'delete failOpen': () => ({ call: (cache, key) => cache.delete(key, { failOpen: true }), ...deletion }),
} satisfies Record<string, (fresh: number, initial: number) => Step>

export type StepName = keyof typeof steps

interface Write {
  readonly name: StepName
  readonly step: Step
  readonly startedMs: number
  endedMs: number
  executed: 'yes' | 'no' | 'unknown'
  result: unknown
  /** Whether the fleet had the write when the call ended. A delete that has failed open is sent later. */
  isAcknowledged: boolean
}

/** A read may return the value after any of the writes from `from` to `to`. The first write has the number 1. */
interface Read {
  readonly text: string
  readonly value: Value
  readonly from: number
  readonly to: number
}

export class OwnedKey {
  readonly owner: Application
  readonly #calls: Calls
  readonly #key: string
  readonly #initial: number
  readonly #writes: Write[] = []
  readonly #reads: Read[] = []

  constructor(calls: Calls, owner: Application, number: number) {
    this.owner = owner
    this.#calls = calls
    this.#key = `owned-${number}`
    this.#initial = number * numbersPerKey
  }

  async write(name: StepName): Promise<void> {
    const calls = this.#calls
    const step: Step = steps[name](this.#initial + (this.#writes.length + 1) * numbersPerSet, this.#initial)
    const pending = { endedMs: Number.POSITIVE_INFINITY, result: undefined, isAcknowledged: false }
    const write: Write = { name, step, startedMs: calls.world.now, executed: 'unknown', ...pending }
    this.#writes.push(write)
    const { value, error } = await calls.make(this.owner, `${name} ${this.#key}`, (cache) =>
      step.call(cache, this.#key),
    )
    write.endedMs = calls.world.now
    write.executed = error === undefined ? 'yes' : error.executed === 'no' ? 'no' : 'unknown'
    write.result = error?.code ?? value
    write.isAcknowledged = error === undefined && (name !== 'delete failOpen' || value === true)
  }

  async read(reader: Application): Promise<void> {
    const from = this.#oldestVisibleTo(reader)
    const { startedMs, value, error } = await this.#calls.make(reader, `get ${this.#key}`, (cache) =>
      cache.get(this.#key),
    )
    const text = `a read of ${reader.name} at ${startedMs.toFixed(1)} ms`
    if (error === undefined) this.#reads.push({ text, value: numberOf(value), from, to: this.#writes.length })
  }

  /** Returns the first way in which the calls contradict the model. Call it when all of them have ended. */
  findViolation(): string | undefined {
    const foreign = this.#reads.find(({ value = this.#initial }) => value - (value % numbersPerKey) !== this.#initial)
    if (foreign !== undefined) return `${foreign.text} has returned ${foreign.value}, which ${this.#key} never held`
    if (!this.#calls.hasOneCoordinator) return undefined
    const history: Set<Value>[] = [new Set([undefined])]
    for (const { step, executed, result } of this.#writes) {
      const before = [...(history.at(-1) as Set<Value>)]
      const isChecked = executed === 'yes' && (this.#calls.isHealthy || !step.isPipelined)
      const fitting = isChecked ? before.filter((value) => step.resultOf(value) === result) : before
      if (fitting.length === 0) {
        const number = history.length
        return `a write is out of order: ${this.#key} held one of ${before.map(String)} before write ${number}${this.#log(number, number)}`
      }
      history.push(
        new Set([...(executed === 'yes' ? [] : before), ...(executed === 'no' ? [] : fitting.map(step.next))]),
      )
    }
    const wrong = this.#reads.find(
      ({ value, from, to }) => !history.slice(from, to + 1).some((each) => each.has(value)),
    )
    if (wrong === undefined) return undefined
    const { text, value, from, to } = wrong
    return `a read is wrong: ${text} has returned ${value}, which ${this.#key} did not hold after the writes ${from} to ${to}${this.#log(from, to)}`
  }

  /** Returns the number of the oldest write whose value a read that starts now may return. */
  #oldestVisibleTo(reader: Application): number {
    const { world, isHealthy } = this.#calls
    const isOwner = reader === this.owner
    if (isOwner && isHealthy) return this.#writes.length
    const { nearCache } = reader.engine.settings
    const lagMs = !isOwner && nearCache !== undefined && nearCache.ttlMs !== 0 ? staleMsMax * driftMax : 0
    const unfinished = this.#writes.findIndex(({ endedMs }) => endedMs > world.now - lagMs)
    const ended = unfinished < 0 ? this.#writes : this.#writes.slice(0, unfinished)
    return isOwner ? ended.length : ended.findLastIndex(({ isAcknowledged }) => isAcknowledged) + 1
  }

  /** Describes the writes in a range, and a few before it. */
  #log(from: number, to: number): string {
    const lines = this.#writes.map(
      ({ name, startedMs, endedMs, executed, result }, at) =>
        `\n${at + 1}: ${name} from ${startedMs.toFixed(1)} to ${endedMs.toFixed(1)} ms, executed ${executed}: ${result}`,
    )
    return lines.slice(Math.max(0, from - 8), Math.min(to, from + 8)).join('')
  }
}
