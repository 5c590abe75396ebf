/** What a node reports about its own health, on all of its ports. */

/** The reason why the node is not ready for requests, or undefined if it is ready. */
export type Unreadiness = 'joining' | 'fenced' | 'leaving' | undefined

/** The header with which a peer requests the reason for a 503 from /readyz, and receives it. See peers/rejection.ts. */
export const readinessHeader = 'ringhold-readiness'

/** A state of the node that is probably a mistake, but may be intended. `ringhold doctor` shows it as a notice. */
export interface Notice {
  readonly code: 'no-access-tokens' | 'truncated-permissions'
  readonly text: string
  readonly advice: string
}
