/** A promise API for Ringhold's own commands, for Redis commands such as `RENAME` that are made of several. */
import type { Outcome } from '@ringhold/sdk/internal/protocol'
import type { NodeCommand } from '../../replication/node-command.ts'
import type { Caller } from './backend.ts'
import { GuardedStep } from './key-steps.ts'
import type { Barrier } from './steps.ts'

/** The caller of commands that must run even if the connection closes. */
const persistent: Caller = { destroyed: false, checkHangUp: () => {} }

/**
 * How a command relates to its client:
 *
 *      'begins'      it is an ordinary command: it stops with the connection, and is refused if it overwrites too late
 *      'continues'   it runs even if the connection closes, because it continues what an earlier command has begun
 *      'corrects'    like 'continues', and it is never refused as late, because it repairs the barrier's own write
 */
export type BarrierRole = 'begins' | 'continues' | 'corrects'

/** Executes a command of a barrier, with retries. */
export function outcomeOf(barrier: Barrier, command: NodeCommand, role: BarrierRole = 'begins'): Promise<Outcome> {
  return new Promise((resolve, reject) => new AwaitedCommand({ barrier, command, role }, resolve, reject).start())
}

/** A command that reports its outcome to a promise, instead of replying through the connection's pipeline. */
class AwaitedCommand extends GuardedStep {
  protected readonly completed: (outcome: Outcome) => void
  override readonly reject: (error: unknown) => void
  readonly #role: BarrierRole

  constructor(
    { barrier, command, role }: { barrier: Barrier; command: NodeCommand; role: BarrierRole },
    resolve: (outcome: Outcome) => void,
    reject: (error: unknown) => void,
  ) {
    super(command.token, command.isWrite)
    this.host = barrier.host
    this.acceptedAt = role === 'begins' ? barrier.acceptedAt : barrier.host.backend.now()
    this.commandName = barrier.commandName
    this.command = command
    this.mayOverwrite = role === 'begins' && command.type === 'set'
    this.completed = resolve
    this.reject = reject
    this.#role = role
  }

  override get caller(): Caller {
    return this.#role === 'begins' ? this.host.caller : persistent
  }

  start(): void {
    const command = this.command as NodeCommand
    if (this.#role === 'corrects') this.submit(command)
    else this.send(command)
  }
}
