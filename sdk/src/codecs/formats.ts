/**
 * The walk that prepares a value for a built-in format. The first row that fits a member decides:
 *
 *       a subclass of Date that writes another text           that text
 *       a type that has a tag in `typedJson`                  the format converts or refuses it
 *       a Map or Set whose keys would collide                 refused
 *       an object with `toJSON`                               that method's result
 *       an error, a stream, a promise or another built-in     refused
 *       an instance of another class                          its fields, with a warning if it has getters
 *
 * A model is an instance of a class below the top of the value. It may lead to a socket or hold a WeakMap beside its
 * data, so fewer objects are refused inside it, or in the result of its `toJSON`. The format's `refusals` decide:
 *
 *       inside a model (see `OpaqueKind`)    'lenient'     'strict'
 *       container                            refused       refused
 *       message                              refused       refused
 *       message, in a stream or an emitter   its fields    refused
 *       error                                its fields    refused
 *       fieldless                            its fields    refused
 *       built-in, or a stream with fields    its fields    its fields
 */
import { Buffer } from 'node:buffer'
import { types } from 'node:util'
import { getterWarningOf } from './getters.ts'
import type { ValueWarner } from './members.ts'
import { badValueOf, isAwaitable, lossOf, type MemberName, type OpaqueKind, opaqueKindOf, Refusal } from './refusals.ts'
import { type StandardKind, standardKindOf } from './standard-types.ts'
import { hasMember, isPlain, isStream, isStreamOrEmitter, type Methods } from './streams.ts'
import type { TypedArray } from './typed-arrays.ts'

/** The steps that differ between the formats. Each of them can throw a `Refusal`. */
export interface Format {
  readonly name: string
  /** Whether the format stores every view of bytes as it is, even a DataView or an array that has `toJSON`. */
  readonly keepsViews: boolean
  /** The column of the table above. A lenient format also stores the fields of a thenable with data. */
  readonly refusals: 'lenient' | 'strict'
  readonly nonFinite: (value: number, name: MemberName) => unknown
  /** Converts undefined in an array, a Map or a Set. */
  readonly undefinedItem: () => unknown
  readonly bigint: (value: bigint, name: MemberName) => unknown
  readonly date: (value: Date, name: MemberName) => unknown
  readonly typedArray: (value: TypedArray, name: MemberName, walk: Walk) => unknown
  readonly standard: (value: object, name: MemberName, kind: StandardKind) => unknown
  /** `map`, `set` and `object` receive contents that have already been converted. Plain JSON has no collections. */
  readonly map?: (pairs: [unknown, unknown][]) => unknown
  readonly set?: (members: unknown[]) => unknown
  readonly object: (fields: Record<string, unknown>, name: MemberName) => unknown
}

export interface Walk {
  readonly format: Format
  readonly events: ValueWarner | undefined
  /** The first warning of each kind. They apply only if the value is not refused. */
  readonly warnings: Map<string, string>
  /** The objects that contain the current member. */
  readonly holders: object[]
  /** The results of `isStreamOrEmitter`, which may visit all of a holder's members. */
  readonly connections: Map<object, boolean>
  /** Whether an instance of a class contains the current member, and whether a model does. */
  readonly isInInstance: boolean
  readonly isInModel: boolean
  /** The place of the current member in a warning: the nearest field. */
  field?: string | undefined
  /** If it is set, the members below `partDepth` are left out of the result, and are walked afterwards. */
  readonly parts: (() => unknown)[] | undefined
}

const partDepth = 256

/**
 * Returns a copy of a value that a format can serialize. Like JSON.stringify, it omits fields that are undefined,
 * functions or symbols. Throws RINGHOLD_BAD_VALUE for a refused member. With `checksOnly`, the value may have any depth
 * but no cycle, and the copy is incomplete.
 */
export function serializableOf(value: unknown, format: Format, events?: ValueWarner, checksOnly = false): unknown {
  const parts = checksOnly ? [] : undefined
  const walk: Walk = {
    format,
    events,
    warnings: new Map(),
    holders: [],
    connections: new Map(),
    isInInstance: false,
    isInModel: false,
    parts,
  }
  try {
    const data = convert(value, undefined, walk)
    for (const part of walk.parts ?? []) part()
    if (data === undefined) throw new TypeError('its `toJSON` returns no data')
    if (isObject(data) && isEmptied(value as object, data)) refuse(value as object, undefined, walk)
    for (const [kind, message] of walk.warnings) events?.warn('RINGHOLD_LIKELY_MISTAKE', message, kind)
    return data
  } catch (cause) {
    throw badValueOf(cause, `the value cannot be serialized as ${format.name}`)
  }
}

/** Returns whether nothing is left of a whole value, which has only private fields or methods. */
function isEmptied(value: object, data: object): boolean {
  if (!isPlain(data) || Object.keys(data).length > 0 || typeof (value as Methods).toJSON === 'function') return false
  const fields = Object.values(value)
  return fields.length > 0 ? fields.some((field) => field !== undefined) : !isPlain(value)
}

/** Converts a member, whose `form` is the result of `formOf`. Returns undefined for a member that is omitted. */
function convert(member: unknown, name: MemberName, walk: Walk, form = formOf(member, name, walk.format)): unknown {
  const { format, holders } = walk
  if (typeof form === 'number') return Number.isFinite(form) ? form : format.nonFinite(form, name)
  if (typeof form === 'bigint') return format.bigint(form, name)
  if (!isObject(form)) return typeof form === 'function' || typeof form === 'symbol' ? undefined : form
  if (holders.includes(form)) throw new TypeError(`\`${name}\` is a circular reference`)
  if (walk.parts !== undefined && holders.length > partDepth)
    return walk.parts.push(() => convert(member, name, { ...walk, holders: [] }, form))
  holders.push(form)
  const { field } = walk
  if (typeof name === 'string') walk.field = name
  const inner = form === member || isPlain(member as object) ? walk : inInstance(walk, name)
  let converted: unknown
  if (Array.isArray(form)) converted = convertItems(form, inner)
  else converted = isPlain(form) ? convertFields(form, name, inner) : convertInstance(form, name, inner)
  walk.field = field
  holders.pop()
  return converted
}

/** Returns the result of a member's `toJSON` method, or the member itself if it has none or its type comes first. */
function formOf(member: unknown, name: MemberName, { keepsViews }: Format): unknown {
  if (!isObject(member) && typeof member !== 'function') return member
  const { toJSON } = member as Methods
  if (typeof toJSON !== 'function') return member
  if (types.isDate(member)) {
    if (isPlain(Object.getPrototypeOf(member))) return member
    const text: unknown = toJSON.call(member, String(name ?? ''))
    return text === new Date(member).toJSON() ? member : text
  }
  const isBytes = keepsViews ? ArrayBuffer.isView(member) : Buffer.isBuffer(member)
  return isBytes || standardKindOf(member) !== undefined ? member : toJSON.call(member, String(name ?? ''))
}

/** TypeScript 6, which builds the API reference, does not declare this function. */
const { isRawJSON } = JSON as JSON & { isRawJSON(value: unknown): boolean }

function convertInstance(value: object, name: MemberName, walk: Walk): unknown {
  const { format } = walk
  if (types.isDate(value)) return format.date(value, name)
  const tag = Object.prototype.toString.call(value).slice('[object '.length, -1)
  // Each of these checks is a call into Node.js, which an instance of the application's own class does not need.
  if (tag !== 'Object') {
    if (format.map && types.isMap(value)) return format.map(convertPairs(value, name, walk))
    if (format.set && types.isSet(value)) return format.set(convertKeys(value, name, walk))
    if (types.isTypedArray(value)) return format.typedArray(value, name, walk)
    if (format.keepsViews && ArrayBuffer.isView(value)) return value
    if (unboxed(value) !== value) return convert(unboxed(value), name, walk)
    const kind = standardKindOf(value)
    if (kind !== undefined) return format.standard(value, name, kind)
  }
  const opaque = opaqueKindOf(value, tag)
  if (opaque !== undefined && isRefused(opaque, walk)) refuse(value, name, walk)
  checkMethods(value, name, walk)
  const getters = opaque === undefined ? getterWarningOf(value) : undefined
  // The classes of a connection are not the data of the instance that leads to it.
  if (getters !== undefined && !(walk.isInInstance && hasConnection(walk.holders, walk)))
    walk.warnings.set(getters, getters)
  return convertFields(value, name, walk, inInstance(walk, name))
}

function isRefused(kind: OpaqueKind, walk: Walk): boolean {
  const { format, isInModel, holders } = walk
  if (!isInModel || kind === 'container') return true
  if (format.refusals === 'strict') return kind !== 'built-in'
  // The last error of a connection is not the model's data, and must not end its caching.
  return kind === 'message' && !hasConnection(holders.slice(0, -1), walk)
}

function hasConnection(holders: readonly object[], { connections }: Walk): boolean {
  return holders.some((holder) => {
    if (!connections.has(holder)) connections.set(holder, isStreamOrEmitter(holder))
    return connections.get(holder)
  })
}

/** Converts an object to its fields. An instance, whose methods have been checked, has an `inner` walk for them. */
function convertFields(value: object, name: MemberName, walk: Walk, inner?: Walk): unknown {
  let fields: Record<string, unknown> = {}
  let hasData = false
  let hasMethod = false
  for (const key of Object.keys(value)) {
    const member = (value as Record<string, unknown>)[key]
    const isData = typeof member === 'string' || Number.isFinite(member)
    if (key === 'rawJSON' && walk.format.name === 'JSON' && isRawJSON(value)) return value
    hasData ||= isData
    hasMethod ||= typeof member === 'function'
    const field = isData ? member : convert(member, key, inner ?? walk)
    // An assignment to this name would set the prototype, whereas a computed name defines a field.
    if (field !== undefined && key === '__proto__') fields = { ...fields, [key]: field }
    else if (field !== undefined) fields[key] = field
  }
  if (inner === undefined && (hasMethod || !hasData)) checkMethods(value, name, walk)
  return walk.format.object(fields, name)
}

/** Refuses the promises, streams and iterables that only their methods reveal. */
function checkMethods(value: object, name: MemberName, walk: Walk): void {
  const { format, isInModel } = walk
  // A thenable with data may be the lazy relation of a row. Queries have `catch` too, or empty objects.
  const mayBeRelation = () =>
    format.refusals === 'lenient' && (isInModel || !('catch' in value)) && !hasMember(value, isEmpty)
  if ('then' in value && isAwaitable(value) && !mayBeRelation()) refuse(value, name, walk)
  if (!isInModel && Symbol.iterator in value && opaqueKindOf(value, 'Object') === 'container') refuse(value, name, walk)
  if (!isStream(value)) return
  walk.events?.onStream?.(value)
  if (!isInModel) refuse(value, name, walk)
  noteLoss(walk, 'nested stream', 'The stream', 'was stored without its content. Read it first, or leave it out.')
}

export function noteLoss({ warnings, field }: Walk, kind: string, subject: string, loss: string): void {
  if (warnings.has(kind)) return
  const place = field === undefined ? 'a value' : `the field ${JSON.stringify(field.slice(0, 80))}`
  warnings.set(kind, `${subject} in ${place} ${loss}`)
}

function isEmpty(member: unknown): boolean {
  const isOmitted = (field: unknown) => field === undefined || typeof field === 'function'
  return isObject(member) && !Array.isArray(member) && Object.values(member).every(isOmitted)
}

function refuse(value: object, name: MemberName, { format }: Walk): never {
  throw new Refusal(name, lossOf(value, format.name))
}

function convertItems(items: readonly unknown[], walk: Walk): unknown[] {
  const converted: unknown[] = []
  for (let at = 0, { length } = items; at < length; at++) converted.push(convertItem(items[at], at, walk))
  return converted
}

function convertItem(item: unknown, name: MemberName, walk: Walk): unknown {
  return item === undefined ? walk.format.undefinedItem() : convert(item, name, walk)
}

function convertPairs(map: ReadonlyMap<unknown, unknown>, name: MemberName, walk: Walk): [unknown, unknown][] {
  const values = [...map.values()]
  const nameOf = (key: unknown, at: number) => (typeof key === 'string' ? key : at)
  return convertKeys(map.keys(), name, walk).map((key, at) => [key, convertItem(values[at], nameOf(key, at), walk)])
}

/** Converts the keys of a Map or Set. Refuses two that a reader would get as one, as two equal ObjectIds. */
function convertKeys(keys: Iterable<unknown>, name: MemberName, walk: Walk): unknown[] {
  const asRead = new Set<unknown>()
  return Array.from(keys, (key, at) => {
    const form = formOf(key, at, walk.format)
    const converted = key === undefined ? walk.format.undefinedItem() : convert(key, at, walk, form)
    // A tag is an object, but it may stand for a primitive.
    const isPrimitiveTag = isObject(converted) && !isObject(unboxed(form))
    if (asRead.add(isPrimitiveTag ? unboxed(form) : (converted ?? null)).size > at) return converted
    throw new Refusal(name, 'two keys of a Map or Set would become equal: use strings as keys, such as String(id)')
  })
}

/** Returns the walk for the members of an instance that has this name. */
function inInstance(walk: Walk, name: MemberName): Walk {
  return walk.isInModel ? walk : { ...walk, isInInstance: true, isInModel: name !== undefined }
}

function unboxed(value: unknown): unknown {
  return isObject(value) && types.isBoxedPrimitive(value) && !types.isSymbolObject(value) ? value.valueOf() : value
}

export function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null
}
