/** The definition of a command on data, which is the same for every port. */
import type { ByteCommand } from '@ringhold/sdk/internal/protocol'
import type { KeyState } from './key-state.ts'
import type { SizeLimit } from './types/values.ts'
import type { Reply } from './wire/reply.ts'
import type { Request } from './wire/request.ts'

/** A command has the name, the arguments and the reply of its Redis equivalent. */
export interface Command {
  /** The lowercase name. */
  readonly name: string
  /** The number of arguments including the name. A negative number is a minimum, as in Redis. */
  readonly arity: number
  /** A description for `COMMAND DOCS` and the `HELP` subcommands. */
  readonly summary: string
  /**
   * The operation for which the client needs permission on the cache. If absent, any authenticated client may run the
   * command.
   */
  readonly access?: ByteCommand['type'] | 'keys' | 'count' | 'flush'
  /** Which arguments are keys: the first one, all of them, or every other one. Default: none. */
  readonly keys?: 'first' | 'all' | 'pairs'
  /** Whether the key is followed by any number of data arguments, as in `HSET`, and not by options, as in `SET`. */
  readonly isVariadic?: boolean
  /**
   * Runs a command for one of its keys at that key's coordinator, and returns the reply. The key is argument 1, and the
   * arguments of other keys are left out. It throws a CommandError or a RingholdError to refuse the command, but must
   * not throw after it has changed the key. Scripts and commands that relate several keys, such as `RENAME`, have none.
   */
  readonly apply?: (key: KeyState, call: Arguments) => Reply
  /** Validates the arguments of all keys on the client's node, before any key is changed. It throws like `apply`. */
  readonly check?: (call: Arguments & SizeLimit) => void
  /** For `EVAL` and its variants: whether the script is given as a SHA-1, and whether it must only read. */
  readonly script?: { readonly isSha: boolean; readonly isReadOnly: boolean }
  /** Whether the per-key replies form an array, as for `MGET`. Otherwise they are added up, as for `DEL`. */
  readonly isList?: boolean
  /** Whether the command adds to a value, like `INCR` or `APPEND`, and so cannot overwrite a newer write if delayed. */
  readonly isCumulative?: boolean
  /** Whether the command does not count as an access for eviction, because tools run it on every key. */
  readonly isPeek?: boolean
}

/** A command and its arguments. */
export interface Arguments {
  readonly command: Command
  readonly request: Request
}
