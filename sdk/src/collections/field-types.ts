/**
 * Converts the fields of a hash by their declared types. The stored form records no type, so that Redis clients see
 * plain text and can increment numbers. Only a value that needs the cache's codec is marked:
 *
 *       NUL · the codec's content type · NUL · the encoded value
 */
import { type Codec, copyOf, type EncodeOptions, encode } from '../codecs/codec.ts'
import { jsonOf } from '../codecs/json.ts'
import type { ValueWarner } from '../codecs/members.ts'
import { typedJson } from '../codecs/typed-json.ts'
import { badOption } from '../protocol/bad-option.ts'
import { bufferOf, quoted } from '../protocol/element-names.ts'
import { defaultLimits, RingholdError } from '../protocol/index.ts'
import { checkSchema, type StandardSchema, summaryOf } from '../validation/standard-schema.ts'

/**
 * How a field is stored: as UTF-8, as a decimal number, as bytes or as JSON. A Standard Schema, which must be
 * synchronous, validates on writes and reads. It writes JSON, or uses the cache's codec if the JSON would not match it.
 * It also reads plain text.
 *
 * A schema reads a string with or without JSON's quotes. A large integer is never rounded to fit the schema. To read
 * the text of a JSON object, use 'string'.
 */
export type FieldType = 'string' | 'number' | 'bytes' | 'json' | StandardSchema

/** One type for all fields of a hash, or the type of each field by its name. */
export type FieldTypes = FieldType | { readonly [field: string]: FieldType }

interface NamedTypes {
  string: string
  number: number
  bytes: Uint8Array
  json: unknown
}

type Side = 'input' | 'output'
type ValueOf<Type, Of extends Side> = Type extends keyof NamedTypes
  ? NamedTypes[Type]
  : Type extends StandardSchema
    ? NonNullable<Type['~standard']['types']>[Of]
    : never

/** The fields of a hash with the given types, as they are read ('output') or written ('input'). */
export type FieldsOf<Types, Of extends Side = 'output'> = [Types] extends [FieldType]
  ? Record<string, ValueOf<Types, Of>>
  : { -readonly [Field in keyof Types]: ValueOf<Types[Field], Of> }

/** The names of the fields that have the type 'number'. */
export type NumberFieldsOf<Types> = [Types] extends [FieldType]
  ? [Types] extends ['number']
    ? string
    : never
  : { [Field in keyof Types]: Types[Field] extends 'number' ? Field : never }[keyof Types]

/** The size of the fields is checked when they are sent. */
const noLimits = { ...defaultLimits, valueBytesMax: Number.POSITIVE_INFINITY }
const integer = /^-?\d+$/
const decimal = /^[+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?$/i

/** Throws RINGHOLD_BAD_OPTION unless the argument is a field type, or an object of them. */
export function checkFieldTypes(types: unknown): asserts types is FieldTypes {
  if (isOneType(types)) checkFieldType(types)
  else for (const type of Object.values(types as object)) checkFieldType(type)
}

function isOneType(types: unknown): types is FieldType {
  return typeof types !== 'object' || types === null || '~standard' in types
}

function checkFieldType(type: unknown): void {
  if (type === 'string' || type === 'number' || type === 'bytes' || type === 'json') return
  if (Object(type) === type && '~standard' in (type as object)) checkSchema(type)
  else {
    throw badOption(
      "the type of a field must be 'string', 'number', 'bytes', 'json' or a Standard Schema; options are the third argument",
    )
  }
}

/** Returns the type of a field, or undefined if the handle does not declare the field. */
export function typeOfField(types: FieldTypes, field: string): FieldType | undefined {
  if (isOneType(types)) return types
  return Object.hasOwn(types, field) ? types[field] : undefined
}

/** Returns whether reading a hash of these types can run a schema, and with it the cache's codec. */
export function hasSchema(types: FieldTypes): boolean {
  return isOneType(types) ? typeof types !== 'string' : Object.values(types).some(hasSchema)
}

/** Returns the stored form of a field. Throws RINGHOLD_BAD_VALUE if the value does not have the type. */
export function encodeField(
  type: FieldType,
  field: string,
  value: unknown,
  { codec, events }: Pick<EncodeOptions, 'codec' | 'events'>,
): string | Uint8Array {
  if (type === 'string' && typeof value === 'string') return value
  if (type === 'number' && Number.isFinite(value)) return String(value)
  if (type === 'bytes' && ArrayBuffer.isView(value)) return bufferOf(value)
  if (typeof type === 'string' && type !== 'json') throw badField(field, mismatches[type])
  if (type === 'json') return jsonFieldOf(value, events)
  try {
    // The warnings apply only if the JSON is stored.
    const warnings: Parameters<ValueWarner['warn']>[] = []
    const json = jsonFieldOf(value, { warn: (...warning) => warnings.push(warning) })
    // A schema sees the value as it would be read back.
    checkMatch(field, validated(type, JSON.parse(json)))
    for (const warning of warnings) events?.warn(...warning)
    return json
  } catch (error) {
    const encoded = codec && encode(value, { codec, limits: noLimits, events })
    if (codec === undefined || encoded?.contentType !== codec.contentType) throw error
    const stored = Buffer.concat([markOf(codec), Buffer.from(encoded.value)])
    checkMatch(field, decodedByCodec(type, stored, codec))
    return stored
  }
}

function jsonFieldOf(value: unknown, events?: ValueWarner): string {
  return typeof value === 'string' ? JSON.stringify(value) : jsonOf(value, events)
}

function markOf({ contentType }: Codec): Buffer {
  return Buffer.from(`\0${contentType}\0`)
}

function checkMatch(field: string, decoded: Decoded): void {
  if ('fault' in decoded) throw badField(field, decoded)
}

function badField(field: string, { fault, cause }: Mismatch): RingholdError {
  return new RingholdError('RINGHOLD_BAD_VALUE', {
    detail: `the field ${quoted(String(field))} ${fault}`,
    advice: 'Nothing was stored. Correct the value, or the types that `hash` was given.',
    cause,
  })
}

/** The end of a sentence that says why a field does not have its type. */
interface Mismatch {
  readonly fault: string
  readonly cause?: unknown
  /** Whether the program may rely on the field, so that it gets a warning. */
  readonly isLasting?: true
}
type Decoded = { readonly value: unknown } | Mismatch

const mismatches: Readonly<Record<keyof NamedTypes, Mismatch>> = {
  string: { fault: 'is not a string' },
  number: { fault: 'is not a finite number that JavaScript can hold' },
  bytes: { fault: 'is not bytes' },
  json: { fault: 'is not JSON' },
}

const jsonText: Mismatch = {
  fault: "is a JSON object or array, whose text only the type 'string' returns",
  isLasting: true,
}

/** Decodes a stored field, which is a string if it is UTF-8. */
export function decodeField(type: FieldType, stored: string | Uint8Array, codec: Codec | undefined): Decoded {
  if (typeof type !== 'string') {
    const isText = typeof stored === 'string' && !stored.startsWith('\0')
    return isText ? decodedText(type, stored) : decodedByCodec(type, Buffer.from(stored), codec)
  }
  if (type === 'bytes') return { value: copyOf(typeof stored === 'string' ? Buffer.from(stored) : stored) }
  if (typeof stored !== 'string') return mismatches[type]
  if (type === 'string') return { value: stored }
  if (type === 'number') return isNumber(stored) ? { value: Number(stored) } : mismatches.number
  return parsed(stored)
}

function parsed(text: string): Decoded {
  try {
    return { value: JSON.parse(text) }
  } catch {
    return mismatches.json
  }
}

/**
 * Returns the schema's output for the first form of a field that it accepts: JSON, the text itself, or a BigInt. An
 * integer is never rounded, and a JSON string is never read with its quotes, nor an object or array as its text.
 */
function decodedText(schema: StandardSchema, text: string): Decoded {
  const isInteger = integer.test(text)
  const json = isInteger && !isNumber(text) ? mismatches.number : parsed(text)
  const asJson = 'value' in json ? validated(schema, json.value) : undefined
  // An ID beyond 2^53 can be the text of a nearby number, which a schema would convert to the wrong BigInt.
  if (isInteger && asJson !== undefined && 'value' in asJson && asJson.value === BigInt(Number(text)))
    return { value: BigInt(text) }
  if (asJson !== undefined && ('value' in asJson || text.startsWith('"'))) return asJson
  const asText = guessed(schema, text)
  const isStructure = 'value' in json && typeof json.value === 'object' && json.value !== null
  if (isStructure && 'value' in asText && (asText.value === text || asText.value === text.trim())) return jsonText
  const other = 'fault' in asText && isInteger ? guessed(schema, BigInt(text)) : asText
  return 'value' in other ? other : (asJson ?? asText)
}

/** Decodes a field that a codec may have written. Like a whole value, one of `typedJson` needs no `codec` option. */
function decodedByCodec(schema: StandardSchema, stored: Buffer, codec: Codec | undefined): Decoded {
  for (const each of codec === undefined ? [typedJson] : [codec, typedJson]) {
    const mark = markOf(each)
    if (!mark.equals(stored.subarray(0, mark.length))) continue
    try {
      return validated(schema, each.decode(copyOf(stored.subarray(mark.length))))
    } catch (cause) {
      if (cause instanceof RingholdError) throw cause
      return { fault: `cannot be decoded as ${each.contentType}`, cause }
    }
  }
  return { fault: "is neither text nor a value of the cache's codec" }
}

/** Validates a form that the schema may not expect. zod answers with a promise if a transform throws on it. */
function guessed(schema: StandardSchema, value: unknown): Decoded {
  try {
    return validated(schema, value)
  } catch (cause) {
    return { fault: 'does not match its schema', cause }
  }
}

/** Returns whether a text is a finite number. A large integer that would lose digits, such as an ID, is not. */
function isNumber(text: string): boolean {
  const number = decimal.test(text) ? Number(text) : Number.NaN
  if (Math.abs(number) <= Number.MAX_SAFE_INTEGER) return true
  return Number.isFinite(number) && (String(number) === text || !/^[+-]?\d+$/.test(text))
}

function validated(schema: StandardSchema, value: unknown): Decoded {
  let result: ReturnType<StandardSchema['~standard']['validate']>
  try {
    result = schema['~standard'].validate(value)
  } catch (cause) {
    return { fault: `does not match its schema: ${cause instanceof Error ? cause.message : String(cause)}`, cause }
  }
  if ('then' in result) {
    result.then(undefined, () => {})
    throw badOption("the schema of a hash's field must be synchronous")
  }
  const { issues } = result
  if (issues) return { fault: `does not match its schema: ${summaryOf(issues)}`, cause: issues }
  return { value: result.value }
}
