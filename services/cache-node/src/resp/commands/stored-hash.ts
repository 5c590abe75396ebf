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
import { CommandError, wrongType } from '../wire/errors.ts'
import type { Request } from '../wire/request.ts'
import type { KeyState } from './key-state.ts'
import { checkSize } from './values.ts'

/** The work of passing over a field, and of creating objects for it, in the units of `KeyState.work`. */
const passWork = 20
const objectWork = 600
/** Up to this many names are compared with each field of the hash. More are looked up in a Map. */
const comparedNames = 3
const empty = new Uint8Array(0)

/** A field that a command names. */
export interface Field {
  /** The index of the last argument that names the field. */
  index: number
  /** The field's offset in the hash, or -1 if the hash does not have it. */
  at: number
}

export interface Found {
  /** The field of each name, in the order of the arguments. */
  readonly named: Field[]
  /** The distinct fields that the hash has, in its own order, and those that it lacks. */
  readonly present: Field[]
  readonly absent: Field[]
}

export class StoredHash {
  /** The number of fields, which is 0 if the key does not exist. */
  readonly size: number
  readonly #key: KeyState
  readonly #bytes: Uint8Array

  /** Throws if the key holds a string or a corrupt hash. */
  constructor(key: KeyState) {
    const { entry } = key
    if (entry !== undefined && key.contentType !== hashType) throw wrongType
    this.#key = key
    this.#bytes = entry?.value ?? empty
    const size = entry === undefined ? 0 : countHashFields(this.#bytes)
    key.work += passWork * (size ?? hashFieldsMax)
    if (size === undefined) throw corrupt()
    this.size = size
  }

  /** Returns all values by their names, which have one character per byte. */
  all(): Map<string, Uint8Array> {
    const bytes = this.#bytes
    const text = bufferOf(bytes)
    const fields = new Map<string, Uint8Array>()
    this.#key.work += objectWork * this.size + bytes.length
    for (let at = 0; at < bytes.length; at = this.#endOf(at))
      fields.set(text.toString('latin1', at + headBytes, hashItemEnd(bytes, at)), this.#valueAt(at))
    if (fields.size < this.size) throw corrupt()
    return fields
  }

  /** Looks up the names that are every `step`th argument of a request, from the one after the key. */
  find(request: Request, step: number): Found {
    const bytes = this.#bytes
    const isFew = request.count - 2 <= comparedNames * step
    const names = isFew ? new ComparedNames(request, bytes) : new MappedNames(request, bytes)
    const named: Field[] = []
    const present: Field[] = []
    for (let index = 2; index < request.count; index += step) named.push(names.add(index))
    let isRepeated = false
    for (let at = 0; at < bytes.length; ) {
      const nameEnd = hashItemEnd(bytes, at)
      const field = names.get(at + headBytes, nameEnd)
      if (field !== undefined) {
        isRepeated ||= field.at >= 0
        field.at = at
        present.push(field)
      }
      at = hashItemEnd(bytes, nameEnd)
    }
    this.#key.work += names.work + objectWork * named.length
    if (isRepeated) throw corrupt()
    return { named, present, absent: names.fields.filter(({ at }) => at < 0) }
  }

  /** Returns a field's value, or null if the hash does not have the field. */
  get({ at }: Field): Uint8Array | null {
    return at < 0 ? null : this.#valueAt(at)
  }

  /** Writes the key with the fields set to `value`, or else each to the argument that follows its name. */
  set({ present, absent }: Found, request: Request, value?: Uint8Array): void {
    const bytes = this.#bytes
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
    const bytes = this.#bytes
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
    return hashItemEnd(this.#bytes, hashItemEnd(this.#bytes, at))
  }

  #valueAt(at: number): Uint8Array {
    return this.#bytes.subarray(hashItemEnd(this.#bytes, at) + headBytes, this.#endOf(at))
  }
}

/** The names among a request's arguments, for looking up those of a hash. */
interface Names {
  /** The distinct fields, in the order in which they were first named. */
  readonly fields: Field[]
  readonly work: number
  /** Returns the field that an argument names. */
  add(index: number): Field
  /** Returns the field whose name is a range of the hash, if the request names it. */
  get(from: number, to: number): Field | undefined
}

class ComparedNames implements Names {
  readonly fields: Field[] = []
  work = 0
  readonly #request: Request
  readonly #hash: Uint8Array

  constructor(request: Request, hash: Uint8Array) {
    this.#request = request
    this.#hash = hash
  }

  add(index: number): Field {
    const request = this.#request
    return addField(this.fields, this.#find(request.bytes, request.from(index), request.to(index)), index)
  }

  get(from: number, to: number): Field | undefined {
    return this.#find(this.#hash, from, to)
  }

  #find(bytes: Uint8Array, from: number, to: number): Field | undefined {
    const request = this.#request
    for (const field of this.fields) {
      if (request.lengthOf(field.index) !== to - from) continue
      const shift = request.from(field.index) - from
      // Names often share a prefix, so they are compared from the end.
      let at = to - 1
      while (at >= from && bytes[at] === request.bytes[at + shift]) at--
      this.work += 2 * (to - at)
      if (at < from) return field
    }
    return undefined
  }
}

class MappedNames implements Names {
  readonly fields: Field[] = []
  work = 0
  readonly #byName = new Map<string, Field>()
  readonly #request: Request
  readonly #arguments: Buffer
  readonly #hash: Buffer

  constructor(request: Request, hash: Uint8Array) {
    this.#request = request
    this.#arguments = bufferOf(request.bytes)
    this.#hash = bufferOf(hash)
  }

  add(index: number): Field {
    const name = this.#nameOf(this.#arguments, this.#request.from(index), this.#request.to(index))
    const field = addField(this.fields, this.#byName.get(name), index)
    this.#byName.set(name, field)
    return field
  }

  get(from: number, to: number): Field | undefined {
    return this.#byName.get(this.#nameOf(this.#hash, from, to))
  }

  #nameOf(bytes: Buffer, from: number, to: number): string {
    this.work += objectWork / 3 + 2 * (to - from)
    return bytes.toString('latin1', from, to)
  }
}

/** Records that an argument names a field, which is new unless it is `known`. */
function addField(fields: Field[], known: Field | undefined, index: number): Field {
  const field = known ?? { index, at: -1 }
  if (known === undefined) fields.push(field)
  field.index = index
  return field
}

function writeItem(writer: FrameWriter, bytes: Uint8Array, from: number, to: number): void {
  writer.u32(to - from)
  copy(writer, bytes, from, to)
}

function copy(writer: FrameWriter, bytes: Uint8Array, from: number, to: number): void {
  // Copying a few bytes one by one is faster than allocating a view to copy from.
  if (to - from > 32) writer.raw(bytes.subarray(from, to))
  else for (let at = from; at < to; at++) writer.u8(bytes[at] as number)
}

function bufferOf({ buffer, byteOffset, length }: Uint8Array): Buffer {
  return Buffer.from(buffer, byteOffset, length)
}

/** Returns the error for exceeding `hashFieldsMax`. `subject` ends with the number of fields. */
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
