/**
 * The parts that hashes, sets and sorted sets share (their formats are in the SDK's collection-format.ts). A collection
 * is one entry, so a command passes over its bytes, and a change builds a new value.
 */
import {
  type CollectionType,
  countElements,
  elementEnd,
  hashFieldsMax,
  hashItemEnd,
  hashItemHeadBytes as headBytes,
} from '@ringhold/sdk/protocol'
import type { KeyState } from '../key-state.ts'
import { CommandError, oversizedWrite, wrongType } from '../wire/errors.ts'
import { type IntegerArray, integerArray } from '../wire/integer-array.ts'
import type { Request } from '../wire/request.ts'
import { NameSet } from './name-set.ts'

/** The estimated CPU cost per element, in nanoseconds: for skipping it, and for looking it up or listing it. */
const passWork = 20
export const namedWork = 300
const empty = new Uint8Array(0)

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

export class StoredCollection {
  /** The number of elements, which is 0 if the key does not exist. */
  readonly size: number
  readonly bytes: Uint8Array
  readonly type: CollectionType
  protected readonly key: KeyState

  /** Throws if the key holds another type or a corrupt value. `starts` receives the offset of each element. */
  constructor(key: KeyState, type: CollectionType, starts?: Int32Array) {
    const { entry } = key
    if (entry !== undefined && key.contentType !== type.contentType) throw wrongType
    this.key = key
    this.type = type
    this.bytes = entry?.value ?? empty
    const size = entry === undefined ? 0 : countElements(type, this.bytes, starts)
    key.work += passWork * (size ?? hashFieldsMax)
    if (size === undefined) throw corrupt(type)
    this.size = size
  }

  /** Looks up the names in every `step`th argument of a request, starting with the argument `first`. */
  find(request: Request, step: number, first = 2): Found {
    const { bytes, type } = this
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
    for (let at = 0; at < bytes.length; ) {
      const nameEnd = hashItemEnd(bytes, at)
      const mayMatch = lastByte < 0 || bytes[nameEnd - 1] === lastByte
      const element = mayMatch ? names.numberOf(bytes, at + headBytes, nameEnd) : -1
      if (element >= 0 && offsets[element] !== -1) isRepeated = true
      else if (element >= 0) {
        offsets[element] = at
        present[presentCount++] = element
      }
      at = elementEnd(type, bytes, nameEnd)
    }
    this.key.work += names.work + namedWork * capacity
    if (isRepeated) throw corrupt(type)
    return { count: names.size, presentCount, named, present, indexes, offsets }
  }

  /** Throws unless the collection may have this many elements and bytes. */
  protected checkChange(size: number, length: number): void {
    const { key, type } = this
    if (size > hashFieldsMax) throw tooManyElements(type, `the ${type.noun} would have ${size}`)
    key.checkGrowth(length)
    if (length > this.bytes.length) key.checkGroupGrowth?.(length)
  }

  /** Stores the new value, which has `size` elements, or deletes the key if no element is left. */
  protected write(bytes: Uint8Array, size: number, effect: 'update' | 'overwrite'): void {
    this.key.work += bytes.length
    this.key.fullness = Math.max(size / hashFieldsMax, bytes.length / this.key.settings.valueBytesMax)
    if (bytes.length === 0) this.key.delete()
    else this.key.modify(bytes, effect, this.type.contentType)
  }

  /** Returns the end of the element that starts at an offset. */
  protected endOf(at: number): number {
    return elementEnd(this.type, this.bytes, hashItemEnd(this.bytes, at))
  }
}

/** Returns the error for exceeding `hashFieldsMax`. `subject` is the start of the message, up to the number. */
export function tooManyElements({ elements }: CollectionType, subject: string, isWrite = true): CommandError {
  return new CommandError(
    `ERR RINGHOLD_VALUE_TOO_LARGE: ${subject} ${elements}, but the limit is ${hashFieldsMax}; split it into several`,
    isWrite ? oversizedWrite : undefined,
  )
}

export function corrupt({ error, contentType, noun }: CollectionType): CommandError {
  return new CommandError(
    `ERR ${error}: the value has the content type ${contentType}, but is not a valid ${noun}; delete or replace the key`,
  )
}
