import { RingholdError } from '../protocol/index.ts'
import { Waiters } from '../time/timers.ts'

/** Admission bounds what is under way in a client: calls, and bytes of values on their way to nodes. */
export class Admission {
  /** Who waits until nothing is under way any more; undefined: nobody ever did. */
  #idle: Waiters | undefined
  readonly #callsMax: number
  readonly #bytesMax: number
  /** How many calls, and bytes of values, are under way. */
  calls = 0
  bytes = 0

  constructor(callsMax: number, bytesMax: number) {
    this.#callsMax = callsMax
    this.#bytesMax = bytesMax
  }

  /** hasRoomFor tells whether one more call may enter. The bytes of one always have room where there are no others. */
  hasRoomFor(bytes: number): boolean {
    return this.calls < this.#callsMax && (bytes === 0 || this.bytes === 0 || this.bytes + bytes <= this.#bytesMax)
  }

  /** enter takes room for a call. Throws RINGHOLD_QUEUE_FULL where there is none. */
  enter(bytes: number): void {
    if (!this.hasRoomFor(bytes)) {
      const isFull = this.calls >= this.#callsMax
      throw queueFull(
        isFull ? `${this.calls} calls are already in flight` : `${this.bytes} bytes are already in flight`,
      )
    }
    this.calls++
    this.bytes += bytes
  }

  /** whenIdle resolves when nothing is under way any more, and after `ms` at the latest. */
  whenIdle(ms: number): Promise<void> {
    this.#idle ??= new Waiters()
    return this.#idle.wait(ms)
  }

  /** leave gives back the room of a call that has entered. */
  leave(bytes: number): void {
    this.bytes -= bytes
    if (--this.calls === 0) this.#idle?.notify()
  }
}

function queueFull(detail: string): RingholdError {
  return new RingholdError('RINGHOLD_QUEUE_FULL', { detail })
}
