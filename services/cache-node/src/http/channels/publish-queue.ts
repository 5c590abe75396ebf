/**
 * Runs one access token's HTTP requests to publish, in order. Each has a connection of its own, so no time slice limits
 * them. After `workPerSlice`, the rest waits for the next event-loop iteration, and other clients run.
 */
import { type Broker, workPerSlice } from '../../pubsub/broker.ts'

export class PublishQueue {
  readonly #broker: Pick<Broker, 'work'>
  readonly #waiting: (() => void)[] = []
  #work = 0

  constructor(broker: Pick<Broker, 'work'>) {
    this.#broker = broker
  }

  /** Calls `publish` now or later. It must not throw. */
  run(publish: () => void): void {
    if (this.#work > workPerSlice) {
      this.#waiting.push(publish)
      return
    }
    const workBefore = this.#broker.work
    publish()
    this.#work += this.#broker.work - workBefore
    if (this.#work <= workPerSlice) return
    setImmediate(() => {
      this.#work = 0
      while (this.#work <= workPerSlice && this.#waiting.length > 0) this.run(this.#waiting.shift() as () => void)
    })
  }
}
