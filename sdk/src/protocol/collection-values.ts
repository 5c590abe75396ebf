/** Converts a hash, set or sorted set by its type, for callers that treat all three alike. */
import type { CollectionType } from './collection-format.ts'
import { hashJsonOf, readHashFields, storedHashOf } from './hash-fields.ts'
import { membersJsonOf, readMembers, storedMembersOf } from './set-members.ts'

/** Returns a stored collection as JSON text, or undefined if the bytes are not a valid value of the type. */
export function collectionJsonOf(type: CollectionType, value: Uint8Array): string | undefined {
  if (type.name === 'hash') {
    const fields = readHashFields(value)
    return fields && hashJsonOf(fields)
  }
  const members = readMembers(type, value)
  return members && membersJsonOf(members)
}

/** Encodes an object, a `Set` or a `Map`. Throws RINGHOLD_BAD_VALUE if the value does not suit the type. */
export function storedCollectionOf(type: CollectionType, value: unknown): Uint8Array {
  return type.name === 'hash' ? storedHashOf(value) : storedMembersOf(type, value)
}
