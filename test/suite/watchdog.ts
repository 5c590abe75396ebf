/**
 * Detects a hung test process from outside, because the process's own timers cannot fire while a test blocks the event
 * loop.
 *
 *      no progress for too long ─► the process is told to fail the test ─► still no progress ─► it is killed
 *
 * Time in which the process waits for a CPU does not count, so neither a busy machine nor a low priority fails a test.
 */
import type { ChildProcess } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { createInterface } from 'node:readline'
import type { Readable } from 'node:stream'

/** A report of a test process (progress.ts). */
export interface Progress {
  /** The titles of the running test and its parents. It is empty outside of tests. */
  readonly title: string
  /** The longest timeout that those tests and their waits declare, or 0. */
  readonly declaredMs: number
}

export interface WatchdogLimits {
  /** How long a test may make no progress, unless it declares a longer time. */
  readonly stallMs: number
  /** How long a process has to fail its hung test before it is killed. */
  readonly graceMs: number
}

/** The file descriptor to which a test process writes its reports, one JSON line each. */
export const progressDescriptor = 3
export const expirySignal = 'SIGUSR2'

export class Watchdog {
  /** Describes the hang for which the process was killed, or is undefined. */
  hang: string | undefined
  readonly #child: ChildProcess
  readonly #limits: WatchdogLimits
  readonly #timer: NodeJS.Timeout
  #progress: Progress = { title: '', declaredMs: 0 }
  #lastTitle = ''
  #hasProgressed = false
  /** The clock starts with the first report, which the process sends before it loads any test. */
  #progressedAt = Number.POSITIVE_INFINITY
  #signalledAt: number | undefined

  constructor(child: ChildProcess, limits: WatchdogLimits) {
    this.#child = child
    this.#limits = limits
    this.#timer = setInterval(() => this.#check(), limits.graceMs / 10)
    createInterface({ input: child.stdio[progressDescriptor] as Readable }).on('line', (line) => {
      this.#progress = JSON.parse(line) as Progress
      this.#lastTitle = this.#progress.title || this.#lastTitle
      this.#hasProgressed = true
    })
  }

  stop(): void {
    clearInterval(this.#timer)
    this.#child.stdio[progressDescriptor]?.destroy()
  }

  #check(): void {
    const now = performance.now() - runQueueMsOf(this.#child)
    if (this.#hasProgressed) {
      this.#hasProgressed = false
      this.#progressedAt = now
      this.#signalledAt = undefined
    } else if (this.#signalledAt !== undefined) {
      if (now - this.#signalledAt >= this.#limits.graceMs) this.#kill(now)
    } else if (now - this.#progressedAt >= Math.max(this.#limits.stallMs, this.#progress.declaredMs)) {
      this.#signalledAt = now
      if (this.#progress.title === '') this.#kill(now)
      else this.#child.kill(expirySignal)
    }
  }

  #kill(now: number): void {
    const outside = this.#lastTitle === '' ? 'before its first test' : `after "${this.#lastTitle}"`
    const where = this.#progress.title === '' ? outside : `in "${this.#progress.title}"`
    this.hang ??= `hung for ${Math.round((now - this.#progressedAt) / 1_000)} s ${where}`
    this.#child.kill('SIGKILL')
  }
}

/** Returns how long a process's main thread has waited for a CPU in total. Only Linux reports it; elsewhere it is 0. */
function runQueueMsOf({ pid }: ChildProcess): number {
  try {
    return Number(readFileSync(`/proc/${pid}/schedstat`, 'utf8').split(' ')[1]) / 1e6
  } catch {
    return 0
  }
}
