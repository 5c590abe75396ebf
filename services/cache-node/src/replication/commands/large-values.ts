/**
 * The large values on which a coordinator's operations run. Each lies in a borrowed buffer, into which only the parts
 * that the operation needs are copied from the store. A write then applies its patch to that buffer (draft.ts).
 */
import { assert, type WriterMemory } from '@ringhold/sdk/internal/protocol'
import type { KeyLocation } from '../../store/store.ts'
import { notedBytesMin, type ValueIndex, ValueNote } from '../../store/value-notes.ts'
import type { ReplicationContext } from '../context.ts'
import { reduced } from '../counts.ts'
import { applySteps, type Patch, type PatchBase } from '../patch.ts'

/** The most memory for the indexes of values. Beyond it, the least recently used index is dropped. */
export const indexBytesMax = 4_194_304
/** After this many loads of parts, the whole value is loaded, because each load looks the key up again. */
const partialLoads = 64

type Buffers = Pick<WriterMemory, 'take' | 'give'>

/** Owns the memory of large values and of their indexes. */
export class LargeValues {
  /** The size of the borrowed buffers. */
  heldBytes = 0
  readonly context: ReplicationContext
  readonly #memory: Buffers
  /** The notes that have an index, with its size, from the least to the most recently used. */
  readonly #indexed = new Map<ValueNote, number>()
  #indexBytes = 0
  /** The last preview of the running operation, and the steps of its patch. */
  #preview: { readonly steps: Uint8Array; readonly value: LargeValue } | undefined

  constructor({ context, memory }: { readonly context: ReplicationContext; readonly memory: Buffers }) {
    this.context = context
    this.#memory = memory
  }

  take(bytes: number): Uint8Array {
    const buffer = this.#memory.take(bytes)
    this.heldBytes += buffer.length
    return buffer
  }

  give(buffer: Uint8Array): void {
    this.heldBytes = reduced(this.heldBytes, buffer.length, 'the bytes of large values')
    this.#memory.give(buffer)
  }

  /** Implements `PatchBase.preview`. If the patch continues that of the last preview, that one is changed in place. */
  preview(base: LargeValue, patch: Patch): LargeValue {
    const { steps, length, lastEdit } = patch
    const last = this.#preview
    if (last?.steps === steps) return last.value
    let value: LargeValue
    if (last !== undefined && last.steps === lastEdit?.earlier) {
      value = last.value.patched({ steps: lastEdit.steps, length }, 'replaced')
      value.inheritIndex({ base: last.value, steps: lastEdit.steps })
    } else {
      this.endPreview()
      value = base.patched(patch, 'kept')
      value.updateIndex(base.index?.copy(), steps)
    }
    this.#preview = { steps, value }
    return value
  }

  /** Returns the buffer and the index of the last preview, if there is one. */
  endPreview(): void {
    if (this.#preview === undefined) return
    const { value } = this.#preview
    this.#preview = undefined
    value.index = undefined
    value.release()
  }

  /** Sets or removes the index of a note, and counts that as a use. */
  setIndex(note: ValueNote, index: ValueIndex | undefined): void {
    this.#indexBytes -= this.#indexed.get(note) ?? 0
    this.#indexed.delete(note)
    note.index = index
    if (index === undefined) return
    this.#indexed.set(note, index.bytes)
    this.#indexBytes += index.bytes
    while (this.#indexBytes > indexBytesMax) this.setIndex(this.#indexed.keys().next().value as ValueNote, undefined)
  }
}

export class LargeValue implements PatchBase {
  readonly length: number
  readonly #values: LargeValues
  readonly #location: KeyLocation | undefined
  #isLoaded: boolean
  #loads = 0
  #note: ValueNote | undefined
  #buffer: Uint8Array | undefined
  #sparse: Uint8Array | undefined
  #isReleased = false

  /** `location` is the key of a stored value. The store must not change while that value is in use. */
  constructor(values: LargeValues, length: number, location?: KeyLocation) {
    this.#values = values
    this.length = length
    this.#location = location
    this.#isLoaded = location === undefined
  }

  /** The size of the borrowed buffer. */
  get heldBytes(): number {
    return this.#buffer?.length ?? 0
  }

  get sparse(): Uint8Array {
    assert(!this.#isReleased, 'a large value is not used after its buffer has returned')
    this.#buffer ??= this.#values.take(capacityFor(this.length))
    this.#sparse ??= this.#buffer.subarray(0, this.length)
    return this.#sparse
  }

  get value(): Uint8Array {
    this.load(0, this.length)
    return this.sparse
  }

  load(from: number, to: number): void {
    if (this.#isLoaded) return
    const location = this.#location as KeyLocation
    const { store, now } = this.#values.context
    if (to - from < this.length && ++this.#loads <= partialLoads)
      store.readRange(location, from, to, this.sparse, from, now)
    else {
      store.readRange(location, 0, this.length, this.sparse, 0, now)
      this.#isLoaded = true
    }
  }

  get note(): ValueNote {
    if (this.#note !== undefined) return this.#note
    const { store, now } = this.#values.context
    this.#note = (this.#location && store.noteOf(this.#location, now)) ?? new ValueNote()
    return this.#note
  }

  get keepsIndex(): boolean {
    return this.length >= notedBytesMin
  }

  get index(): ValueIndex | undefined {
    return this.note.index
  }

  set index(index: ValueIndex | undefined) {
    this.#values.setIndex(this.note, index)
  }

  preview(patch: Patch): LargeValue {
    return this.#values.preview(this, patch)
  }

  allocate(bytes: number): Uint8Array {
    return this.#values.context.store.allocate(bytes)
  }

  /** Returns whether some bytes may lie in this value's buffer. */
  mayHold(bytes: Uint8Array): boolean {
    return bytes.buffer === this.#buffer?.buffer
  }

  /**
   * Returns the result of applying a patch to this value. Unless this value is 'kept', the result replaces it, in the
   * same buffer if it fits.
   */
  patched({ steps, length }: Pick<Patch, 'steps' | 'length'>, old: 'kept' | 'replaced'): LargeValue {
    this.load(0, this.length)
    const base = this.#buffer as Uint8Array
    const next = new LargeValue(this.#values, length)
    const isInPlace = old === 'replaced' && length <= base.length
    next.#buffer = isInPlace ? base : this.#values.take(capacityFor(length))
    applySteps(steps, base, next.#buffer)
    if (isInPlace) this.#buffer = undefined
    if (old === 'replaced') this.release()
    return next
  }

  /** Takes over the index of the patch's base, from which this value was derived. */
  inheritIndex({ base, steps }: Pick<Patch, 'base' | 'steps'>): void {
    const { index } = base
    if (index !== undefined) base.index = undefined
    this.updateIndex(index, steps)
  }

  /** Adapts an index to this value and keeps it. The steps lead from the value of the index to this one. */
  updateIndex(index: ValueIndex | undefined, steps: Uint8Array): void {
    if (this.keepsIndex && index?.update(steps, this.value)) this.index = index
  }

  /** Returns the buffer, unless that has been done already. */
  release(): void {
    if (this.#buffer !== undefined) this.#values.give(this.#buffer)
    this.#buffer = undefined
    this.#isReleased = true
  }
}

/** Returns the size of a value's buffer, which leaves space for the value to grow. */
function capacityFor(length: number): number {
  return length + (length >>> 6) + 1_024
}
