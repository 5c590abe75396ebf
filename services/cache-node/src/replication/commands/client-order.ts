import type { CommandView } from '@ringhold/sdk/protocol'
import { isSameKey } from '../key-reference.ts'
import type { Origin } from '../ownership/decide.ts'
import type { ClientQueue, PendingCommand } from './pending-command.ts'

/**
 * Keeps one client's commands on one key in order. While a command waits for a claim, a fetch or another node, later
 * ones queue behind it. Only reads run concurrently.
 *
 *      in flight │ queued
 *      set       │ get  get  set      once the set has started here, or its forward was answered,
 *      get  get  │ set                the reads run together, and the last set waits for both
 */
export class ClientOrder {
  /** The per-client queues, by ring token. Their number is bounded because each holds at least one waiting command. */
  readonly #queues = new Map<number, ClientQueue[]>()

  /** Returns the queue in which a command must wait, or undefined if it can run now. */
  blockingQueue(command: CommandView, origin: Origin): ClientQueue | undefined {
    const queue = this.#queues.size > 0 && isOrdered(command, origin) ? this.#queueOf(command) : undefined
    return queue !== undefined && (command.isWrite || queue.isWriting || queue.behind.length > 0) ? queue : undefined
  }

  /** Adds a command that cannot complete immediately to the queue for its client and key. */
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

  /**
   * Removes a command that can no longer be reordered from its queue, and returns the queued commands that may run
   * next.
   */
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

/**
 * Returns whether a command must keep its order relative to its client's other commands. Forwarded commands were
 * already ordered by the sending node. Lease requests are exempt, because one may be waiting for a later write from the
 * same client.
 */
function isOrdered({ client, type }: CommandView, origin: Origin): boolean {
  return client !== 0 && type !== 'lease' && (origin === 'direct' || origin === 'plain')
}
