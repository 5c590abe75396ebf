/**
 * Detects a child process that hangs in a plan, with the runner's watchdog. The limit applies to each plan, and leaves
 * out the time in which the process waits for a CPU, so neither the number of plans nor a busy machine fails a run.
 */
import type { ChildProcess } from 'node:child_process'
import { writeSync } from 'node:fs'
import { expirySignal, type Progress, progressDescriptor, Watchdog, type WatchdogLimits } from '../../suite/watchdog.ts'

/** A plan takes a few seconds. The runner allows its long tests the same time between two assertions. */
export const childLimits: WatchdogLimits = { stallMs: 480_000, graceMs: 5_000 }

/**
 * The options of a test that only waits for watched child processes. The runner cannot see that those wait for a CPU,
 * so the test declares the longest timeout that a timer can have.
 */
export const waitsForChildren = { timeout: 2 ** 31 - 1 }

/** Resolves with a child's exit code or signal, and rejects if the child hangs. It needs a pipe at `progressDescriptor`. */
export async function watchedEnd(child: ChildProcess): Promise<number | string> {
  const watchdog = new Watchdog(child, childLimits)
  const ending = await new Promise<number | string>((resolve, reject) => {
    child.once('error', reject).once('close', (code, signal) => resolve(code ?? String(signal)))
  }).finally(() => watchdog.stop())
  if (watchdog.hang !== undefined) throw new Error(`the simulator ${watchdog.hang}`)
  return ending
}

/** Reports to the parent's watchdog that this process begins a plan. */
export function beginPlan(title: string): void {
  // The watchdog's warning would end the process before the watchdog has recorded the hang.
  if (process.listenerCount(expirySignal) === 0) process.on(expirySignal, () => {})
  writeSync(progressDescriptor, `${JSON.stringify({ title, declaredMs: 0 } satisfies Progress)}\n`)
}
