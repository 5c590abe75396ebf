import type { ByteCommand, Limits } from '@ringhold/sdk/internal/protocol'
import type { Caches } from '../config/caches.ts'
import type { Accounts } from '../memory/accounts.ts'
import type { ClientRecord, ClientSocket } from '../observability/client-list.ts'
import type { WriteTarget } from '../observability/oversized-writes.ts'
import type { DeferredResult } from '../replication/commands/command-result.ts'
import type { CommandPrefetcher, CommandResult } from '../replication/executor.ts'
import type { HitSink } from '../replication/hit-sink.ts'
import type { Origin } from '../replication/ownership/decide.ts'
import type { Watches } from '../watches/watches.ts'

/** The interface through which a session uses its node. */
export interface SessionHandler {
  /** The name of this node. */
  readonly self: string
  readonly limits: Limits
  /** The settings that typed operations take to their coordinator. Default: no cache has any. */
  readonly caches?: Caches
  readonly accounts: Accounts
  /**
   * Executes a command, whose bytes are valid only during the call. `receivedAt` is its arrival time in monotonic
   * milliseconds. Returns undefined for a hit that was written directly to `sink`.
   */
  readonly execute: (
    command: ByteCommand,
    origin: Origin,
    sink: HitSink,
    receivedAt: number,
    sender?: ClientRecord,
  ) => CommandResult | DeferredResult | undefined
  /**
   * Returns how far the node's clock is ahead of the session's, which does not count the time for which the machine was
   * suspended. Default: 0.
   */
  readonly suspendedMs?: (receivedAt: number) => number
  /** Returns the entry of a session's connection in the client list. Default: the session is not listed. */
  readonly recordOf?: (socket: ClientSocket) => ClientRecord
  /** Loads the store's index entries for the next few keys into the CPU cache, before their commands are executed. */
  readonly ahead: CommandPrefetcher
  /** The clients' subscriptions to key invalidations. */
  readonly watches: Watches
  /** Returns whether the client may read a cache. Default: it may read all. */
  readonly mayRead?: (cache: string) => boolean
  /** Returns whether the client may take leases in a cache. Default: it may in all. */
  readonly mayLease?: (cache: string) => boolean
  /**
   * Records the start of a traced command and returns a function to call when it ends. Absent if debug logging is off.
   */
  readonly trace?:
    | ((traceparent: string, command: ByteCommand & { readonly operationType?: string | undefined }) => () => void)
    | undefined
  /** Tells failure detection that a client gets no response from the named node. */
  readonly reportSilent: (node: string) => void
  /** Returns whether this node may currently serve requests on behalf of the fleet. */
  readonly isServing: () => boolean
  /** Returns the checksum of the current ring. */
  readonly ringChecksum: () => string
  /** Called when a write is refused as too large. */
  readonly onOversizedWrite?: (sender: ClientRecord | undefined, target?: WriteTarget) => void
  /** Called with unexpected errors, which indicate a bug in the node. */
  readonly onFault: (error: unknown) => void
}
