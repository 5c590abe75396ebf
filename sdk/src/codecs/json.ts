/**
 * Values as JSON text. JSON leaves out without a word what it cannot express: a promise that nobody awaited becomes {}, an
 * invalid Date null. As a value of their own such things are refused, with what to do instead. Inside of objects and lists the
 * rules of JSON hold, but for what never has a meaning as {}: promises, and collections whose contents JSON does not see.
 */
import { types } from 'node:util'
import { isWellFormed, RingholdError } from '../protocol/index.ts'

/** jsonOf returns the JSON of a value. Throws RINGHOLD_BAD_VALUE where it has none, or one that says nothing of it. */
export function jsonOf(value: unknown): string {
  const loss = lossOf(value)
  if (loss !== undefined) throw badValue(loss)
  let json: string | undefined
  try {
    json = JSON.stringify(value)
  } catch (cause) {
    throw badValue(`the value has no JSON: ${cause instanceof Error ? cause.message : String(cause)}`, cause)
  }
  if (json === undefined) throw badValue('the value has no JSON')
  // That of JSON.rawJSON is taken as it is.
  if (!isWellFormed(json)) throw badValue('the JSON has a lone surrogate, which UTF-8 cannot express')
  if (json === 'null' && value !== null) throw badValue(`JSON makes null of ${nameOf(value)}: check it, or store null`)
  if (json === '{}' && isEmptied(value as object)) {
    throw badValue(`JSON makes {} of ${nameOf(value)}: store an object of the fields that you need`)
  }
  if (json.includes('{}')) checkMembers(value as object)
  return json
}

const unawaited = 'the value is a promise or a query: await it first'

/** checkAwaited throws RINGHOLD_BAD_VALUE for a promise, or a query that becomes one. */
export function checkAwaited(value: unknown): void {
  if (isAwaitable(value)) throw badValue(unawaited)
}

export function badValue(detail: string, cause?: unknown): RingholdError {
  return new RingholdError('RINGHOLD_BAD_VALUE', { detail, cause })
}

/** Methods are those by which objects show what they are. */
interface Methods {
  readonly then?: unknown
  readonly toJSON?: unknown
  readonly arrayBuffer?: unknown
  readonly [Symbol.iterator]?: unknown
}

/** What is wrong with storing a value, and what to do, where that shows before its JSON is made. */
function lossOf(value: unknown): string | undefined {
  if (typeof value === 'number') return Number.isFinite(value) ? undefined : `${value} has no JSON`
  if (typeof value === 'bigint') return 'a BigInt has no JSON: store String(value)'
  if (typeof value !== 'object')
    return typeof value === 'boolean' ? undefined : `a value of type ${typeof value} has no JSON`
  if (value === null || Array.isArray(value)) return undefined
  if (isAwaitable(value)) return unawaited
  if (ArrayBuffer.isView(value) || types.isAnyArrayBuffer(value)) {
    return `${nameOf(value)} has no JSON: store its bytes as a Uint8Array`
  }
  if (typeof (value as Methods).toJSON === 'function') return undefined
  if (types.isMap(value) || types.isSet(value)) return collectionLoss(value)
  if (value instanceof Error || types.isNativeError(value)) {
    return `JSON leaves out the message of ${nameOf(value)}: store an object of the fields that you need`
  }
  return undefined
}

function isAwaitable(value: unknown): boolean {
  return typeof (value as Partial<Methods> | null)?.then === 'function'
}

function collectionLoss(value: object): string {
  return `JSON does not see what is in ${nameOf(value)}: store [...value] or Object.fromEntries(value)`
}

/** Whether {} is not all that there is to an object. One whose fields are all undefined is as good as empty. */
function isEmptied(value: object): boolean {
  if (typeof (value as Methods).toJSON === 'function') return false
  const fields = Object.values(value)
  return fields.length > 0 ? fields.some((field) => field !== undefined) : !isPlain(value)
}

/** Whether an object is one of braces, of whatever realm, or one without a prototype. */
function isPlain(value: object): boolean {
  const prototype: unknown = Object.getPrototypeOf(value)
  return prototype === null || Object.getPrototypeOf(prototype) === null
}

/** Looks through a value whose JSON has a {} somewhere. */
function checkMembers(value: object): void {
  const holders = [value]
  for (let holder = holders.pop(); holder !== undefined; holder = holders.pop()) {
    // What has a JSON of its own need not show its members there.
    if (typeof (holder as Methods).toJSON === 'function') continue
    for (const [name, member] of Object.entries(holder) as [string, unknown][]) {
      if (typeof member !== 'object' || member === null) continue
      const loss = memberLossOf(member)
      if (loss !== undefined) throw badValue(`in \`${name}\`: ${loss}`)
      holders.push(member)
    }
  }
}

function memberLossOf(member: object): string | undefined {
  const { then, toJSON, arrayBuffer, [Symbol.iterator]: iterator } = member as Methods
  if (typeof then === 'function') return lossOf(member)
  if (typeof toJSON === 'function' || Array.isArray(member) || Object.keys(member).length > 0) return undefined
  if (types.isAnyArrayBuffer(member)) return lossOf(member)
  if (typeof arrayBuffer === 'function') return `JSON does not see what is in ${nameOf(member)}: read it first`
  if (ArrayBuffer.isView(member) || types.isBoxedPrimitive(member)) return undefined
  return typeof iterator === 'function' ? collectionLoss(member) : undefined
}

function nameOf(value: unknown): string {
  if (types.isDate(value)) return 'an invalid Date'
  const name = (value as object).constructor?.name || 'object'
  return `${/^[AEIO]/i.test(name) ? 'an' : 'a'} ${name}`
}
