/**
 * Finds out where an update's function has put the objects whose fields the schema strips. Each of them gets a symbol of
 * its own, which an edit or a spread keeps, and which a new object lacks. The stripped fields follow that symbol.
 */
import { isDeepStrictEqual } from 'node:util'
import { isPlainObject, type StrippedField } from './stripped-fields.ts'

export interface Computed<T> {
  readonly value: T | undefined
  /** The stripped fields that the value keeps, at their new places. */
  readonly fields: readonly StrippedField[]
  /** A field that is lost because a new object has taken the place of its own, if there is one. */
  readonly lost: StrippedField | undefined
}

type Marks = Map<PropertyKey | object, StrippedField[]>

/** Calls `compute` with the schema's `output`. `outputAgain` returns an equal one that shares no object with it. */
export async function computeWithFields<T>(
  compute: (value: T) => T | undefined | Promise<T | undefined>,
  output: T,
  fields: readonly StrippedField[],
  outputAgain: () => Promise<T>,
): Promise<Computed<T>> {
  const marks: Marks = new Map()
  const argument = marked(output, fields, marks) as T
  const result = await (async () => compute(argument))().catch((error) => {
    if (!mayBeCausedBySymbol(error)) throw error
    return undefined
  })
  const computed = followed(result, fields, marks)
  if (result !== undefined && result !== argument) return computed
  const plain = await outputAgain()
  if (result !== undefined && !isDeepStrictEqual(computed.value, plain)) return computed
  // A strict comparison and some validators see the symbols, which may be why the function has thrown or changed
  // nothing. It runs again without them, and objects are then recognized by their identity alone.
  const owners: Marks = new Map(
    [...marks.values()].map((own) => [at(plain, (own[0] as StrippedField).path) as object, own]),
  )
  return followed(await compute(plain), fields, owners)
}

/** Returns whether an error comes from an assertion or a validator, or mentions a symbol. */
function mayBeCausedBySymbol(error: unknown): boolean {
  const { name, message, issues, matcherResult } = Object(error)
  return name === 'AssertionError' || (issues ?? matcherResult) !== undefined || /symbol/i.test(message)
}

/** Returns the value with copies of the objects that lead to the fields, because a schema may freeze or share them. */
function marked(value: unknown, fields: readonly StrippedField[], marks: Marks, depth = 0): unknown {
  const copy = Object.create(Object.getPrototypeOf(value))
  // Getters and non-enumerable properties are kept.
  for (const key of Reflect.ownKeys(value as object)) {
    const property = Object.getOwnPropertyDescriptor(value, key) as PropertyDescriptor
    Object.defineProperty(copy, key, { ...property, configurable: true })
  }
  const byName = new Map<string | undefined, StrippedField[]>()
  for (const field of fields) if (!byName.get(field.path[depth])?.push(field)) byName.set(field.path[depth], [field])
  for (const [name, own] of byName) {
    const key = name ?? Symbol('stripped fields')
    if (typeof key === 'symbol') marks.set(key, own)
    const member = name === undefined || marked(copy[name], own, marks, depth + 1)
    Object.defineProperty(copy, key, { value: member, enumerable: true, writable: true, configurable: true })
  }
  return Object.isFrozen(value) ? Object.freeze(copy) : copy
}

/** Returns a result without its symbols, and the fields that belong to its objects. */
function followed<T>(result: T | undefined, stripped: readonly StrippedField[], marks: Marks): Computed<T> {
  const fields: StrippedField[] = []
  const kept = new Set<StrippedField>()
  // A codec may preserve cycles.
  const open = new Map<unknown, unknown>()
  const visit = (value: unknown, path: readonly string[]): unknown => {
    if (!isPlainObject(value) && !(Array.isArray(value) && value.constructor.name === 'Array')) return value
    if (open.has(value)) return open.get(value)
    const copy = shallowCopyOf(value)
    open.set(value, copy)
    // In a merge of several objects, the last one's fields win.
    for (const mark of [value, ...Reflect.ownKeys(value).reverse()]) {
      for (const field of marks.get(mark) ?? []) {
        kept.add(field)
        fields.push({ ...field, path })
        if (typeof mark === 'symbol') delete copy[mark]
      }
    }
    for (const name of Object.keys(copy))
      if (typeof copy[name] === 'object') copy[name] = visit(copy[name], [...path, name])
    open.delete(value)
    return copy
  }
  const value = visit(result, []) as T | undefined
  const isReplaced = (field: StrippedField, successor = at(value, field.path)) =>
    !kept.has(field) && successor instanceof Object && !Object.hasOwn(successor, field.name)
  return { value, fields, lost: stripped.find((field) => isReplaced(field)) }
}

function shallowCopyOf(value: object): Record<string | symbol, unknown> {
  return Object.setPrototypeOf(Array.isArray(value) ? value.slice() : { ...value }, Object.getPrototypeOf(value))
}

function at(value: unknown, path: readonly string[]): unknown {
  return path.reduce((parent, name) => (isPlainObject(parent) ? parent[name] : undefined), value)
}
