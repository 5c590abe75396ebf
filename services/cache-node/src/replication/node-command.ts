import { type ByteCommand, CommandView, type Names, type Version } from '@ringhold/sdk/internal/protocol'

/** The node that has received a write without replying, and how often it has been checked for a crash since. */
export interface SilentReceiver {
  readonly member: string
  readonly instance: string | undefined
  checks: number
}

/** A command with the fields that only nodes use. A node creates no other views, so that V8 sees one object shape. */
export class NodeCommand extends CommandView {
  /**
   * Whether the caller reuses the key's and the value's buffers as soon as it has started the command. The node must then
   * copy the bytes that it needs later.
   */
  isBorrowed = false
  /**
   * The key's position in the store's prefetch batch, which lets the store reuse its earlier lookup of the key. It is
   * -1 if the key was not prefetched.
   */
  ticket = -1
  /** For a set: whether the value is already stored in the cache, so that the cache's size limit does not apply. */
  isMove = false
  /** The deadline for starting the command, in milliseconds on the node's monotonic clock. */
  dueAt: number = Number.POSITIVE_INFINITY
  /**
   * The version to use when retrying a forwarded write that may already have been executed, or 0 if there is none. It
   * was chosen before the first attempt, so the retry cannot overwrite newer data.
   */
  reserved: Version
  /** For a retried write: when the first attempt that may have been executed was sent, on the node's monotonic clock. */
  inDoubtSince: number | undefined = undefined
  /** The process that has received those attempts, 'ended' if it has crashed, or undefined if it is not known. */
  receiver: SilentReceiver | 'ended' | undefined = undefined
  /**
   * The connection that is waiting for this command's result. It is set only for connections that can close before the
   * response. The node does not start the command if the connection has been destroyed.
   */
  caller: { readonly destroyed: boolean } | undefined = undefined
  /** For how many milliseconds the node retries after a retryable error, because the client does not. 0: not at all. */
  retryMs = 0
  /** For a read: whether it must not be hedged, because a replica can be ahead of the coordinator or behind it. */
  needsCoordinator = false
  /**
   * Encoded instructions, such as a Redis APPEND, that the coordinator runs atomically on the key's entry instead of
   * this get or set.
   */
  operation: Uint8Array | undefined = undefined
  /** The type of a client's typed operation, such as 'hash.increment', for logs. It is not forwarded. */
  operationType: string | undefined = undefined
  /**
   * A precondition that keeps a delayed write from undoing later ones. If the write runs at or after `lateAt`
   * (monotonic clock), it fails if the key has changed since `version`.
   */
  guard: { readonly version: number; readonly lateAt: number } | undefined = undefined

  /** `reserved` has no initializer, for the reason that the constructor of `CommandView` gives. */
  constructor() {
    super()
    this.reserved = 0
  }

  static override of(command: ByteCommand): NodeCommand {
    return command instanceof NodeCommand ? command : CommandView.fill(new NodeCommand(), command)
  }

  override kept(): NodeCommand {
    const kept = this.copyTo(new NodeCommand())
    kept.isMove = this.isMove
    kept.dueAt = this.dueAt
    kept.reserved = this.reserved
    kept.inDoubtSince = this.inDoubtSince
    kept.receiver = this.receiver
    kept.caller = this.caller
    kept.retryMs = this.retryMs
    kept.needsCoordinator = this.needsCoordinator
    kept.operation = this.operation?.slice()
    kept.operationType = this.operationType
    kept.guard = this.guard
    return kept
  }

  /** Every frame passes through this method before it is decoded, so it resets the fields of the earlier command. */
  override find(names: Names, bytes: Uint8Array, type: number, body: number, end: number): void {
    super.find(names, bytes, type, body, end)
    this.ticket = -1
    this.dueAt = Number.POSITIVE_INFINITY
    this.reserved = this.retryMs = 0
    this.isBorrowed = this.isMove = this.needsCoordinator = false
    this.caller = this.operation = this.operationType = this.guard = this.inDoubtSince = this.receiver = undefined
  }
}
