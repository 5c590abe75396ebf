/** The steps that use Ringhold's own get, set and delete, and the base class of all steps that can write a key. */
import { type CommandView, freshOf, type Hit, hashType, type Miss, type Outcome } from '@ringhold/sdk/protocol'
import { wrongType } from '../wire/errors.ts'
import { noReply, ok } from '../wire/reply.ts'
import { type Receiver, submit } from './attempts.ts'
import type { Key } from './key.ts'
import { Step } from './steps.ts'

/**
 * A step that replies with a key's value. If earlier replies are pending and there is no memory to keep the value, it
 * reads the key again after they have been written.
 */
export class Read extends Step implements Receiver {
  readonly #key: Key

  constructor(key: Key) {
    super(key.token, false)
    this.#key = key
  }

  start(): void {
    const { backend, output, now } = this.host
    const sink = this.host.isNext(this) ? output : undefined
    if (!submit(backend, this.#key.command('get'), this, sink, now)) return
    if (output.isDeferred) this.state = 'deferred'
    else if (output.contentType === hashType) this.#refuseHash()
    else this.finish(noReply)
  }

  resolve(outcome: Outcome): void {
    const fresh = freshOf(outcome as Hit | Miss)
    if (fresh.type === 'miss') this.finish(null)
    else if (fresh.contentType === hashType) this.#refuseHash()
    else this.host.deliver(this, fresh.value)
  }

  /** Replies to a read that found a hash: `GET` gets a WRONGTYPE error, and `MGET` gets null for that key. */
  #refuseHash(): void {
    this.finish(this.list === undefined ? wrongType : null)
  }
}

/**
 * The base class for writes. It drops a delayed write from a disconnected client if that would overwrite a newer value
 * (see presence.ts).
 */
export abstract class GuardedStep extends Step implements Receiver {
  /** The command that was submitted last. */
  protected command: CommandView | undefined = undefined

  resolve(outcome: Outcome): void {
    const { presence, backend } = this.host
    const command = this.command as CommandView
    if (outcome.type === 'condition-failed') {
      presence.decide(outcome.version as number, (guard) => {
        if (guard === 'lost') return this.lost()
        // Reset the idempotency key before resubmitting, unless an earlier attempt may have taken effect.
        if (command.reserved === 0) command.client = command.sequence = 0
        command.guard = guard
        submit(backend, command, this)
      })
      return
    }
    if (command.isWrite && 'version' in outcome && outcome.version) presence.wrote(outcome.version)
    this.completed(outcome)
  }

  protected abstract completed(outcome: Outcome): void

  /** Called when the write is dropped, because its client has disconnected and the key has been written since. */
  protected abstract lost(): void
}

/** An unconditional set or delete. */
export class PlainWrite extends GuardedStep {
  constructor(command: CommandView) {
    super(command.token, true)
    this.command = command
    this.sentBytes = command.value.length
  }

  start(): void {
    const command = this.command as CommandView
    command.guard = this.host.presence.guard
    submit(this.host.backend, command, this)
  }

  protected completed({ type }: Outcome): void {
    this.finish(type === 'deleted' ? 1 : type === 'absent' ? 0 : ok)
  }

  /** Acknowledges a dropped write, as if it had run and then been overwritten by the newer one. */
  protected lost(): void {
    this.finish(this.command?.type === 'delete' ? 0 : ok)
  }
}
