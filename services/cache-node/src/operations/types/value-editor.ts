/** Builds a new value from ranges of the old one and new bytes: as a patch if the old value has one, and else as a copy. */
import { assert, FrameWriter } from '@ringhold/sdk/internal/protocol'
import type { OperationEntry } from '../../replication/commands/operation.ts'
import { type Patch, PatchWriter, patchedLength, stepKeeping } from '../../replication/patch.ts'
import { copy } from '../wire/copy.ts'

export interface ValueEditor {
  /** Appends a range of the old value. The ranges must ascend. */
  keep(from: number, to: number): void
  /** Returns the writer to which the caller must append this many new bytes. */
  insert(bytes: number): FrameWriter
  /** Appends an entry's value. If that is a patch, it must have been made of the next part of the old value. */
  append(entry: OperationEntry): void
  finish(): Uint8Array | Patch
}

/** Returns an editor for a new value of `length` bytes. The old value is `patch` if there is one, and else `bytes`. */
export function editorOf(bytes: Uint8Array, patch: Patch | undefined, length: number): ValueEditor {
  return patch === undefined ? new CopyingEditor(bytes, length) : new PatchingEditor(patch, length)
}

class CopyingEditor implements ValueEditor {
  readonly #old: Uint8Array
  readonly #writer: FrameWriter

  constructor(old: Uint8Array, length: number) {
    this.#old = old
    this.#writer = new FrameWriter(length)
  }

  keep(from: number, to: number): void {
    copy(this.#writer, this.#old, from, to)
  }

  insert(): FrameWriter {
    return this.#writer
  }

  append({ value }: OperationEntry): void {
    this.#writer.raw(value)
  }

  finish(): Uint8Array {
    assert(this.#writer.length === this.#writer.buffer.length, 'an edited value has the announced length')
    return this.#writer.buffer
  }
}

class PatchingEditor implements ValueEditor {
  readonly #old: Patch
  readonly #length: number
  readonly #writer: PatchWriter

  constructor(old: Patch, length: number) {
    this.#old = old
    this.#length = length
    this.#writer = new PatchWriter(stepKeeping(0, old.length))
  }

  keep(from: number, to: number): void {
    this.#writer.keep(from, to)
  }

  insert(bytes: number): FrameWriter {
    return this.#writer.insert(bytes)
  }

  append(entry: OperationEntry): void {
    if (entry.patch !== undefined && this.#old.isUnchanged) this.#writer.add(entry.patch.steps)
    else this.insert(entry.valueBytes).raw(entry.value)
  }

  finish(): Patch {
    const steps = this.#writer.finish()
    // Bytes that no step covers would come from a borrowed buffer, which may hold the data of other clients.
    assert(patchedLength(steps, this.#old.length) === this.#length, 'a patched value has the announced length')
    return this.#old.followedBy(steps, this.#length)
  }
}
