/**
 * Reads and changes the fields of a key's hash (the format is in the SDK's hash-value.ts). Each method passes over the
 * hash once, and a change builds a new value.
 */
import {
  capabilities,
  countHashFields,
  FrameWriter,
  hashFieldsMax,
  hashItemEnd,
  hashType,
  hashItemHeadBytes as headBytes,
} from '@ringhold/sdk/protocol'
import { copy } from '../wire/copy.ts'
import { CommandError, oversizedWrite, wrongType } from '../wire/errors.ts'
import { type IntegerArray, integerArray } from '../wire/integer-array.ts'
import type { Request } from '../wire/request.ts'
import { Slices } from '../wire/slices.ts'
import type { KeyState } from './key-state.ts'
import { NameSet } from './name-set.ts'

/** The estimated CPU cost per field, in nanoseconds: for skipping it, and for looking it up or listing it. */
const passWork = 20
const namedWork = 300
const empty = new Uint8Array(0)

/**
 * The fields that a command names, numbered from 0 in the order of their first appearance. They are kept in parallel
 * arrays, because an object per field would double the time of a large command.
 */
export interface Found {
  /** The number of distinct fields, and of those that the hash has. */
  readonly count: number
  readonly presentCount: number
  /** The field for each name in the request, including duplicates. */
  readonly named: IntegerArray
  /** The fields that the hash has, in stored order. */
  readonly present: IntegerArray
  /** For each field, the index of the last argument that names it. */
  readonly indexes: IntegerArray
  /** For each field, its offset in the hash, or -1 if the hash does not have it. */
  readonly offsets: IntegerArray
}

export class StoredHash {
  /** The number of fields, which is 0 if the key does not exist. */
  readonly size: number
  readonly bytes: Uint8Array
  readonly #key: KeyState

  /** Throws if the key holds a string or a corrupt hash. */
  constructor(key: KeyState) {
    const { entry } = key
    if (entry !== undefined && key.contentType !== hashType) throw wrongType
    this.#key = key
    this.bytes = entry?.value ?? empty
    const size = entry === undefined ? 0 : countHashFields(this.bytes)
    key.work += passWork * (size ?? hashFieldsMax)
    if (size === undefined) throw corrupt()
    this.size = size
  }

  /** Calls `visit` with the ranges of each field's name and value in `bytes`. */
  each(visit: (nameFrom: number, nameTo: number, valueFrom: number, valueTo: number) => void): void {
    const { bytes } = this
    const names = new NameSet(bytes, this.size)
    for (let at = 0; at < bytes.length; ) {
      const from = at + headBytes
      const to = hashItemEnd(bytes, at)
      at = hashItemEnd(bytes, to)
      names.add(from, to)
      visit(from, to, to + headBytes, at)
    }
    this.#key.work += names.work + namedWork * this.size
    if (names.size < this.size) throw corrupt()
  }

  /** Looks up the fields that a request names after its key. `step` is 1 for names, and 2 for name-value pairs. */
  find(request: Request, step: number): Found {
    const { bytes } = this
    const capacity = (request.count - 2) / step
    const names = new NameSet(request.bytes, capacity)
    const named = integerArray(capacity)
    const present = integerArray(capacity)
    const indexes = integerArray(capacity)
    const offsets = integerArray(capacity)
    for (let nth = 0, index = 2; nth < capacity; nth++, index += step) {
      const field = names.add(request.from(index), request.to(index))
      named[nth] = field
      indexes[field] = index
      offsets[field] = -1
    }
    let presentCount = 0
    let isRepeated = false
    for (let at = 0; at < bytes.length; ) {
      const nameEnd = hashItemEnd(bytes, at)
      const field = names.numberOf(bytes, at + headBytes, nameEnd)
      if (field >= 0 && offsets[field] !== -1) isRepeated = true
      else if (field >= 0) {
        offsets[field] = at
        present[presentCount++] = field
      }
      at = hashItemEnd(bytes, nameEnd)
    }
    this.#key.work += names.work + namedWork * capacity
    if (isRepeated) throw corrupt()
    return { count: names.size, presentCount, named, present, indexes, offsets }
  }

  /** Returns the value of the first field, or null if the hash does not have the field. */
  get({ offsets }: Found): Uint8Array | null {
    const at = offsets[0] as number
    return at < 0 ? null : this.bytes.subarray(hashItemEnd(this.bytes, at) + headBytes, this.#endOf(at))
  }

  /** Returns a value or a null for each name in the request. */
  getAll({ named, offsets }: Found): Slices {
    const values = new Slices(this.bytes, named.length)
    for (let nth = 0; nth < named.length; nth++) {
      const at = offsets[named[nth] as number] as number
      if (at < 0) values.addNull()
      else values.add(hashItemEnd(this.bytes, at) + headBytes, this.#endOf(at))
    }
    return values
  }

  /**
   * Sets the fields, stores the new hash, and returns the number of new fields. Each field gets `value` if given, which
   * is the result of an increment, and otherwise the argument after its name.
   */
  set({ count, presentCount, present, indexes, offsets }: Found, request: Request, value?: Uint8Array): number {
    const { bytes } = this
    const size = this.size + count - presentCount
    if (this.size === 0) this.#key.checkSupported(capabilities.operations, 'hashes')
    if (size > hashFieldsMax) throw tooManyFields(`the hash would have ${size}`)
    let length = bytes.length
    for (let field = 0; field < count; field++) {
      const index = indexes[field] as number
      const at = offsets[field] as number
      length += 2 * headBytes + request.lengthOf(index) + (value?.length ?? request.lengthOf(index + 1))
      if (at >= 0) length -= this.#endOf(at) - at
    }
    this.#key.checkGrowth(length)
    const writer = new FrameWriter(length)
    let from = 0
    for (let nth = 0; nth < presentCount; nth++) {
      const field = present[nth] as number
      const at = offsets[field] as number
      copy(writer, bytes, from, hashItemEnd(bytes, at))
      writeItem(writer, request, (indexes[field] as number) + 1, value)
      from = this.#endOf(at)
    }
    copy(writer, bytes, from, bytes.length)
    for (let field = 0; field < count; field++) {
      if (offsets[field] !== -1) continue
      writeItem(writer, request, indexes[field] as number, undefined)
      writeItem(writer, request, (indexes[field] as number) + 1, value)
    }
    this.#write(writer.buffer, value === undefined ? 'overwrite' : 'update')
    return count - presentCount
  }

  /** Writes the key without the fields, or deletes it if no other field is left. */
  remove({ presentCount, present, offsets }: Found): void {
    if (presentCount === 0) return
    const { bytes } = this
    const offsetOf = (nth: number): number => offsets[present[nth] as number] as number
    let length = bytes.length
    for (let nth = 0; nth < presentCount; nth++) length -= this.#endOf(offsetOf(nth)) - offsetOf(nth)
    const writer = new FrameWriter(length)
    let from = 0
    for (let nth = 0; nth < presentCount; nth++) {
      copy(writer, bytes, from, offsetOf(nth))
      from = this.#endOf(offsetOf(nth))
    }
    copy(writer, bytes, from, bytes.length)
    this.#write(writer.buffer, 'update')
  }

  #write(bytes: Uint8Array, effect: 'update' | 'overwrite'): void {
    this.#key.work += bytes.length
    if (bytes.length === 0) this.#key.delete()
    else this.#key.modify(bytes, effect, hashType)
  }

  #endOf(at: number): number {
    return hashItemEnd(this.bytes, hashItemEnd(this.bytes, at))
  }
}

/** Appends a name or a value: `given` if there is one, and otherwise an argument of the request. */
function writeItem(writer: FrameWriter, request: Request, index: number, given: Uint8Array | undefined): void {
  writer.u32(given?.length ?? request.lengthOf(index))
  if (given === undefined) copy(writer, request.bytes, request.from(index), request.to(index))
  else writer.raw(given)
}

/** Returns the error for exceeding `hashFieldsMax`. `subject` is the start of the message, up to the word "fields". */
export function tooManyFields(subject: string, isWrite = true): CommandError {
  return new CommandError(
    `ERR RINGHOLD_VALUE_TOO_LARGE: ${subject} fields, but the limit is ${hashFieldsMax}; split it into several`,
    isWrite ? oversizedWrite : undefined,
  )
}

function corrupt(): CommandError {
  return new CommandError(
    `ERR RINGHOLD_NOT_A_HASH: the value has the content type ${hashType}, but is not a valid hash; delete or replace the key`,
  )
}
