import type { Command, OutcomeOf } from '../protocol/index.ts'

/** Converts the outcome of a command into the result that the caller receives. */
export interface ResultDecoder<C extends Command, R> {
  /** Converts the node's reply to the value that the application gets. An error thrown here rejects the call. */
  readonly read: (outcome: OutcomeOf<C>, command: C) => R
  /** The result to return if the fleet is unreachable and the call fails open. */
  readonly whenUnreachable: R
}
