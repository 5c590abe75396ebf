/**
 * The step that sends commands on one key to the key's coordinator as one operation (operate.ts runs it there).
 *
 * The operation says how many bytes of replies this node can take. If they need more, nothing is executed, and the step
 * runs again when it is next in line and the memory is there. So a write is never executed and its reply then dropped.
 */
import { type Hit, type Outcome, RingholdError } from '@ringhold/sdk/protocol'
import { valueBytesMaxOf } from '../../config/caches.ts'
import { CommandError } from '../wire/errors.ts'
import {
  commandBytes,
  decodeResult,
  encodeProgram,
  type KeyArguments,
  scriptFlags,
  Unexecuted,
  unexecutedIn,
} from '../wire/program.ts'
import { noReply, type Protocol, Replies, type Reply } from '../wire/reply.ts'
import type { Request } from '../wire/request.ts'
import { submit } from './attempts.ts'
import type { Key } from './key.ts'
import { GuardedStep } from './key-steps.ts'
import { errorReplyOf, Total } from './steps.ts'

/**
 * The most commands of one operation, and the most bytes of their arguments and of their replies. More commands on one
 * key are split into several operations. A single command may be larger.
 */
export const operationCommandsMax = 16_384
export const operationBytesMax = 8_388_608
/** Neighbouring commands of a plain pipeline share an operation up to this number and size. */
const mergedCommandsMax = 256
const mergedBytesMax = 65_536
/** The replies that an operation may always have: this many bytes, and a few more for each command. */
const smallReplyBytes = 4_096
const replyBytesPerCommand = 16
/** Replies of more than this many bytes count against the node's limit for large replies. */
const largeReplyBytes = 65_536

const overtaken = new CommandError(
  'ERR the command was not executed, because the client has closed the connection and the key was written since',
)

/** The part of a Redis command that concerns one key. */
export interface KeyCommand extends KeyArguments {
  /** Whether the command only reads, adds to the value, or replaces the value or its TTL. */
  readonly effect: 'reads' | 'adds' | 'overwrites'
  /** The protocol in which the client expects the reply. */
  readonly protocol: Protocol
  /** Set if the reply is added to a total instead of being sent. */
  readonly total: Total | undefined
}

/** A reply that needs no command of its own, and is sent between those of the commands. */
interface Insertion {
  /** The number of commands that precede it. */
  readonly after: number
  readonly reply: Reply | Total
}

export class Operating extends GuardedStep {
  readonly #key: Key | undefined
  readonly #commands: KeyCommand[] = []
  #insertions: Insertion[] | undefined
  #inserted = 0
  #bytes = 0
  #overwrites = false
  /** The number of commands that have a reply, and the replies that have not been sent. */
  #answered = 0
  #replies: Reply[] = []
  /** The bytes that the coordinator has said the replies need, and the part of them that is reserved on this node. */
  #neededBytes = 0
  #reservedBytes = 0
  #scriptFlags = 0
  /** Ends the turn that the step has after it was postponed. */
  #endTurn: (() => void) | undefined

  /** Without a key, the step is for a script that only computes, and runs on this node. */
  constructor(key: Key | undefined) {
    super(key?.token ?? -1, false)
    this.#key = key
    if (key === undefined) this.state = 'deferred'
  }

  hasCapacityFor({ memoryBytes }: Request): boolean {
    const { length } = this.#commands
    return length === 0 || (length < operationCommandsMax && this.#bytes + memoryBytes <= operationBytesMax)
  }

  add(command: KeyCommand): void {
    this.#commands.push(command)
    this.#bytes += commandBytes(command)
    if (command.script !== undefined) this.#scriptFlags |= scriptFlags.hasScripts
    this.isWrite ||= command.effect !== 'reads'
    this.#overwrites ||= command.effect === 'overwrites'
  }

  /** Adds a reply, or a total, that is sent after the replies of the commands so far. */
  addReply(reply: Reply | Total): void {
    this.#insertions ??= []
    this.#insertions.push({ after: this.#commands.length, reply })
  }

  /** Takes over the commands of the next step, and returns true, if both are small and have the same key. */
  merge(next: Operating): boolean {
    const isSmall = this.#commands.length < mergedCommandsMax && this.#bytes + next.#bytes <= mergedBytesMax
    if (!isSmall || next.#commands.length > 1 || next.#insertions || next.stage !== this.stage) return false
    if (this.#key === undefined || !next.#key?.equals(this.#key)) return false
    for (const command of next.#commands) this.add(command)
    return true
  }

  start(): void {
    if (this.#scriptFlags & scriptFlags.hasTurn) this.#awaitTurn()
    else this.#attempt()
  }

  #awaitTurn(): void {
    const { backend } = this.host
    backend.scripts.turns.wait((end) => {
      if (this.caller.destroyed) return end()
      this.#endTurn = end
      this.acceptedAt = backend.now()
      this.#attempt()
    })
  }

  #attempt(): void {
    const { output, largeReplies } = this.host
    if (this.#replies.length > 0) output.write(new Replies(this.#replies.splice(0)))
    // The value may grow before the next attempt, as it does while other clients append to it.
    const neededBytes = Math.ceil(this.#neededBytes * 1.125)
    if (this.#commands.length === 0) this.#deliver([])
    else if (neededBytes <= largeReplyBytes) this.#submit(neededBytes)
    else if (output.hasCapacity() && largeReplies.reserve(neededBytes)) {
      this.#reservedBytes = neededBytes
      this.#submit(neededBytes)
    } else this.#deferLater()
  }

  #submit(neededBytes: number): void {
    const { backend, presence, expectedBytes } = this.host
    const commands = this.#answered === 0 ? this.#commands : this.#commands.slice(this.#answered)
    const usualBytes = Math.min(largeReplyBytes, Math.max(smallReplyBytes, 2 * expectedBytes))
    const replyBytesMax = Math.max(neededBytes, usualBytes + replyBytesPerCommand * commands.length)
    const cache = this.#key?.cache ?? ''
    const valueBytesMax = valueBytesMaxOf(backend.caches, cache)
    // `HELLO` is a step of its own, so all commands of an operation have the same protocol.
    const { protocol } = commands[0] as KeyCommand
    const settings = { replyBytesMax, valueBytesMax, defaultTtlMs: backend.caches.get(cache)?.ttlMs, protocol, cache }
    const program = encodeProgram(settings, commands, this.#scriptFlags)
    if (this.#key === undefined) {
      this.#runHere(program)
      return
    }
    const command = this.#key.command(this.isWrite ? 'set' : 'get')
    command.operation = program
    command.contentType = 'application/octet-stream'
    command.valueBytesMax = replyBytesMax
    if (this.#overwrites) command.guard = presence.guard
    this.command = command
    submit(backend, command, this)
  }

  #runHere(program: Uint8Array): void {
    try {
      this.#receive(this.host.backend.operate(program, undefined, { now: 0, wallMs: Date.now() }).reply)
    } catch (error) {
      this.reject(error)
    }
  }

  override reject(error: unknown): void {
    const program = this.command?.operation
    const isOldNode = error instanceof RingholdError && error.code === 'RINGHOLD_UNSUPPORTED' && error.executed === 'no'
    if (isOldNode && program !== undefined) this.host.fallback.run(this.#key as Key, program, this)
    else this.#fail(errorReplyOf(error, this.host.backend))
  }

  protected completed(outcome: Outcome): void {
    this.#receive((outcome as Hit).value)
  }

  #receive(bytes: Uint8Array): void {
    const result = unexecutedIn(bytes) ?? decodeResult(bytes)
    if (Array.isArray(result)) {
      this.#deliver(result)
      return
    }
    this.#release()
    if (typeof result === 'number') {
      this.#neededBytes = result
      this.host.expect(Math.min(result, largeReplyBytes))
    } else this.#scriptFlags |= result === Unexecuted.postponed ? scriptFlags.hasTurn : scriptFlags.hasSources
    // The pipeline would not notice that a step is deferred again while it is starting that step.
    queueMicrotask(() => this.#defer())
  }

  protected lost(): void {
    this.#fail(overtaken)
  }

  #fail(error: CommandError): void {
    this.#deliver(new Array<Reply>(this.#commands.length - this.#answered).fill(error))
  }

  /** Collects the replies of the next commands. Finishes the step unless the coordinator has left some for later. */
  #deliver(results: readonly Reply[]): void {
    const replies = this.#replies
    this.#release()
    for (const result of results) {
      this.#insert()
      const { total } = this.#commands[this.#answered++] as KeyCommand
      if (total === undefined) replies.push(result)
      else total.add(result)
    }
    this.#insert()
    if (this.#answered < this.#commands.length) this.#deferLater()
    else this.finish(replies.length > 1 ? new Replies(replies) : replies.length === 0 ? noReply : (replies[0] as Reply))
  }

  /** Adds the replies that are due after those of the commands so far. */
  #insert(): void {
    for (let next = this.#insertions?.[this.#inserted]; next?.after === this.#answered; ) {
      this.#replies.push(next.reply instanceof Total ? next.reply.reply : next.reply)
      next = this.#insertions?.[++this.#inserted]
    }
  }

  #release(): void {
    if (this.#reservedBytes > 0) this.host.largeReplies.release(this.#reservedBytes)
    this.#reservedBytes = 0
    this.#endTurn?.()
    this.#endTurn = undefined
  }

  /** Lets the pipeline start the step again after a moment, in which the node serves other clients. */
  #deferLater(): void {
    this.#release()
    setTimeout(() => this.#defer(), 1)
  }

  #defer(): void {
    this.state = 'deferred'
    this.host.changed(this)
  }
}
