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

/** Returns whether a value suits the type but has no elements. Such a collection cannot be stored. */
export function isEmptyCollection({ name }: CollectionType, value: unknown): boolean {
  const className = { hash: 'Object', set: 'Set', zset: 'Map' }[name]
  if (Object.prototype.toString.call(value) !== `[object ${className}]`) return false
  if (name !== 'hash') return (value as Set<unknown>).size === 0
  return Object.values(value as object).every((field) => field === undefined)
}
