/**
 * Detects limiters that have one name and different periods, and are applied to the same ID. They share that ID's bucket,
 * so the short period refills it, and the long limit never holds.
 *
 * Two periods under one name are no mistake in themselves: plans have different periods for different IDs, and a period
 * can be changed. Neither is a return to an earlier period, as when a user moves back to a former plan or a change is
 * undone. The sign of the mistake is an ID that keeps returning.
 *
 * Limits are not compared, because a program may compute one ID's limit for each request.
 */
import { LRUCache } from 'lru-cache'
import { RingholdError, type TokenRequest, takeTokens } from '../protocol/index.ts'

/** How many returns to an earlier period are accepted, if each follows the last within the longer period. */
export const periodReturnsMax = 3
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
  /** The bucket that this client's calls with this period would have if they shared it with no others. */
  readonly bucket: Parameters<typeof takeTokens>[1]
}

interface History {
  /** The periods that an ID has used, the latest first. */
  uses: readonly PeriodUse[]
  returns: number
  /** When the count of returns starts again. */
  returnsEndMs: number
}

export class LimiterPeriods {
  readonly #now: () => number
  #names: LRUCache<string, LimiterName> | undefined
  #histories: LRUCache<string, History> | undefined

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
   * Records a request for a bucket, and returns the other period if the request must be rejected. Once an ID has returned
   * too often, that applies to each further return, and to each request above its own limit, which the other period may
   * have made room for. A rejected return counts too, so an ID that then stays with its period is not locked out.
   */
  use({ cache, hasSeveralPeriods }: LimiterName, key: string, request: TokenRequest): number | undefined {
    if (!hasSeveralPeriods) return undefined
    this.#histories ??= boundedTable()
    const id = idOf(cache, key)
    const history = this.#histories.get(id) ?? { uses: [], returns: 0, returnsEndMs: 0 }
    this.#histories.set(id, history)
    const { periodMs } = request
    const nowMs = this.#now()
    const own = history.uses.find((use) => use.periodMs === periodMs)
    const others = history.uses.filter((use) => use !== own).slice(0, periodsPerIdMax - 1)
    const otherMs = others[0]?.periodMs
    const isReturn = own !== undefined && own !== history.uses[0]
    const { changed } = takeTokens(request, own?.bucket, nowMs)
    history.uses = [{ periodMs, bucket: changed ?? own?.bucket }, ...others]
    if (nowMs >= history.returnsEndMs) history.returns = 0
    if (isReturn) {
      history.returns++
      history.returnsEndMs = nowMs + Math.max(periodMs, otherMs ?? 0)
    }
    const isAboveLimit = changed === undefined
    return history.returns > periodReturnsMax && (isReturn || isAboveLimit) ? otherMs : undefined
  }

  forget({ cache }: LimiterName, key: string): void {
    this.#histories?.delete(idOf(cache, key))
  }
}

/** Returns the error for an ID that alternates between two periods. It leaves out the ID, which can be a credential. */
export function alternationError(name: string, periodMs: number, otherMs: number): RingholdError {
  const limiters = `limiters named ${JSON.stringify(name.slice(0, 80))}`
  return new RingholdError('RINGHOLD_BAD_OPTION', {
    detail: `one ID alternates between ${limiters} with the periods ${periodMs} ms and ${otherMs} ms, which share its bucket, so the shorter period would cancel the longer limit`,
    advice: 'Rename one of the limiters.',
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
