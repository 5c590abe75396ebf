/**
 * Client order: while a command waits, for a claim, a fetch or another node, what its client sends to the same key stands
 * behind it. Only reads go side by side.
 *
 *      under way │ behind
 *      set       │ get  get  set        when the first is begun, or answered by the node that it was passed on to …
 *      get  get  │ set                  … the reads go on together, and the last waits for both
 */
import type { CommandView } from '@ringhold/sdk/protocol'
import { isSameKey } from '../key-reference.ts'
import type { Origin } from '../ownership/decide.ts'
import type { Line, PendingCommand } from './pending-command.ts'

export class ClientOrder {
  /** By token. Each has a command that waits, and those are bounded. */
  readonly #lines = new Map<number, Line[]>()

  /** ahead is the line that a command has to stand in; undefined: it may go on. */
  ahead(command: CommandView, origin: Origin): Line | undefined {
    const line = this.#lines.size > 0 && isOrdered(command, origin) ? this.#lineOf(command) : undefined
    return line !== undefined && (command.isWrite || line.isWriting || line.behind.length > 0) ? line : undefined
  }

  /** enter takes a command that cannot be done at once. */
  enter(pending: PendingCommand): void {
    const { command, origin, token } = pending
    if (!isOrdered(command, origin)) return
    pending.line = this.#lineOf(command)
    if (pending.line === undefined) {
      const { client, cache, key, isWrite } = command
      pending.line = { client, cache, key, underWay: 1, isWriting: isWrite, behind: [] }
      const others = this.#lines.get(token)
      if (others === undefined) this.#lines.set(token, [pending.line])
      else others.push(pending.line)
    } else if (this.ahead(command, origin) === undefined) pending.line.underWay++
    else pending.line.behind.push(pending)
  }

  /** leave takes note that nothing can overtake a command any more, and returns those whose turn it is. */
  leave(pending: PendingCommand): PendingCommand[] {
    const { line, token } = pending
    pending.line = undefined
    if (line === undefined || --line.underWay > 0) return []
    const firstWrite = line.behind.findIndex(({ command }) => command.isWrite)
    line.isWriting = firstWrite === 0
    line.underWay = firstWrite < 0 ? line.behind.length : Math.max(1, firstWrite)
    if (line.underWay === 0) {
      const lines = this.#lines.get(token) as Line[]
      lines.splice(lines.indexOf(line), 1)
      if (lines.length === 0) this.#lines.delete(token)
    }
    return line.behind.splice(0, line.underWay)
  }

  #lineOf(command: CommandView): Line | undefined {
    return this.#lines.get(command.token)?.find((line) => line.client === command.client && isSameKey(line, command))
  }
}

/** What a peer passes on has stood in line there. Whoever waits for a lease may wait for a write of its own client. */
function isOrdered({ client, type }: CommandView, origin: Origin): boolean {
  return client !== 0 && type !== 'lease' && (origin === 'direct' || origin === 'plain')
}
