import type { RingholdError } from '@ringhold/sdk/protocol'
import type { CommandCallback, CommandResult } from './executed.ts'

/**
 * A lightweight alternative to a promise, for a command that completes later. One stream can have thousands of commands
 * in flight, and a promise would allocate about ten objects for each.
 */
export class DeferredResult implements CommandCallback {
  #done: CommandCallback | undefined = undefined
  #onEnd: (() => void)[] | undefined = undefined

  /** Sets the callback that receives the result. Call it synchronously, because an earlier result is not stored. */
  deliverTo(done: CommandCallback): void {
    this.#done = done
  }

  /** Registers a function to call when the command completes, whether it succeeds or fails. */
  onEnd(ended: () => void): void {
    this.#onEnd = [...(this.#onEnd ?? []), ended]
  }

  succeed(result: CommandResult): void {
    this.#done?.succeed(result)
    this.#end()
  }

  fail(error: RingholdError): void {
    this.#done?.fail(error)
    this.#end()
  }

  #end(): void {
    if (this.#onEnd !== undefined) for (const ended of this.#onEnd) ended()
  }
}
