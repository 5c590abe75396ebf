/**
 * An attempt is one command on its way to one node. Transports carry attempts and tell them what became of them, each exactly
 * once, or not at all when they were cancelled.
 *
 *      submit ─► queued ─► sent ─┬─► succeed(outcome)
 *                  │        │    └─► fail(answer)          the node said no, or the connection broke
 *                  └────────┴──────► cancelled             by whoever waits for it
 */
import {
  type Command,
  capabilities,
  capabilityOf,
  type FrameWriter,
  type Outcome,
  RingholdError,
  type Sending,
  writeCommand,
  writeTrace,
} from '../protocol/index.ts'
import { soon } from '../time/timers.ts'
import { traceparentOf } from '../tracing/channels.ts'

/** Attempt is a command with what a transport notes of it. */
export interface Attempt {
  readonly command: Command<string | Uint8Array>
  /** Whether a node that is not the coordinator shall answer 421 instead of forwarding. */
  readonly isDirect: boolean
  /** Its number on the connection that it was sent on; 0: it was not sent yet. */
  id: number
  /** The number of a write, when it was submitted, and how long it may still be begun from then on. */
  readonly sequence: number
  readonly sentMs: number
  readonly leftMs: number
  /** Whether it was cancelled: transports then leave it out, or drop its answer. */
  isCancelled: boolean
  /** Who is to be told when it is cancelled; undefined: nobody. */
  carrier: Carrier | undefined
  /** succeed takes the outcome. A hit and its value are overwritten then: what is kept of them must be copied at once. */
  succeed(outcome: Outcome): void
  fail(failure: Unanswered): void
}

/** Unanswered is what became of an attempt without an outcome. */
export type Unanswered =
  /** The node answered with an error. */
  | { readonly type: 'reply'; readonly error: RingholdError; readonly ring: string | undefined }
  /** 'refused': nothing was sent. 'lost': it was sent, and the connection broke before the answer came. */
  | { readonly type: 'refused' | 'lost'; readonly error: RingholdError; readonly ring: undefined }

/** Carrier is what an attempt was sent with, where cancelling it saves something. */
export interface Carrier {
  /** left is called with each attempt that is cancelled. */
  left(attempt: Attempt): void
}

/** Transport carries attempts to one node. */
export interface Transport {
  submit(attempt: Attempt): void
  /** distrust says that an answer was owed from `sinceMs` until now: connections that brought nothing in that time get no more attempts. */
  distrust(sinceMs: number): void
  /** close resolves when what is under way is done. */
  close(): Promise<void>
  /** destroy fails what is under way. */
  destroy(): Promise<void>
}

/** sendingOf is an attempt as a node reads it that knows these capabilities, and that may tell of changes by a feed. */
export function sendingOf(attempt: Attempt, knows: number, feed?: object): Sending {
  const { command } = attempt
  if (command.type === 'get' && command.watch !== undefined)
    command.watch.heardBy = (knows & capabilities.watches) === 0 ? undefined : feed
  if ((knows & capabilities.identity) !== 0) return attempt
  const { id, isDirect } = attempt
  return { id, isDirect }
}

/** writeAttempt appends the command of an attempt for a node with these capabilities, and to which trace it belongs. */
export function writeAttempt(writer: FrameWriter, { command }: Attempt, knows: number, sending: Sending): void {
  const traceparent = traceparentOf(command)
  if (traceparent !== undefined && (knows & capabilities.traces) !== 0) writeTrace(writer, traceparent)
  writeCommand(writer, command, sending)
}

/** isRefused fails an attempt that a node with these capabilities cannot execute, and tells whether it did. */
export function isRefused(attempt: Attempt, knows: number, node: string): boolean {
  const needed = capabilityOf(attempt.command)
  if ((needed & knows) === needed) return false
  const detail = `the node does not support this ${attempt.command.type} command`
  const error = new RingholdError('RINGHOLD_UNSUPPORTED', { detail, node })
  soon(() => {
    if (!attempt.isCancelled) attempt.fail({ type: 'reply', error, ring: undefined })
  })
  return true
}

/** cancel takes an attempt off its transport, and tells whether it had been sent. */
export function cancel(attempt: Attempt): boolean {
  attempt.isCancelled = true
  attempt.carrier?.left(attempt)
  return attempt.id !== 0
}
