/**
 * Tracks the commands of multi-key calls (jobs) that have not started yet because of the in-flight limits. Before a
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

export interface WaitingJob {
  unstarted(): readonly WaitingCommand[]
}

export class Backlog {
  /** Number of jobs that have commands waiting. */
  size = 0
  /** The jobs whose commands are not in `#byKey` yet. A job is indexed only when another call has to search it. */
  readonly #unindexed = new Set<WaitingJob>()
  /** For each job that is indexed in `#byKey`, the IDs of the keys under which it appears there. */
  readonly #indexed = new Map<WaitingJob, readonly string[]>()
  /** The waiting commands of each key, with the oldest job first. */
  readonly #byKey = new Map<string, Map<WaitingJob, WaitingCommand[]>>()

  add(job: WaitingJob): void {
    if (!this.#indexed.has(job)) this.#unindexed.add(job)
    this.size = this.#indexed.size + this.#unindexed.size
  }

  delete(job: WaitingJob): void {
    if (this.size === 0) return
    for (const id of this.#indexed.get(job) ?? []) {
      const jobs = this.#byKey.get(id)
      if (jobs?.delete(job) && jobs.size === 0) this.#byKey.delete(id)
    }
    this.#indexed.delete(job)
    this.#unindexed.delete(job)
    this.size = this.#indexed.size + this.#unindexed.size
  }

  /**
   * Starts the commands on the same key that are still waiting in earlier jobs, so that they take effect before
   * `command`. `own` is the job that `command` belongs to, if any.
   */
  startBefore(command: Command, own?: WaitingJob): void {
    if (this.size === 0 || command.type === 'lease') return
    if (this.size === 1 && own !== undefined && this.#unindexed.has(own)) return
    for (const job of this.#unindexed) this.#index(job)
    const jobs = this.#byKey.get(keyIdOf(command))
    for (const [job, waiting] of jobs ?? []) {
      if (job === own) return
      const other = (waiting[0] as WaitingCommand).command
      if (other.type === 'lease' || !(isWrite(other) || isWrite(command))) continue
      jobs?.delete(job)
      if (jobs?.size === 0) this.#byKey.delete(keyIdOf(command))
      for (const { start } of waiting) start()
    }
  }

  #index(job: WaitingJob): void {
    const ids = job.unstarted().map((waiting) => {
      const id = keyIdOf(waiting.command)
      const jobs = this.#byKey.get(id) ?? new Map<WaitingJob, WaitingCommand[]>()
      const commands = jobs.get(job) ?? []
      commands.push(waiting)
      this.#byKey.set(id, jobs.set(job, commands))
      return id
    })
    this.#unindexed.delete(job)
    this.#indexed.set(job, ids)
  }
}
