import assert from 'node:assert/strict'
import { inspect } from 'node:util'

/**
 * Throws unless each copy is deeply equal to the expected value, has its order of fields, and can be changed. No object
 * may occur twice in the copies, nor be in `seen`, to which they are added.
 */
export function assertPrivateCopies(copies: readonly unknown[], expected: unknown, seen = new Set<object>()): void {
  const textOf = (value: unknown) => inspect(value, { depth: null, maxArrayLength: null, maxStringLength: null })
  const visit = (value: unknown): void => {
    if (typeof value !== 'object' || value === null) return
    assert.ok(!seen.has(value), 'two results share an object')
    assert.ok(Object.isExtensible(value), 'a result is frozen')
    seen.add(value)
    for (const member of membersOf(value)) visit(member)
  }
  for (const copy of copies) {
    assert.deepEqual(copy, expected)
    assert.equal(textOf(copy), textOf(expected))
    visit(copy)
  }
}

function membersOf(value: object): unknown[] {
  if (value instanceof Map) return [...value].flat()
  if (ArrayBuffer.isView(value)) return [value.buffer]
  return value instanceof Set ? [...value] : Object.values(value)
}

/** Changes every object, array, map, set, date and typed array in a value, as a careless caller might. */
export function damage(value: unknown): void {
  if (typeof value !== 'object' || value === null) return
  if (ArrayBuffer.isView(value)) return void new Uint8Array(value.buffer).fill(77)
  for (const member of membersOf(value)) damage(member)
  if (value instanceof Date) value.setTime(7)
  else if (value instanceof Map || value instanceof Set) value.clear()
  else if (Array.isArray(value)) value.unshift('damaged')
  else Object.assign(value, { damaged: true })
}
