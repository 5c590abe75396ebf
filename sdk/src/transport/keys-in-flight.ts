/**
 * Keys under way are those of attempts that were sent and are not answered yet, for requests that overtake each other: what
 * concerns one key waits until the others have answered for it. Reads of a key do not wait for each other.
 */
import { hash32, hash32Bytes } from '../ring/index.ts'
import type { Attempt } from './attempt.ts'

/** What is under way for the keys of one hash. Those that share it wait for each other, which is harmless. */
interface UnderWay {
  /** The request that has all of them; undefined: there are several. */
  request: object | undefined
  commands: number
  writes: number
}

export class KeysUnderWay {
  readonly #byHash = new Map<number, UnderWay>()
  readonly #onFree: () => void

  /** `onFree` is called when nothing is under way any more for some key. */
  constructor(onFree = () => {}) {
    this.#onFree = onFree
  }

  /** mustWait tells whether an attempt would overtake one of another request, or be overtaken by it. */
  mustWait(attempt: Attempt, request: object): boolean {
    if (this.#byHash.size === 0) return false
    const underWay = this.#byHash.get(hashOf(attempt))
    if (underWay === undefined || underWay.request === request) return false
    return underWay.writes > 0 || isWrite(attempt)
  }

  add(attempt: Attempt, request: object): void {
    const hash = hashOf(attempt)
    const underWay = this.#byHash.get(hash) ?? { request, commands: 0, writes: 0 }
    if (underWay.commands === 0) this.#byHash.set(hash, underWay)
    if (underWay.request !== request) underWay.request = undefined
    if (isWrite(attempt)) underWay.writes++
    underWay.commands++
  }

  /** delete takes off an attempt that was added: it is answered, or nobody waits for it any more. */
  delete(attempt: Attempt): void {
    const hash = hashOf(attempt)
    const underWay = this.#byHash.get(hash) as UnderWay
    if (isWrite(attempt)) underWay.writes--
    if (--underWay.commands > 0) return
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
