import { hash32, hash32Bytes } from '../ring/index.ts'
import type { Attempt } from './attempt.ts'

/** The commands in flight for one key hash. Keys with the same hash wait for each other, which is harmless. */
interface CommandsInFlight {
  /** The request that carries all of these commands, or undefined if they are spread over several. */
  request: object | undefined
  commands: number
  writes: number
}

/**
 * Tracks the keys of commands that were sent but not yet answered. Concurrent HTTP requests can be reordered, so a
 * command must wait while another request has its key in flight. Reads of the same key do not wait for each other.
 */
export class KeysInFlight {
  readonly #byHash = new Map<number, CommandsInFlight>()
  readonly #onFree: () => void

  /** `onFree` is called whenever the last command in flight for a key has ended. */
  constructor(onFree = () => {}) {
    this.#onFree = onFree
  }

  /**
   * Returns whether sending the attempt in `request` could reorder it with a conflicting command in another request.
   */
  mustWait(attempt: Attempt, request: object): boolean {
    if (this.#byHash.size === 0) return false
    const inFlight = this.#byHash.get(hashOf(attempt))
    if (inFlight === undefined || inFlight.request === request) return false
    return inFlight.writes > 0 || isWrite(attempt)
  }

  add(attempt: Attempt, request: object): void {
    const hash = hashOf(attempt)
    const inFlight = this.#byHash.get(hash) ?? { request, commands: 0, writes: 0 }
    if (inFlight.commands === 0) this.#byHash.set(hash, inFlight)
    if (inFlight.request !== request) inFlight.request = undefined
    if (isWrite(attempt)) inFlight.writes++
    inFlight.commands++
  }

  /** Stops tracking an attempt that was answered or cancelled. */
  delete(attempt: Attempt): void {
    const hash = hashOf(attempt)
    const inFlight = this.#byHash.get(hash) as CommandsInFlight
    if (isWrite(attempt)) inFlight.writes--
    if (--inFlight.commands > 0) return
    this.#byHash.delete(hash)
    this.#onFree()
  }
}

function isWrite({ command }: Attempt): boolean {
  return command.type !== 'get'
}

function hashOf({ command: { key } }: Attempt): number {
  return typeof key === 'string' ? hash32(key, 0) : hash32Bytes(key, 0)
}
