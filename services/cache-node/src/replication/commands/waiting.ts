/**
 * Holds the commands that cannot proceed yet, because they are waiting for an ownership transfer of their ring token, a
 * peer's reply, a backoff or an earlier command from the same client. All of these commands count against one limit,
 * and each has a deadline.
 */

import { type ErrorCode, RingholdError, type Version } from '@ringhold/sdk/internal/protocol'
import type { ReplicationContext } from '../context.ts'
import { reduced } from '../counts.ts'
import type { NodeCommand } from '../node-command.ts'
import type { Origin } from '../ownership/decide.ts'
import { isSameKey } from '../record.ts'
import type { PeerRpc, RoundTrips } from '../rpc.ts'
import type { TokenSet } from '../token-set.ts'
import type { KeyReference, RpcResult } from '../wire/messages.ts'
import type { CommandCallback } from './command-result.ts'

const retryAfterMs = 1_000
/**
 * The longest backoff between routing attempts. It is short because differing rings converge within milliseconds, and a
 * retry costs only one message.
 */
const backoffMsMax = 100
/** A deadline that has always passed. It makes a queued command fail when it reaches the front of its queue. */
const failedAt = Number.NEGATIVE_INFINITY
const none: readonly PendingCommand[] = []

interface ParkedCommand {
  readonly pending: PendingCommand
  /** When the backoff ends, or undefined to wait until the token's ownership or the membership changes. */
  readonly until: number | undefined
}

export interface WaitingCommandsOptions {
  readonly context: ReplicationContext
  readonly rpc: PeerRpc
}

export class WaitingCommands {
  readonly order = new ClientOrder()
  /** The size of the admitted commands. */
  bytes = 0
  readonly #context: ReplicationContext
  readonly #rpc: PeerRpc
  #parked: ParkedCommand[] = []
  #admitted = 0
  /** How many of the waiting commands are unconditional deletes. */
  #deletes = 0

  constructor({ context, rpc }: WaitingCommandsOptions) {
    this.#context = context
    this.#rpc = rpc
  }

  /** The number of commands that are waiting, on their own or in a forwarded batch. */
  get size(): number {
    return this.#admitted
  }

  get isEmpty(): boolean {
    return this.#admitted === 0 && this.#parked.length === 0
  }

  /** Counts a command against the limit on waiting commands. Throws RINGHOLD_OVERLOADED if the limit is reached. */
  admit(pending: PendingCommand): void {
    if (pending.isAdmitted) return
    if (!this.#hasCapacityFor(pending.command)) {
      const detail = `too many commands (${this.#admitted}) are waiting for other nodes; retry later`
      throw new RingholdError('RINGHOLD_OVERLOADED', { detail, node: this.#context.self, retryAfterMs })
    }
    this.admitUnbatched(pending)
  }

  /**
   * Counts a command that is forwarded in a batch against the limit on waiting commands. Returns false if the limit is
   * reached.
   */
  admitBatched(command: NodeCommand): boolean {
    if (!this.#hasCapacityFor(command)) return false
    this.#count(command, 1)
    return true
  }

  dismissBatched(commands: readonly NodeCommand[]): void {
    for (const command of commands) this.#count(command, -1)
  }

  /** Counts a command as waiting without checking the limit, for example because it was already admitted in a batch. */
  admitUnbatched(pending: PendingCommand): void {
    pending.isAdmitted = true
    this.#count(pending.command, 1)
    this.order.enter(pending)
  }

  /**
   * Returns whether one more command may wait. Deletes have a separate allowance, so that deletes and other commands
   * cannot crowd each other out.
   */
  #hasCapacityFor(command: NodeCommand): boolean {
    const { waitingMax, waitingBytesMax, extraDeletesMax } = this.#context.settings
    if (isPlainDelete(command) && this.#deletes < extraDeletesMax) return true
    const counted = this.#admitted - Math.min(this.#deletes, extraDeletesMax)
    return counted < waitingMax && this.bytes + commandBytesOf(command) <= waitingBytesMax
  }

  #count(command: NodeCommand, change: 1 | -1): void {
    this.#admitted = reduced(this.#admitted, -change, 'waiting commands')
    this.bytes = reduced(this.bytes, -change * commandBytesOf(command), 'waiting bytes')
    if (isPlainDelete(command)) this.#deletes = reduced(this.#deletes, -change, 'waiting deletes')
  }

  dismiss(pending: PendingCommand): void {
    if (!pending.isAdmitted) return
    pending.isAdmitted = false
    this.#count(pending.command, -1)
    for (const next of this.order.leave(pending)) {
      this.#restartTimeout(next)
      this.#parked.push({ pending: next, until: this.#context.now })
    }
  }

  /**
   * Restarts the timeout of a queued write when it reaches the front of its queue. On a busy fleet, the writes behind a
   * slow one would otherwise time out without being tried. The client's deadline still applies.
   */
  #restartTimeout(pending: PendingCommand): void {
    const { command, origin, dueAt } = pending
    if (origin !== 'direct' || dueAt === failedAt || command.dueAt === Number.POSITIVE_INFINITY) return
    pending.dueAt = Math.min(
      command.dueAt,
      this.#context.now + attemptTimeoutMs(command, this.#context, this.#rpc.roundTrips),
    )
  }

  /**
   * Fails the commands that are queued behind a failed write on the same key. The client will retry the write, and the
   * queued commands would otherwise run before that retry.
   */
  failQueuedBehind({ queue }: PendingCommand): void {
    if (queue?.isWriting) for (const next of queue.behind) next.dueAt = failedAt
  }

  /** Holds a command until its token's ownership or the membership changes, or its deadline passes. */
  park(pending: PendingCommand): void {
    this.admit(pending)
    this.#parked.push({ pending, until: undefined })
  }

  /** Holds a command for an exponentially growing backoff. */
  backOff(pending: PendingCommand): void {
    this.admit(pending)
    this.delay(pending)
  }

  /** Backs off without admitting the command. It is for Redis commands, whose number the Redis port bounds itself. */
  delay(pending: PendingCommand): void {
    const { now } = this.#context
    this.#parked.push({ pending, until: Math.min(now + pending.backoffMs, pending.dueAt) })
    pending.backoffMs = Math.min(pending.backoffMs * 2, backoffMsMax)
  }

  /**
   * Removes and returns the parked commands that should be routed again: those whose token is in `changed`, and those
   * whose backoff or deadline has passed.
   */
  take(changed: TokenSet | 'everything'): readonly PendingCommand[] {
    if (this.#parked.length === 0) return none
    const { now } = this.#context
    const taken: PendingCommand[] = []
    const kept: ParkedCommand[] = []
    for (const parked of this.#parked) {
      const { pending, until } = parked
      const hasChanged = changed === 'everything' || changed.has(pending.token)
      if (hasChanged || pending.dueAt <= now || (until !== undefined && until <= now)) taken.push(pending)
      else kept.push(parked)
    }
    if (taken.length > 0) this.#parked = kept
    return taken
  }

  /** Returns the error for a pending command whose deadline has passed. */
  timeoutError({ timeoutCode, mayBeExecuted, waitReason }: PendingCommand): RingholdError {
    const { self, ring } = this.#context
    const detail = `${self} timed out while routing the command: ${waitReason}`
    const fields = { detail, node: self, ring: ring.checksum, retryAfterMs }
    return new RingholdError(timeoutCode, { ...fields, executed: mayBeExecuted ? 'unknown' : 'no' })
  }
}

type TimeoutContext = Pick<ReplicationContext, 'now' | 'settings'>

/**
 * The largest factors by which a command's timeout grows while peers are replying late: for one attempt, and for all
 * attempts on behalf of a plain HTTP client.
 */
const commandTimeoutFactor = 4
const plainTimeoutFactor = 3

/**
 * Returns how long a command may wait for peers. The timeout grows while peers are replying late, because on an
 * overloaded fleet every attempt would otherwise time out just before it succeeds, and its retry would add more load.
 * A write without a deadline keeps the short timeout, which bounds how late that write can take effect.
 */
export function attemptTimeoutMs(
  command: NodeCommand,
  { now, settings }: TimeoutContext,
  roundTrips: RoundTrips,
): number {
  const isUnbounded = command.isWrite && command.dueAt === Number.POSITIVE_INFINITY
  return roundTrips.stretched(settings.commandTimeoutMs, isUnbounded ? 1 : commandTimeoutFactor, now)
}

/**
 * Returns how long a plain HTTP client's command may take, including the node's own retries. Like the timeout of one
 * attempt, it grows while peers are replying late.
 */
function plainTimeoutMs({ now, settings }: TimeoutContext, roundTrips: RoundTrips): number {
  const { commandTimeoutMs } = settings
  const growth = roundTrips.stretched(commandTimeoutMs, plainTimeoutFactor, now) / commandTimeoutMs
  return settings.plainTimeoutMs * growth
}

/**
 * Creates a PendingCommand. The fields are listed one by one because V8 adds fields after a spread on a slow path,
 * which cost more than forwarding the command.
 */
export function newPendingCommand(
  { command, token, origin, done, dueAt }: Pick<PendingCommand, 'command' | 'token' | 'origin' | 'done' | 'dueAt'>,
  context: TimeoutContext,
  roundTrips: RoundTrips,
): PendingCommand {
  const { now, settings } = context
  const timeoutMs =
    origin === 'plain' ? plainTimeoutMs(context, roundTrips) : attemptTimeoutMs(command, context, roundTrips)
  return {
    command,
    token,
    origin,
    done,
    dueAt: Math.min(dueAt, now + Math.max(timeoutMs, command.retryMs)),
    retryUntil: Math.min(dueAt, now + command.retryMs),
    isAdmitted: false,
    queue: undefined,
    hasLeftOrder: false,
    rank: 0,
    rankedUnder: '',
    firstTriedAt: now,
    isSentToPreviousHolder: false,
    backoffMs: settings.claimRetryMs,
    isFetched: false,
    isHedged: false,
    wasBatched: false,
    earlyResult: undefined,
    mayBeExecuted: origin === 'plain' && command.reserved !== 0,
    wasOutcomeUnknown: false,
    reserved: 0,
    timeoutCode: 'RINGHOLD_RING_UNSETTLED',
    waitReason: 'an earlier write of this key is still being replicated',
  }
}

/** Returns whether a command is an unconditional delete. Those are small, so the byte limit exempts them. */
function isPlainDelete(command: NodeCommand): boolean {
  return command.type === 'delete' && command.condition === undefined
}

/** Returns the size in bytes of a command's key and payload, which is its value or its operation's program. */
export function commandBytesOf(command: NodeCommand): number {
  return command.to - command.from + (command.operation?.length ?? (command.type === 'set' ? command.valueLength : 0))
}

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
  readonly command: NodeCommand
  readonly token: number
  readonly origin: Origin
  readonly done: CommandCallback
  /** The monotonic time at which the command times out. */
  dueAt: number
  /** The monotonic time until which the command is retried after any retryable error. It never exceeds `dueAt`. */
  readonly retryUntil: number
  /** The queue that orders this command among its client's other commands on the same key. */
  queue: ClientQueue | undefined
  /** Whether the command has already left its client's queue. If it runs again, it must not be queued again. */
  hasLeftOrder: boolean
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
  /** Whether the command has already been forwarded to its token's previous coordinator. */
  isSentToPreviousHolder: boolean
  /** The delay before the command is routed again, which doubles with each retry. */
  backoffMs: number
  /**
   * Whether the command's key has been fetched from the previous owners of its ring token. The fetch is necessary while
   * rebalancing is still copying the token to this node.
   */
  isFetched: boolean
  /** Whether the read was also sent to a replica. A hedged read with `isAdmitted` false has been answered. */
  isHedged: boolean
  /** Whether the command has been forwarded in a batch. Its further attempts are forwarded on their own. */
  wasBatched: boolean
  /** The reply to a write that was sent along with an earlier one. It is handled when the write is first in its queue. */
  earlyResult: { readonly owner: string; readonly sentAt: number; readonly result: RpcResult } | undefined
  /** Whether the command was forwarded to a node that may have executed it without reporting the result. */
  mayBeExecuted: boolean
  /** Whether a coordinator has replied that it cannot tell whether the write was executed. */
  wasOutcomeUnknown: boolean
  /**
   * The version that this node reserved when it forwarded the write. Retries reuse it, so that they cannot overwrite
   * later writes.
   */
  reserved: Version
  /** The error code to report if the command times out. `waitReason` says what it last waited for. */
  timeoutCode: ErrorCode
  waitReason: string
}

/**
 * Keeps one client's commands on one key in order. While a command waits for a transfer of its ring token, for the key
 * to be fetched from a peer, or for the reply to a forwarded request, later commands queue behind it. Only reads run
 * concurrently.
 *
 *      in flight │ queued
 *      set       │ get  get  set      once the set has started here, or its forward was answered,
 *      get  get  │ set                the reads run together, and the last set waits for both
 */
export class ClientOrder {
  /** The per-client queues, by ring token. Their number is bounded because each holds at least one waiting command. */
  readonly #queues = new Map<number, ClientQueue[]>()

  /** Returns the queue in which a command must wait, or undefined if it can run now. */
  blockingQueue(command: NodeCommand, origin: Origin): ClientQueue | undefined {
    const queue = this.#queues.size > 0 && isOrdered(command, origin) ? this.#queueOf(command) : undefined
    return queue !== undefined && (command.isWrite || queue.isWriting || queue.behind.length > 0) ? queue : undefined
  }

  /** Adds a command that cannot complete immediately to the queue for its client and key. */
  enter(pending: PendingCommand): void {
    const { command, origin, token } = pending
    if (pending.hasLeftOrder || !isOrdered(command, origin)) return
    pending.queue = this.#queueOf(command)
    if (pending.queue === undefined) {
      const { client, cache, key, isWrite } = command
      pending.queue = { client, cache, key, inFlight: 1, isWriting: isWrite, behind: [] }
      const others = this.#queues.get(token)
      if (others === undefined) this.#queues.set(token, [pending.queue])
      else others.push(pending.queue)
    } else if (this.blockingQueue(command, origin) === undefined) pending.queue.inFlight++
    else pending.queue.behind.push(pending)
  }

  /**
   * Removes a command from the queue for its client and key, once later commands can no longer overtake it. Returns the
   * queued commands that may run next.
   */
  leave(pending: PendingCommand): PendingCommand[] {
    const { queue, token } = pending
    pending.queue = undefined
    pending.hasLeftOrder = true
    if (queue === undefined) return []
    queue.inFlight = reduced(queue.inFlight, 1, "a client's running commands")
    if (queue.inFlight > 0) return []
    const firstWrite = queue.behind.findIndex(({ command }) => command.isWrite)
    queue.isWriting = firstWrite === 0
    queue.inFlight = firstWrite < 0 ? queue.behind.length : Math.max(1, firstWrite)
    if (queue.inFlight === 0) {
      const queues = this.#queues.get(token) as ClientQueue[]
      queues.splice(queues.indexOf(queue), 1)
      if (queues.length === 0) this.#queues.delete(token)
    }
    return queue.behind.splice(0, queue.inFlight)
  }

  #queueOf(command: NodeCommand): ClientQueue | undefined {
    return this.#queues
      .get(command.token)
      ?.find((queue) => queue.client === command.client && isSameKey(queue, command))
  }
}

/**
 * Returns whether a command must stay in order with the other commands of its client. Forwarded commands and Redis
 * commands are exempt, because the sending node or the connection orders them. A request for a lease (the exclusive
 * right to load a missing key) is also exempt, because it may be waiting for a later write from the same client.
 */
export function isOrdered({ client, type, retryMs }: NodeCommand, origin: Origin): boolean {
  return client !== 0 && retryMs === 0 && type !== 'lease' && (origin === 'direct' || origin === 'plain')
}
