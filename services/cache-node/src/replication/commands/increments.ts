/**
 * Increments in flight: the next one of the same number goes on from what the last one makes of it, and does not wait until that is
 * applied. Copies travel in the order of their versions, so whoever has the later one has the effect of all before it.
 */
import type { CommandView } from '@ringhold/sdk/protocol'
import type { Entry } from '../../store/store.ts'
import { isSameKey } from '../key-reference.ts'
import type { Write } from './write.ts'

interface IncrementRun {
  last: Write
  size: number
}

export class PipelinedIncrements {
  /** By the slot of their key. */
  readonly #runs = new Map<number, IncrementRun>()

  started(write: Write): void {
    const run = this.#runs.get(write.keySlot)
    if (run === undefined) this.#runs.set(write.keySlot, { last: write, size: 1 })
    else {
      run.last = write
      run.size++
    }
  }

  ended({ keySlot }: Write): void {
    const run = this.#runs.get(keySlot)
    if (run !== undefined && --run.size === 0) this.#runs.delete(keySlot)
  }

  /** last is the number as it will be, where all `inFlight` writes of the slot are increments of this key. */
  last(command: CommandView, slot: number, inFlight: number): Entry | undefined {
    const run = this.#runs.get(slot)
    if (run?.size !== inFlight) return undefined
    const { place, change } = run.last
    return isSameKey(place, command) && change.type === 'entry' ? change : undefined
  }
}
