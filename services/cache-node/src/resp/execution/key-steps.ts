/** The steps that use Ringhold's own get, set and delete, and the base class of all steps that can write a key. */
import {
  type Condition,
  collectionTypeOf,
  freshOf,
  type Hit,
  type Miss,
  type Outcome,
  RingholdError,
  type Version,
} from '@ringhold/sdk/internal/protocol'
import { CommandError, wrongType } from '../../operations/wire/errors.ts'
import type { KeyArguments, ProgramSection, ScriptMessage, Unexecuted } from '../../operations/wire/program.ts'
import { noReply, ok, type Protocol, type Reply } from '../../operations/wire/reply.ts'
import { type CommandCallback, type CommandResult, DeferredResult } from '../../replication/commands/command-result.ts'
import { unlessOverwriting } from '../../replication/commands/late-writes.ts'
import type { HitSink } from '../../replication/hit-sink.ts'
import type { NodeCommand } from '../../replication/node-command.ts'
import { retryWindowMs } from './attempts.ts'
import type { Key } from './key.ts'
import { isOversized, withKey } from './oversized.ts'
import { errorReplyOf, Step } from './steps.ts'
import { unexecutedOf } from './unexecuted.ts'

/** The reply to a late write that would have overwritten a newer value (see presence.ts). */
export const overtaken = new CommandError(
  'ERR the command was not executed, because the client has closed the connection and the key was written since',
)

const present: Condition = { type: 'present' }

/** The commands of a step, as a section of a merged operation (merging.ts). */
export interface StepSection extends ProgramSection {
  readonly key: Key
  readonly protocol: Protocol
  /** The flags that the program needs for these commands. */
  readonly flags: number
}

/** A step that executes Ringhold's own commands. The replication engine retries them until the step's deadline. */
export abstract class KeyStep extends Step implements CommandCallback {
  declare key: Key | undefined
  /** The Redis command that a plain get, set or delete stands for, until the step is sent on its own. */
  declare source: (KeyArguments & { readonly protocol: Protocol }) | undefined
  /** Whether the step must be sent on its own. */
  declare isAlone: boolean

  constructor(token: number, isWrite: boolean) {
    super(token, isWrite)
    this.key = undefined
    this.source = undefined
    this.isAlone = false
  }

  /** Returns the step's commands for a merged operation, or undefined if it has none. */
  section(): StepSection | undefined {
    const { key, source } = this
    return key && source && { key, commands: [source], isTransaction: false, protocol: source.protocol, flags: 0 }
  }

  /** Receives the replies of the step's section. */
  answer([reply]: readonly Reply[], _published?: readonly ScriptMessage[]): void {
    if (reply instanceof CommandError) this.reject(reply)
    else this.finish(reply as Reply)
  }

  /**
   * Receives a command's outcome. Exactly one of `resolve` and `reject` is called, possibly before `submit` returns. If
   * the call comes later, it comes from inside the replication engine, and must not submit a command synchronously.
   */
  abstract resolve(outcome: Outcome): void

  succeed({ outcome }: CommandResult): void {
    this.resolve(outcome)
  }

  /** Whether a command whose outcome is unknown cannot have changed anything. */
  protected get isHarmless(): boolean {
    return !this.isWrite
  }

  fail(error: unknown): void {
    const isHarmless = this.isHarmless && error instanceof RingholdError
    this.reject(isHarmless ? new RingholdError(error.code, { ...error.facts, executed: 'no' }) : error)
  }

  /** Starts a command. A hit in the local store is written to `sink`, and only then does the method return true. */
  protected submit(command: NodeCommand, sink?: HitSink, receivedAt?: number): boolean {
    const { backend, now, isWatching } = this.host
    this.source = undefined
    command.caller = this.caller
    command.needsCoordinator = isWatching
    command.retryMs = Math.max(1, retryWindowMs - Math.max(0, now - this.acceptedAt)) | 0
    let result: CommandResult | DeferredResult | undefined
    try {
      result = backend.begin(command, sink, receivedAt, this)
    } catch (error) {
      this.fail(error)
      return false
    }
    if (result instanceof DeferredResult) result.deliverTo(this)
    else if (result !== undefined) this.resolve(result.outcome)
    return result === undefined
  }
}

/**
 * A step that replies with a key's value. If earlier replies are pending and there is no memory to keep the value, it
 * reads the key again after they have been written.
 */
export class Read extends KeyStep {
  constructor(key: Key) {
    super(key.token, false)
    this.key = key
  }

  start(): void {
    const { output, now } = this.host
    const sink = this.host.isNext(this) ? output : undefined
    if (!this.submit((this.key as Key).command('get'), sink, now)) return
    this.readVersion = output.version
    if (output.isDeferred) this.state = 'deferred'
    else if (collectionTypeOf(output.contentType) !== undefined) this.#refuseCollection()
    else this.finish(noReply)
  }

  resolve(outcome: Outcome): void {
    const fresh = freshOf(outcome as Hit | Miss)
    if (this.host.holdsBack(this, outcome as Hit | Miss)) return
    if (fresh.type === 'miss') this.finish(null)
    else if (collectionTypeOf(fresh.contentType) !== undefined) this.#refuseCollection()
    else this.host.deliver(this, fresh.value)
  }

  /** Replies to a read that found a collection: `GET` gets a WRONGTYPE error, and `MGET` gets null for that key. */
  #refuseCollection(): void {
    this.finish(this.list === undefined ? wrongType : null)
  }
}

/**
 * The base class of every write of a Redis client. It applies the rule for late writes, and records which versions are
 * the client's own (see presence.ts).
 */
export abstract class GuardedStep extends KeyStep {
  /** The command that was submitted last. */
  declare protected command: NodeCommand | undefined
  /** Whether the step's commands can overwrite the key. If so, the coordinator decides whether they really would. */
  declare protected mayOverwrite: boolean
  /** Whether the step's commands can create the key by adding to it, as `INCR` does. */
  declare protected mayAdd: boolean
  declare private isOvertaken: boolean

  constructor(token: number, isWrite: boolean) {
    super(token, isWrite)
    this.command = undefined
    this.mayOverwrite = false
    this.mayAdd = false
    this.isOvertaken = false
  }

  resolve(outcome: Outcome): void {
    const command = this.command as NodeCommand
    const unexecuted = unexecutedOf(command, outcome, this.host.backend)
    if (unexecuted?.type !== 'late') {
      const isOwn = command.isWrite && !this.isOvertaken && outcome.type !== 'condition-failed'
      if (isOwn && 'version' in outcome && outcome.version) this.host.presence.wrote(outcome.version)
      this.completed(outcome, unexecuted)
    } else if (this.isOvertaken) this.refuse()
    else this.resend(command, unexecuted.version)
  }

  /** Submits a command, with a guard if it writes. */
  protected send(command: NodeCommand): void {
    if (command.isWrite) command.guard = this.host.presence.guard
    this.command = command
    this.isOvertaken = false
    this.submit(command)
  }

  /** Receives the outcome of a command that was not late. `unexecuted` is set if an operation must be sent again. */
  protected abstract completed(outcome: Outcome, unexecuted?: Unexecuted): void

  /** Called instead of `completed` for an overtaken write that would have overwritten the key. */
  protected refuse(): void {
    this.noteRefusal()
    this.reject(overtaken)
  }

  /** Whether the coordinator can judge the step's commands as one write, once they have been overtaken. */
  protected get mayRunOvertaken(): boolean {
    return true
  }

  /** The condition that keeps the step's commands from creating their key. */
  protected get unlessCreating(): Condition {
    return present
  }

  protected noteRefusal(): void {
    const { presence } = this.host
    this.noteFailure()
    presence.refusedTokens ??= new Set()
    presence.refusedTokens.add(this.token)
  }

  private resend(command: NodeCommand, version: Version): void {
    const { presence } = this.host
    presence.decide(version, (decision) => {
      this.isOvertaken = decision === 'overtaken'
      if (this.isOvertaken && !this.mayRunOvertaken) return this.refuse()
      // A write that cannot overwrite runs in any case. It had a guard only to learn whether it is overtaken.
      if (!this.mayOverwrite) command.guard = undefined
      else command.guard = decision === 'overtaken' ? unlessOverwriting : decision
      // After a refused `SET key 0 EX 60 NX`, an `INCR` must not create the counter, because it would never expire.
      if (this.isOvertaken && this.mayAdd && presence.refusedTokens?.has(this.token))
        command.condition = this.unlessCreating
      this.submit(command)
    })
  }
}

/** An unconditional set or delete. */
export class PlainWrite extends GuardedStep {
  constructor(command: NodeCommand) {
    super(command.token, true)
    this.command = command
    this.mayOverwrite = command.type === 'set'
    this.sentBytes = command.valueLength
  }

  start(): void {
    this.send(this.command as NodeCommand)
  }

  override reject(error: unknown): void {
    const reply = errorReplyOf(error, this.host.backend)
    super.reject(isOversized(reply) ? withKey(reply, this.command as NodeCommand) : reply)
  }

  protected completed({ type }: Outcome): void {
    this.finish(type === 'deleted' ? 1 : type === 'absent' ? 0 : ok)
  }
}
