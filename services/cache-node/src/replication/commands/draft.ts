/**
 * A draft is a large value that writes have changed, while it is being replicated. Replicas get one patch for all of its
 * writes, and the draft holds the whole value for the replicas that lack the base, and for the local store.
 *
 *      stored ──patch──► sent draft: write 1 ──patch──► open draft: writes 2, 3 and 4
 *
 * Later writes change an open draft in place, so its earlier values are gone. Only its last write is replicated and
 * applied, and the earlier ones share that write's result. Their idempotency keys travel in the same request.
 */
import type { Version } from '@ringhold/sdk/protocol'
import type { Entry, WriteResult } from '../../store/store.ts'
import { notedBytesMin, type ValueNote } from '../../store/value-notes.ts'
import type { ReplicationContext } from '../context.ts'
import { changedRanges, checksumOf, type Patch, PatchWriter } from '../patch.ts'
import { encodedBytes, encodePatch, receipt } from '../wire/records.ts'
import type { Write } from './in-flight-write.ts'
import type { LargeValue } from './large-values.ts'

/** A draft takes no more writes once its patch, and the keys and replies of its writes, have this size. */
export const draftRecordBytesMax = 65_536

export class Draft {
  value: LargeValue
  /** The writes before the last one, oldest first. */
  readonly earlier: Write[] = []
  /** The patch as replicas get it. It is undefined while the draft is open. */
  sentPatch: Uint8Array | undefined
  #last: Write
  #steps: Uint8Array
  #receiptBytes = 0
  readonly #base: { readonly version: Version; readonly note: ValueNote }

  /** Applies a write's patch to the stored value, or to the `pending` draft. Returns the draft that has the write. */
  static with(write: Write, patch: Patch, baseVersion: Version, pending: Draft | undefined): Draft {
    if (pending === undefined || !pending.isOpen) return new Draft(write, patch, baseVersion, pending !== undefined)
    pending.#add(write, patch)
    return pending
  }

  private constructor(write: Write, patch: Patch, version: Version, isBaseInFlight: boolean) {
    const base = patch.base as LargeValue
    const { note } = base
    note.checksum ??= checksumOf(base.value)
    this.#base = { version, note }
    this.#last = write
    this.#steps = patch.steps
    this.value = base.patched(patch, isBaseInFlight ? 'kept' : 'replaced')
  }

  get isOpen(): boolean {
    return this.sentPatch === undefined
  }

  get isFull(): boolean {
    const { location, idempotencyKey } = this.#last
    const bytes = this.#steps.length + this.#receiptBytes + encodedBytes(location, receipt, idempotencyKey)
    return this.isOpen && bytes >= draftRecordBytesMax
  }

  /** Ends the changes to the draft, because it is about to be sent. */
  close(): void {
    const { version, note } = this.#base
    const checksum = note.checksum as number
    this.sentPatch = encodePatch({ version, checksum, steps: this.#steps })
    if (this.value.length >= notedBytesMin) this.value.note.checksum = checksumOf(this.#steps, checksum)
  }

  /** Gives the value the checksum of its bytes, because a replica that gets it whole can compute no other. */
  restartChecksum(): void {
    this.value.note.checksum = checksumOf(this.value.value)
  }

  /** Stores the entry of the last write. If the base is still there and the value fits in its place, only the changes are copied. */
  store({ store, now }: ReplicationContext, entry: Entry): WriteResult | 'stale' {
    const { location } = this.#last
    const isInPlace =
      store.noteOf(location, now) === this.#base.note &&
      store.overwriteRanges(location, entry, changedRanges(this.#steps), now)
    const written = isInPlace
      ? 'replaced'
      : store.writeIfNewer(location.token, location, entry, now, entry.value.length >= notedBytesMin)
    if (written === 'created' || written === 'replaced') store.setNote(location, entry.version, this.value.note, now)
    return written
  }

  #add(write: Write, patch: Patch): void {
    const last = this.#last
    const writer = new PatchWriter(this.#steps)
    writer.add(patch.steps)
    this.#steps = writer.finish()
    this.value = this.value.patched(patch, 'replaced')
    this.#receiptBytes += encodedBytes(last.location, receipt, last.idempotencyKey)
    last.draft = undefined
    this.earlier.push(last)
    this.#last = write
  }
}
