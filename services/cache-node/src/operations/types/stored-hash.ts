/** Reads and changes the fields of a key's hash. Each method passes over the hash at most once. */
import { collectionTypes, hashItemEnd, hashItemHeadBytes as headBytes } from '@ringhold/sdk/internal/protocol'
import type { KeyState } from '../key-state.ts'
import { CorruptCollectionError } from '../wire/collection-errors.ts'
import { copy } from '../wire/copy.ts'
import type { Request } from '../wire/request.ts'
import { Slices } from '../wire/slices.ts'
import { NameSet } from './name-set.ts'
import { type Found, namedWork, StoredCollection } from './stored-collection.ts'
import type { ValueEditor } from './value-editor.ts'

export class StoredHash extends StoredCollection {
  constructor(key: KeyState) {
    super(key, collectionTypes.hash)
  }

  /** Calls `visit` with the ranges of each field's name and value in `bytes`. */
  each(visit: (nameFrom: number, nameTo: number, valueFrom: number, valueTo: number) => void): void {
    const { bytes } = this
    const names = new NameSet(bytes, this.size, this.key.keyHash)
    for (let at = 0; at < bytes.length;) {
      const from = at + headBytes
      const to = hashItemEnd(bytes, at)
      at = hashItemEnd(bytes, to)
      names.add(from, to)
      visit(from, to, to + headBytes, at)
    }
    this.key.work += names.work + namedWork * this.size
    if (names.size < this.size) throw new CorruptCollectionError(this.type)
  }

  /** Returns the value of the first field, or null if the hash does not have the field. */
  get({ offsets }: Found): Uint8Array | null {
    const at = offsets[0] as number
    return at < 0 ? null : this.sparse.subarray(hashItemEnd(this.sparse, at) + headBytes, this.endOf(at))
  }

  /** Returns a value or a null for each name in the request. */
  getAll({ named, offsets }: Found): Slices {
    const values = new Slices(this.sparse, named.length)
    for (let nth = 0; nth < named.length; nth++) {
      const at = offsets[named[nth] as number] as number
      if (at < 0) values.addNull()
      else values.add(hashItemEnd(this.sparse, at) + headBytes, this.endOf(at))
    }
    return values
  }

  /**
   * Sets the fields, stores the new hash, and returns the number of new fields. Each field gets `value` if given, which
   * is the result of an increment, and otherwise the argument after its name.
   */
  set({ count, presentCount, present, indexes, offsets }: Found, request: Request, value?: Uint8Array): number {
    const { sparse: bytes } = this
    let length = bytes.length
    for (let field = 0; field < count; field++) {
      const index = indexes[field] as number
      const at = offsets[field] as number
      length += 2 * headBytes + request.lengthOf(index) + (value?.length ?? request.lengthOf(index + 1))
      if (at >= 0) length -= this.endOf(at) - at
    }
    const size = this.size + count - presentCount
    this.checkChange(size, length)
    const editor = this.edit(length)
    let from = 0
    for (let nth = 0; nth < presentCount; nth++) {
      const field = present[nth] as number
      const at = offsets[field] as number
      editor.keep(from, hashItemEnd(bytes, at))
      writeItem(editor, request, (indexes[field] as number) + 1, value)
      from = this.endOf(at)
    }
    editor.keep(from, bytes.length)
    for (let field = 0; field < count; field++) {
      if (offsets[field] !== -1) continue
      writeItem(editor, request, indexes[field] as number, undefined)
      writeItem(editor, request, (indexes[field] as number) + 1, value)
    }
    this.write(editor, size, value === undefined ? 'overwrite' : 'update')
    return count - presentCount
  }

  /** Writes the key without the fields, or deletes it if no other field is left. */
  remove({ presentCount, present, offsets }: Found): void {
    if (presentCount === 0) return
    const { sparse: bytes } = this
    const offsetOf = (nth: number): number => offsets[present[nth] as number] as number
    let length = bytes.length
    for (let nth = 0; nth < presentCount; nth++) length -= this.endOf(offsetOf(nth)) - offsetOf(nth)
    const editor = this.edit(length)
    let from = 0
    for (let nth = 0; nth < presentCount; nth++) {
      editor.keep(from, offsetOf(nth))
      from = this.endOf(offsetOf(nth))
    }
    editor.keep(from, bytes.length)
    this.write(editor, this.size - presentCount, 'update')
  }
}

/** Appends a name or a value: `given` if there is one, and otherwise an argument of the request. */
function writeItem(editor: ValueEditor, request: Request, index: number, given: Uint8Array | undefined): void {
  const length = given?.length ?? request.lengthOf(index)
  const writer = editor.insert(headBytes + length)
  writer.u32(length)
  if (given === undefined) copy(writer, request.bytes, request.from(index), request.to(index))
  else writer.raw(given)
}
