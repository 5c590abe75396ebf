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
import type { ClientQueue, PendingCommand } from './pending-command.ts'

export class ClientOrder {
  /** By token. Each has a command that waits, and those are bounded. */
  readonly #queues = new Map<number, ClientQueue[]>()

  /** ahead is the line that a command has to stand in; undefined: it may go on. */
  blockingQueue(command: CommandView, origin: Origin): ClientQueue | undefined {
    const queue = this.#queues.size > 0 && isOrdered(command, origin) ? this.#queueOf(command) : undefined
    return queue !== undefined && (command.isWrite || queue.isWriting || queue.behind.length > 0) ? queue : undefined
  }

  /** enter takes a command that cannot be done at once. */
  enter(pending: PendingCommand): void {
    const { command, origin, token } = pending
    if (!isOrdered(command, origin)) return
    pending.queue = this.#queueOf(command)
    if (pending.queue === undefined) {
      const { client, cache, key, isWrite } = command
      pending.queue = { client, cache, key, inFlight: 1, isWriting: isWrite, behind: [] }
      const others = this.#queues.get(token)
      if (others === undefined) this.#queues.set(token, [pending.queue])
      else others.push(pending.queue)
    } else if (this.blockingQueue(command, origin) === undefined) pending.queue.inFlight++
    else pending.queue.behind.push(pending)
  }

  /** leave takes note that nothing can overtake a command any more, and returns those whose turn it is. */
  leave(pending: PendingCommand): PendingCommand[] {
    const { queue, token } = pending
    pending.queue = undefined
    if (queue === undefined || --queue.inFlight > 0) return []
    const firstWrite = queue.behind.findIndex(({ command }) => command.isWrite)
    queue.isWriting = firstWrite === 0
    queue.inFlight = firstWrite < 0 ? queue.behind.length : Math.max(1, firstWrite)
    if (queue.inFlight === 0) {
      const queues = this.#queues.get(token) as ClientQueue[]
      queues.splice(queues.indexOf(queue), 1)
      if (queues.length === 0) this.#queues.delete(token)
    }
    return queue.behind.splice(0, queue.inFlight)
  }

  #queueOf(command: CommandView): ClientQueue | undefined {
    return this.#queues
      .get(command.token)
      ?.find((queue) => queue.client === command.client && isSameKey(queue, command))
  }
}

/** What a peer passes on has stood in line there. Whoever waits for a lease may wait for a write of its own client. */
function isOrdered({ client, type }: CommandView, origin: Origin): boolean {
  return client !== 0 && type !== 'lease' && (origin === 'direct' || origin === 'plain')
}
