/**
 * Tracks the commands of multi-key calls (batches) that have not started yet because of the in-flight limits. Before a
 * later command on the same key starts, the waiting one is started, so that the two stay in order.
 */
import type { Command } from '../protocol/index.ts'
import { isWrite, keyIdOf } from './key-order.ts'

/** A command of a multi-key call that has not started yet because of the in-flight limits. */
export interface WaitingCommand {
  readonly command: Command
  /** Starts the command now, regardless of the in-flight limits. Does nothing if it has been started already. */
  start(): void
}

export interface WaitingBatch {
  unstarted(): readonly WaitingCommand[]
}

export class Backlog {
  /** Number of batches that have commands waiting. */
  size = 0
  /** The batches whose commands are not in `#byKey` yet. A batch is indexed only when another call has to search it. */
  readonly #unindexed = new Set<WaitingBatch>()
  /** For each batch that is indexed in `#byKey`, the IDs of the keys under which it appears there. */
  readonly #indexed = new Map<WaitingBatch, readonly string[]>()
  /** The waiting commands of each key, with the oldest batch first. */
  readonly #byKey = new Map<string, Map<WaitingBatch, WaitingCommand[]>>()

  add(batch: WaitingBatch): void {
    if (!this.#indexed.has(batch)) this.#unindexed.add(batch)
    this.size = this.#indexed.size + this.#unindexed.size
  }

  delete(batch: WaitingBatch): void {
    if (this.size === 0) return
    for (const id of this.#indexed.get(batch) ?? []) {
      const batches = this.#byKey.get(id)
      if (batches?.delete(batch) && batches.size === 0) this.#byKey.delete(id)
    }
    this.#indexed.delete(batch)
    this.#unindexed.delete(batch)
    this.size = this.#indexed.size + this.#unindexed.size
  }

  /**
   * Starts the commands on the same key that are still waiting in earlier batches, so that they take effect before
   * `command`. `own` is the batch that `command` belongs to, if any.
   */
  startBefore(command: Command, own?: WaitingBatch): void {
    if (this.size === 0 || command.type === 'lease') return
    if (this.size === 1 && own !== undefined && this.#unindexed.has(own)) return
    for (const batch of this.#unindexed) this.#index(batch)
    const batches = this.#byKey.get(keyIdOf(command))
    for (const [batch, waiting] of batches ?? []) {
      if (batch === own) return
      const other = (waiting[0] as WaitingCommand).command
      if (other.type === 'lease' || !(isWrite(other) || isWrite(command))) continue
      batches?.delete(batch)
      if (batches?.size === 0) this.#byKey.delete(keyIdOf(command))
      for (const { start } of waiting) start()
    }
  }

  #index(batch: WaitingBatch): void {
    const ids = batch.unstarted().map((waiting) => {
      const id = keyIdOf(waiting.command)
      const batches = this.#byKey.get(id) ?? new Map<WaitingBatch, WaitingCommand[]>()
      const commands = batches.get(batch) ?? []
      commands.push(waiting)
      this.#byKey.set(id, batches.set(batch, commands))
      return id
    })
    this.#unindexed.delete(batch)
    this.#indexed.set(batch, ids)
  }
}
