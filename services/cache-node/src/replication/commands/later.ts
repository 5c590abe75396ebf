/** Later stands for an outcome that comes with a later input. A stream has thousands under way, and a promise takes ten objects for each. */
import type { RingholdError } from '@ringhold/sdk/protocol'
import type { CommandCallback, CommandResult } from './executed.ts'

export class DeferredResult implements CommandCallback {
  #done: CommandCallback | undefined = undefined
  #onEnd: (() => void)[] | undefined = undefined

  /** tell names the one who takes the outcome. To be called at once. */
  deliverTo(done: CommandCallback): void {
    this.#done = done
  }

  /** onEnd has a function called when it is over, whatever has come of it. */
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
