/** Lets a barrier execute Ringhold's commands and await their outcomes. */
import type { CommandView, Outcome } from '@ringhold/sdk/protocol'
import { CommandError } from '../wire/errors.ts'
import { submit } from './attempts.ts'
import { GuardedStep } from './key-steps.ts'
import type { Barrier } from './steps.ts'

/** Executes a command with the usual retries. Rejects if the command has a guard, and a later write has won. */
export function outcomeOf(barrier: Barrier, command: CommandView): Promise<Outcome> {
  const { host, caller, acceptedAt } = barrier
  return new Promise((resolve, reject) => {
    if (command.guard === undefined) submit(host.backend, command, { caller, acceptedAt, resolve, reject })
    else Object.assign(new AwaitedWrite(command, resolve, reject), { host, acceptedAt }).start()
  })
}

/** A guarded write that settles a promise, and is not part of the pipeline. */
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
