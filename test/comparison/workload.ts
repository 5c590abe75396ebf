/**
 * The work of one program in one run, and the figures of its calls. Tasks start at fixed times and draw from their own
 * random streams, so every build and every seed gets the same work.
 */
import { createHash } from 'node:crypto'
import type { Cache, Ringhold, RingholdOptions } from '@ringhold/sdk'
import type { sessionStore } from '@ringhold/sdk/session'
import { streamOf } from '../sim/replication/streams.ts'

/** The part of the public API that the simulator can run too. */
export type Client = Cache & Pick<Ringhold, 'cache' | 'ring' | 'stats' | 'close' | 'destroy'>

/** A fleet of three nodes and its clock, simulated or real. */
export interface Stage<C extends Client = Client> {
  /** An address at which nothing listens. */
  readonly closedUrl: string
  /** The build's own adapter. */
  readonly sessionStore: typeof sessionStore
  now(): number
  sleep(ms: number): Promise<void>
  connect(options: Partial<RingholdOptions>): Promise<C>
  /** Limits each direction of every stream between a client and a node. Only the simulator can do that. */
  limitBandwidth?(bytesPerSecond: number): void
}

/** Connects its clients, stores its data and declares its tasks. The unrelated calls use its first client too. */
export type Program<C extends Client = Client> = (work: Workload<C>, client: C) => Promise<void>

/** The figures of a run, named `subject: kind`. More is worse for every kind but `results`, which is a checksum. */
export type Figures = Record<string, number>

/** A task gets its number, and a function that draws an integer below a bound. */
type Task = (index: number, draw: (bound: number) => number) => Promise<unknown>

interface Calls {
  failed: number
  unserved: number
  readonly durationsMs: number[]
  readonly results: string[]
}

/** The node that crashes or freezes. */
export const victim = 'node-1'
/** The options of the calls that prepare a run, which must not fail. */
export const patient = { timeoutMs: 30_000, failOpen: false }
/** The fields of results whose values depend on a clock. */
const timedFields = new Set(['version', 'ttlMs', 'expiresAt', 'retryAfterMs', 'resetAfterMs'])

export class Workload<C extends Client = Client> {
  /** How long tasks keep starting. */
  durationMs = 12_000
  /** Whether a healthy fleet gives the program's calls the same results, whatever their timing. */
  isDetermined = false
  /** Whether results include the `copies` of writes. A real replica that is short of CPU confirms too late. */
  comparesCopies = true
  hasUnrelatedCalls = true
  readonly stage: Stage<C>
  readonly #options: Partial<RingholdOptions>
  readonly #clients: C[] = []
  readonly #tasks: { readonly periodMs: number; readonly task: Task }[] = []
  readonly #calls = new Map<string, Calls>()
  readonly #counts: Figures = {}
  /** The ring before the fault. */
  #ring: Client['ring']

  constructor(stage: Stage<C>, options: Partial<RingholdOptions>) {
    this.stage = stage
    this.#options = options
  }

  /** Whether the clients of this run have `failOpen`. */
  get failOpen(): boolean {
    return this.#options.failOpen === true
  }

  async connect(options: Partial<RingholdOptions> = {}): Promise<C> {
    const client = await this.stage.connect({ ...this.#options, ...options })
    this.#clients.push(client)
    return client
  }

  /** Returns a key whose coordinator is the victim, or one of which the victim has no copy. */
  keyOn(place: 'victim' | 'others', prefix: string): string {
    const ring = this.#ring
    if (ring === undefined) throw new Error('the first client has not connected')
    for (let number = 0; ; number++) {
      const rank = ring.owners(ring.token(`${prefix}:${number}`)).indexOf(victim)
      if (rank === (place === 'victim' ? 0 : -1)) return `${prefix}:${number}`
    }
  }

  /** Declares a task that starts once in each period, whether or not its earlier runs have ended. */
  every(periodMs: number, task: Task): void {
    this.#tasks.push({ periodMs, task })
  }

  /**
   * Makes a call and counts it for a subject. Resolves with its result, or with undefined if it fails. `ownMs` is the
   * duration of its job or loader, which does not count as latency.
   */
  async call<T>(subject: string, start: () => Promise<T>, ownMs = 0): Promise<T | undefined> {
    const calls = this.#calls.get(subject) ?? { failed: 0, unserved: 0, durationsMs: [], results: [] }
    this.#calls.set(subject, calls)
    const sinceMs = this.stage.now()
    try {
      const result = await start()
      if (isUnserved(result)) calls.unserved++
      const replacer = (field: string, value: unknown) =>
        field === 'copies' && !this.comparesCopies ? typeof value : comparable(field, value)
      if (this.isDetermined) calls.results.push(JSON.stringify([result], replacer))
      return result
    } catch (error) {
      const { code } = error as { code?: unknown }
      // A mistake in a program would otherwise fail alike in both builds, and hide what the call should compare.
      if (typeof code !== 'string' || !/^RINGHOLD_(?!BAD_)/.test(code)) throw error
      calls.failed++
      calls.unserved++
      return undefined
    } finally {
      calls.durationsMs.push(Math.max(0, this.stage.now() - sinceMs - ownMs))
    }
  }

  /** Stands for a query of the application's database. */
  async load<T>(subject: string, ms: number, value: T): Promise<T> {
    this.count(`${subject}: loads`)
    await this.stage.sleep(ms)
    return value
  }

  count(figure: string, by = 1): void {
    this.#counts[figure] = (this.#counts[figure] ?? 0) + by
  }

  /** Sets up a program, and unrelated calls on the same client and cache, for keys that the victim does not hold. */
  async prepare(program: Program<C>): Promise<void> {
    const client = await this.connect()
    this.#ring = client.ring
    await program(this, client)
    if (!this.hasUnrelatedCalls) return
    const keys = Array.from({ length: 8 }, (_, at) => this.keyOn('others', `bystander-${at}`))
    await Promise.all(keys.map((key) => client.set(key, 'value', patient)))
    this.every(150, (index, draw) => {
      const { lateDeletes, lateInvalidations } = client.stats()
      this.count('clients: late retries', lateDeletes + lateInvalidations)
      const key = keys[draw(keys.length)] as string
      return this.call('unrelated', () => (index % 4 === 0 ? client.set(key, 'value') : client.get(key)))
    })
  }

  /** Runs all tasks to their end. */
  async run(): Promise<void> {
    const runs = this.#tasks.flatMap(({ periodMs, task }, at) =>
      Array.from({ length: Math.floor(this.durationMs / periodMs) }, async (_, index) => {
        const random = streamOf(index, `task ${at}`)
        await this.stage.sleep((index + random() / 2) * periodMs)
        await task(index, (bound) => Math.floor(random() * bound))
      }),
    )
    await Promise.all([...runs, this.stage.sleep(this.durationMs)])
  }

  counts(): Figures {
    const failedOpen = sum(this.#clients.map((client) => client.stats().failedOpen))
    const ofCalls = this.#ofCalls(({ failed, unserved }) => ({ failed, unserved }))
    return { ...ofCalls, ...this.#counts, 'clients: failed open': failedOpen }
  }

  /** Returns the latencies in round trips. Calls that failed count too, because their callers have waited. */
  latencies(roundTripMs: number): Figures {
    return this.#ofCalls(({ durationsMs }) => {
      const trips = durationsMs.map((ms) => ms / roundTripMs).sort((a, b) => a - b)
      return { 'median trips': trips[trips.length >> 1] as number, 'mean trips': sum(trips) / trips.length }
    })
  }

  /** Returns the checksums of the results, if those are determined. A call that failed may or may not have run. */
  results(): Figures {
    const hasFailures = Object.entries(this.counts()).some(([name, count]) => name.includes(': failed') && count > 0)
    if (!this.isDetermined || hasFailures) return {}
    return this.#ofCalls(({ results }) => ({
      results: createHash('sha1').update(results.sort().join()).digest().readUInt32BE(),
    }))
  }

  #ofCalls(figuresOf: (calls: Calls) => Figures): Figures {
    return Object.fromEntries(
      [...this.#calls].flatMap(([subject, calls]) =>
        Object.entries(figuresOf(calls)).map(([kind, value]) => [`${subject}: ${kind}`, value]),
      ),
    )
  }
}

export function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0)
}

/** Returns whether a call has resolved without doing its work: a miss, a write that was not stored, or a taken lock. */
function isUnserved(result: unknown): boolean {
  if (Array.isArray(result)) return result.some(isUnserved)
  if (typeof result !== 'object' || result === null) return result === undefined || result === false
  const { stored, acquired, reason } = result as Record<string, unknown>
  return stored === false || acquired === false || reason === 'unreachable'
}

function comparable(field: string, value: unknown): unknown {
  if (timedFields.has(field)) return typeof value
  if (value instanceof Set) return [...value].sort()
  return value instanceof Uint8Array ? Buffer.from(value).toString('base64') : value
}
