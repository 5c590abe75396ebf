/** A promise API for Ringhold's own commands, for Redis commands such as `RENAME` that are made of several. */
import type { CommandView, Outcome } from '@ringhold/sdk/protocol'
import { CommandError } from '../wire/errors.ts'
import { submit } from './attempts.ts'
import { GuardedStep } from './key-steps.ts'
import type { Barrier } from './steps.ts'

/**
 * Executes a command with retries. A write with a `guard` rejects if its client has disconnected and the key has been
 * written since.
 */
export function outcomeOf(barrier: Barrier, command: CommandView): Promise<Outcome> {
  const { host, caller, acceptedAt, client, commandName } = barrier
  return new Promise((resolve, reject) => {
    if (command.guard === undefined)
      submit(host.backend, command, { caller, acceptedAt, client, commandName, resolve, reject })
    else Object.assign(new AwaitedWrite(command, resolve, reject), { host, acceptedAt, commandName }).start()
  })
}

/** A write that reports its outcome to a promise, instead of replying through the connection's pipeline. */
class AwaitedWrite extends GuardedStep {
  protected readonly completed: (outcome: Outcome) => void
  override readonly reject: (error: unknown) => void

  constructor(command: CommandView, resolve: (outcome: Outcome) => void, reject: (error: unknown) => void) {
    super(command.token, true)
    this.command = command
    this.completed = resolve
    this.reject = reject
  }

  start(): void {
    submit(this.host.backend, this.command as CommandView, this)
  }

  protected lost(): void {
    this.reject(new CommandError('ERR the client has closed the connection, and the key was written since.'))
  }
}
