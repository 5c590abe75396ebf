/**
 * Notes hold what the node has computed from a large value, so that a small command need not pass over all of it again.
 * The store forgets a note as soon as the value changes or leaves. Notes never leave the node.
 */
import type { Version } from '@ringhold/sdk/internal/protocol'

/** Smaller values get no note, because a pass over them takes only microseconds. */
export const notedBytesMin = 16_384

/** A table in which a data type looks up the parts of a value. */
export interface ValueIndex {
  /** The memory that the index takes. */
  readonly bytes: number
  /** Adapts the index to the `value` that a patch has produced. Returns false if the index has become useless. */
  update(steps: Uint8Array, value: Uint8Array): boolean
  copy(): ValueIndex
}

export class ValueNote {
  /** The checksum by which a patch names this value as its base. */
  checksum: number | undefined = undefined
  index: ValueIndex | undefined = undefined
}

export class ValueNotes {
  /** The notes by the hash of their key. The version tells two keys with one hash apart. */
  readonly #notes = new Map<number, { readonly version: Version; readonly note: ValueNote }>()

  get size(): number {
    return this.#notes.size
  }

  get(hash: number, version: Version): ValueNote | undefined {
    const kept = this.#notes.get(hash | 0)
    return kept?.version === version ? kept.note : undefined
  }

  set(hash: number, version: Version, note: ValueNote): void {
    this.#notes.set(hash | 0, { version, note })
  }

  /** Forgets the note of a value that changes or leaves. */
  forget(hash: number, valueLength: number): void {
    if (valueLength >= notedBytesMin) this.#notes.delete(hash | 0)
  }

  clear(): void {
    this.#notes.clear()
  }
}
