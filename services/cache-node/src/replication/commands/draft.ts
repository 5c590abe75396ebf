/**
 * A draft is a large value that writes have changed, while it is being replicated. Replicas get one patch for all of its
 * writes, and the draft holds the whole value for the replicas that lack the base, and for the local store.
 *
 *      stored ──patch──► sent draft: write 1 ──patch──► open draft: writes 2, 3 and 4
 *
 * Later writes change an open draft in place, so its earlier values are gone. Only its last write is replicated and
 * applied, and the earlier ones share that write's result. Their idempotency keys travel in the same request.
 *
 * A hot value alternates between two buffers. A draft that ends leaves its buffer to the next one, whose patch brings it
 * up to date for the draft after that.
 */
import { assert, type Version, violated } from '@ringhold/sdk/internal/protocol'
import type { Entry, WriteResult } from '../../store/store.ts'
import { notedBytesMin, type ValueNote } from '../../store/value-notes.ts'
import type { ReplicationContext } from '../context.ts'
import { changedRanges, checksumOf, composed, type Patch } from '../patch.ts'
import { encodedBytes, encodePatch, receipt } from '../wire/records.ts'
import type { Write } from './in-flight-write.ts'
import type { LargeValue } from './large-values.ts'

/** A draft takes no more writes once its patch, and the keys and replies of its writes, have this size. */
export const draftRecordBytesMax = 65_536

/**
 * The state of a draft. It passes through all three, in this order.
 *
 *      open    Writes change its value in place. It may receive a spare buffer, when the draft before it ends.
 *      sent    Its value is final. One open draft may build on it, and takes the spare buffer if there is one.
 *      ended   It owns no buffer. Its value has become the spare of the open draft, or has returned to the pool.
 */
type DraftState = 'open' | 'sent' | 'ended'

export class Draft {
  value: LargeValue
  /** The writes before the last one, oldest first. */
  readonly earlier: Write[] = []
  /** The patch as replicas get it. It is undefined while the draft is open. */
  sentPatch: Uint8Array | undefined
  #state: DraftState = 'open'
  #last: Write
  #steps: Uint8Array
  #receiptBytes = 0
  /** The draft that builds on this one. */
  #next: Draft | undefined
  /** The previous draft's value, kept after that draft has ended so that the next draft can reuse its buffer. */
  #spare: LargeValue | undefined
  readonly #base: { readonly version: Version; readonly note: ValueNote }

  /** Applies a write's patch to the stored value, or to the `pending` draft. Returns the draft that has the write. */
  static with(write: Write, patch: Patch, baseVersion: Version, pending: Draft | undefined): Draft {
    if (pending !== undefined) {
      assert(pending.#state !== 'ended', 'no write builds on a draft that has ended')
      assert(pending.#next === undefined, 'only one draft builds on a sent draft')
      assert(patch.base === pending.value, 'a patch is based on the value of the pending draft')
    }
    patch.trim()
    if (pending === undefined || !pending.isOpen) return new Draft(write, patch, baseVersion, pending)
    pending.#add(write, patch)
    return pending
  }

  private constructor(write: Write, patch: Patch, version: Version, sent: Draft | undefined) {
    const base = patch.base as LargeValue
    const { note } = base
    note.checksum ??= checksumOf(base.value)
    this.#base = { version, note }
    this.#last = write
    this.#steps = patch.steps
    const own = sent === undefined ? base : sent.#handOn(this)
    this.value = own === undefined ? base.patched(patch, 'kept') : own.patched(patch, 'replaced')
    this.value.inheritIndex(patch)
  }

  /** Whether the next write would need another buffer of the value's size. */
  get needsCopy(): boolean {
    return this.#state === 'sent' && this.#spare === undefined
  }

  get isOpen(): boolean {
    return this.#state === 'open'
  }

  get isFull(): boolean {
    return this.isOpen && this.#steps.length + this.#receiptBytes + receiptBytesOf(this.#last) >= draftRecordBytesMax
  }

  /** Ends the changes to the draft, because it is about to be sent. */
  close(): void {
    if (this.#state !== 'open') return void violated('only an open draft is sent')
    this.#state = 'sent'
    const { version, note } = this.#base
    const checksum = note.checksum as number
    this.sentPatch = encodePatch({ version, checksum, steps: this.#steps })
    if (this.value.length >= notedBytesMin) this.value.note.checksum = checksumOf(this.#steps, checksum)
  }

  /** Recomputes the checksum from the value's bytes, as a replica does when it receives the whole value. */
  restartChecksum(): void {
    if (this.#state !== 'sent') return void violated('only a sent draft goes to a replica')
    this.value.note.checksum = checksumOf(this.value.value)
  }

  /**
   * Stores the entry of the last write. If the base is still there and the value fits in its place, only the changes are
   * copied. The draft may still be open, if that write does not wait for replicas.
   */
  store({ store, now }: ReplicationContext, entry: Entry): WriteResult | 'stale' {
    assert(this.#state !== 'ended', 'a draft is stored before it ends')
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

  /** Ends the draft, and returns its buffers unless the next draft can use one. */
  release(): void {
    if (this.#state === 'ended') return void violated('a draft ends only once')
    if (this.#state === 'open') violated('a draft is sent before it ends')
    this.#state = 'ended'
    this.#spare?.release()
    if (this.#next === undefined) this.value.release()
    else this.#next.#takeSpare(this.value)
  }

  /** Takes over the value of the draft before this one, which has ended. */
  #takeSpare(base: LargeValue): void {
    if (this.#state === 'open') this.#spare = base
    else {
      violated('a draft stays open until the draft before it has ended')
      base.release()
    }
  }

  /** Registers the draft that builds on this one. Returns a second copy of the value, if the spare buffer provides one. */
  #handOn(next: Draft): LargeValue | undefined {
    const spare = this.#spare
    this.#next = next
    this.#spare = undefined
    return spare?.patched({ steps: this.#steps, length: this.value.length }, 'replaced')
  }

  #add(write: Write, patch: Patch): void {
    const last = this.#last
    this.#steps = composed(this.#steps, patch.steps)
    this.value = this.value.patched(patch, 'replaced')
    this.value.inheritIndex(patch)
    this.#receiptBytes += receiptBytesOf(last)
    last.draft = undefined
    this.earlier.push(last)
    this.#last = write
  }
}

/** Estimates the size of a write's receipt. The reply always counts, because the write keeps it in memory. */
function receiptBytesOf({ location, derived }: Write): number {
  return encodedBytes(location, receipt, undefined) + (derived?.returnedBytes ?? 0)
}
