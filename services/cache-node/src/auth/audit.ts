/**
 * What was refused, and who cleared or invalidated what, for the log: the first of a kind at once, then one line a minute
 * with how many there were. Without keys, values or tokens.
 */
import type { FastifyBaseLogger } from 'fastify'

/** How long the next line of a kind waits. */
export const auditEveryMs = 60_000
/** More kinds than these are told as one. */
const kindsMax = 1_000

export interface AuditOptions {
  readonly logger: Pick<FastifyBaseLogger, 'info' | 'warn'>
  /** Milliseconds on the monotonic clock. Default: performance.now. */
  readonly now?: () => number
}

interface Kind {
  loggedAt: number
  /** Since that line. */
  count: number
}

export class Audit {
  readonly #logger: AuditOptions['logger']
  readonly #now: () => number
  readonly #kinds = new Map<string, Kind>()

  constructor({ logger, now = () => performance.now() }: AuditOptions) {
    this.#logger = logger
    this.#now = now
  }

  /** refused notes that somebody was sent away, and why. */
  refused(code: string, facts: Readonly<Record<string, unknown>>): void {
    const count = this.#count(code)
    if (count > 0) this.#logger.warn({ code, count, ...facts }, 'client request refused')
  }

  /** done notes a command that concerns many keys. */
  done(type: string, cache: string, by: string): void {
    const count = this.#count(`${type} ${cache} ${by}`)
    if (count > 0) this.#logger.info({ command: type, cache, by, count }, `${type} requested for a cache`)
  }

  /** Returns how many of a kind the next line is for; 0: none is due. */
  #count(name: string): number {
    const key = this.#kinds.has(name) || this.#kinds.size < kindsMax ? name : ''
    const kind = this.#kinds.get(key) ?? { loggedAt: Number.NEGATIVE_INFINITY, count: 0 }
    this.#kinds.set(key, kind)
    kind.count++
    const now = this.#now()
    if (now - kind.loggedAt < auditEveryMs) return 0
    const { count } = kind
    kind.loggedAt = now
    kind.count = 0
    return count
  }
}
