/**
 * POST /v1/caches/{cache}/batch executes several JSON commands in one request, on any nodes. Each command gets its own
 * outcome, in request order. A batch is not a transaction: a failed command does not roll back the others.
 */

import type { IncomingMessage } from 'node:http'
import type { FastifyPluginCallbackTypebox } from '@fastify/type-provider-typebox'
import {
  type ByteCommand,
  batchBytesMax,
  checkCacheName,
  checkKey,
  freshOf,
  headerNames,
  type Outcome,
  operationKindOf,
  packTags,
  problemOf,
  RingholdError,
  unpackTags,
} from '@ringhold/sdk/internal/protocol'
import type { Caches } from '../../config/caches.ts'
import type { Accounts } from '../../memory/accounts.ts'
import { quoted } from '../../net/validation-errors.ts'
import type { WriteTarget } from '../../observability/oversized-writes.ts'
import type { CommandResult } from '../../replication/executor.ts'
import type { NodeCommand } from '../../replication/node-command.ts'
import type { Origin } from '../../replication/ownership/decide.ts'
import { readOrWarn, warn } from '../inputs/warnings.ts'
import {
  type BatchCommand,
  type BatchOutcome,
  batchSchema,
  isOperation,
  type OperationCommand,
  type PlainCommand,
  plainFields,
} from './batch-schema.ts'
import { batchValueOf, isValuePath, keepValueTexts, outcomeTextOf, storedOf } from './batch-values.ts'
import { acceptOnlyJson } from './body.ts'
import { includesTags, metadataOf, minCopiesOf, resultOf } from './exchange.ts'
import { HttpOperation, type RequestSettings } from './operation-json.ts'
import { conditionOf, executeWithAnyCondition } from './preconditions.ts'
import { type CommandFields, countedOf, nodeCommandOf, uncountedCopies } from './write.ts'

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
  readonly caches: Caches
}

/** The most commands of a batch that run concurrently. Each may fetch a value of the maximum size from another node. */
const concurrencyMax = 32

const changesEntries = (body: unknown): boolean =>
  (body as { commands: BatchCommand[] }).commands.some(
    (command) => command.type !== 'get' && !isCollectionRead(command),
  )
const schema = { ...batchSchema, destroys: { scope: 'key', when: changesEntries } } as const

export const batchRoute: FastifyPluginCallbackTypebox<BatchRouteOptions> = (app, options, done) => {
  const { self, execute, accounts, caches, onOversizedWrite } = options
  acceptOnlyJson(app, { accounts, bytesMax: batchBytesMax, onParsed: keepValueTexts, isVerbatim: isValuePath })

  app.post('/v1/caches/:cache/batch', { schema }, async (request, reply) => {
    const { cache } = request.params
    checkCacheName(cache)
    const batch = new BatchExecution({
      cache,
      caches,
      onOversizedWrite: (key) => onOversizedWrite?.(request.raw, { cache, key }),
      ack: request.query.ack,
      minCopies: readOrWarn(reply, headerNames.minCopies, minCopiesOf),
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
    if (headerNames.minCopies in request.headers && commands.some(isReadAndWrite)) warn(reply.raw, uncountedCopies)
    const outcomes: BatchOutcome[] = []
    while (outcomes.length < commands.length) {
      outcomes.push(...(await batch.run(distinctFrom(commands, outcomes.length))))
    }
    reply.header('cache-control', 'no-store').type('application/json; charset=utf-8')
    reply.serializer(() => `{"outcomes":[${outcomes.map(outcomeTextOf).join(',')}]}`)
    return { outcomes }
  })
  done()
}

interface BatchOptions extends RequestSettings {
  readonly cache: string
  readonly onOversizedWrite: (key: string) => void
  /** Whether the outcome of a get lists the entry's tags. */
  readonly includesTags: boolean
  readonly execute: (command: NodeCommand) => CommandResult | Promise<CommandResult>
  readonly problemOf: (error: unknown) => BatchOutcome
}

/** The outcome of one command, or the error that it raised. The outcome of a typed operation is still encoded. */
type Result = (Outcome & { readonly operation?: HttpOperation }) | { readonly type: 'error'; readonly error: unknown }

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
      const isRead = isCollectionRead(command) || command.type === 'get'
      if (isRead) result = this.#admitRead(result)
      else if (isReadAndWrite(command) && isTooLarge(result)) result = await this.#executeAlone(command)
      const outcome = this.#outcomeOf(result, 'ifMatch' in command ? command.ifMatch : undefined)
      if (outcome.status === 413 && !isRead && !isReadAndWrite(command)) this.#options.onOversizedWrite(command.key)
      outcomes.push(outcome)
    }
    return outcomes
  }

  #admitRead(result: Result): Result {
    if (result.type !== 'hit') return result
    const bytes = result.operation?.replyBytesOf(result) ?? result.value.length + (result.tags?.length ?? 0)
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
      if (isOperation(command)) return await this.#operate(command)
      const view = nodeCommandOf({ cache, key: Buffer.from(command.key) }, fieldsOf(command), ack)
      view.valueBytesMax = valueBytesMax
      view.isWhole = includesTags && command.type === 'get'
      const outcome = await executeWithAnyCondition(view, execute)
      // The store returns stale values to a `get` that requests tags. Report them as misses, as for any other `get`.
      return view.isWhole && outcome.type === 'hit' ? freshOf(outcome) : outcome
    } catch (error) {
      return { type: 'error', error }
    }
  }

  async #operate({ key, ...json }: OperationCommand): Promise<Result> {
    const { cache, execute } = this.#options
    checkKey(key)
    const operation = new HttpOperation(json, this.#options)
    const { outcome } = await execute(operation.commandFor(cache, Buffer.from(key)))
    return { ...outcome, operation }
  }

  #outcomeOf(result: Result, ifMatch: string | undefined): BatchOutcome {
    const { minCopies, problemOf } = this.#options
    if (result.type === 'error') return problemOf(result.error)
    if (result.operation !== undefined) {
      try {
        const { body, ...metadata } = result.operation.resultOf(result)
        return { ...metadata, ...body }
      } catch (error) {
        return problemOf(error)
      }
    }
    const status = resultOf(result, minCopies, ifMatch)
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

function isCollectionRead(command: BatchCommand): boolean {
  return isOperation(command) && command.type !== 'limit' && operationKindOf(command.type).role === 'reads'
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

/** Validates one command of a batch, and parses its value, tags and condition. */
function fieldsOf(command: PlainCommand): CommandFields {
  const { type, ttlMs, tags } = command
  const unexpected = Object.keys(command).find(
    (name) => name !== 'type' && name !== 'key' && !plainFields[type].includes(name),
  )
  if (unexpected !== undefined) {
    const allowed = ['type', 'key', ...plainFields[type]].join(', ')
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
