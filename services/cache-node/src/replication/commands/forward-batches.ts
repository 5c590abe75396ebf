/**
 * Forwards the commands of clients that do not know the ring in batches, one request per coordinator and event-loop
 * iteration. The coordinator executes what it can at once, and declines the rest (batch-execution.ts).
 *
 *      command ─► batch ─► coordinator ─┬─► outcome ─► client
 *                                       └─► declined, refused, slow or lost ─► routing.ts, one command at a time
 *
 * A batch has one reply, so its commands must not wait for different things. Reads therefore travel apart from writes,
 * and the writes of a batch wait for the same replicas.
 */
import { FrameReader, FrameWriter, RingholdError, readAnswer, type Version } from '@ringhold/sdk/protocol'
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
import { attemptTimeoutMs, bytesOf, newPendingCommand, type PendingCommand, type WaitingCommands } from './waiting.ts'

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
   * The routing state of each command. It stays empty unless the reply is late and the reads are sent to replicas too.
   */
  readonly pending: PendingCommand[] = []
  bytes = 0
  sentAt = 0

  constructor(owner: string, first: NodeCommand, done: CommandCallback, leftMs: number) {
    this.owner = owner
    this.isWrite = first.isWrite
    this.leftMs = leftMs
    this.commands = [first]
    this.callbacks = [done]
  }
}

/** Holds the unsent batch for one coordinator's reads, or for the writes with one replica set. */
interface Lane {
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
    return this.#openCount > 0
  }

  /**
   * Adds a command to the batch for its coordinator. Returns false, and does nothing, if the command must be routed on
   * its own.
   */
  add(command: NodeCommand, done: CommandCallback): boolean {
    const { ownership, replicas, waiting, counters, rpc } = this.#options
    const { token, isWrite } = command
    const bytes = bytesOf(command)
    if (bytes > batchedBytesMax || !this.#isSimple(command) || ownership.state(token) !== 'none') return false
    const owners = replicas.of(token)
    const [first] = owners
    if (first === undefined || first.name !== this.#context.ring.coordinator(token)) return false
    const target = isWrite ? owners : first
    const lane = this.#lanes.get(target) ?? this.#newLane(target)
    if ((lane.batch === undefined && !this.#mayBatchFor(first.name)) || !waiting.admitBatched(command)) return false
    counters.forwarded++
    const kept = command.isBorrowed ? command.kept() : command
    done.waitsFor?.('node', kept, first.name)
    if (lane.batch === undefined) {
      lane.batch = new Batch(first.name, kept, done, attemptTimeoutMs(command, this.#context, rpc.roundTrips))
      this.#open[this.#openCount++] = lane
    } else {
      lane.batch.commands.push(kept)
      lane.batch.callbacks.push(done)
    }
    lane.batch.bytes += bytes
    if (lane.batch.commands.length >= commandsMax || lane.batch.bytes >= bytesMax) this.#flush(lane)
    return true
  }

  /** Sends all batches. */
  flush(): void {
    for (let at = 0; at < this.#openCount; at++) this.#flush(this.#open[at] as Lane)
    this.#openCount = 0
  }

  #flush(lane: Lane): void {
    const { batch } = lane
    lane.batch = undefined
    if (batch !== undefined) this.#send(batch)
  }

  #newLane(target: Replica | readonly Replica[]): Lane {
    const lane = { batch: undefined }
    this.#lanes.set(target, lane)
    return lane
  }

  /**
   * Returns whether a command can be forwarded in a batch. It cannot if it must stay in order with its client's other
   * commands, has a deadline, is a retry or is already delayed. Leases and writes with large replies are excluded too.
   */
  #isSimple({ type, client, sequence, reserved, dueAt, guard, valueBytesMax = 0 }: NodeCommand): boolean {
    if (type === 'lease' || type === 'take' || type === 'get-and-touch' || valueBytesMax > batchedBytesMax) return false
    const isFirstAttempt = client === 0 && sequence === 0 && reserved === 0
    const isLate = guard !== undefined && guard.lateAt <= this.#context.now
    return isFirstAttempt && dueAt === Number.POSITIVE_INFINITY && !isLate
  }

  /** Returns whether a batch may be opened, which requires that the coordinator is healthy and this node is ready. */
  #mayBatchFor(owner: string): boolean {
    const { peers, readiness } = this.#options
    const isHealthy = peers.stateOf(owner) === 'responding' && !peers.isSuspect(owner) && !peers.isUnreachable(owner)
    return isHealthy && readiness(this.#context.now) === 'yes'
  }

  #send(batch: Batch): void {
    const { rpc } = this.#options
    const { now, wallMs, clock } = this.#context
    const { owner, isWrite, leftMs, commands } = batch
    if (isWrite) {
      batch.sequences = new Array(commands.length)
      batch.reserved = new Array(commands.length)
    }
    for (let id = 0; id < commands.length; id++) {
      const sequence = isWrite ? this.#context.nextForwardedSequence() : 0
      if (isWrite) {
        batch.sequences[id] = sequence
        batch.reserved[id] = clock.next(wallMs)
      }
      writeForwarded(this.#writer, commands[id] as NodeCommand, {
        id,
        isDirect: false,
        sequence,
        leftMs,
        hasValueLimit: true,
      })
    }
    batch.sentAt = now
    rpc.send({
      to: owner,
      request: { type: 'commands', client: isWrite ? this.#context.forwardingClient : 0, frames: this.#writer.take() },
      onResult: (result) => this.#completed(batch, result),
      timeoutMs: isWrite ? leftMs + replyMarginMs(this.#context, rpc.roundTrips) : leftMs,
      onSlow: isWrite ? undefined : () => this.#hedge(batch),
      sentAt: now,
      dueAt: now,
    })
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
    if (result === 'declined') {
      routing.resume(pending)
      return
    }
    if (batch.isWrite) routing.sentInBatch(pending, batch.sequences[id] as number, batch.reserved[id] as Version)
    routing.forwardCompleted(pending, batch, result)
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
