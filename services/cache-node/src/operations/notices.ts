/**
 * The notices of operations: signs that an application has a problem although its commands succeed. A command reports
 * one with `KeyState.notice`. The coordinator counts each by cache, in the field of `GET /v1/stats` that has its name,
 * and `ringhold doctor` explains it. Names and codes are public, so they never change.
 */

export interface OperationNotice {
  /** The code of the finding in `ringhold doctor`. */
  readonly code: string
  /** The description of the field in the OpenAPI document. */
  readonly description: string
  /** What `ringhold doctor` says. The names of the caches follow the text. */
  readonly text: string
  readonly advice: string
}

/** The counts are never removed, so a notice must concern only caches with settings, whose number is bounded. */
export const operationNotices = {
  keptDefaultTtls: {
    code: 'default-ttl-kept',
    description: 'Redis `EXPIRE NX` commands that probably failed because the key had the default TTL, by cache.',
    text: 'EXPIRE NX has failed on keys that probably had the default TTL of their cache',
    advice:
      'A rate limiter then blocks its users for the default TTL instead of its own window. Send its commands in one MULTI or script, or give it a cache without ttlMs.',
  },
} as const satisfies Record<string, OperationNotice>

export type NoticeName = keyof typeof operationNotices

export const noticeNames = Object.keys(operationNotices) as NoticeName[]

/** Returns an object that has one field for each notice. */
export function byNotice<Value>(fieldOf: (name: NoticeName) => Value): Record<NoticeName, Value> {
  return Object.fromEntries(noticeNames.map((name) => [name, fieldOf(name)])) as Record<NoticeName, Value>
}

/** The notices that one operation has reported. */
export interface Reported {
  readonly cache: string
  readonly names: ReadonlySet<NoticeName>
}

/** Counts the operations that have reported each notice, by cache. */
export class NoticeCounts {
  readonly #counts = byNotice(() => new Map<string, number>())

  get counts(): Record<NoticeName, Record<string, number>> {
    return byNotice((name) => Object.fromEntries(this.#counts[name]))
  }

  record({ cache, names }: Reported): void {
    for (const name of names) this.#counts[name].set(cache, (this.#counts[name].get(cache) ?? 0) + 1)
  }
}
