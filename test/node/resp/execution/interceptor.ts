/** Stands between a single node's Redis port and its executor, to record, delay or fail the commands. */

import type { CacheNode } from '#node/index.js'
import { type CommandResult, DeferredResult } from '#node/replication/commands/command-result.js'
import type { NodeCommand } from '#node/replication/node-command.js'
import type { RingholdError } from '#sdk/protocol/index.js'
import { until } from '#support/until.ts'
import type { Test } from '#tap'

/** Decides about a command. Undefined lets it run at once. */
export type Rule = (key: string, command: NodeCommand) => 'hold' | RingholdError | undefined

export class Interceptor {
  rule: Rule | undefined
  /** The keys of all commands so far, and the results of those that have run. */
  readonly keys: string[] = []
  readonly results: CommandResult[] = []
  readonly #held: { readonly key: string; readonly run: () => void }[] = []

  /** Intercepts until the test ends. The node must have no peers, so that its commands complete synchronously. */
  constructor(t: Pick<Test, 'teardown'>, { executor }: CacheNode, rule?: Rule) {
    const { begin } = executor
    const execute = (command: NodeCommand): CommandResult => {
      const result = begin.call(executor, command, 'plain') as CommandResult
      this.results.push(result)
      return result
    }
    const intercept = (command: NodeCommand): CommandResult | DeferredResult => {
      const key = Buffer.from(command.bytes.subarray(command.from, command.to)).toString()
      this.keys.push(key)
      const decision = this.rule?.(key, command)
      if (decision === undefined) return execute(command)
      const deferred = new DeferredResult()
      if (decision === 'hold') this.#held.push({ key, run: () => deferred.succeed(execute(command)) })
      else setImmediate(() => deferred.fail(decision))
      return deferred
    }
    this.rule = rule
    Object.assign(executor, { begin: intercept })
    t.teardown(() => void Object.assign(executor, { begin }))
  }

  /** Waits until at least `count` commands are held, and returns the keys of all that are. */
  async held(count = 1): Promise<string[]> {
    await until(() => this.#held.length >= count, `${count} commands are held`, { everyMs: 1 })
    return this.#held.map(({ key }) => key)
  }

  /** Executes the commands that are held, or only the one at an index. */
  release(index?: number): void {
    for (const { run } of index === undefined ? this.#held.splice(0) : this.#held.splice(index, 1)) run()
  }
}
