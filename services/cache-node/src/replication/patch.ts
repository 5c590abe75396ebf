/**
 * A patch describes a value by its difference from an earlier value, its base. It is a list of steps, each of which keeps
 * a range of the base and then inserts bytes. The kept ranges ascend and do not overlap. Numbers are little-endian.
 *
 *      step      kept from u32 · kept bytes u32 · inserted bytes u32 · inserted
 */
import { assert, FrameWriter } from '@ringhold/sdk/internal/protocol'
import { hash32Range } from '@ringhold/sdk/ring'
import { copyBytes } from '../store/memory/copy-bytes.ts'
import type { ValueIndex } from '../store/value-notes.ts'

const stepHeadBytes = 12

/** The value on which an operation's patches build. It is valid only while the operation runs. */
export interface PatchBase {
  readonly length: number
  /** The whole value. */
  readonly value: Uint8Array
  /** The same buffer as `value`, but only the ranges that were passed to `load` are certain to have their bytes. */
  readonly sparse: Uint8Array
  load(from: number, to: number): void
  /** Whether the value is large enough for `index` to be kept for later operations. */
  readonly keepsIndex: boolean
  index: ValueIndex | undefined
  /**
   * Returns the value that a patch makes of this one, with its own index. All previews of an operation share one buffer,
   * so the bytes are valid only until the next call.
   */
  preview(patch: Patch): PatchBase
  /** Allocates garbage-collected memory. */
  allocate(bytes: number): Uint8Array
}

/** A value that exists as a patch until its bytes are needed. */
export class Patch {
  readonly base: PatchBase
  readonly steps: Uint8Array
  /** The size of the patched value. */
  readonly length: number
  /** For a patch that extends an earlier one: the earlier patch's steps, and the steps that were applied on top. */
  lastEdit: { readonly earlier: Uint8Array; readonly steps: Uint8Array } | undefined = undefined
  #value: Uint8Array | undefined

  /** Returns the patch that keeps one range of its base. */
  static keeping(base: PatchBase, from = 0, to = base.length): Patch {
    return new Patch(base, stepKeeping(from, to), to - from)
  }

  constructor(base: PatchBase, steps: Uint8Array, length: number) {
    this.base = base
    this.steps = steps
    this.length = length
  }

  /** Whether the value equals the base. */
  get isUnchanged(): boolean {
    return this.steps.length === stepHeadBytes && this.length === this.base.length
  }

  get value(): Uint8Array {
    if (this.#value !== undefined) return this.#value
    const { base, steps, length } = this
    if (steps.length === stepHeadBytes) this.#value = base.value.subarray(u32At(steps, 0), u32At(steps, 0) + length)
    else {
      this.#value = base.allocate(length)
      applySteps(steps, base.value, this.#value)
    }
    return this.#value
  }

  /** Returns one patch that combines this patch with further steps. `length` is the size of the resulting value. */
  followedBy(steps: Uint8Array, length: number): Patch {
    if (this.isUnchanged) return new Patch(this.base, steps, length)
    const patch = new Patch(this.base, composed(this.steps, steps), length)
    patch.lastEdit = { earlier: this.steps, steps }
    return patch
  }

  /** Lets go of everything that only the operation needed, because no memory account counts it. */
  trim(): void {
    this.#value = undefined
    this.lastEdit = undefined
  }
}

/** Iterates over the pieces of a patched value: the kept ranges and the insertions that are not empty. */
export class Pieces {
  isKept = false
  /** The offset of the piece in the base if it is kept, and otherwise in the steps. */
  from = 0
  length = 0
  /** The offset of the piece in the patched value. */
  at = 0
  readonly #steps: Uint8Array
  #stepAt = 0

  constructor(steps: Uint8Array) {
    this.#steps = steps
  }

  next(): boolean {
    const steps = this.#steps
    this.at += this.length
    for (this.length = 0; this.length === 0;) {
      if (this.#stepAt >= steps.length) return false
      this.isKept = !this.isKept
      this.from = this.isKept ? u32At(steps, this.#stepAt) : this.#stepAt + stepHeadBytes
      this.length = u32At(steps, this.#stepAt + (this.isKept ? 4 : 8))
      if (!this.isKept) this.#stepAt = this.from + this.length
    }
    return true
  }
}

/** Edits a value that is itself a patch, and produces one patch from the original base to the edited value. */
export class PatchWriter {
  readonly #earlier: Uint8Array
  readonly #pieces: Pieces
  readonly #writer = new FrameWriter(64)
  /** The current step, whose head is filled in when it ends. */
  #stepAt = this.#writer.skip(stepHeadBytes)
  #keptFrom = 0
  #keptTo = 0

  constructor(earlier: Uint8Array) {
    this.#earlier = earlier
    this.#pieces = new Pieces(earlier)
  }

  /** Appends a range of the value that is being edited. The ranges must ascend. */
  keep(from: number, to: number): void {
    const pieces = this.#pieces
    for (let at = from; at < to;) {
      while (at >= pieces.at + pieces.length) assert(pieces.next(), 'a patch keeps only bytes that its base has')
      assert(at >= pieces.at, 'the ranges that a patch keeps ascend')
      const bytes = Math.min(to, pieces.at + pieces.length) - at
      const offset = pieces.from + at - pieces.at
      if (pieces.isKept) this.#keepOfBase(offset, offset + bytes)
      else this.insert(bytes).raw(this.#earlier.subarray(offset, offset + bytes))
      at += bytes
    }
  }

  /** Returns the writer to which the caller must append this many new bytes. */
  insert(bytes: number): FrameWriter {
    this.#writer.reserve(bytes)
    return this.#writer
  }

  /** Appends the result of a patch whose base is the value that is being edited. */
  add(steps: Uint8Array): void {
    for (const pieces = new Pieces(steps); pieces.next();) {
      const { isKept, from, length } = pieces
      if (isKept) this.keep(from, from + length)
      else this.insert(length).raw(steps.subarray(from, from + length))
    }
  }

  finish(): Uint8Array {
    this.#endStep()
    return this.#writer.bytes
  }

  #keepOfBase(from: number, to: number): void {
    assert(from >= this.#keptTo, 'the ranges that a patch keeps do not overlap')
    const writer = this.#writer
    const hasInserted = writer.length > this.#stepAt + stepHeadBytes
    if (hasInserted || (from > this.#keptTo && this.#keptTo > this.#keptFrom)) {
      this.#endStep()
      writer.reserve(stepHeadBytes)
      this.#stepAt = writer.skip(stepHeadBytes)
    }
    if (hasInserted || from > this.#keptTo) this.#keptFrom = from
    this.#keptTo = to
  }

  #endStep(): void {
    const writer = this.#writer
    const end = writer.length
    writer.length = this.#stepAt
    writer.u32(this.#keptFrom)
    writer.u32(this.#keptTo - this.#keptFrom)
    writer.u32(end - this.#stepAt - stepHeadBytes)
    writer.length = end
  }
}

/** Returns the step that keeps one range of a base. */
export function stepKeeping(from: number, to: number): Uint8Array {
  const writer = new FrameWriter(stepHeadBytes)
  writer.u32(from)
  writer.u32(to - from)
  return writer.buffer
}

/** Returns the steps that have the effect of two patches, one after the other. */
export function composed(earlier: Uint8Array, later: Uint8Array): Uint8Array {
  const writer = new PatchWriter(earlier)
  writer.add(later)
  return writer.finish()
}

/** Returns the size of the patched value, or undefined if the steps are malformed or do not fit a base of this size. */
export function patchedLength(steps: Uint8Array, baseLength: number): number | undefined {
  let [at, keptTo, length] = [0, 0, 0]
  while (at + stepHeadBytes <= steps.length) {
    const [from, kept, inserted] = [u32At(steps, at), u32At(steps, at + 4), u32At(steps, at + 8)]
    if (from < keptTo || from + kept > baseLength) return undefined
    keptTo = from + kept
    length += kept + inserted
    at += stepHeadBytes + inserted
  }
  return at === steps.length ? length : undefined
}

/** Writes the patched value to `target`. If that is `base` itself, only the bytes that change or move are touched. */
export function applySteps(steps: Uint8Array, base: Uint8Array, target: Uint8Array): void {
  // Ranges that move towards the end must move last to first, so that none overwrites another.
  const later: [at: number, from: number, to: number][] = []
  for (const pieces = new Pieces(steps); pieces.next();) {
    const { isKept, from, length, at } = pieces
    if (!isKept) continue
    if (target !== base) copyBytes(base, from, from + length, target, at)
    else if (at < from) target.copyWithin(at, from, from + length)
    else if (at > from) later.push([at, from, from + length])
  }
  for (const move of later.reverse()) target.copyWithin(...move)
  for (const pieces = new Pieces(steps); pieces.next();)
    if (!pieces.isKept) copyBytes(steps, pieces.from, pieces.from + pieces.length, target, pieces.at)
}

/** Returns the start and the end of each range in which a patched value may differ from its base at the same offset. */
export function changedRanges(steps: Uint8Array): number[] {
  const ranges: number[] = []
  for (const pieces = new Pieces(steps); pieces.next();) {
    const { isKept, from, length, at } = pieces
    if (!isKept || from !== at) ranges.push(at, at + length)
  }
  return ranges
}

/**
 * Returns the checksum of a value. With the checksum of a base as the seed and a patch's steps as the bytes, it returns a
 * number that identifies the patched value just as well, without a pass over that value.
 */
export function checksumOf(bytes: Uint8Array, seed = 0): number {
  return hash32Range({ bytes, from: 0, to: bytes.length }, seed)
}

export function u32At(bytes: Uint8Array, at: number): number {
  const low = (bytes[at] as number) | ((bytes[at + 1] as number) << 8) | ((bytes[at + 2] as number) << 16)
  return (low | ((bytes[at + 3] as number) << 24)) >>> 0
}
