/**
 * Translates Ajv's schema validation errors into a sentence that names the field, the value that was sent and what is
 * allowed. For example: `query parameter "ack" must be "all", "one" or "none", but is "two"`.
 */

/** The JSON Schema keywords from which error messages describe the allowed values. */
interface Schema {
  readonly type?: string
  /** Describes the allowed values in words. A schema with a `pattern` needs it, because patterns are never shown. */
  readonly title?: string
  readonly const?: unknown
  readonly enum?: readonly unknown[]
  readonly anyOf?: readonly Schema[]
  readonly pattern?: string
  readonly minimum?: number
  readonly maximum?: number
  readonly maxItems?: number
  readonly properties?: Readonly<Record<string, Schema>>
}

/** An Ajv error. `data` and `parentSchema` are present only with Ajv's `verbose` option. */
interface ValidationError {
  readonly instancePath: string
  readonly params: { readonly additionalProperty?: string; readonly missingProperty?: string }
  readonly data?: unknown
  readonly parentSchema?: Schema
}

/** Maps Fastify's name for each part of a request to the term that error messages use for its fields. */
const fieldNouns = { body: 'body field', querystring: 'query parameter', params: 'path parameter', headers: 'header' }

/** Error messages show at most this many characters of a string that a client sent. */
const quotedLength = 64

/** Returns the error detail for a part of a request that failed validation. */
export function validationDetail(errors: readonly ValidationError[], part: keyof typeof fieldNouns = 'body'): string {
  // All errors concern the first invalid field. Use the deepest, which comes from the alternative of a union that fits
  // best. Of equally deep errors, the last is that of the whole union.
  const error = errors.reduce((best, each) => (each.instancePath.length >= best.instancePath.length ? each : best))
  const { instancePath, params, data, parentSchema: schema = {} } = error
  const { additionalProperty: unknown, missingProperty: missing } = params
  const noun = fieldNouns[part]
  if (unknown !== undefined) {
    const names = Object.keys(schema.properties ?? {}).map(quoted)
    const allowed = names.length === 0 ? `this route takes no ${noun}s` : `expected ${alternatives(names)}`
    return `unknown ${noun} ${fieldName(instancePath, unknown)}; ${allowed}`
  }
  if (missing !== undefined) {
    const allowed = allowedBy(schema.properties?.[missing] ?? {})
    return `${noun} ${fieldName(instancePath, missing)} is missing; it must be ${allowed}`
  }
  const subject = instancePath === '' ? `the ${part}` : `${noun} ${fieldName(instancePath)}`
  if (part === 'querystring' && Array.isArray(data)) {
    return `${subject} is given ${data.length} times; it must be given once, as ${allowedBy(schema)}`
  }
  // Fastify validates an absent body as null, so the two cannot be told apart here.
  const actual = instancePath === '' && data === null ? 'missing or null' : quoted(data)
  return `${subject} must be ${allowedBy(schema)}, but is ${actual}`
}

/**
 * Formats a value that a client sent for use in an error message. Strings are shortened and quoted, with control and
 * invisible characters escaped. Arrays and objects are only described, because they can be very large.
 */
export function quoted(value: unknown): string {
  if (Array.isArray(value)) return `an array of ${value.length} ${value.length === 1 ? 'item' : 'items'}`
  if (typeof value === 'object' && value !== null) return 'an object'
  if (typeof value !== 'string') return String(value)
  const shortened = value.length > quotedLength ? `${value.slice(0, quotedLength)}…` : value
  return JSON.stringify(shortened).replace(/[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu, (character) => {
    return `\\u{${character.codePointAt(0)?.toString(16)}}`
  })
}

/** Converts a JSON pointer such as `/commands/1/type`, plus an optional property, into `"commands[1].type"`. */
function fieldName(pointer: string, property?: string): string {
  const path = pointer
    .replace(/\/(\d+)(?=\/|$)/g, '[$1]')
    .replaceAll('/', '.')
    .replaceAll('~1', '/')
    .replaceAll('~0', '~')
    .slice(1)
  if (property === undefined) return quoted(path)
  return quoted(path === '' ? property : `${path}.${property}`)
}

/** Describes the values that a schema accepts, as a phrase that can follow "must be". */
function allowedBy(schema: Schema): string {
  if (schema.title !== undefined) return schema.title
  if (schema.anyOf !== undefined) return alternatives(schema.anyOf.map(allowedBy))
  if (schema.enum !== undefined) return alternatives(schema.enum.map(quoted))
  if ('const' in schema) return quoted(schema.const)
  switch (schema.type) {
    case 'integer':
      return `an integer${rangeOf(schema)}`
    case 'number':
      return `a number${rangeOf(schema)}`
    case 'string':
      return schema.pattern === undefined ? 'a string' : 'a string in the format that /docs describes'
    case 'array':
      return schema.maxItems === undefined ? 'an array' : `an array of at most ${schema.maxItems} items`
    case 'object':
      return 'a JSON object'
    case 'boolean':
      return 'true or false'
    default:
      return schema.type ?? 'a JSON value'
  }
}

function rangeOf({ minimum, maximum }: Schema): string {
  if (minimum === undefined) return maximum === undefined ? '' : ` of at most ${maximum}`
  return maximum === undefined ? ` of at least ${minimum}` : ` from ${minimum} to ${maximum}`
}

/** Joins phrases as "a, b or c". */
function alternatives(phrases: readonly string[]): string {
  return phrases.length < 2 ? phrases.join('') : `${phrases.slice(0, -1).join(', ')} or ${phrases.at(-1)}`
}
