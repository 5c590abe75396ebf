import type { CommandView } from '@ringhold/sdk/protocol'
import type { Entry } from '../../store/store.ts'
import { isSameKey } from '../key-reference.ts'
import type { Write } from './write.ts'

interface IncrementRun {
  last: Write
  size: number
}

/**
 * Tracks in-flight increments, so that the next increment of a counter can build on the previous one without waiting
 * for it to be applied. This is safe because records are replicated in version order, and a later value includes all
 * earlier increments.
 */
export class PipelinedIncrements {
  /** The in-flight increments, by the hash slot of their key. */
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

  /**
   * Returns the entry that a counter will have after its in-flight increments. Returns undefined unless all `inFlight`
   * writes in the slot are increments and the last one is for this key.
   */
  last(command: CommandView, slot: number, inFlight: number): Entry | undefined {
    const run = this.#runs.get(slot)
    if (run?.size !== inFlight) return undefined
    const { place, change } = run.last
    return isSameKey(place, command) && change.type === 'entry' ? change : undefined
  }
}
