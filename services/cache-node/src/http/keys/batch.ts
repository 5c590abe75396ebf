/**
 * POST /v1/caches/{cache}/batch executes several JSON commands in one request, on any nodes. Each command gets its own
 * outcome, in request order. A batch is not a transaction: a failed command does not roll back the others.
 */

import type { IncomingMessage } from 'node:http'
import type { FastifyPluginCallbackTypebox } from '@fastify/type-provider-typebox'
import {
  type Ack,
  type ByteCommand,
  batchBytesMax,
  batchCommandsMax,
  checkCacheName,
  checkKey,
  freshOf,
  headerNames,
  type Outcome,
  packTags,
  problemOf,
  RingholdError,
  unpackTags,
} from '@ringhold/sdk/protocol'
import type { Static, TSchema } from 'typebox'
import * as Type from 'typebox'
import type { Accounts } from '../../memory/accounts.ts'
import { quoted } from '../../net/validation-errors.ts'
import type { WriteTarget } from '../../observability/oversized-writes.ts'
import type { CommandResult } from '../../replication/executor.ts'
import type { NodeCommand } from '../../replication/node-command.ts'
import type { Origin } from '../../replication/ownership/decide.ts'
import { minCopiesField } from '../header-schemas.ts'
import { problemFields } from '../problem-schema.ts'
import { strict, validTtlMs, WriteQuery } from '../schema.ts'
import { batchValueOf, keepValueTexts, outcomeTextOf, storedOf } from './batch-values.ts'
import { acceptOnlyJson } from './body.ts'
import { includesTags, metadataOf, minCopiesIn, resultOf } from './exchange.ts'
import { conditionOf, executeWithAnyCondition } from './preconditions.ts'
import { type CommandFields, Counter, commandOf, countedOf, counterFields } from './write.ts'

export interface BatchRouteOptions {
  /** Called for each write of a batch that is refused as too large. */
  readonly onOversizedWrite?: (request: IncomingMessage, target: WriteTarget) => void
  /** The name of this node. */
  readonly self: string
  readonly execute: (
    request: IncomingMessage,
    command: ByteCommand,
    origin: Origin,
  ) => CommandResult | Promise<CommandResult>
  readonly accounts: Accounts
}

const BatchCommand = Type.Object(
  {
    type: Type.Enum(['get', 'set', 'delete', 'increment', 'touch', 'get-and-touch', 'take']),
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
type BatchCommand = Static<typeof BatchCommand>

/** The result of one command in a batch: what a separate request would have returned, or its problem details. */
const BatchOutcome = Type.Object(
  {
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
          'The new value of a counter, or a value that is UTF-8 text or JSON. JSON is embedded exactly as it is stored.',
      }),
    ),
    base64: Type.Optional(Type.String({ description: 'The value in base64, if it is neither UTF-8 text nor JSON.' })),
  },
  { additionalProperties: true },
)
type BatchOutcome = Static<typeof BatchOutcome>

const commandTtlMs = Type.Union([validTtlMs('The TTL in milliseconds.'), Type.Null()], {
  description: 'The TTL in milliseconds, or null for no expiry. It is required for touch and get-and-touch.',
})
const batchOf = <Command extends TSchema>(command: Command) =>
  Type.Object({ commands: Type.Array(command, { maxItems: batchCommandsMax }) }, strict)

const schema = {
  operationId: 'batch',
  summary: 'Execute several commands in one request',
  description: 'A batch is not a transaction. Each command is authorized, and succeeds or fails, by itself.',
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
        Type.Object({ ...BatchCommand.properties, ttlMs: Type.Optional(commandTtlMs) }, strict),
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

/** The most commands of a batch that run concurrently. Each may fetch a value of the maximum size from another node. */
const concurrencyMax = 32

export const batchRoute: FastifyPluginCallbackTypebox<BatchRouteOptions> = (app, options, done) => {
  const { self, execute, accounts, onOversizedWrite } = options
  acceptOnlyJson(app, { accounts, bytesMax: batchBytesMax, onParsed: keepValueTexts })

  app.post('/v1/caches/:cache/batch', { schema }, async (request, reply) => {
    const { cache } = request.params
    checkCacheName(cache)
    const batch = new BatchExecution({
      cache,
      ack: request.query.ack,
      minCopies: minCopiesIn(request.headers, request.query),
      includesTags: includesTags(request.headers),
      execute: (command) => {
        command.caller = request.raw.socket
        return execute(request.raw, command, 'plain')
      },
      problemOf: (error) => {
        if (error instanceof RingholdError) return problemOf(error, self) as BatchOutcome
        request.log.error({ err: error }, 'a command failed')
        return problemOf(new RingholdError('RINGHOLD_INTERNAL'), self) as BatchOutcome
      },
    })
    const { commands } = request.body
    const outcomes: BatchOutcome[] = []
    while (outcomes.length < commands.length) {
      outcomes.push(...(await batch.run(distinctFrom(commands, outcomes.length))))
    }
    for (const [at, { type, key }] of commands.entries())
      if (type === 'set' && outcomes[at]?.status === 413) onOversizedWrite?.(request.raw, { cache, key })
    reply.header('cache-control', 'no-store').type('application/json; charset=utf-8')
    reply.serializer(() => `{"outcomes":[${outcomes.map(outcomeTextOf).join(',')}]}`)
    return { outcomes }
  })
  done()
}

interface BatchOptions {
  readonly cache: string
  readonly ack: Ack | undefined
  readonly minCopies: number | undefined
  /** Whether the outcome of a get lists the entry's tags. */
  readonly includesTags: boolean
  readonly execute: (command: NodeCommand) => CommandResult | Promise<CommandResult>
  readonly problemOf: (error: unknown) => BatchOutcome
}

/** The outcome of one command, or the error that it raised. */
type Result = Outcome | { readonly type: 'error'; readonly error: unknown }

/**
 * Executes the commands of one batch request, and keeps the values in the reply within `batchBytesMax`. A take or
 * get-and-touch is told in advance how large a value still fits, so that it leaves the entry unchanged if the value
 * cannot be returned.
 */
class BatchExecution {
  readonly #options: BatchOptions
  #bytesLeft = batchBytesMax

  constructor(options: BatchOptions) {
    this.#options = options
  }

  /**
   * Executes commands on different keys concurrently. The space left in the reply is divided equally among the take and
   * get-and-touch commands. If a value exceeds its share, that command is retried afterwards with all the space that is
   * still left.
   */
  async run(commands: readonly BatchCommand[]): Promise<BatchOutcome[]> {
    const share = Math.floor(this.#bytesLeft / Math.max(1, commands.filter(isReadAndWrite).length))
    const results = await Promise.all(commands.map((command) => this.#execute(command, share)))
    for (const [at, command] of commands.entries()) {
      if (isReadAndWrite(command)) this.#bytesLeft -= valueBytesOf(results[at] as Result)
    }
    const outcomes: BatchOutcome[] = []
    for (const [at, command] of commands.entries()) {
      let result = results[at] as Result
      if (command.type === 'get') result = this.#admitRead(result)
      else if (isReadAndWrite(command) && isTooLarge(result)) result = await this.#executeAlone(command)
      outcomes.push(this.#outcomeOf(result))
    }
    return outcomes
  }

  #admitRead(result: Result): Result {
    if (result.type !== 'hit') return result
    const bytes = result.value.length + (result.tags?.length ?? 0)
    if (bytes > this.#bytesLeft) return replyTooLarge()
    this.#bytesLeft -= bytes
    return result
  }

  async #executeAlone(command: BatchCommand): Promise<Result> {
    const result = await this.#execute(command, this.#bytesLeft)
    this.#bytesLeft -= valueBytesOf(result)
    return isTooLarge(result) ? replyTooLarge() : result
  }

  async #execute(command: BatchCommand, valueBytesMax: number): Promise<Result> {
    const { cache, ack, includesTags, execute } = this.#options
    try {
      const view = commandOf({ cache, key: Buffer.from(command.key) }, fieldsOf(command), ack)
      view.valueBytesMax = valueBytesMax
      view.isWhole = includesTags && command.type === 'get'
      const outcome = await executeWithAnyCondition(view, execute)
      // The store returns stale values to a `get` that requests tags. Report them as misses, as for any other `get`.
      return view.isWhole && outcome.type === 'hit' ? freshOf(outcome) : outcome
    } catch (error) {
      return { type: 'error', error }
    }
  }

  #outcomeOf(result: Result): BatchOutcome {
    const { minCopies, problemOf } = this.#options
    if (result.type === 'error') return problemOf(result.error)
    const status = resultOf(result, minCopies)
    if (status instanceof RingholdError) return problemOf(status)
    if (result.type === 'counted') return { status, ...metadataOf(result), ...countedOf(result) }
    if (result.type !== 'hit') return { status, ...metadataOf(result) }
    const { tags } = result
    return { status, ...metadataOf(result), ...(tags && { tags: unpackTags(tags) }), ...batchValueOf(result) }
  }
}

function isReadAndWrite({ type }: BatchCommand): boolean {
  return type === 'take' || type === 'get-and-touch'
}

function valueBytesOf(result: Result): number {
  return result.type === 'hit' ? result.value.length : 0
}

function isTooLarge(result: Result): boolean {
  if (result.type !== 'error' || !(result.error instanceof RingholdError)) return false
  return result.error.code === 'RINGHOLD_VALUE_TOO_LARGE' && result.error.executed === 'no'
}

/**
 * Returns the next run of commands that can run concurrently. Their keys are distinct, because commands on the same
 * key must execute in order.
 */
function distinctFrom(commands: readonly BatchCommand[], from: number): readonly BatchCommand[] {
  const keys = new Set<string>()
  let to = from
  while (to < commands.length && to - from < concurrencyMax) {
    const { key } = commands[to] as BatchCommand
    if (keys.has(key)) break
    keys.add(key)
    to++
  }
  return commands.slice(from, to)
}

/** The fields that each command type allows besides `type` and `key`. */
const fields: Readonly<Record<BatchCommand['type'], readonly string[]>> = {
  get: [],
  set: ['value', 'base64', 'contentType', 'ttlMs', 'tags', 'ifMatch', 'ifNoneMatch'],
  delete: ['ifMatch', 'ifNoneMatch'],
  increment: ['by', 'initial', 'min', 'max', 'ttlMs', 'ifMatch', 'ifNoneMatch'],
  touch: ['ttlMs', 'ifMatch', 'ifNoneMatch'],
  'get-and-touch': ['ttlMs', 'ifMatch', 'ifNoneMatch'],
  take: ['ifMatch', 'ifNoneMatch'],
}

/** Validates one command of a batch, and parses its value, tags and condition. */
function fieldsOf(command: BatchCommand): CommandFields {
  const { type, ttlMs, tags } = command
  const unexpected = Object.keys(command).find(
    (name) => name !== 'type' && name !== 'key' && !fields[type].includes(name),
  )
  if (unexpected !== undefined) {
    const allowed = ['type', 'key', ...fields[type]].join(', ')
    throw bad(`field ${quoted(unexpected)} does not apply to ${type} commands, which take ${allowed}`)
  }
  checkKey(command.key)
  const condition = conditionOf({ 'if-match': command.ifMatch, 'if-none-match': command.ifNoneMatch })
  if (type === 'set') return { type, ...storedOf(command), tags: tags && packTags(tags), ttlMs, condition }
  if ((type === 'touch' || type === 'get-and-touch') && ttlMs === undefined)
    throw bad(`field "ttlMs" is missing; ${type} commands need a number of milliseconds, or null for no expiry`)
  return { ...command, type, condition }
}

function replyTooLarge(): Result {
  const detail = `the values in one batch reply are limited to ${batchBytesMax} bytes in total; read this key in a separate request`
  return { type: 'error', error: new RingholdError('RINGHOLD_VALUE_TOO_LARGE', { detail }) }
}

function bad(detail: string): RingholdError {
  return new RingholdError('RINGHOLD_BAD_REQUEST', { detail })
}
