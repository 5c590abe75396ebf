/**
 * JSON that keeps what JSON does not know, as objects with one name:
 *
 *      Date      { "$date": "2026-01-31T12:00:00.000Z" }       BigInt    { "$bigint": "12" }
 *      Map       { "$map": [["a", 1], ["b", 2]] }              Set       { "$set": [1, 2] }
 *
 * An object that looks like one of these is wrapped: `{ "$object": { "$date": 5 } }`. All else is as in JSON, so that whoever knows
 * only that can read it.
 */
import { types } from 'node:util'
import type { Codec } from './codec.ts'
import { jsonOf } from './json.ts'

/** typedJson is a codec that keeps Date, Map, Set and BigInt, wherever they are in a value. Every client reads what it made. */
export const typedJson: Codec = {
  contentType: 'application/vnd.ringhold+json',
  encode: (value) => jsonOf(marked(value)),
  decode: (bytes) => unmarked(JSON.parse(utf8.decode(bytes))),
}

const utf8 = new TextDecoder('utf-8', { fatal: true })

/** As JSON does, it asks a value for its own form once, and not that form again. */
function marked(value: unknown): unknown {
  const { toJSON } = Object(value) as { readonly toJSON?: unknown }
  const hasForm = typeof value === 'object' && typeof toJSON === 'function' && !types.isDate(value)
  return formOf(hasForm ? toJSON.call(value, '') : value)
}

function formOf(value: unknown): unknown {
  if (typeof value === 'bigint') return { $bigint: String(value) }
  if (typeof value !== 'object' || value === null) return value
  // JSON makes null of an invalid date, too.
  if (types.isDate(value)) return { $date: value.toJSON() }
  if (types.isMap(value)) return { $map: Array.from(value, (pair) => pair.map(marked)) }
  if (types.isSet(value)) return { $set: Array.from(value, marked) }
  if (Array.isArray(value)) return value.map(marked)
  const members = Object.entries(value).filter(([, member]) => typeof member !== 'function')
  // What JSON makes of these, or why it refuses them, is for it to say.
  if (members.length === 0 || ArrayBuffer.isView(value) || types.isBoxedPrimitive(value)) return value
  const copy = Object.fromEntries(members.map(([name, member]) => [name, marked(member)]))
  return nameOfMark(copy) === undefined ? copy : { $object: copy }
}

/** What was parsed is nobody else's yet, and is changed in place. */
function unmarked(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value
  const fields = value as Record<string, unknown>
  const name = nameOfMark(fields)
  const read = name === undefined ? undefined : readers[name]
  return read === undefined ? withMembers(fields) : read(fields[name as string])
}

function withMembers(fields: Record<string, unknown>): unknown {
  for (const name of Object.keys(fields)) fields[name] = unmarked(fields[name])
  return fields
}

const readers: Readonly<Record<string, (content: unknown) => unknown>> = {
  $date: (text) => new Date((text as string | null) ?? Number.NaN),
  $bigint: (text) => BigInt(text as string),
  $map: (pairs) => new Map(withMembers(pairs as Record<string, unknown>) as [unknown, unknown][]),
  $set: (members) => new Set(withMembers(members as Record<string, unknown>) as unknown[]),
  $object: (fields) => withMembers(fields as Record<string, unknown>),
}

/** The one name of an object, where it begins with a dollar. */
function nameOfMark(fields: object): string | undefined {
  const [name, ...others] = Object.keys(fields)
  return name?.startsWith('$') && others.length === 0 ? name : undefined
}
