/**
 * The parts that hashes, sets and sorted sets share (their formats are in the SDK's collection-format.ts). A collection
 * is one entry, so a command passes over its bytes, and a change builds a new value. A large one has an index instead
 * (element-index.ts), and a change to it is a patch.
 */
import {
  type CollectionType,
  countElements,
  elementEnd,
  hashFieldsMax,
  hashItemEnd,
  hashItemHeadBytes as headBytes,
} from '@ringhold/sdk/internal/protocol'
import type { Patch, PatchBase } from '../../replication/patch.ts'
import type { KeyState } from '../key-state.ts'
import { CorruptCollectionError, FullCollectionError, WrongTypeError } from '../wire/collection-errors.ts'
import { type IntegerArray, integerArray } from '../wire/integer-array.ts'
import type { Request } from '../wire/request.ts'
import { ElementIndex } from './element-index.ts'
import { NameSet } from './name-set.ts'
import { editorOf, type ValueEditor } from './value-editor.ts'

/** The estimated CPU cost per element, in nanoseconds: for skipping it, and for looking it up or listing it. */
const passWork = 20
export const namedWork = 300
/** Up to this many names are looked up in an index one by one. More are found in one pass over the collection. */
const indexedNames = 16
const empty = new Uint8Array(0)
/**
 * The offsets of the elements of a collection without an index. All instances share it, so an instance must not be used
 * after the next one was created. That holds because a command has one key, and runs to its end before the next.
 */
const sharedStarts = new Int32Array(hashFieldsMax + 1)

/**
 * The elements that a command names, numbered from 0 in the order of their first appearance. They are kept in parallel
 * arrays, because an object per element would double the time of a large command.
 */
export interface Found {
  /** The number of distinct elements, and of those that the collection has. */
  readonly count: number
  readonly presentCount: number
  /** The element for each name in the request, including duplicates. */
  readonly named: IntegerArray
  /** The elements that the collection has, in stored order. */
  readonly present: IntegerArray
  /** For each element, the index of the last argument that names it. */
  readonly indexes: IntegerArray
  /** For each element, its offset in the collection, or -1 if the collection does not have it. */
  readonly offsets: IntegerArray
}

/** The bytes that an instance returns are valid only until the next command, which may change them in place. */
export class StoredCollection {
  /** The number of elements, which is 0 if the key does not exist. */
  readonly size: number
  readonly type: CollectionType
  /** The buffer of `bytes`. It is certain to have only the elements that `find` has found or `load` has loaded. */
  protected readonly sparse: Uint8Array
  protected readonly key: KeyState
  /** The offset of each element, followed by the end of the value. */
  readonly #starts: Int32Array
  readonly #patch: Patch | undefined
  /** The value from which the elements are loaded, and its index, if it has one. */
  readonly #source: PatchBase | undefined
  readonly #index: ElementIndex | undefined

  /** Throws if the key holds another type or a corrupt value. */
  constructor(key: KeyState, type: CollectionType) {
    const { entry } = key
    if (entry !== undefined && key.contentType !== type.contentType) throw new WrongTypeError(type, entry.contentType)
    this.key = key
    this.type = type
    const patch = entry?.patch
    const source = patch?.base.keepsIndex ? sourceOf(patch) : undefined
    this.#patch = patch
    this.#source = source
    this.#index = source && indexOf(source, type)
    this.#starts = this.#index?.starts ?? sharedStarts
    this.sparse = source?.sparse ?? entry?.value ?? empty
    let size = this.#index?.size
    if (source === undefined) size = entry === undefined ? 0 : countElements(type, this.sparse, sharedStarts)
    // An index is charged like a pass, so that the limits of a script do not depend on whether it had to be built.
    key.work += passWork * (size ?? hashFieldsMax)
    if (size === undefined) throw new CorruptCollectionError(type)
    this.size = size
    this.#starts[size] = this.sparse.length
  }

  /** The whole value. */
  get bytes(): Uint8Array {
    return this.elements(0, this.size)
  }

  /** Returns the stored form of the elements from one rank up to another, which is exclusive. */
  elements(from: number, to: number): Uint8Array {
    const [start, end] = [this.startOf(from), this.startOf(to)]
    this.#source?.load(start, end)
    return end - start === this.sparse.length ? this.sparse : this.sparse.subarray(start, end)
  }

  /** Looks up the names in every `step`th argument of a request, starting with the argument `first`. */
  find(request: Request, step: number, first = 2): Found {
    const { sparse: bytes, type } = this
    const capacity = Math.ceil((request.count - first) / step)
    const names = new NameSet(request.bytes, capacity, this.key.keyHash)
    const named = integerArray(capacity)
    const present = integerArray(capacity)
    const indexes = integerArray(capacity)
    const offsets = integerArray(capacity)
    for (let nth = 0, index = first; nth < capacity; nth++, index += step) {
      const element = names.add(request.from(index), request.to(index))
      named[nth] = element
      indexes[element] = index
      offsets[element] = -1
    }
    let presentCount = 0
    let isRepeated = false
    // Most commands have one name, whose last byte rules out most elements without a call.
    const lastByte =
      capacity === 1 && request.lengthOf(first) > 0 ? (request.bytes[request.to(first) - 1] as number) : -1
    const ranks = this.#candidates(request, step, first, capacity)
    for (let nth = 0, count = ranks?.length ?? this.size; nth < count; nth++) {
      const at = ranks === undefined ? this.startOf(nth) : this.load(ranks[nth] as number)
      const nameEnd = hashItemEnd(bytes, at)
      const mayMatch = lastByte < 0 || bytes[nameEnd - 1] === lastByte
      const element = mayMatch ? names.numberOf(bytes, at + headBytes, nameEnd) : -1
      if (element >= 0 && offsets[element] !== -1) isRepeated = true
      else if (element >= 0) {
        offsets[element] = at
        present[presentCount++] = element
      }
    }
    this.key.work += names.work + namedWork * capacity
    if (isRepeated) throw new CorruptCollectionError(type)
    return { count: names.size, presentCount, named, present, indexes, offsets }
  }

  /** Returns the ascending ranks of the elements that may have a request's names, or undefined after loading all. */
  #candidates(request: Request, step: number, first: number, names: number): number[] | undefined {
    const index = this.#index
    if (index === undefined || names > indexedNames) return void this.#source?.load(0, this.sparse.length)
    const ranks = new Set<number>()
    for (let at = first; at < request.count; at += step)
      index.addCandidates(ranks, request.bytes, request.from(at), request.to(at))
    return [...ranks].sort((one, other) => one - other)
  }

  /** Returns the offset of the element with a rank, or the end of the value for the rank `size`. */
  protected startOf(rank: number): number {
    return this.#starts[rank] as number
  }

  /** Makes sure that `sparse` has the element with a rank, and returns its offset. */
  protected load(rank: number): number {
    this.#source?.load(this.startOf(rank), this.startOf(rank + 1))
    return this.startOf(rank)
  }

  /** Returns an editor for the next value, which has `length` bytes. */
  protected edit(length: number): ValueEditor {
    return editorOf(this.sparse, this.#patch, length)
  }

  /** Throws unless the collection may have this many elements and bytes. */
  protected checkChange(size: number, length: number): void {
    const { key, type } = this
    if (size > hashFieldsMax) throw new FullCollectionError(type, size)
    key.checkGrowth(length)
    if (length > this.sparse.length) key.checkGroupGrowth?.(length)
  }

  /** Stores the new value, which has `size` elements, or deletes the key if no element is left. */
  protected write(editor: ValueEditor, size: number, effect: 'update' | 'overwrite'): void {
    const bytes = editor.finish()
    this.key.work += bytes.length
    this.key.fullness = Math.max(size / hashFieldsMax, bytes.length / this.key.settings.valueBytesMax)
    if (bytes.length === 0) this.key.delete()
    else this.key.modify(bytes, effect, this.type.contentType)
  }

  /** Returns the end of the element that starts at an offset. */
  protected endOf(at: number): number {
    return elementEnd(this.type, this.sparse, hashItemEnd(this.sparse, at))
  }
}

/** Returns the value of a patch in a form that can have an index. A key inside a group has none. */
function sourceOf(patch: Patch): PatchBase | undefined {
  const { base } = patch
  if (patch.isUnchanged) return base
  return base.index === undefined ? undefined : base.preview(patch)
}

/** Returns the index of a large value, which is built unless it has been kept. Returns undefined for a corrupt value. */
function indexOf(source: PatchBase, type: CollectionType): ElementIndex | undefined {
  const kept = source.index
  const index = kept instanceof ElementIndex && kept.type === type ? kept : ElementIndex.of(type, source.value)
  // Setting the index also counts as its use.
  source.index = index
  return index
}
