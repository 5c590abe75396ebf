/** The JSON schemas of typed operations and of their results, which the routes for one key and batches share. */
import { type OperationType, operationKinds } from '@ringhold/sdk/protocol'
import type { Static } from 'typebox'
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
    additionalProperties: Type.Union([Type.String(), ExactNumber, Base64]),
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
