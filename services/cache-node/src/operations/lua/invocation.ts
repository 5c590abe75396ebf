/** The inputs and callbacks with which the Lua runtime runs one script. */
import type { Protocol, Reply } from '../wire/reply.ts'
import type { Request } from '../wire/request.ts'

/** The CPU budget that has been used. Scripts that share one counter also share the limit, `scriptWorkMax`. */
export interface ScriptWork {
  used: number
}

export const logLevels = ['debug', 'verbose', 'notice', 'warning'] as const

export interface Invocation {
  /** The `EVAL` request. Its `KEYS` end before the argument `keysEnd`, where `ARGV` begins. */
  readonly request: Request
  readonly keysEnd: number
  /** The protocol of the client that gets the reply. */
  readonly protocol: Protocol
  /** The runtime adds the script's CPU cost to this counter, even if the script fails. `call` may add to it too. */
  readonly work: ScriptWork
  /**
   * Executes a command, which must not run another script. The script can catch a CommandError that this returns or
   * throws, unless it is a ScriptAbort.
   */
  call(request: Request): Reply
  log(level: (typeof logLevels)[number], message: string): void
}
