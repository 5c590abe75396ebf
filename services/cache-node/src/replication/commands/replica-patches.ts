/**
 * The replica's side of a draft (draft.ts): applies a patch to a stored value. The value must have the version and the
 * checksum that the patch names, because two coordinators can give one version to different values.
 */
import type { Limits } from '@ringhold/sdk/internal/protocol'
import { EntryHead } from '../../store/entry-head.ts'
import { copyBytes } from '../../store/memory/copy-bytes.ts'
import type { EntryView, KeyView, WriteResult } from '../../store/store.ts'
import { notedBytesMin, ValueNote } from '../../store/value-notes.ts'
import type { ReplicationContext } from '../context.ts'
import { changedRanges, checksumOf, Pieces, patchedLength } from '../patch.ts'
import { decodePatch } from '../wire/records.ts'
import type { RecordMemory } from './replica-logs.ts'

export interface ReplicaPatchesOptions {
  readonly context: ReplicationContext
  readonly memory: RecordMemory
  readonly limits: Limits
}

export class ReplicaPatches {
  readonly #options: ReplicaPatchesOptions
  readonly #head = new EntryHead({ isPeek: true })

  constructor(options: ReplicaPatchesOptions) {
    this.#options = options
  }

  /** Stores an entry whose value is an encoded patch. Returns 'no-base', and changes nothing, if the patch does not fit. */
  apply(location: KeyView, entry: EntryView): WriteResult | 'stale' | 'no-base' {
    const { context, memory, limits } = this.#options
    const { store, now } = context
    const head = this.#head
    if ((store.version(location, now) ?? 0) >= entry.version) return 'stale'
    const patch = decodePatch(entry.value)
    if (store.readInto(location.token, location, now, head) !== 'hit' || head.version !== patch?.version)
      return 'no-base'
    const { steps, checksum } = patch
    const length = patchedLength(steps, head.length)
    if (length === undefined || length > limits.valueBytesMax) return 'no-base'
    const buffer = memory.take(Math.max(1, length, head.length))
    try {
      if (!this.#hasChecksum(location, checksum, buffer.subarray(0, head.length))) return 'no-base'
      const { contentType, version, expiresAt, tags } = entry
      const value = buffer.subarray(0, length)
      const patched = { value, contentType, version, expiresAt, tags }
      this.#copyPieces(location, steps, value, 'changed')
      const isInPlace = store.overwriteRanges(location, patched, changedRanges(steps), now)
      if (!isInPlace) this.#copyPieces(location, steps, value, 'unchanged')
      const written = isInPlace
        ? 'replaced'
        : store.writeIfNewer(location.token, location, patched, now, length >= notedBytesMin)
      const note = new ValueNote()
      note.checksum = checksumOf(steps, checksum)
      if (written === 'replaced') store.setNote(location, version, note, now)
      return written
    } finally {
      memory.give(buffer)
    }
  }

  /** Returns whether the stored value has a checksum. Unless its note says so, the value is read into `buffer`. */
  #hasChecksum(location: KeyView, checksum: number, buffer: Uint8Array): boolean {
    const { store, now } = this.#options.context
    if (store.noteOf(location, now)?.checksum === checksum) return true
    store.readRange(location, 0, buffer.length, buffer, 0, now)
    return checksumOf(buffer) === checksum
  }

  /** Fills in either the pieces of the new value that keep their bytes and their offset, or all others. */
  #copyPieces(location: KeyView, steps: Uint8Array, value: Uint8Array, which: 'changed' | 'unchanged'): void {
    const { store, now } = this.#options.context
    for (const pieces = new Pieces(steps); pieces.next();) {
      const { isKept, from, length, at } = pieces
      if ((isKept && from === at) !== (which === 'unchanged')) continue
      if (isKept) store.readRange(location, from, from + length, value, at, now)
      else copyBytes(steps, from, from + length, value, at)
    }
  }
}
