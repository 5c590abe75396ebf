/**
 * The ways in which a command's result reaches its caller: as a return value, through a sink, or later through a
 * callback.
 */
import type { Outcome, RingholdError } from '@ringhold/sdk/protocol'

/** A command's outcome, and the name of the node that executed it. */
export interface CommandResult {
  readonly outcome: Outcome
  readonly by: string
}

/** Returned instead of a result when the value of a hit was written to the caller's HitSink. */
export const HIT_IN_SINK = 'hit-in-sink'

/** Receives the result of a command that could not complete synchronously. Exactly one method is called, once. */
export interface CommandCallback {
  succeed(executed: CommandResult): void
  fail(error: RingholdError): void
}
