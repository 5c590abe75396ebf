/** Calls that are requests of plain HTTP instead of commands. They end as all others do: by deadline, signal, or with their client. */
import type { CallSettings } from '../call-options.ts'
import { RingholdError } from '../protocol/index.ts'
import { offAbort, onAbort } from '../time/aborts.ts'
import { Alarm, type Deadlines } from '../time/deadlines.ts'
import { now, Waiters } from '../time/timers.ts'

interface PlainCaller {
  readonly deadlines: Deadlines
  readonly isDestroyed: boolean
  connect(): Promise<void>
}

export class PlainCalls {
  readonly #client: PlainCaller
  readonly #idle = new Waiters()
  /** How many are under way. */
  calls = 0

  constructor(client: PlainCaller) {
    this.#client = client
  }

  /** run connects, and does `work`, which is to reject with RINGHOLD_TIMEOUT once `over` is aborted. */
  async run<T>({ timeoutMs, signal }: CallSettings, work: (over: AbortSignal) => Promise<T>): Promise<T> {
    const client = this.#client
    const over = new AbortController()
    const alarm = new Alarm(() => over.abort())
    this.calls++
    try {
      await client.connect()
      this.#throwIfEnded(signal)
      client.deadlines.add(alarm, timeoutMs, now())
      if (signal) onAbort(signal, alarm.expire)
      return await work(over.signal)
    } catch (error) {
      if (over.signal.aborted) this.#throwIfEnded(signal)
      throw error
    } finally {
      client.deadlines.remove(alarm)
      if (signal) offAbort(signal, alarm.expire)
      if (--this.calls === 0) this.#idle.notify()
    }
  }

  /** whenIdle resolves when the last one has ended, and after `ms` at the latest. */
  whenIdle(ms: number): Promise<void> {
    return this.#idle.wait(ms)
  }

  #throwIfEnded(signal: AbortSignal | undefined): void {
    signal?.throwIfAborted()
    if (this.#client.isDestroyed) throw new RingholdError('RINGHOLD_CLOSED')
  }
}
