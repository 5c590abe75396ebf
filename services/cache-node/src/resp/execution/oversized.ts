/** Adds the key to the refusal of a write that is too large, for the node's statistics (see ../refusals.ts). */
import type { StableKey } from '../../observability/command-timer.ts'
import { targetOf } from '../../observability/oversized-writes.ts'
import { CommandError, oversizedWrite } from '../../operations/wire/errors.ts'

/** Returns whether a reply refuses a write as too large. */
export function isOversized(reply: unknown): reply is CommandError {
  return reply instanceof CommandError && reply.refusal === oversizedWrite
}

/** Returns the refusal of a write that is too large, with the key under which it is reported. */
export function withKey({ message, refusal }: CommandError, key: StableKey): CommandError {
  return new CommandError(message, refusal, targetOf(key))
}
