import type { ByteCommand, Limits } from '@ringhold/sdk/protocol'
import type { BufferPools } from '../net/buffer-pools.ts'
import type { CommandResult, Prefetcher } from '../replication/commands/executor.ts'
import type { DeferredResult } from '../replication/commands/later.ts'
import type { Watches } from '../replication/commands/watches.ts'
import type { HitSink } from '../replication/hit-sink.ts'
import type { Origin } from '../replication/ownership/decide.ts'

/** SessionHandler is what a session needs of its node. */
export interface SessionHandler {
  /** The name of this node. */
  readonly self: string
  readonly limits: Limits
  readonly pools: BufferPools
  /**
   * execute runs a command, whose bytes are good until it returns and which was here at `heardAt`, in milliseconds on the
   * monotonic clock; undefined: it was a hit, and the sink has it.
   */
  readonly execute: (
    command: ByteCommand,
    origin: Origin,
    sink: HitSink,
    heardAt: number,
  ) => CommandResult | DeferredResult | undefined
  /** ahead finds and prepares for the keys of commands that follow each other closely, before they are executed. */
  readonly ahead: Prefetcher
  /** Who wants to hear when keys change. */
  readonly watches: Watches
  /**
   * trace notes that a command begins which belongs to a trace, and returns what is to be called at its end; undefined: nobody
   * reads that.
   */
  readonly trace?: ((traceparent: string, command: ByteCommand) => () => void) | undefined
  /** Whether this node may speak for the fleet now. */
  readonly isServing: () => boolean
  /** Checksum of the present ring. */
  readonly ringChecksum: () => string
  /** Called with what is our own fault. */
  readonly onFault: (error: unknown) => void
}
