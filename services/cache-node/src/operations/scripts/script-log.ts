/** Writes the messages of `redis.log` to the node's log, at a bounded rate. */
import type { FastifyBaseLogger } from 'fastify'

/** The most lines that all scripts together log per minute. Further lines are dropped, and counted in the log. */
export const scriptLogLinesMax = 60
const windowMs = 60_000

const levels = { debug: 'debug', verbose: 'debug', notice: 'info', warning: 'warn' } as const

export class ScriptLog {
  readonly #logger: Pick<FastifyBaseLogger, 'debug' | 'info' | 'warn'>
  readonly #now: () => number
  #windowEndsAt = Number.NEGATIVE_INFINITY
  #lines = 0
  #dropped = 0

  constructor(logger: Pick<FastifyBaseLogger, 'debug' | 'info' | 'warn'>, now: () => number) {
    this.#logger = logger
    this.#now = now
  }

  write(script: string, level: keyof typeof levels, text: string): void {
    const now = this.#now()
    if (now >= this.#windowEndsAt) {
      this.#windowEndsAt = now + windowMs
      this.#lines = 0
    }
    if (++this.#lines > scriptLogLinesMax) this.#dropped++
    else {
      this.#logger[levels[level]]({ script, text, dropped: this.#dropped || undefined }, 'a script logged a message')
      this.#dropped = 0
    }
  }
}
