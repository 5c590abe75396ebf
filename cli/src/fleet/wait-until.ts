import { setTimeout as sleep } from 'node:timers/promises'

/**
 * The polling interval. It is much shorter than the gossip interval (500 ms) and much longer than a loopback request (2
 * ms).
 */
const askEveryMs = 40

/**
 * Polls a function until it returns a value other than undefined, and returns that value. Returns undefined on timeout
 * or abort.
 */
export async function waitUntil<T>(
  ask: () => Promise<T | undefined>,
  { deadlineMs, signal }: { deadlineMs: number; signal?: AbortSignal | undefined },
): Promise<T | undefined> {
  const endAt = performance.now() + deadlineMs
  while (signal?.aborted !== true) {
    const answer = await ask()
    if (answer !== undefined) return answer
    if (performance.now() >= endAt) return undefined
    await sleep(askEveryMs)
  }
  return undefined
}
