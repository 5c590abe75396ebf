/** The schemas of a batch's commands and outcomes. */
import { batchCommandsMax, defaultLimits, headerNames } from '@ringhold/sdk/internal/protocol'
import type { Static, TProperties, TSchema } from 'typebox'
import * as Type from 'typebox'
import { minCopiesField } from '../header-schemas.ts'
import { problemFields } from '../problem-schema.ts'
import { strict, validTtlMs, WriteQuery } from '../schema.ts'
import {
  byType,
  CollectionResult,
  collectionOperationTypes,
  JsonOperation,
  LimitResult,
  ruleOf,
  withLimits,
} from './operation-schemas.ts'
import { Counter, counterFields } from './write.ts'

const plainTypes = ['get', 'set', 'delete', 'increment', 'touch', 'get-and-touch', 'take'] as const
const operationTypes = [...collectionOperationTypes, 'limit'] as const
const CommandType = Type.Enum([...plainTypes, ...operationTypes])

const PlainCommand = Type.Object(
  {
    type: CommandType,
    key: Type.String(),
    value: Type.Optional(
      Type.Unknown({
        description:
          'Any JSON value. A string is stored as plain text, and anything else as JSON, exactly as it is written.',
      }),
    ),
    base64: Type.Optional(Type.String({ description: 'A binary value in base64, instead of "value".' })),
    contentType: Type.Optional(Type.String({ description: 'The media type to store with the value.' })),
    ttlMs: Type.Optional(Type.Union([Type.Number(), Type.Null()])),
    tags: Type.Optional(Type.Array(Type.String())),
    ...counterFields,
    ifMatch: Type.Optional(Type.String({ description: 'Same as the If-Match header.' })),
    ifNoneMatch: Type.Optional(Type.String({ description: 'Same as the If-None-Match header.' })),
  },
  strict,
)
export type PlainCommand = Omit<Static<typeof PlainCommand>, 'type'> & { readonly type: (typeof plainTypes)[number] }

/** The fields that each command type allows besides `type` and `key`. */
export const plainFields: Readonly<Record<PlainCommand['type'], readonly string[]>> = {
  get: [],
  set: ['value', 'base64', 'contentType', 'ttlMs', 'tags', 'ifMatch', 'ifNoneMatch'],
  delete: ['ifMatch', 'ifNoneMatch'],
  increment: ['by', 'initial', 'min', 'max', 'ttlMs', 'ifMatch', 'ifNoneMatch'],
  touch: ['ttlMs', 'ifMatch', 'ifNoneMatch'],
  'get-and-touch': ['ttlMs', 'ifMatch', 'ifNoneMatch'],
  take: ['ifMatch', 'ifNoneMatch'],
}

const OperationCommand = Type.Object({ type: CommandType, key: Type.String(), ...JsonOperation.properties }, strict)
export type OperationCommand = JsonOperation & { readonly key: string }

/** Unlike a union, `if` lets a validation error name the field that is wrong. */
const BatchCommand = Type.Unsafe<BatchCommand>({
  type: 'object',
  if: { type: 'object', required: ['type'], properties: { type: { enum: operationTypes } } },
  // biome-ignore lint/suspicious/noThenProperty: this is a keyword of JSON Schema
  then: OperationCommand,
  else: PlainCommand,
})
export type BatchCommand = PlainCommand | OperationCommand

export function isOperation(command: BatchCommand): command is OperationCommand {
  return (operationTypes as readonly string[]).includes(command.type)
}

/** Returns the schemas of some fields without their descriptions, which the routes for one key already have. */
function undescribed(fields: TProperties): TProperties {
  const entries = Object.entries(fields as Record<string, { description?: string }>)
  return Object.fromEntries(
    entries.map(([name, { description: _, ...rest }]) => [name, Type.Optional(Type.Unsafe(rest))]),
  )
}

/** The result of one command in a batch: what a separate request would have returned, or its problem details. */
const BatchOutcome = Type.Object(
  {
    ...undescribed({ ...CollectionResult.properties, ...LimitResult.properties }),
    ...Type.Partial(Type.Object(problemFields)).properties,
    status: Type.Integer({ description: 'The status that the command would get as a separate request.' }),
    etag: Type.Optional(Type.String({ description: 'The version of the entry.' })),
    copies: Type.Optional(Type.Integer({ description: 'The number of nodes that hold the write.' })),
    ttlMs: Type.Optional(Type.Integer({ description: 'The remaining TTL in milliseconds.' })),
    created: Type.Optional(Counter.properties.created),
    contentType: Type.Optional(Type.String()),
    tags: Type.Optional(Type.Array(Type.String(), { description: 'The tags of the entry, if they were requested.' })),
    value: Type.Optional(
      Type.Unknown({
        description:
          'An incremented number, the value of a field, or a value that is UTF-8 text or JSON. JSON is embedded exactly as it is stored.',
      }),
    ),
    base64: Type.Optional(Type.String({ description: 'The value in base64, if it is neither UTF-8 text nor JSON.' })),
  },
  { additionalProperties: true },
)
export type BatchOutcome = Static<typeof BatchOutcome>

const commandTtlMs = Type.Union([validTtlMs('The TTL in milliseconds.'), Type.Null()], {
  description: 'The TTL in milliseconds, or null for no expiry. It is required for touch and get-and-touch.',
  // Without this, a client from oapi-codegen sends null for a TTL that is not set.
  'x-omitempty': true,
})
/** Returns the schema of a field that is an integer for a counter, and a score for an operation. */
const operand = (counter: TSchema) =>
  Type.Optional(Type.Unsafe({ ...counter, anyOf: [Type.Number(), Type.String({ pattern: '^-?(\\d{1,19}|inf)$' })] }))
const plainRuleOf = (type: PlainCommand['type']): object => ({
  properties: { type: { const: type }, ...(type === 'increment' && counterFields) },
  propertyNames: { enum: ['type', 'key', ...plainFields[type]] },
  ...(type.endsWith('touch') && { required: ['ttlMs'] }),
  ...(type === 'set' && { oneOf: [{ required: ['value'] }, { required: ['base64'] }] }),
})
/** The fields of all types in one object, for which client generators create one class. */
const DocumentedCommand = Type.Object(
  {
    ...PlainCommand.properties,
    ...undescribed(Type.Omit(JsonOperation, ['tags']).properties),
    by: operand(counterFields.by),
    min: operand(counterFields.min),
    max: operand(counterFields.max),
    ttlMs: Type.Optional(commandTtlMs),
  },
  byType([...plainTypes.map(plainRuleOf), ...operationTypes.map(ruleOf)]),
)
const batchOf = <Command extends TSchema>(command: Command) =>
  Type.Object({ commands: Type.Array(command, { maxItems: batchCommandsMax }) }, strict)

export const batchSchema = {
  operationId: 'batch',
  summary: 'Execute several commands in one request',
  description:
    'A batch is not a transaction. Each command is authorized, and succeeds or fails, by itself. The types with a dot have the fields and results of …/operations, and "limit" has those of …/limit.',
  params: Type.Object({ cache: Type.String() }),
  querystring: WriteQuery,
  fields: {
    [headerNames.include]: Type.Enum(['tags'], {
      description: 'With "tags", the outcome of each get lists the tags of the entry.',
    }),
    ...minCopiesField,
  },
  body: batchOf(BatchCommand),
  takes: {
    required: true,
    content: {
      'application/json': batchOf(
        withLimits(DocumentedCommand, { key: { minLength: 1, maxLength: defaultLimits.keyBytesMax } }),
      ),
    },
  },
  // The handler serializes the reply itself, so this schema only documents it.
  replies: {
    200: {
      description: 'One outcome per command, in order. A failed command has the fields of a problem.',
      content: { 'application/json': Type.Object({ outcomes: Type.Array(BatchOutcome) }) },
    },
  },
  errors: [413],
}
