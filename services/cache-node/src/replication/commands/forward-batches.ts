/**
 * Forwards the commands of clients that do not know the ring in batches, one request per coordinator and event-loop
 * iteration. The coordinator executes what it can at once, and declines the rest (batch-execution.ts).
 *
 *      command ─► batch ─► coordinator ─┬─► outcome ─► client
 *                                       └─► declined, refused, slow or lost ─► routing.ts, one command at a time
 *
 * A batch has one reply, so its commands must not wait for different things. Reads therefore travel apart from writes,
 * and the writes of a batch wait for the same replicas.
 *
 * An SDK client's commands have batches of their own, which carry that client's ID, sequence numbers and deadlines.
 * They come from routing.ts, once they are first in the client's queue for their key. The writes that are queued
 * behind such a write travel along with it, because a hot key's queue would otherwise never drain.
 */
import { FrameReader, FrameWriter, RingholdError, readAnswer, type Version } from '@ringhold/sdk/internal/protocol'
import type { ReplicationContext } from '../context.ts'
import type { HedgedForwards } from '../hedging/hedged-forwards.ts'
import type { NodeCommand } from '../node-command.ts'
import type { Readiness } from '../ownership/decide.ts'
import type { Ownership } from '../ownership/ownership.ts'
import type { PeerStates } from '../peer-states.ts'
import { failed, type PeerRpc } from '../rpc.ts'
import { writeForwarded } from '../wire/forwarded.ts'
import { messageBytesMax } from '../wire/layout.ts'
import type { RpcResult } from '../wire/messages.ts'
import { type CommandCallback, isDeclined } from './command-result.ts'
import type { Counters } from './local-execution.ts'
import type { Replica, ReplicaLogs } from './replica-logs.ts'
import { type Routing, replyMarginMs } from './routing.ts'
import {
  attemptTimeoutMs,
  commandBytesOf,
  isOrdered,
  newPendingCommand,
  type PendingCommand,
  type WaitingCommands,
} from './waiting.ts'

/** A batch is sent as soon as it has this many commands or bytes. */
const commandsMax = 512
const bytesMax = 65_536
/** The size limit for batching. A command whose request or expected reply is larger is forwarded on its own. */
export const batchedBytesMax = 8_192
const noNumbers: number[] = []

/** The commands to forward to one coordinator in one request. A command's index is its id on the wire. */
class Batch {
  readonly owner: string
  readonly isWrite: boolean
  /** The ID of the SDK client that sent the commands, or 0 if they are from HTTP and Redis clients. */
  readonly client: number
  /** How long after the batch is sent the coordinator may still start its writes, in milliseconds. */
  readonly leftMs: number
  readonly commands: NodeCommand[]
  readonly callbacks: (CommandCallback | undefined)[]
  /**
   * Two values per write that make a retry safe: the sequence number by which it is deduplicated, and the version
   * (write timestamp) that the retry will use.
   */
  sequences = noNumbers
  reserved: Version[] = noNumbers
  /**
   * The routing state of each command. For HTTP and Redis clients, it stays empty unless the reply is late and the reads
   * are sent to replicas too.
   */
  readonly pending: PendingCommand[] = []
  /** The commands from this id on are queued behind an earlier write of the batch. */
  queuedFrom = commandsMax
  bytes = 0
  sentAt = 0

  constructor(owner: string, first: NodeCommand, done: CommandCallback, leftMs: number) {
    this.owner = owner
    this.isWrite = first.isWrite
    this.client = first.client
    this.leftMs = leftMs
    this.commands = [first]
    this.callbacks = [done]
  }

  get isFull(): boolean {
    return this.commands.length >= commandsMax || this.bytes >= bytesMax
  }
}

/** Holds the unsent batch for one coordinator's reads, or for the writes with one replica set. */
interface Lane {
  readonly owner: string
  batch: Batch | undefined
}

export interface ForwardBatchesOptions {
  readonly context: ReplicationContext
  readonly rpc: PeerRpc
  readonly peers: PeerStates
  readonly ownership: Ownership
  readonly replicas: ReplicaLogs
  readonly waiting: WaitingCommands
  readonly routing: Routing
  readonly hedges: HedgedForwards
  readonly counters: Counters
  readonly readiness: (now: number) => Readiness
}

export class ForwardBatches {
  /** The number of commands that have been added since the last flush. */
  added = 0
  readonly #options: ForwardBatchesOptions
  readonly #context: ReplicationContext
  /** The lanes of reads by their coordinator, and those of writes by their replica set. */
  readonly #lanes = new WeakMap<Replica | readonly Replica[], Lane>()
  /** The first `#openCount` items are the lanes that were used since the last flush. */
  readonly #open: Lane[] = []
  #openCount = 0
  readonly #writer = new FrameWriter(0)
  readonly #reader = new FrameReader({ frameBytesMax: messageBytesMax, fault: 'RINGHOLD_BAD_REPLY' })

  constructor(options: ForwardBatchesOptions) {
    this.#options = options
    this.#context = options.context
  }

  /** Whether any batch is waiting for `flush()`. */
  get hasUnsent(): boolean {
    return this.added > 0
  }

  /**
   * Adds the command of an HTTP or Redis client to the batch for its coordinator. Returns false, and does nothing, if
   * the command must be routed on its own.
   */
  add(command: NodeCommand, done: CommandCallback): boolean {
    const { client, sequence, dueAt, valueBytesMax = 0 } = command
    if (client !== 0 || sequence !== 0 || dueAt !== Number.POSITIVE_INFINITY || valueBytesMax > batchedBytesMax)
      return false
    const lane = this.#laneFor(command)
    if (lane === undefined || !this.#options.waiting.admitBatched(command)) return false
    this.#addTo(lane, command.isBorrowed ? command.kept() : command, done, undefined)
    return true
  }

  /** Like `add`, for the command of an SDK client. Throws if too many commands are waiting. */
  addOrdered(pending: PendingCommand): boolean {
    const { command, origin, done } = pending
    if (origin !== 'plain' || pending.wasBatched || command.client < 0 || !isOrdered(command, origin)) return false
    const lane = command.isWrite && command.sequence === 0 ? undefined : this.#laneFor(command)
    if (lane === undefined) return false
    this.#options.waiting.admit(pending)
    pending.wasBatched = true
    this.#addTo(lane, command, done, pending)
    return true
  }

  /** Returns the lane in which a command can be batched, if there is one. */
  #laneFor(command: NodeCommand): Lane | undefined {
    const { ownership, replicas } = this.#options
    const { token, isWrite } = command
    if (!this.#isSimple(command) || ownership.state(token) !== 'none') return undefined
    const owners = replicas.of(token)
    const [first] = owners
    if (first === undefined || first.name !== this.#context.ring.coordinator(token)) return undefined
    const target = isWrite ? owners : first
    const lane = this.#lanes.get(target) ?? this.#newLane(target, first.name)
    return lane.batch !== undefined || this.#mayBatchFor(first.name) ? lane : undefined
  }

  #addTo(lane: Lane, command: NodeCommand, done: CommandCallback, pending: PendingCommand | undefined): void {
    this.added++
    if (lane.batch !== undefined && lane.batch.client !== command.client) this.#flush(lane)
    if (lane.batch === undefined) {
      const leftMs = attemptTimeoutMs(command, this.#context, this.#options.rpc.roundTrips)
      lane.batch = new Batch(lane.owner, command, done, leftMs)
      this.#open[this.#openCount++] = lane
    } else {
      lane.batch.commands.push(command)
      lane.batch.callbacks.push(done)
    }
    if (pending !== undefined) lane.batch.pending.push(pending)
    this.#count(lane.batch, command, done)
    if (lane.batch.isFull) this.#flush(lane)
  }

  #count(batch: Batch, command: NodeCommand, done: CommandCallback): void {
    this.#options.counters.forwarded++
    done.waitsFor?.('node', command, batch.owner)
    batch.bytes += commandBytesOf(command)
  }

  /** Adds the writes that are queued behind those of a batch, as far as the coordinator can start them at once. */
  #addQueued(batch: Batch): void {
    batch.queuedFrom = batch.commands.length
    for (let id = 0; id < batch.queuedFrom; id++) {
      const { command: first, queue } = batch.pending[id] as PendingCommand
      for (const pending of queue?.behind ?? []) {
        const { command, done, dueAt } = pending
        const mayStart = dueAt > this.#context.now && command.sequence !== 0 && this.#isSimple(command)
        if (batch.isFull || !mayStart || !arePipelined(first, command)) break
        batch.commands.push(command)
        batch.callbacks.push(done)
        batch.pending.push(pending)
        this.#count(batch, command, done)
      }
    }
  }

  /** Sends all batches. */
  flush(): void {
    for (let at = 0; at < this.#openCount; at++) this.#flush(this.#open[at] as Lane)
    this.#openCount = this.added = 0
  }

  #flush(lane: Lane): void {
    const { batch } = lane
    lane.batch = undefined
    if (batch !== undefined) this.#send(batch)
  }

  #newLane(target: Replica | readonly Replica[], owner: string): Lane {
    const lane = { owner, batch: undefined }
    this.#lanes.set(target, lane)
    return lane
  }

  /**
   * Returns whether a command can be forwarded in a batch. It cannot if it is large, may have been executed or is already
   * delayed. Leases and writes that return a value are excluded too.
   */
  #isSimple(command: NodeCommand): boolean {
    const { type, reserved, inDoubtSince, guard } = command
    if (type === 'lease' || type === 'take' || type === 'get-and-touch' || commandBytesOf(command) > batchedBytesMax)
      return false
    return reserved === 0 && inDoubtSince === undefined && (guard === undefined || guard.lateAt > this.#context.now)
  }

  /** Returns whether a batch may be opened, which requires that the coordinator is healthy and this node is ready. */
  #mayBatchFor(owner: string): boolean {
    const { peers, readiness } = this.#options
    const isHealthy = peers.stateOf(owner) === 'responding' && !peers.isSuspect(owner) && !peers.cannotReach(owner)
    return isHealthy && readiness(this.#context.now) === 'yes'
  }

  #send(batch: Batch): void {
    const { rpc } = this.#options
    const { now, wallMs, clock } = this.#context
    const { owner, isWrite, client, leftMs, commands, pending } = batch
    if (isWrite && client !== 0) this.#addQueued(batch)
    if (isWrite) {
      batch.sequences = new Array(commands.length)
      batch.reserved = new Array(commands.length)
    }
    for (let id = 0; id < commands.length; id++) {
      const command = commands[id] as NodeCommand
      const sequence = isWrite ? command.sequence || this.#context.nextForwardedSequence() : 0
      if (isWrite) {
        batch.sequences[id] = sequence
        batch.reserved[id] = clock.next(wallMs)
      }
      writeForwarded(this.#writer, command, {
        id,
        isDirect: false,
        sequence,
        leftMs: client === 0 ? leftMs : Math.max(0, Math.min(leftMs, (pending[id] as PendingCommand).dueAt - now)),
        hasValueLimit: true,
      })
    }
    batch.sentAt = now
    rpc.send({
      to: owner,
      request: { type: 'commands', client: this.#clientOf(batch), frames: this.#writer.take() },
      onResult: (result) => this.#completed(batch, result),
      timeoutMs: isWrite ? leftMs + replyMarginMs(this.#context, rpc.roundTrips) : leftMs,
      onSlow: isWrite || client !== 0 ? undefined : () => this.#hedge(batch),
      sentAt: now,
      dueAt: now,
    })
  }

  /** Returns the client ID under which the coordinator deduplicates the commands of a batch, and orders its reads. */
  #clientOf({ client, isWrite }: Batch): number {
    return client === 0 && isWrite ? this.#context.forwardingClient : client
  }

  #hedge(batch: Batch): void {
    const { waiting, hedges } = this.#options
    if (batch.pending.length === 0) {
      waiting.dismissBatched(batch.commands)
      for (let id = 0; id < batch.commands.length; id++) batch.pending.push(this.#pendingOf(batch, id))
    }
    for (const pending of batch.pending) hedges.slow(pending, batch.owner)
  }

  #completed(batch: Batch, result: RpcResult): void {
    const { waiting } = this.#options
    const { commands, callbacks } = batch
    if (batch.pending.length === 0) waiting.dismissBatched(commands)
    const reply = result.type === 'reply' ? result.reply : undefined
    try {
      if (reply?.type === 'answers') this.#answered(batch, reply.frames)
    } finally {
      // Drop the rest of malformed answers, which would otherwise be read as the start of the next batch's.
      this.#reader.close()
      // A command that the answers have left out may have been executed, as if its reply had been lost.
      for (let id = 0; id < commands.length; id++)
        if (callbacks[id] !== undefined) this.#route(batch, id, reply?.type === 'answers' ? failed : result)
    }
  }

  #answered(batch: Batch, frames: Uint8Array): void {
    const { owner, callbacks, pending } = batch
    const reader = this.#reader
    reader.feed(frames)
    while (reader.next()) {
      const { id } = reader
      const outcome = readAnswer(reader)
      const done = callbacks[id]
      if (done === undefined) throw reader.bad(`the batch has no command with the id ${id}`)
      if (outcome instanceof RingholdError)
        this.#route(batch, id, { type: 'reply', reply: { type: 'refused', error: outcome } })
      else if (isDeclined(outcome)) this.#route(batch, id, 'declined')
      else if (pending.length > 0) this.#route(batch, id, { type: 'reply', reply: { type: 'outcome', outcome } })
      else done.succeed({ outcome, by: owner })
      // A second answer with this id must not complete the command again.
      callbacks[id] = undefined
    }
  }

  /** Passes one command of a batch and its result to the router for single commands, which completes or retries it. */
  #route(batch: Batch, id: number, result: RpcResult | 'declined'): void {
    const { routing } = this.#options
    const pending = batch.pending[id] ?? this.#pendingOf(batch, id)
    const isQueued = id >= batch.queuedFrom
    if (result === 'declined') {
      if (!isQueued) routing.resume(pending)
      return
    }
    if (batch.isWrite)
      routing.sentInBatch(pending, this.#clientOf(batch), batch.sequences[id] as number, batch.reserved[id] as Version)
    if (isQueued) routing.completedEarly(pending, batch, result)
    else routing.forwardCompleted(pending, batch, result)
  }

  #pendingOf({ commands, callbacks, sentAt }: Batch, id: number): PendingCommand {
    const { waiting, rpc } = this.#options
    const { settings } = this.#context
    const command = commands[id] as NodeCommand
    const { token, dueAt } = command
    const done = callbacks[id] as CommandCallback
    const pending = newPendingCommand(
      { command, token, origin: 'plain', done, dueAt },
      { now: sentAt, settings },
      rpc.roundTrips,
    )
    pending.rankedUnder = this.#context.ring.checksum
    waiting.admitUnbatched(pending)
    return pending
  }
}

/** Returns whether a coordinator can start the second of two commands on one key while the first is being replicated. */
function arePipelined(first: NodeCommand, second: NodeCommand): boolean {
  if (first.condition !== undefined || second.condition !== undefined) return false
  if (first.type === 'increment') return second.type === 'increment'
  return (first.type === 'set' || first.type === 'delete') && (second.type === 'set' || second.type === 'delete')
}
