/** Starts calls at a fixed rate, however long the earlier ones take, as the requests of a server do. */
import type { RingholdError } from '#sdk/protocol/index.js'
import type { VirtualTime } from './virtual-time.ts'

export interface Ended<T> {
  readonly startedMs: number
  readonly tookMs: number
  readonly value?: T
  readonly error?: RingholdError
}

/** Starts a call every `everyMs`, and resolves when all have ended. It does not let time pass. */
export function offer<T>(
  { time }: { readonly time: VirtualTime },
  count: number,
  everyMs: number,
  call: (at: number) => Promise<T>,
): Promise<Ended<T>[]> {
  const start = async (at: number): Promise<Ended<T>> => {
    await time.sleep(at * everyMs)
    return timed(time, () => call(at))
  }
  return Promise.all(Array.from({ length: count }, (_, at) => start(at)))
}

export function timed<T>(time: VirtualTime, call: () => Promise<T>): Promise<Ended<T>> {
  const startedMs = time.nowMs
  return call().then(
    (value) => ({ startedMs, tookMs: time.nowMs - startedMs, value }),
    (error) => ({ startedMs, tookMs: time.nowMs - startedMs, error }),
  )
}

export function failed<T>(calls: readonly Ended<T>[]): Ended<T>[] {
  return calls.filter(({ error }) => error !== undefined)
}
