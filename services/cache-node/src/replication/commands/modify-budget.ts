/**
 * Bounds the memory of read-modify-writes on large values while they wait for replicas. Backpressure on input bounds
 * plain writes, but a touch or an `APPEND` of a few bytes copies and replicates the whole value.
 * Commands on small values, such as counters, are neither counted nor held back.
 */
import type { CommandView } from '@ringhold/sdk/protocol'
import { EntryHead } from '../../store/entry-head.ts'
import type { ReplicationContext } from '../context.ts'
import { isDerived } from './derive.ts'
import type { Write } from './in-flight-write.ts'

export class ModifyBudget {
  readonly #context: ReplicationContext
  readonly #head = new EntryHead({ isPeek: true })
  /** The key hashes (slots) whose queued commands wait for the budget, oldest first. */
  readonly #waiting = new Set<number>()
  #bytes = 0

  constructor(context: ReplicationContext) {
    this.#context = context
  }

  /** Returns whether a command would modify a large value while the budget is used up. */
  blocks(command: CommandView): boolean {
    const { store, now, settings } = this.#context
    if (this.#bytes < settings.modifiedBytesMax || !isDerived(command)) return false
    const head = this.#head
    return store.readInto(command.token, command, now, head) === 'hit' && head.length >= settings.largeModifiedBytes
  }

  wait(slot: number): void {
    this.#waiting.add(slot)
  }

  /** Counts the new value and the reply of a read-modify-write, if they are large. */
  add(write: Write): void {
    const { change, derived } = write
    const bytes = (change.type === 'entry' ? change.value.length : 0) + (derived?.returnedBytes ?? 0)
    if (bytes < this.#context.settings.largeModifiedBytes) return
    write.modifiedBytes = bytes
    this.#bytes += bytes
  }

  /** Stops counting a write, and yields the slots to resume until their commands have used up the budget again. */
  *release({ modifiedBytes }: Write): Generator<number> {
    this.#bytes -= modifiedBytes
    for (const slot of this.#waiting) {
      if (this.#bytes >= this.#context.settings.modifiedBytesMax) return
      this.#waiting.delete(slot)
      yield slot
    }
  }
}
