import type { CommandView } from '@ringhold/sdk/protocol'
import type { Caches } from '../../config/caches.ts'
import type { CommandResult, DeferredResult } from '../../replication/commands/command-result.ts'
import type { HitSink } from '../../replication/hit-sink.ts'
import type { Scans } from '../../scans/scans.ts'

/** The interface through which Redis commands use their node. */
export interface Backend {
  /** The name of this node. */
  readonly self: string
  readonly caches: Caches
  readonly scans: Pick<Scans, 'keys' | 'count' | 'clear'>
  /** Executes a command here or on its coordinator, like `Executor.begin`. */
  readonly begin: (
    command: CommandView,
    sink?: HitSink,
    receivedAt?: number,
  ) => CommandResult | DeferredResult | undefined
  /** Returns the ring token of the key in `bytes`. */
  readonly tokenOf: (key: { readonly bytes: Uint8Array; readonly from: number; readonly to: number }) => number
  /** Returns whether this node is the only member of the ring. */
  readonly isAlone: () => boolean
  /** Returns the node's monotonic time in milliseconds. */
  readonly now: () => number
  /** Called with unexpected errors, which indicate a bug in the node. */
  readonly onFault: (error: unknown) => void
}

/** The connection that waits for a command's result. */
export interface Caller {
  /** Whether the connection is closed. The node then starts no more work for it. */
  readonly destroyed: boolean
  /**
   * Called before a command is retried. Closes the connection if the client has hung up, because the client may since
   * have written a newer value through another node.
   */
  checkHangUp(): void
}
