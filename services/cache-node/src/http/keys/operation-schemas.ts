/** The JSON schemas of typed operations and of their results, which the routes for one key and batches share. */
import {
  hashFieldsMax,
  type OperationType,
  operationKindOf,
  operationKinds,
  tagBytesMax,
  tagsMax,
} from '@ringhold/sdk/internal/protocol'
import type { Static, TProperties } from 'typebox'
import * as Type from 'typebox'
import { Count, strict, validTtlMs } from '../schema.ts'

const described = (description: string) => ({ description })
const Base64 = Type.Object({ base64: Type.String() }, { ...strict, title: 'an object with the field "base64"' })
/** The value of a field in a reply. It is in base64 if it is not UTF-8. */
export const FieldValue = Type.Union([Type.String(), Type.Object({ base64: Type.String() })])
const scores = [Type.Number(), Type.Enum(['inf', '-inf'])] as const
export const Score = Type.Union([...scores])
export type Score = Static<typeof Score>
const score = (description: string) => Type.Union([...scores], { description })

/** A larger number may have been rounded when its JSON was parsed. */
const ExactNumber = Type.Number({ minimum: Number.MIN_SAFE_INTEGER, maximum: Number.MAX_SAFE_INTEGER })
const Values = Type.Object(
  {},
  {
    additionalProperties: Type.Union([Type.String(), ExactNumber, Base64], {
      title: 'a string, a number up to 2^53 or {"base64": "…"} (send any other value as a string)',
    }),
    title: 'an object whose values are strings, numbers up to 2^53 or {"base64": "…"}',
  },
)

export const collectionOperationTypes = operationKinds.flatMap(({ type, role }) => (role === 'limits' ? [] : type))

/** The schemas of the arguments of all operations on collections. */
export const collectionArguments = Type.Partial(
  Type.Object({
    field: Type.String(described('For hash.get and hash.increment.')),
    fields: Type.Union(
      [Values, Type.Array(Type.String(), { title: 'an array of strings' })],
      described('The values by name for hash.set, or the names for hash.remove.'),
    ),
    member: Type.String(described('For memberSet.has, sortedSet.get and sortedSet.increment.')),
    members: Type.Array(Type.String(), described('For memberSet.add, and for removing members.')),
    scores: Type.Object({}, { additionalProperties: Score, description: 'The scores by member, for sortedSet.set.' }),
    by: score('The amount to add. Default: 1.'),
    only: Type.Enum(['higher', 'lower'], described('Change an existing score only in this direction.')),
    keepHighest: Type.Integer(described('After the write, keep only this many members.')),
    removeBelow: score('After the write, remove the members with lower scores.'),
    min: score('The lowest score to include.'),
    max: score('The highest score to include.'),
    descending: Type.Boolean(described('Rank the highest score first.')),
    offset: Type.Integer(described('The number of members to skip.')),
    limit: Type.Integer(described('The most members to return.')),
    ttlMs: Type.Number(),
    renewTtl: Type.Boolean(described('Give an existing key that TTL too.')),
    tags: Type.Array(Type.String(), described('Tags to add to the key.')),
    ifPresent: Type.Boolean(described('Fail with 412 instead of creating the key.')),
  }),
).properties
export const creationTtlMs = Type.Optional(validTtlMs('The TTL in milliseconds if the write creates the key.'))

/** The schemas of the arguments of the rate limiter. */
export const limitArguments = {
  limit: Type.Integer(described('The number of tokens that the bucket gains per period.')),
  periodMs: Type.Integer(described('The period in milliseconds.')),
  burst: Type.Optional(Type.Integer(described('The number of tokens in a full bucket. Default: "limit".'))),
  cost: Type.Optional(Type.Integer(described('The number of tokens to take, or 0 to only read. Default: 1.'))),
}

export const JsonOperation = Type.Object({
  ...collectionArguments,
  ...Type.Partial(Type.Object(limitArguments)).properties,
})
/** An operation that has passed the schemas above. `limit` is the rate limiter. */
export type JsonOperation = Static<typeof JsonOperation> & { readonly type: OperationType | 'limit' }

type Argument = Exclude<keyof JsonOperation, 'type'>

const change = ['ttlMs', 'renewTtl', 'tags', 'ifPresent'] as const
const trim = ['keepHighest', 'removeBelow'] as const
/** The required and the optional arguments of each operation. */
export const argumentsOf: Readonly<Record<OperationType, readonly [readonly Argument[], readonly Argument[]]>> = {
  'hash.get': [['field'], []],
  'hash.getAll': [[], []],
  'hash.set': [['fields'], change],
  'hash.increment': [['field'], ['by', ...change]],
  'hash.remove': [['fields'], change],
  'memberSet.has': [['member'], []],
  'memberSet.getAll': [[], []],
  'memberSet.count': [[], []],
  'memberSet.add': [['members'], change],
  'memberSet.remove': [['members'], change],
  'sortedSet.get': [['member'], ['descending']],
  'sortedSet.range': [[], ['min', 'max', 'descending', 'offset', 'limit']],
  'sortedSet.count': [[], ['min', 'max']],
  'sortedSet.set': [['scores'], ['only', ...trim, ...change]],
  'sortedSet.increment': [['member'], ['by', ...trim, ...change]],
  'sortedSet.remove': [['members'], change],
  'limiter.consume': [
    ['limit', 'periodMs'],
    ['burst', 'cost'],
  ],
}

const atLeast = (minimum: number) => ({ minimum, maximum: Number.MAX_SAFE_INTEGER })
const limits: Readonly<Record<string, object>> = {
  keepHighest: atLeast(1),
  offset: atLeast(0),
  limit: atLeast(0),
  periodMs: atLeast(1),
  burst: atLeast(0),
  cost: atLeast(0),
  members: { maxItems: hashFieldsMax },
  scores: { maxProperties: hashFieldsMax },
  tags: { maxItems: tagsMax, items: Type.String({ minLength: 1, maxLength: tagBytesMax }) },
}

/**
 * Adds the limits of the arguments to an object's schema, for the OpenAPI document. Validation leaves them to the
 * operation, whose errors have specific codes and fail only one command of a batch.
 */
export function withLimits(schema: { readonly properties: TProperties }, more: typeof limits = {}): Type.TSchema {
  const fields = Object.entries(schema.properties).map(([name, field]) => [
    name,
    { ...field, ...limits[name], ...more[name] },
  ])
  return Type.Unsafe({ ...schema, properties: Object.fromEntries(fields) })
}

/** Returns the schema of the fields that one type of operation requires and allows. */
export function ruleOf(type: JsonOperation['type']): object {
  const kind = operationKindOf(type === 'limit' ? 'limiter.consume' : type)
  const [required, optional] = argumentsOf[kind.type]
  const properties = {
    type: { const: type },
    ...(type === 'hash.increment' && { by: { type: 'number' } }),
    ...(type === 'hash.set' && { fields: { type: 'object', maxProperties: hashFieldsMax } }),
    ...(type === 'hash.remove' && { fields: { type: 'array', maxItems: hashFieldsMax } }),
  }
  return { properties, required, propertyNames: { enum: ['type', 'key', ...required, ...optional] } }
}

/** Returns the keywords that require one of the rules. Client generators skip `if`, so they still create one class. */
export function byType(rules: readonly object[]): Type.TObjectOptions {
  // biome-ignore lint/suspicious/noThenProperty: this is a keyword of JSON Schema
  return { ...strict, if: { required: ['type'] }, then: { anyOf: rules } }
}

export const CollectionResult = Type.Partial(
  Type.Object({
    found: Type.Boolean(described('Whether the field or member exists.')),
    value: Type.Union(
      [...FieldValue.anyOf, Type.Number()],
      described('The value of a field, or an incremented number.'),
    ),
    fields: Type.Object({}, { additionalProperties: FieldValue }),
    members: Type.Array(Type.Union([Type.String(), Type.Object({ member: Type.String(), score: Score, rank: Count })])),
    score: Score,
    rank: Type.Integer(described('The position of the member, counted from 0.')),
    count: Count,
    added: Count,
    removed: Count,
    size: Type.Integer(described('The number of fields or members after the write.')),
  }),
)

export const LimitResult = Type.Object({
  allowed: Type.Boolean(),
  limit: Count,
  remaining: Type.Integer(described('The number of tokens that are left.')),
  retryAfterMs: Type.Integer(described('The time until this request would be allowed, or 0 if it is.')),
  resetAfterMs: Type.Integer(described('The time until the bucket is full.')),
})
