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
import { CommandError, wrongType } from '../wire/errors.ts'
import type { Request } from '../wire/request.ts'
import type { KeyState } from './key-state.ts'
import { NameSet } from './name-set.ts'
import { checkSize } from './values.ts'

/** The estimated CPU cost per field, in nanoseconds: for skipping it, and for looking it up or listing it. */
const passWork = 20
const namedWork = 300
const empty = new Uint8Array(0)

/** A hash field that appears in a command's arguments. */
export interface Field {
  /** The index of the last argument that names the field. */
  index: number
  /** The field's offset in the hash, or -1 if the hash does not have it. */
  at: number
}

export interface Found {
  /** The requested fields in argument order, including duplicates. */
  readonly named: Field[]
  /** The requested fields that exist, in stored order and without duplicates. `absent` has the others. */
  readonly present: Field[]
  readonly absent: Field[]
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
    const names = new NameSet(request.bytes, (request.count - 2) / step)
    const distinct: Field[] = []
    const named: Field[] = []
    const present: Field[] = []
    for (let index = 2; index < request.count; index += step) {
      const number = names.add(request.from(index), request.to(index))
      if (number === distinct.length) distinct.push({ index, at: -1 })
      const field = distinct[number] as Field
      field.index = index
      named.push(field)
    }
    let isRepeated = false
    for (let at = 0; at < bytes.length; ) {
      const nameEnd = hashItemEnd(bytes, at)
      const number = names.numberOf(bytes, at + headBytes, nameEnd)
      if (number >= 0) {
        const field = distinct[number] as Field
        isRepeated ||= field.at >= 0
        field.at = at
        present.push(field)
      }
      at = hashItemEnd(bytes, nameEnd)
    }
    this.#key.work += names.work + namedWork * named.length
    if (isRepeated) throw corrupt()
    return { named, present, absent: distinct.filter(({ at }) => at < 0) }
  }

  /** Returns a field's value, or null if the hash does not have the field. */
  get({ at }: Field): Uint8Array | null {
    return at < 0 ? null : this.bytes.subarray(hashItemEnd(this.bytes, at) + headBytes, this.#endOf(at))
  }

  /** Sets the fields and stores the new hash. Each gets `value` if given, and otherwise the argument after its name. */
  set({ present, absent }: Found, request: Request, value?: Uint8Array): void {
    const { bytes } = this
    const size = this.size + absent.length
    if (this.size === 0) checkUpgraded(this.#key)
    if (size > hashFieldsMax) throw tooManyFields(`the hash would have ${size}`)
    const valueBytes = (index: number): number => headBytes + (value?.length ?? request.lengthOf(index + 1))
    let length = bytes.length
    for (const { index, at } of present) length += valueBytes(index) - (this.#endOf(at) - hashItemEnd(bytes, at))
    for (const { index } of absent) length += headBytes + request.lengthOf(index) + valueBytes(index)
    checkSize(this.#key.settings, length)
    const writer = new FrameWriter(length)
    const writeValue = (index: number): void => {
      if (value === undefined) writeItem(writer, request.bytes, request.from(index + 1), request.to(index + 1))
      else writeItem(writer, value, 0, value.length)
    }
    let from = 0
    for (const { index, at } of present) {
      copy(writer, bytes, from, hashItemEnd(bytes, at))
      writeValue(index)
      from = this.#endOf(at)
    }
    copy(writer, bytes, from, bytes.length)
    for (const { index } of absent) {
      writeItem(writer, request.bytes, request.from(index), request.to(index))
      writeValue(index)
    }
    this.#write(writer.buffer)
  }

  /** Writes the key without the fields, or deletes it if no other field is left. */
  remove({ present }: Found): void {
    if (present.length === 0) return
    const { bytes } = this
    const writer = new FrameWriter(present.reduce((length, { at }) => length - (this.#endOf(at) - at), bytes.length))
    let from = 0
    for (const { at } of present) {
      copy(writer, bytes, from, at)
      from = this.#endOf(at)
    }
    copy(writer, bytes, from, bytes.length)
    this.#write(writer.buffer)
  }

  #write(bytes: Uint8Array): void {
    this.#key.work += bytes.length
    if (bytes.length === 0) this.#key.delete()
    else this.#key.modify(bytes, hashType)
  }

  #endOf(at: number): number {
    return hashItemEnd(this.bytes, hashItemEnd(this.bytes, at))
  }
}

function writeItem(writer: FrameWriter, bytes: Uint8Array, from: number, to: number): void {
  writer.u32(to - from)
  copy(writer, bytes, from, to)
}

/** Returns the error for exceeding `hashFieldsMax`. `subject` is the start of the message, up to the word "fields". */
export function tooManyFields(subject: string): CommandError {
  return new CommandError(
    `ERR RINGHOLD_VALUE_TOO_LARGE: ${subject} fields, but the limit is ${hashFieldsMax}; split it into several`,
  )
}

/** Throws while a member is of version 0.2.0, which would take a hash for a string and could damage it. */
function checkUpgraded({ peers }: KeyState): void {
  const old = peers === undefined ? "the key's coordinator" : peers.memberWithout(capabilities.operations)
  if (old === undefined) return
  throw new CommandError(
    `ERR RINGHOLD_UNSUPPORTED: ${old} is older than version 0.3.0; upgrade every node before creating hashes`,
  )
}

function corrupt(): CommandError {
  return new CommandError(
    `ERR RINGHOLD_NOT_A_HASH: the value has the content type ${hashType}, but is not a valid hash; delete or replace the key`,
  )
}
