import type { Outcome, RingholdError } from '@ringhold/sdk/protocol'

/** Executed is an outcome and the name of the node that it comes from. */
export interface CommandResult {
  readonly outcome: Outcome
  readonly by: string
}

/** HIT_IN_SINK is returned for a hit that the sink has. */
export const HIT_IN_SINK = 'hit-in-sink'

/** Done takes the outcome of a command that is not known at once: one of the two is called, once, later. */
export interface CommandCallback {
  succeed(executed: CommandResult): void
  fail(error: RingholdError): void
}
