/**
 * Runs calls that use plain HTTP requests instead of command frames. Like all other calls, they end at their deadline,
 * when their signal is aborted, or when the client is destroyed.
 */
import { type CallSettings, isOptional } from '../call-options.ts'
import { RingholdError } from '../protocol/index.ts'
import { offAbort, onAbort } from '../time/aborts.ts'
import { Alarm, type Deadlines } from '../time/deadlines.ts'
import type { RecoveryParts } from './recovery.ts'

export interface PlainCaller extends RecoveryParts {
  readonly deadlines: Deadlines
  readonly isDestroyed: boolean
  whenConnected(): Promise<void>
}

/**
 * Connects the client and runs `work`, which must reject with `RINGHOLD_TIMEOUT` when the signal passed to it is
 * aborted. The caller counts the call as a whole call, so that `close` waits for it.
 */
export async function runPlain<T>(
  client: PlainCaller,
  settings: CallSettings,
  work: (ended: AbortSignal) => Promise<T>,
): Promise<T> {
  const { timeoutMs, signal } = settings
  const ended = new AbortController()
  const alarm = new Alarm(() => ended.abort())
  try {
    signal?.throwIfAborted()
    client.deadlines.add(alarm, timeoutMs, client.runtime.now())
    if (signal) onAbort(signal, alarm.expire)
    await Promise.race([
      isOptional(settings) ? whenReachable(client) : client.whenConnected(),
      new Promise((resolve) => ended.signal.addEventListener('abort', resolve)),
    ])
    if (ended.signal.aborted) {
      const detail = `no node sent its topology within ${timeoutMs} ms`
      throw new RingholdError('RINGHOLD_TIMEOUT', { detail, executed: 'no' })
    }
    return await work(ended.signal)
  } catch (error) {
    if (!ended.signal.aborted) throw error
    signal?.throwIfAborted()
    throw client.isDestroyed ? new RingholdError('RINGHOLD_CLOSED') : error
  } finally {
    client.deadlines.remove(alarm)
    if (signal) offAbort(signal, alarm.expire)
  }
}

async function whenReachable(client: PlainCaller): Promise<void> {
  const { availability, isDestroyed } = client
  const error = availability.isOutage && !isDestroyed ? await availability.confirmOutage() : undefined
  if (error === undefined) return client.whenConnected()
  await availability.yieldIfDue()
  throw error
}
