import type { CommandView, ErrorCode, Version } from '@ringhold/sdk/protocol'
import type { Origin } from '../ownership/decide.ts'
import type { KeyReference } from '../wire/messages.ts'
import type { CommandCallback } from './executed.ts'

/** One client's unfinished commands on one key, which `ClientOrder` keeps in order. */
export interface ClientQueue extends KeyReference {
  readonly client: number
  /** The number of the queue's commands that are running: either one write (`isWriting`) or any number of reads. */
  inFlight: number
  isWriting: boolean
  readonly behind: PendingCommand[]
}

/** The routing state of a command that could not be completed synchronously. */
export interface PendingCommand {
  readonly command: CommandView
  readonly token: number
  readonly origin: Origin
  readonly done: CommandCallback
  /** The monotonic time at which the command times out. */
  dueAt: number
  /** The queue that orders this command among its client's other commands on the same key. */
  queue: ClientQueue | undefined
  /** Whether the command counts against the limit on waiting commands. */
  isAdmitted: boolean
  /**
   * The index of the next owner to try; earlier owners were unreachable. It is valid only for the ring whose checksum
   * is `rankedUnder`.
   */
  rank: number
  rankedUnder: string
  /** The time when the command was last tried on the token's first owner. */
  firstTriedAt: number
  /**
   * Whether the command was already forwarded to the token's previous coordinator while this node's claim is pending.
   */
  isSentToPreviousHolder: boolean
  /** The delay before the command is routed again, which doubles with each retry. */
  backoffMs: number
  /** Whether the command's key has been fetched from the token's previous holders. */
  isFetched: boolean
  /** Whether another node may have executed the command without confirming it. */
  mayBeExecuted: boolean
  /**
   * For a forwarded write, a version reserved when it was sent. It is lower than any version that the receiving node
   * would assign.
   */
  reserved: Version
  /** The error code to report if the command times out. `waitReason` says what it last waited for. */
  timeoutCode: ErrorCode
  waitReason: string
}
