/** Later stands for an outcome that comes with a later input. A stream has thousands under way, and a promise takes ten objects for each. */
import type { RingholdError } from '@ringhold/sdk/protocol'
import type { Done, Executed } from './executed.ts'

export class Later implements Done {
  #done: Done | undefined = undefined
  #onEnd: (() => void)[] | undefined = undefined

  /** tell names the one who takes the outcome. To be called at once. */
  tell(done: Done): void {
    this.#done = done
  }

  /** onEnd has a function called when it is over, whatever has come of it. */
  onEnd(ended: () => void): void {
    this.#onEnd = [...(this.#onEnd ?? []), ended]
  }

  succeed(executed: Executed): void {
    this.#done?.succeed(executed)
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
