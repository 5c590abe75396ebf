/**
 * The tag invalidations that have failed open, which late-deletes.ts retries together with the failed deletes. While
 * a tag waits, it covers the entries that have it, and affects no others:
 *
 *       a plain read                         asks for the entry's tags, and a covered hit counts as a miss
 *       a write that carries the tag         follows the invalidation, which would otherwise delete it
 *       a command that builds on the entry   reads its tags first, and follows the invalidation if it is covered
 */
import {
  type Command,
  conditionOf,
  type Miss,
  type Outcome,
  RingholdError,
  typedOf,
  unpackTags,
} from '../../protocol/index.ts'
import { isOverwrite, isWrite, keyIdOf } from '../order/key-order.ts'

/** The most tags that wait for a retry, besides the deletes. Beyond that, the oldest one is dropped. */
export const lateInvalidationsMax = 10_000
/** The most tags in one retry, so that a long queue makes progress within each timeout. */
const tagsPerRetry = 256

/** The outcome of a read that has found a covered entry. */
export const coveredMiss: Miss = { type: 'miss', reason: 'deleted' }

/** The key of the cache's method with which an adapter queues its own step of an invalidation. */
export const invalidateLater: unique symbol = Symbol.for('ringhold.invalidateLater')

/** A state change of a tag invalidation that has failed open. The states are those of `LateDelete`. */
export interface LateInvalidation {
  readonly cache: string
  readonly tag: string
  readonly state: 'waiting' | 'done' | 'lost'
}

/** An adapter's own step of an invalidation. Commands do not wait for it, because it consists of commands. */
export interface AdapterStep {
  /** Makes one attempt, and rejects with a retryable error if another is needed. */
  send(tags: readonly string[]): Promise<void>
  /** Called with the tags that the client has given up. */
  lost(tags: readonly string[]): void
}

export interface LateInvalidationsOptions {
  /** Makes one attempt to delete the entries that have these tags. */
  readonly invalidate: (cache: string, tags: readonly string[]) => Promise<void>
  /** Makes one attempt of an adapter's step, whose calls a closing client must still admit. */
  readonly sendStep: (step: AdapterStep, tags: readonly string[]) => Promise<void>
  readonly onInvalidation: (change: LateInvalidation) => void
  readonly onLoss: (error: RingholdError) => void
}

/** A step of an invalidation. The name of a cache stands for deleting its tagged entries. */
type Step = string | AdapterStep

interface WaitingTag {
  readonly cache: string
  readonly tag: string
  /** The steps that remain, each with the number of its latest failure. */
  readonly steps: Map<Step, number>
}

export class LateInvalidations {
  readonly #options: LateInvalidationsOptions
  /** The waiting tags by their ID, oldest first. */
  readonly #waiting = new Map<string, WaitingTag>()
  /** The tags that wait for each step. No set is empty. */
  readonly #byStep = new Map<Step, Set<WaitingTag>>()
  /** The results of `tagsOf`. A set never loses a tag, so it is replaced when one ends. */
  readonly #snapshots = new Map<Step, Set<string>>()
  readonly #sending = new Map<Step, Promise<boolean>>()
  #failures = 0
  /** The keys that a check has found uncovered since the tags last changed. Operations on them need no further one. */
  #uncovered = new Set<string>()

  constructor(options: LateInvalidationsOptions) {
    this.#options = options
  }

  get size(): number {
    return this.#waiting.size
  }

  /** Returns a cache's waiting tags, if it has any. A reply that arrives after their invalidation still finds them. */
  tagsOf(cache: string): ReadonlySet<string> | undefined {
    const waiting = this.size > 0 ? this.#byStep.get(cache) : undefined
    if (waiting && !this.#snapshots.has(cache))
      this.#snapshots.set(cache, new Set(Array.from(waiting, ({ tag }) => tag)))
    return waiting && this.#snapshots.get(cache)
  }

  /** Returns what must precede a command. A load's write does not build on the entry, and a lease reads no value. */
  neededBy(command: Command): 'invalidation' | 'check' | undefined {
    const waiting = this.tagsOf(command.cache)
    if (waiting === undefined) return undefined
    const operation = typedOf(command)?.operation
    if (command.type === 'set' && hasAnyTag(operation && 'tags' in operation ? operation.tags : command.tags, waiting))
      return 'invalidation'
    if (operation !== undefined) return this.#uncovered.has(keyIdOf(command)) ? undefined : 'check'
    return !isWrite(command) || isOverwrite(command) || conditionOf(command)?.type === 'lease' ? undefined : 'check'
  }

  /** Returns the decoder for a check that starts now. Its result is whether the entry is uncovered. */
  checkOf(command: Command): (outcome: Outcome) => boolean {
    const uncovered = this.#uncovered
    return (outcome) => {
      if (outcome !== coveredMiss && uncovered.size < lateInvalidationsMax) uncovered.add(keyIdOf(command))
      return outcome !== coveredMiss
    }
  }

  add(cache: string, tags: readonly string[], step: Step = cache): void {
    const number = ++this.#failures
    if (step === cache) this.#uncovered = new Set()
    for (const tag of tags) {
      const id = keyIdOf({ cache, key: tag })
      const waiting = this.#waiting.get(id) ?? { cache, tag, steps: new Map() }
      const isNew = !this.#waiting.delete(id)
      this.#waiting.set(id, waiting)
      waiting.steps.set(step, number)
      this.#snapshots.get(step)?.add(tag)
      this.#byStep.set(step, (this.#byStep.get(step) ?? new Set()).add(waiting))
      if (isNew) this.#options.onInvalidation({ cache, tag, state: 'waiting' })
    }
    const excess = firstOf(this.#waiting.values(), this.size - lateInvalidationsMax)
    this.#lose(excess, `${lateInvalidationsMax} newer ones are waiting for the fleet`)
  }

  /** Retries a step for all its tags, or joins the retry in flight. Resolves with whether none is left. */
  async send(step: Step): Promise<boolean> {
    while (this.#byStep.has(step)) {
      const sending = this.#sending.get(step) ?? this.#sendSome(step).finally(() => this.#sending.delete(step))
      this.#sending.set(step, sending)
      if (!(await sending)) return false
    }
    return true
  }

  /** Retries every step, even if one fails. The last attempt has little time, so it sends the steps concurrently. */
  async sendAll(isLast: boolean): Promise<void> {
    const steps = [...this.#byStep.keys()]
    if (isLast) await Promise.all(steps.map((step) => this.send(step)))
    else for (const step of steps) await this.send(step)
  }

  giveUp(): void {
    this.#lose([...this.#waiting.values()], 'the client was closed')
  }

  async #sendSome(step: Step): Promise<boolean> {
    const sent = firstOf(this.#byStep.get(step) ?? [], tagsPerRetry)
    const tags = sent.map(({ tag }) => tag)
    const number = this.#failures
    // A tag that has failed again since this attempt began needs another one.
    const covered = () => sent.filter(({ steps }) => (steps.get(step) ?? Number.POSITIVE_INFINITY) <= number)
    try {
      await (typeof step === 'string' ? this.#options.invalidate(step, tags) : this.#options.sendStep(step, tags))
      for (const waiting of covered()) this.#end(waiting, step, 'done')
    } catch (error) {
      if (error instanceof RingholdError && error.retryable) return false
      this.#lose(covered(), `the retry was refused (${(error as RingholdError).code})`, step)
    }
    return true
  }

  /** Gives up all steps of some tags, or only one. */
  #lose(lost: readonly WaitingTag[], reason: string, only?: Step): void {
    const [first] = lost
    if (first === undefined) return
    const byAdapter = new Map<AdapterStep, string[]>()
    for (const waiting of lost) {
      for (const step of only === undefined ? [...waiting.steps.keys()] : [only]) {
        this.#end(waiting, step, 'lost')
        if (typeof step === 'string') continue
        if (!byAdapter.has(step)) byAdapter.set(step, [])
        byAdapter.get(step)?.push(waiting.tag)
      }
    }
    for (const [step, tags] of byAdapter) step.lost(tags)
    const others = lost.length > 1 ? ` and of ${lost.length - 1} more` : ''
    const detail = `the invalidation of the tag ${JSON.stringify(first.tag.slice(0, 80))} in the cache ${first.cache}${others} was given up, because ${reason}`
    this.#options.onLoss(new RingholdError('RINGHOLD_INVALIDATION_LOST', { detail }))
  }

  #end(waiting: WaitingTag, step: Step, state: 'done' | 'lost'): void {
    const { cache, tag, steps } = waiting
    const others = this.#byStep.get(step)
    others?.delete(waiting)
    if (others?.size === 0) this.#byStep.delete(step)
    if (this.#snapshots.delete(step)) this.#uncovered.clear()
    steps.delete(step)
    if (steps.size > 0) return
    this.#waiting.delete(keyIdOf({ cache, key: tag }))
    this.#options.onInvalidation({ cache, tag, state })
  }
}

export function hasAnyTag(packed: Uint8Array | undefined, tags: ReadonlySet<string> | undefined): boolean {
  return packed !== undefined && tags !== undefined && unpackTags(packed).some((tag) => tags.has(tag))
}

function firstOf<T>(items: Iterable<T>, count: number): T[] {
  const first: T[] = []
  if (count > 0) for (const item of items) if (first.push(item) === count) break
  return first
}
