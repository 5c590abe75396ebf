/**
 * Executes a session's commands and writes their replies.
 *
 *      frame ─► execute ─┬─► immediate ─► output    a hit is copied from the store straight into the output
 *                        ├─► deferred  ─► output    a forwarded command does not block later ones
 *                        └─► blocked                a large value waits for a buffer, and later commands wait behind it
 *
 * If a get that requests a lease misses, the session runs a lease command before it replies, as an HTTP read does. Other
 * nodes therefore see two ordinary commands. The reply is a miss whatever becomes of the second one.
 *
 * A failed command gets an error reply, and affects only later commands on its key (refused-keys.ts). A malformed frame
 * throws.
 */

import {
  capabilities,
  type FrameReader,
  type FrameWriter,
  frameFlags,
  frameTypes,
  type Hello,
  isOperation,
  type Miss,
  type Names,
  type Outcome,
  RingholdError,
  writeError,
  writeOutcome,
} from '@ringhold/sdk/internal/protocol'
import type { ClientRecord } from '../observability/client-list.ts'
import type { StableKey } from '../observability/command-timer.ts'
import { isOversizedWrite, targetOf } from '../observability/oversized-writes.ts'
import { attachKeyBatch } from '../operations/key-batch-request.ts'
import { attachOperation } from '../operations/typed/commands.ts'
import { failureOf } from '../operations/typed/results.ts'
import { type CommandResult, DeferredResult, type ResultReceiver } from '../replication/commands/command-result.ts'
import { tooLarge } from '../replication/commands/derive.ts'
import type { NodeCommand } from '../replication/node-command.ts'
import type { Origin } from '../replication/ownership/decide.ts'
import { commandCountOf } from '../replication/wire/program-head.ts'
import type { Watch } from '../watches/watches.ts'
import type { SessionHandler } from './handler.ts'
import { HitFrame } from './hit-frame.ts'
import { bucketOf, noBucket, RefusedKeys } from './refused-keys.ts'

export interface ResponderOptions {
  readonly handler: SessionHandler
  readonly record?: ClientRecord | undefined
  /** The reader that commands are decoded from. `names` decodes the cache names in them. */
  readonly reader: FrameReader
  readonly names: Names
  /** The writer that replies are encoded into. */
  readonly writer: FrameWriter
  /** Called when a reply is written asynchronously, so that the session can schedule a flush. */
  readonly onReply: () => void
  /** Called when an invalidation for a near cache is written, for the same purpose. */
  readonly onInvalidation: () => void
  /** Returns whether the client is keeping up with its output. */
  readonly hasRoom: () => boolean
  /**
   * Whether a command may wait until another client releases a key's lease. If all replies are sent in one HTTP
   * response, the client must ask for that, because one waiting command delays all others.
   */
  readonly mayWait: boolean
  /** Whether the connection lasts, so that it can carry invalidation messages. */
  readonly isStream: boolean
}

/**
 * The last ID that was assigned to a client whose hello frame had none. Commands are kept in order per client ID, so
 * each such connection needs its own. These IDs are negative, so that they never equal one that a client chose.
 */
let lastAnonymousId = 0

/**
 * A session stops reading commands while its forwarded ones are expected to return this many bytes. Their values cannot
 * wait for a buffer like those in the store, so a burst would otherwise exceed the limit on unread replies.
 */
export const expectedBytesMax = 16 * 1_048_576
/** The size that a new session expects of each forwarded value, and the factor by which a smaller reply lowers it. */
export const firstExpectedBytes = 1_048_576
const expectedBytesDecay = 7 / 8

const ifAbsent = { type: 'absent' } as const

/** A get that requests a lease, and has missed. */
interface MissedRead {
  readonly command: NodeCommand
  readonly origin: Origin
  readonly miss: Miss
}

export class Responder implements ResultReceiver {
  /** The number of commands that have not been answered yet. */
  waiting = 0
  /** The number of unanswered commands that count towards backpressure: all but lease requests, which only wait. */
  inFlight = 0
  /** The number of unanswered commands without the `direct` flag that return a value, and its expected size. */
  #expectedValues = 0
  #expectedBytes = firstExpectedBytes
  #handler: SessionHandler
  readonly #record: ClientRecord | undefined
  readonly #reader: FrameReader
  readonly #names: Names
  readonly #writer: FrameWriter
  readonly #onReply: () => void
  readonly #onInvalidation: () => void
  readonly #hasRoom: () => boolean
  readonly #mayWait: boolean
  readonly #isStream: boolean
  readonly #hit: HitFrame
  readonly #clock = new ClientClock()
  #client = 0
  #acceptsTags = false
  /**
   * The keys whose commands are refused until the client has seen an earlier error for them, which keeps retries in
   * order. Undefined until the client opts in with its first `resume` frame.
   */
  #refusedKeys: RefusedKeys | undefined
  /** The time that a `retry` frame has given for the next command. */
  #inDoubtSince: number | undefined
  /** The handler's `suspendedMs`, which is read once for all commands with the same arrival time. */
  #suspendedMs = 0
  #suspendedReadAt = Number.NaN
  /** A `get` command that is waiting for a buffer for its large value. */
  blocked: NodeCommand | undefined
  /** The deferred gets that have missed. Their leases wait for `leaseMissed`, because the engine is not reentrant. */
  readonly #missed: (MissedRead & { readonly deferred: DeferredResult })[] = []
  #isClosed = false

  constructor(options: ResponderOptions) {
    const { handler, record, reader, names, writer, onReply, onInvalidation, hasRoom, mayWait, isStream } = options
    this.#handler = handler
    this.#record = record
    this.#reader = reader
    this.#names = names
    this.#writer = writer
    this.#onReply = onReply
    this.#onInvalidation = onInvalidation
    this.#hasRoom = hasRoom
    this.#mayWait = mayWait
    this.#isStream = isStream
    this.#hit = new HitFrame(writer)
  }

  /** Whether the session must wait for values from other nodes before it executes more commands. */
  get expectsTooMuch(): boolean {
    return this.#expectedValues * this.#expectedBytes >= expectedBytesMax
  }

  /** Records the client's ID and name, its capabilities and the largest value that it accepts, from its hello frame. */
  onHello({ client, limits, knows, name }: Hello): void {
    if (this.#record !== undefined) this.#record.name = name || undefined
    this.#acceptsTags = (knows & capabilities.tagWatches) !== 0
    this.#client = client === 0 ? --lastAnonymousId : client
    this.#hit.valueBytesMax = limits.valueBytesMax
  }

  /** Handles a `resume` frame, which says how many error frames the client has received. */
  onResume(errorsSeen: number): void {
    this.#refusedKeys ??= new RefusedKeys()
    this.#refusedKeys.resume(errorsSeen)
  }

  /** Handles a `retry` frame, which says that the next command may have been executed since the given time. */
  onRetry(inDoubtSince: number): void {
    this.#inDoubtSince = inDoubtSince
  }

  /**
   * Decodes the reader's current frame into `view` and executes the command. `receivedAt` is the frame's approximate
   * arrival time. Throws if the frame is malformed.
   */
  respond(view: NodeCommand, receivedAt: number): void {
    const command = view.read(this.#reader, this.#names)
    if (this.#record !== undefined) this.#record.commands++
    if (!this.#mayWait) command.waitMs = 0
    command.isBorrowed = true
    command.client = this.#client
    command.valueBytesMax = this.#hit.valueBytesMax
    if (command.sequence !== 0) {
      if (receivedAt !== this.#suspendedReadAt) {
        this.#suspendedReadAt = receivedAt
        this.#suspendedMs = this.#handler.suspendedMs?.(receivedAt) ?? 0
      }
      command.dueAt = this.#clock.dueAt(command, receivedAt) + this.#suspendedMs
      if (this.#inDoubtSince !== undefined) command.inDoubtSince = this.#inDoubtSince + this.#suspendedMs
    }
    this.#inDoubtSince = undefined
    const isHedge = command.type === 'get' && (this.#reader.flags & frameFlags.hedge) !== 0
    const { type } = this.#reader
    this.#execute(command, receivedAt, isHedge, isOperation(type) || type === frameTypes.batch)
  }

  /** Logs the next command as part of the trace that `traceparent` identifies. */
  trace(traceparent: string): void {
    const handler = this.#handler
    const { trace } = handler
    if (trace === undefined) return
    const execute: SessionHandler['execute'] = (command, ...rest) => {
      this.#handler = handler
      const onCompleted = trace(traceparent, command)
      let executed: ReturnType<SessionHandler['execute']>
      try {
        executed = handler.execute(command, ...rest)
        return executed
      } finally {
        if (executed instanceof DeferredResult) executed.onEnd(onCompleted)
        else onCompleted()
      }
    }
    this.#handler = { ...handler, execute }
  }

  /** Retries the command that is waiting for a buffer, if any. Returns false if it must keep waiting. */
  resume(receivedAt: number): boolean {
    const blocked = this.blocked
    if (blocked === undefined) return true
    this.blocked = undefined
    this.#execute(blocked, receivedAt)
    return this.blocked === undefined
  }

  /**
   * Answers a client's poll for missed near cache invalidations with the sequence number of the latest one. A node that
   * is not ready may itself have missed changes, so it does not answer.
   */
  confirm(id: number): void {
    if (this.#handler.isServing()) this.#hit.watch?.confirm(id)
  }

  /** Discards all further replies and closes the session's invalidation stream. */
  close(): void {
    this.#isClosed = true
    if (this.#hit.watch !== undefined) this.#handler.watches.close(this.#hit.watch)
  }

  #openWatch(): Watch {
    const hasRoom = () => !this.#isClosed && this.#hasRoom()
    return this.#handler.watches.open({
      writer: this.#writer,
      hasRoom,
      onWritten: this.#onInvalidation,
      acceptsTags: this.#acceptsTags,
      mayRead: this.#handler.mayRead,
    })
  }

  #execute(command: NodeCommand, receivedAt: number, isHedge = false, isTyped = false): void {
    const { id, isDirect } = command
    const origin = isHedge ? 'hedge' : isDirect ? 'direct' : 'plain'
    const refusal = isHedge ? undefined : this.#refusedKeys?.errorFor(command)
    if (refusal !== undefined) {
      this.#refuse(id, refusal, command.type, bucketOf(command))
      return
    }
    this.#hit.command = command
    if (command.isWatching && this.#isStream) this.#hit.watch ??= this.#openWatch()
    try {
      if (isTyped) this.#attachProgram(command)
      const executed = this.#handler.execute(command, origin, this.#hit, receivedAt, this.#record)
      if (executed === undefined) {
        if (this.#hit.isDeferred) this.blocked = command.kept()
      } else if (command.type === 'get' && command.lease > 0 && !isHedge)
        this.#replyOrLease(command, executed, origin, receivedAt)
      else if (executed instanceof DeferredResult) this.#wait(command, executed, origin)
      else if (isTyped) this.#replyTyped(id, executed)
      else this.#reply(id, executed.outcome)
    } catch (error) {
      this.#countIfOversized(command.type, error, command)
      this.#refuse(id, error, command.type, isHedge ? noBucket : bucketOf(command))
    }
  }

  #replyOrLease(view: NodeCommand, read: CommandResult | DeferredResult, origin: Origin, receivedAt: number): void {
    if (!(read instanceof DeferredResult)) {
      if (isLeasable(read)) this.#lease({ command: view, origin, miss: read.outcome }, receivedAt)
      else this.#reply(view.id, read.outcome)
      return
    }
    const command = view.kept()
    this.#wait(view, read, origin, {
      succeed: (result, deferred) => {
        if (!isLeasable(result)) return this.succeed(result, deferred)
        if (expectsValue(deferred)) this.#expectLike(result.outcome)
        this.#missed.push({ command, origin, miss: result.outcome, deferred })
        this.#onReply()
      },
      fail: (error, deferred) => this.fail(error, deferred),
    })
  }

  /** Requests the leases of the gets that have missed since the last call. */
  leaseMissed(now: number): void {
    if (this.#missed.length === 0) return
    for (const missed of this.#missed.splice(0)) {
      this.#lease(missed, now)
      this.#completed(missed.deferred)
    }
  }

  /** Turns a get into the lease command that it carries, and answers the get when that has ended. */
  #lease({ command, origin, miss }: MissedRead, receivedAt: number): void {
    const { id } = command
    let executed: ReturnType<SessionHandler['execute']>
    command.type = 'lease'
    command.condition = ifAbsent
    try {
      if (this.#handler.mayLease?.(command.cache) ?? true)
        executed = this.#handler.execute(command, origin, this.#hit, receivedAt, this.#record)
    } catch (error) {
      // The client gets the error when it sends a lease command of its own.
      if (!(error instanceof RingholdError)) this.#handler.onFault(error)
    }
    if (!(executed instanceof DeferredResult)) return void this.#reply(id, missAfter(executed, miss))
    const end = (result: CommandResult | undefined, deferred: DeferredResult) => {
      this.#reply(id, missAfter(result, miss))
      this.#completed(deferred)
    }
    this.#wait(command, executed, origin, { succeed: end, fail: (_error, deferred) => end(undefined, deferred) })
  }

  /** Turns the request of a typed operation or of a key batch into the program for its coordinator. */
  #attachProgram(command: NodeCommand): void {
    const attach = this.#reader.type === frameTypes.batch ? attachKeyBatch : attachOperation
    attach(command, this.#handler.caches)
    if (this.#record !== undefined) this.#record.commands += commandCountOf(command.operation) - 1
  }

  #wait(command: NodeCommand, deferred: DeferredResult, origin: Origin, receiver: ResultReceiver = this): void {
    const { id, type } = command
    this.waiting++
    if (type !== 'lease') this.inFlight++
    deferred.id = id
    // Like a take, a key batch is a write that returns values.
    deferred.type = command.operationType === 'batch' ? 'take' : type
    deferred.bucket = origin === 'plain' ? bucketOf(command) : noBucket
    if (expectsValue(deferred)) this.#expectedValues++
    deferred.deliverTo(command.operation === undefined ? receiver : this.#typedReceiver)
  }

  succeed({ outcome }: CommandResult, deferred: DeferredResult): void {
    if (expectsValue(deferred)) this.#expectLike(outcome)
    this.#reply(deferred.id, outcome)
    this.#completed(deferred)
  }

  /** Receives the results of typed operations, which may hold an error. */
  readonly #typedReceiver: ResultReceiver = {
    succeed: ({ outcome, by }, deferred) => {
      const failure = failureOf(outcome, by)
      if (failure !== undefined) return this.fail(failure, deferred)
      if (expectsValue(deferred)) this.#expectLike(outcome)
      if (!this.#isClosed) writeOutcome(this.#writer, deferred.id, outcome)
      this.#completed(deferred)
    },
    fail: (error, deferred) => this.fail(error, deferred),
  }

  /** Writes the result of a typed operation, whose size the coordinator has checked. Throws if it is an error. */
  #replyTyped(id: number, { outcome, by }: CommandResult): void {
    const failure = failureOf(outcome, by)
    if (failure !== undefined) throw failure
    if (!this.#isClosed) writeOutcome(this.#writer, id, outcome)
  }

  #expectLike(outcome: Outcome): void {
    const bytes = outcome.type === 'hit' ? outcome.value.length : 0
    this.#expectedBytes = Math.max(bytes, Math.floor(this.#expectedBytes * expectedBytesDecay))
  }

  fail(error: RingholdError, deferred: DeferredResult): void {
    const { id, type, bucket } = deferred
    this.#countIfOversized(type, error, deferred.key)
    this.#refuse(id, error, type, bucket)
    this.#completed(deferred)
  }

  #completed(deferred: DeferredResult): void {
    this.waiting--
    if (deferred.type !== 'lease') this.inFlight--
    if (expectsValue(deferred)) this.#expectedValues--
    this.#onReply()
  }

  #countIfOversized(type: NodeCommand['type'], error: unknown, key: StableKey | undefined): void {
    if (isOversizedWrite(type, error)) this.#handler.onOversizedWrite?.(this.#record, key && targetOf(key))
  }

  #reply(id: number, outcome: Outcome): void {
    if (this.#isClosed) return
    const { valueBytesMax } = this.#hit
    if (outcome.type === 'hit' && outcome.value.length > valueBytesMax) {
      this.#refuse(id, tooLarge(outcome.value.length, valueBytesMax), 'get', noBucket)
    } else writeOutcome(this.#writer, id, outcome)
  }

  #refuse(id: number, thrown: unknown, type: NodeCommand['type'], bucket: number): void {
    if (this.#isClosed) return
    const error = codedError(thrown, this.#handler)
    this.#refusedKeys?.sent(error, type, bucket)
    writeError(this.#writer, id, error)
  }
}

/** Returns whether a get has missed at its coordinator. After a hedged read, a lease would wait for a slow node. */
function isLeasable(read: CommandResult): read is CommandResult & { readonly outcome: Miss } {
  return read.outcome.type === 'miss' && !read.isHedged
}

function missAfter(lease: CommandResult | undefined, miss: Miss): Miss {
  return lease?.outcome.type === 'accepted' ? { type: 'miss', reason: miss.reason, isLeased: true } : miss
}

/** Returns whether a command that waits may have been forwarded, and returns a value. */
function expectsValue({ type, bucket }: DeferredResult): boolean {
  return bucket !== noBucket && (type === 'get' || type === 'take' || type === 'get-and-touch')
}

/**
 * Returns an error that is safe to send to a client. An error without a code is a bug: it is reported to `onFault` and
 * replaced with RINGHOLD_INTERNAL.
 */
export function codedError(error: unknown, { onFault }: Pick<SessionHandler, 'onFault'>): RingholdError {
  if (error instanceof RingholdError) return error
  onFault(error)
  return new RingholdError('RINGHOLD_INTERNAL')
}

/** The clocks of a client and a node are assumed to drift apart by at most 1 ms in this many milliseconds. */
const msPerDriftMs = 1_000

/**
 * Converts the deadline of a client's write from the client's clock to this node's clock.
 *
 * Each write carries its send time and the time left until its deadline. The frame that arrived fastest so far gives
 * the offset between the two clocks. If another frame takes longer, for example because this node was paused, the extra
 * delay is subtracted from its time left.
 *
 *      sent ────► received          the fastest so far, which defines the clock offset
 *      sent ────────────► received  this frame is late by the difference
 */
export class ClientClock {
  /**
   * The node's clock minus the client's, in milliseconds modulo 2^32 as on the wire. Undefined before the first frame.
   */
  #offset: number | undefined
  #seenAt = 0

  /** Returns the time on this node's clock after which the write must not be started. */
  dueAt({ sentMs, leftMs }: Pick<NodeCommand, 'sentMs' | 'leftMs'>, receivedAt: number): number {
    const offset = (Math.trunc(receivedAt) - sentMs) | 0
    let lateMs = (offset - (this.#offset ?? offset)) | 0
    const driftMs = Math.trunc((receivedAt - this.#seenAt) / msPerDriftMs)
    if (lateMs <= driftMs || this.#offset === undefined) {
      this.#offset = offset
      lateMs = 0
    }
    if (lateMs === 0) this.#seenAt = receivedAt
    return receivedAt - lateMs + leftMs
  }
}
