/** PendingCommand is a command that cannot be answered in the call it came with, on its way through this node. */
import type { CommandView, ErrorCode, Version } from '@ringhold/sdk/protocol'
import type { Origin } from '../ownership/decide.ts'
import type { KeyReference } from '../wire/messages.ts'
import type { CommandCallback } from './executed.ts'

/** Line is what one client has sent to one key and is not done, see client-order.ts. */
export interface ClientQueue extends KeyReference {
  readonly client: number
  /** How many have their turn, and whether that is a write. */
  inFlight: number
  isWriting: boolean
  readonly behind: PendingCommand[]
}

export interface PendingCommand {
  readonly command: CommandView
  readonly token: number
  readonly origin: Origin
  readonly done: CommandCallback
  /** When its caller gets an error instead. */
  dueAt: number
  /** Where later commands of its client wait for it, or it for earlier ones. */
  queue: ClientQueue | undefined
  /** Whether it counts among those that wait. */
  isAdmitted: boolean
  /** The owner to ask next: those before it cannot be reached. It counts for the ring with this checksum only. */
  rank: number
  rankedUnder: string
  /** When it was tried with the first owner. */
  firstTriedAt: number
  /** Whether it went to whoever had the token until it is claimed here. */
  isSentToPreviousHolder: boolean
  /** How long it pauses before it is decided anew. */
  backoffMs: number
  /** Whether its key was brought in from where its token comes from. */
  isFetched: boolean
  /** Whether somebody may have executed it without saying so. */
  mayBeExecuted: boolean
  /** Of a write: a version below the one that whoever is asked now would give it. */
  reserved: Version
  /** What its caller is told when its time is up, and what it waited for last. */
  timeoutCode: ErrorCode
  waitReason: string
}
