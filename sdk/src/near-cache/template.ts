/**
 * A template makes private copies of a decoded value, five to thirty times as fast as parsing it again. It covers plain
 * objects, arrays, maps, sets, dates, typed arrays and primitives. Copies share their strings, which are immutable.
 */
import { Buffer } from 'node:buffer'
import { bufferCopyOf } from '../codecs/codec.ts'
import type { TypedArray } from '../codecs/typed-arrays.ts'
import type { Copyable, Fields, Shape, Shapes } from './shapes.ts'

/** A value that is nested more deeply gets no template. */
export const templateDepthMax = 64
/** V8 keeps an object with this many fields as a hash table, which is slower to spread than to parse. */
export const dictionaryFieldsMin = 128
/** V8 keeps fields with such names as the elements of a sparse array, which is slower to fill than to parse. */
const indexName = /^(0|[1-9]\d*)$/
/** An object with such names is worth a template only if its members take this much heap on average, as rows do. */
export const indexedMemberBytesMin = 128

/** The sizes on V8's heap, with pointers of 8 bytes. An object and an array include their template. */
const slotBytes = 8
const objectBytes = 64
const arrayBytes = 104
const boxBytes = 16
const dateBytes = 48
/** This includes the array's buffer, and its record outside the heap. */
const typedArrayBytes = 320
/** The costs of a shape and of each name beyond its characters, also in V8's hidden classes. */
const shapeBytes = 192
const nameBytes = 96
const dictionaryNameBytes = 16

class ObjectTemplate implements Copyable {
  readonly shape: Shape
  readonly fields: Fields

  constructor(shape: Shape, fields: Fields) {
    this.shape = shape
    this.fields = fields
  }

  copy(): object {
    const { compiled } = this.shape
    return compiled === undefined ? this.shape.copyByLoop(this.fields) : compiled(this.fields)
  }
}

class DictionaryTemplate implements Copyable {
  readonly names: readonly string[]
  readonly members: Copyable

  constructor(names: readonly string[], members: Copyable) {
    this.names = names
    this.members = members
  }

  copy(): object {
    const { names } = this
    const members = this.members.copy() as unknown[]
    // Without a prototype, an object starts as a hash table, and no assignment can reach a setter.
    const copy = Object.create(null)
    for (let at = 0; at < names.length; at++) copy[names[at] as string] = members[at]
    return Object.setPrototypeOf(copy, Object.prototype)
  }
}

/** An array of primitives. */
class FlatTemplate implements Copyable {
  readonly items: readonly unknown[]

  constructor(items: readonly unknown[]) {
    this.items = items
  }

  copy(): unknown[] {
    return this.items.slice()
  }
}

class ArrayTemplate implements Copyable {
  readonly items: readonly unknown[]

  constructor(items: readonly unknown[]) {
    this.items = items
  }

  copy(): unknown[] {
    const copy = this.items.slice()
    for (let at = 0; at < copy.length; at++) {
      const item = copy[at]
      if (typeof item === 'object' && item !== null) copy[at] = (item as Copyable).copy()
    }
    return copy
  }
}

/** An array of objects with the same shape, such as the rows of a query. */
class RowsTemplate implements Copyable {
  readonly shape: Shape
  readonly rows: readonly Fields[]

  constructor(shape: Shape, rows: readonly Fields[]) {
    this.shape = shape
    this.rows = rows
  }

  copy(): object[] {
    const { compiledForRows } = this.shape
    return compiledForRows === undefined ? copyRowsByLoop(this.shape, this.rows) : compiledForRows(this.rows)
  }
}

function copyRowsByLoop(shape: Shape, rows: readonly Fields[]): object[] {
  return rows.map((row) => shape.compiled?.(row) ?? shape.copyByLoop(row))
}

/** Returns the template of an array whose nested items have been replaced by their templates. */
function arrayTemplateOf(items: readonly unknown[]): Copyable {
  const shape = items[0] instanceof ObjectTemplate ? items[0].shape : undefined
  const isRow = (item: unknown): item is ObjectTemplate => item instanceof ObjectTemplate && item.shape === shape
  if (shape === undefined || !items.every(isRow)) return new ArrayTemplate(items)
  const rows = items.map(({ fields }) => fields)
  return new RowsTemplate(shape, rows)
}

class MapTemplate implements Copyable {
  /** The keys and values in turn. */
  readonly items: Copyable

  constructor(items: Copyable) {
    this.items = items
  }

  copy(): Map<unknown, unknown> {
    const items = this.items.copy() as unknown[]
    const copy = new Map()
    for (let at = 0; at < items.length; at += 2) copy.set(items[at], items[at + 1])
    return copy
  }
}

class SetTemplate implements Copyable {
  readonly members: Copyable

  constructor(members: Copyable) {
    this.members = members
  }

  copy(): Set<unknown> {
    return new Set(this.members.copy() as unknown[])
  }
}

class DateTemplate implements Copyable {
  readonly ms: number

  constructor(ms: number) {
    this.ms = ms
  }

  copy(): Date {
    return new Date(this.ms)
  }
}

/** Each copy has memory of its own, like a decoded array. */
class TypedArrayTemplate implements Copyable {
  readonly array: TypedArray

  constructor(array: TypedArray) {
    this.array = array
  }

  copy(): TypedArray {
    const { array } = this
    // The method `slice` of a Buffer makes no copy.
    return Buffer.isBuffer(array) ? bufferCopyOf(array) : array.slice()
  }
}

/** A template, and an estimate of the heap that it takes. */
export interface Sized {
  readonly template: Copyable
  readonly bytes: number
}

/**
 * Turns a freshly decoded value into a template, which reuses its objects and arrays. Returns undefined if the value
 * has a member of another kind or small fields that are named by integers, is too deep, or would take more than
 * `bytesMax`.
 */
export function templateOf(value: unknown, shapes: Shapes, bytesMax: number): Sized | undefined {
  const builder = new Builder(shapes, bytesMax)
  // As the only item of an array, a primitive needs no case of its own.
  const [member] = builder.itemsOf([value], 0) ?? []
  if (member === undefined) return undefined
  const isNested = typeof member === 'object' && member !== null
  return { template: isNested ? (member as Copyable) : { copy: () => member }, bytes: builder.bytes }
}

class Builder {
  bytes = 0
  readonly #shapes: Shapes
  readonly #bytesMax: number
  /** The shapes whose names have been counted. */
  readonly #counted = new Set<Shape>()

  constructor(shapes: Shapes, bytesMax: number) {
    this.#shapes = shapes
    this.#bytesMax = bytesMax
  }

  /** Replaces the nested items of an array with their templates, and returns the array. */
  itemsOf(items: unknown[], depth: number): unknown[] | undefined {
    this.bytes += arrayBytes + slotBytes * items.length
    let boxes = 0
    let isNumeric = true
    for (let at = 0; at < items.length; at++) {
      const item = items[at]
      if (typeof item === 'number') {
        boxes += bytesOf(item)
        continue
      }
      isNumeric = false
      if (typeof item !== 'object' || item === null) this.bytes += bytesOf(item)
      else {
        items[at] = this.#templateOf(item, depth + 1)
        if (items[at] === undefined) return undefined
      }
    }
    // V8 stores an array of only numbers without a box for each.
    if (!isNumeric) this.bytes += boxes
    return this.bytes > this.#bytesMax ? undefined : items
  }

  #templateOf(value: object, depth: number): Copyable | undefined {
    if (depth > templateDepthMax || this.bytes > this.#bytesMax) return undefined
    if (Array.isArray(value)) {
      const isFlat = value.every((item) => typeof item !== 'object' || item === null)
      const items = this.itemsOf(value, depth)
      return items && (isFlat ? new FlatTemplate(items) : arrayTemplateOf(items))
    }
    if (Object.getPrototypeOf(value) === Object.prototype)
      return this.#objectOf(value as Record<string, unknown>, depth)
    if (value instanceof Map || value instanceof Set) {
      const items = this.#templateOf(value instanceof Map ? [...value].flat() : [...value], depth)
      return items && (value instanceof Map ? new MapTemplate(items) : new SetTemplate(items))
    }
    if (ArrayBuffer.isView(value) && !(value instanceof DataView)) {
      this.bytes += typedArrayBytes + value.byteLength
      return new TypedArrayTemplate(value as TypedArray)
    }
    this.bytes += dateBytes
    return value instanceof Date ? new DateTemplate(value.getTime()) : undefined
  }

  #objectOf(fields: Record<string, unknown>, depth: number): Copyable | undefined {
    const names = Object.keys(fields)
    // Such a name always comes first.
    const isIndexed = indexName.test(names[0] ?? '')
    if (isIndexed || names.length >= dictionaryFieldsMin) {
      for (const name of names) this.bytes += dictionaryNameBytes + bytesOf(name)
      const bytesMin = isIndexed ? this.bytes + arrayBytes + names.length * indexedMemberBytesMin : 0
      const members = this.#templateOf(Object.values(fields), depth)
      return members && this.bytes >= bytesMin ? new DictionaryTemplate(names, members) : undefined
    }
    const nested: string[] = []
    this.bytes += objectBytes + slotBytes * names.length
    for (const name of names) {
      const member = fields[name]
      if (typeof member !== 'object' || member === null) this.bytes += bytesOf(member)
      else {
        fields[name] = this.#templateOf(member, depth + 1)
        if (fields[name] === undefined) return undefined
        nested.push(name)
      }
    }
    const shape = this.#shapes.of(names, nested)
    if (!this.#counted.has(shape)) {
      this.#counted.add(shape)
      this.bytes += shapeBytes
      for (const name of names) this.bytes += nameBytes + bytesOf(name)
    }
    return new ObjectTemplate(shape, fields)
  }
}

/** Estimates the heap that a primitive takes beside the slot that holds it. */
export function bytesOf(primitive: unknown): number {
  if (typeof primitive === 'number') return (primitive | 0) === primitive ? 0 : boxBytes
  if (typeof primitive === 'bigint') return boxBytes + slotBytes + (primitive.toString(16).length >> 1)
  if (typeof primitive !== 'string') return 0
  const { length } = primitive
  return boxBytes + slotBytes / 2 + (Buffer.byteLength(primitive) === length ? length : 2 * length)
}
