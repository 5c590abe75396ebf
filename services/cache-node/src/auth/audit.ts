/**
 * Logs refused requests, clears and invalidations. The first event of each kind is logged at once, and later ones at
 * most once per minute with a count. Keys, values and access tokens are never logged.
 */
import type { FastifyBaseLogger } from 'fastify'
import type { Principal } from './principal.ts'
import { RecentNames } from './recent-names.ts'

/** The minimum interval between two log lines of the same kind. */
export const auditEveryMs = 60_000
/** The most kinds of audit event that get their own counter. All further kinds share one. */
const kindsMax = 1_000

export interface AuditOptions {
  readonly logger: Pick<FastifyBaseLogger, 'info' | 'warn'>
  /** Returns the monotonic time in milliseconds. Default: performance.now. */
  readonly now?: () => number
}

/** What a node has refused within `recentMs`. */
export interface RecentRefusals {
  readonly hasThrottled: boolean
  readonly throttledAccessTokens?: string[]
  /** The reasons for which it has refused client certificates. */
  readonly certificates: string[]
}

interface AuditCounter {
  loggedAt: number
  /** Events since the last log line of this kind. */
  count: number
}

export class Audit {
  /** The number of requests that a valid access token had no permission for, by command. */
  readonly deniedCommands: Record<string, number> = {}
  /** The number of requests that the rate limit of an access token has refused, shortened or delayed. */
  throttledRequests = 0
  readonly #throttled = new RecentNames()
  readonly #certificateReasons = new RecentNames()
  readonly #logger: AuditOptions['logger']
  readonly #now: () => number
  readonly #kinds = new Map<string, AuditCounter>()

  constructor({ logger, now = () => performance.now() }: AuditOptions) {
    this.#logger = logger
    this.#now = now
  }

  /** Records a refused request and the reason. Refusals of one `kind` share a log line. */
  refused(code: string, facts: Readonly<Record<string, unknown>>, kind = code): void {
    const count = this.#count(kind)
    if (count > 0) this.#logger.warn({ code, count, ...facts }, 'client request refused')
  }

  /** Records that the principal `by` lacks a permission. `command` is a fixed name, and never a client's text. */
  denied(by: string, command: string): void {
    if (by !== 'anonymous') this.deniedCommands[command] = (this.deniedCommands[command] ?? 0) + 1
    this.refused('RINGHOLD_FORBIDDEN', { by, command }, `denied ${command} ${by}`)
  }

  /** Records that the principal `by` has reached its rate limit. */
  throttled(by: string): void {
    this.throttledRequests++
    this.#throttled.add(by, this.#now())
    const count = this.#count(`throttled ${by}`)
    if (count > 0)
      this.#logger.warn({ code: 'RINGHOLD_QUOTA_EXCEEDED', count, by }, 'an access token has reached its rate limit')
  }

  /** Records a refused client certificate. `reason` is one of OpenSSL's fixed codes, such as CERT_HAS_EXPIRED. */
  refusedCertificate(reason: string, address: string | undefined): void {
    this.#certificateReasons.add(reason, this.#now())
    const count = this.#count(`certificate ${reason}`)
    if (count > 0) this.#logger.warn({ code: reason, count, address }, 'client certificate refused')
  }

  /** Returns the recent refusals. Only a principal with the general admin permission gets the names of access tokens. */
  recentRefusalsFor({ scope }: Pick<Principal, 'scope'>): RecentRefusals {
    const names = this.#throttled.list(this.#now())
    return {
      hasThrottled: names.length > 0,
      ...(scope === 'admin' && { throttledAccessTokens: names }),
      certificates: this.#certificateReasons.list(this.#now()),
    }
  }

  /** Logs a cache clear or a tag invalidation. `by` identifies the client that requested it. */
  done(type: string, cache: string, by: string): void {
    const count = this.#count(`${type} ${cache} ${by}`)
    if (count > 0) this.#logger.info({ command: type, cache, by, count }, `${type} requested for a cache`)
  }

  /** Counts an event. Returns the number of events to report now, or 0 if no log line is due. */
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
