/**
 * Detects limiters that have one name and different periods, and are applied to the same ID. They share that ID's bucket,
 * so the short period refills it, and the long limit never holds.
 *
 * Two periods under one name are no mistake in themselves: plans have different periods for different IDs, and a period
 * can be changed. The sign of the mistake is an ID that returns to a period which it has just left.
 */
import { LRUCache } from 'lru-cache'
import { RingholdError } from '../protocol/index.ts'

/** The most names, and the most IDs, that a client remembers. Beyond that, the least recently used one is forgotten. */
export const rememberedLimitersMax = 10_000
/** The most periods that are remembered for one ID. Beyond that, the oldest one is forgotten. */
export const periodsPerIdMax = 8
/** Names that differ only after this many characters count as one, which only makes the client remember their IDs. */
const comparedChars = 256

/** What all limiters with one name in one cache share. */
export interface LimiterName {
  readonly cache: string
  readonly firstPeriodMs: number
  hasSeveralPeriods: boolean
}

interface PeriodUse {
  readonly periodMs: number
  readonly atMs: number
}

export class LimiterPeriods {
  readonly #now: () => number
  #names: LRUCache<string, LimiterName> | undefined
  /** The last use of each period by a bucket, the latest first. */
  #uses: LRUCache<string, readonly PeriodUse[]> | undefined

  constructor(now: () => number) {
    this.#now = now
  }

  /** Records that a limiter was created. */
  nameOf(cache: string, text: string, periodMs: number): LimiterName {
    this.#names ??= boundedTable()
    const id = idOf(cache, text.slice(0, comparedChars))
    const name = this.#names.get(id)
    if (name === undefined) {
      const first = { cache, firstPeriodMs: periodMs, hasSeveralPeriods: false }
      this.#names.set(id, first)
      return first
    }
    name.hasSeveralPeriods ||= periodMs !== name.firstPeriodMs
    return name
  }

  /**
   * Records that a bucket is used with a period. Returns the period that has interrupted this one, if the two still
   * affect each other. The use counts in any case, so that an ID which moves back to its former plan is not locked out.
   */
  use({ cache, hasSeveralPeriods }: LimiterName, key: string, periodMs: number): number | undefined {
    if (!hasSeveralPeriods) return undefined
    this.#uses ??= boundedTable()
    const id = idOf(cache, key)
    const uses = this.#uses.get(id) ?? []
    const atMs = this.#now()
    const others = uses.filter((use) => use.periodMs !== periodMs)
    this.#uses.set(id, [{ periodMs, atMs }, ...others.slice(0, periodsPerIdMax - 1)])
    const [latest] = uses
    const own = uses.find((use) => use.periodMs === periodMs)
    if (latest === undefined || own === undefined || own === latest) return undefined
    return atMs - own.atMs < Math.max(periodMs, latest.periodMs) ? latest.periodMs : undefined
  }

  forget({ cache }: LimiterName, key: string): void {
    this.#uses?.delete(idOf(cache, key))
  }
}

/** Returns the error for an ID that alternates between two periods. It leaves out the ID, which can be a credential. */
export function alternationError(name: string, periodMs: number, otherMs: number): RingholdError {
  const limiters = `limiters named ${JSON.stringify(name.slice(0, 80))}`
  return new RingholdError('RINGHOLD_BAD_OPTION', {
    detail: `one ID alternates between ${limiters} with the periods ${periodMs} ms and ${otherMs} ms, which share its bucket, so the shorter period would cancel the longer limit`,
    advice: 'Rename one of the limiters. If the ID has moved to another plan, call `reset` for it when it moves.',
  })
}

function boundedTable<Value extends object>(): LRUCache<string, Value> {
  // Unlike `max`, a size allocates nothing in advance.
  return new LRUCache({ maxSize: rememberedLimitersMax, sizeCalculation: () => 1 })
}

function idOf(cache: string, text: string): string {
  // `join` copies the characters. A concatenation could keep alive the whole header from which the text was cut.
  return [cache, text].join('/')
}
