/**
 * The steps shared by all routes that write a key: wait for earlier requests for that key on the same connection,
 * build and execute the command, and send its outcome. Batches build their commands with the same function.
 */
import {
  type Ack,
  type ByteCommand,
  type Condition,
  type Counted,
  checkTtlMs,
  headerNames,
  RingholdError,
} from '@ringhold/sdk/internal/protocol'
import type { FastifyReply, FastifyRequest } from 'fastify'
import type { Static } from 'typebox'
import * as Type from 'typebox'
import { whenClosed } from '../../net/connection-end.ts'
import { sendProblem } from '../../net/problems.ts'
import { checkCoding } from '../../net/strictness.ts'
import type { CommandResult } from '../../replication/executor.ts'
import { NodeCommand } from '../../replication/node-command.ts'
import { ignoredHeader, readOrWarn, warn } from '../inputs/warnings.ts'
import { ackOf, type WriteQuery } from '../schema.ts'
import {
  type KeyOrder,
  keyPathOf,
  metadataOf,
  minCopiesOf,
  originOf,
  type ReplyingNode,
  type RestExecute,
  replyHeaders,
  resultOf,
} from './exchange.ts'
import type { HttpOperation } from './operation-json.ts'

export interface KeyWritesOptions extends ReplyingNode {
  readonly execute: RestExecute
  readonly order: KeyOrder
}

/** The cache and key that a command applies to. */
interface Target {
  readonly cache: string
  readonly key: Uint8Array
}

/** Returns the schema of an integer. Values beyond 2^53 are strings, because JSON parsers would round them. */
const jsonInteger = (description: string) =>
  Type.Union(
    [
      Type.Integer({ minimum: Number.MIN_SAFE_INTEGER, maximum: Number.MAX_SAFE_INTEGER }),
      Type.String({ pattern: '^-?\\d{1,19}$', title: 'a string with an integer of up to 19 digits' }),
    ],
    { description },
  )
type JsonInteger = Static<ReturnType<typeof jsonInteger>>

/** The schema of an increment's operands. */
export const counterFields = {
  by: Type.Optional(jsonInteger('The amount to add. Default: 1.')),
  initial: Type.Optional(jsonInteger('The starting value if the key is absent. Default: 0.')),
  min: Type.Optional(jsonInteger('The lowest result that is allowed.')),
  max: Type.Optional(jsonInteger('The highest result that is allowed.')),
}

/** The schema of the reply to an increment. */
export const Counter = Type.Object({
  value: jsonInteger('The new value. It is a string beyond 2^53.'),
  ttlMs: Type.Optional(Type.Integer({ description: 'The remaining TTL in milliseconds, if the counter expires.' })),
  created: Type.Boolean({ description: 'Whether the key was absent.' }),
})

/** A command as a route or a batch has parsed it, without its cache and key. */
export type CommandFields = {
  /** The TTL in milliseconds, or null for no expiry even if the cache has a default TTL. */
  readonly ttlMs?: number | null | undefined
  readonly condition?: Condition | undefined
} & (
  | { readonly type: 'get' | 'delete' | 'take' | 'touch' | 'get-and-touch' }
  | {
      readonly type: 'set'
      readonly value: Uint8Array
      readonly contentType: string
      readonly tags: Uint8Array | undefined
    }
  | ({ readonly type: 'increment' } & Partial<Record<keyof typeof counterFields, JsonInteger>>)
  | { readonly type: 'release-lease'; readonly lease: number }
)

/** A write's position in the per-key queue of its connection. */
interface QueuedWrite extends Target {
  /** The promise that the write must wait for, or undefined if it can start now. */
  readonly before: Promise<void> | undefined
  readonly complete: () => void
}

export const uncountedCopies = ignoredHeader(headerNames.minCopies, 'take and get-and-touch do not count their copies')

export class KeyWrites {
  readonly #options: KeyWritesOptions
  readonly #queued = new WeakMap<FastifyRequest, QueuedWrite>()

  constructor(options: KeyWritesOptions) {
    this.#options = options
  }

  /**
   * Queues a write for its key. Call it as soon as the headers arrive, because later requests for the same key can be
   * dispatched before its body has been read.
   */
  begin(request: FastifyRequest, reply: FastifyReply): void {
    checkCoding(request.raw)
    this.#queued.set(request, this.#enqueue(request, reply))
  }

  /**
   * Executes a write once the earlier requests for its key have completed. Calls `sent` as soon as the request's body
   * is no longer needed, so that its buffer can be released.
   */
  run(request: FastifyRequest, fieldsOf: () => CommandFields, sent?: () => void): Promise<CommandResult> {
    const { ack } = request.query as Static<typeof WriteQuery>
    return this.#run(request, (target) => nodeCommandOf(target, fieldsOf(), ack), sent)
  }

  /** Executes a typed operation once the earlier requests for its key have completed, and sends its result. */
  async operate(request: FastifyRequest, reply: FastifyReply, operation: HttpOperation): Promise<FastifyReply> {
    const { outcome, by } = await this.#run(request, ({ cache, key }) => operation.commandFor(cache, key))
    reply.headers(replyHeaders(this.#options, by))
    const { status, copies, body } = operation.resultOf(outcome)
    if (copies !== undefined) reply.header(headerNames.copies, String(copies))
    return reply.code(status).send(body)
  }

  async #run(request: FastifyRequest, build: (target: Target) => NodeCommand, sent = () => {}): Promise<CommandResult> {
    const queued = this.#queued.get(request) as QueuedWrite
    if (queued.before !== undefined) await queued.before
    try {
      const command = build(queued)
      command.isBorrowed = true
      command.caller = request.raw.socket
      const executed = this.#options.execute(request.raw, command, originOf(request.headers))
      sent()
      return (await executed) as CommandResult
    } finally {
      queued.complete()
    }
  }

  /** Sends the outcome of a write. The body is the entry's value for take and get-and-touch, and `body` otherwise. */
  answer(reply: FastifyReply, { outcome, by }: CommandResult, body?: unknown): FastifyReply {
    const { etag, copies, ttlMs } = metadataOf(outcome)
    reply.headers(replyHeaders(this.#options, by, outcome.type === 'hit' ? 'hit' : undefined))
    if (etag !== undefined) reply.header('etag', etag)
    if (copies !== undefined) reply.header(headerNames.copies, String(copies))
    if (ttlMs !== undefined) reply.header(headerNames.ttl, String(ttlMs))
    const minCopies = readOrWarn(reply, headerNames.minCopies, minCopiesOf)
    if (minCopies !== undefined && outcome.type === 'hit') warn(reply.raw, uncountedCopies)
    const result = resultOf(outcome, minCopies, reply.request.headers['if-match'])
    if (result instanceof RingholdError) return sendProblem(reply, result, this.#options.self)
    reply.code(result)
    if (outcome.type !== 'hit') return reply.send(body)
    return reply.header('content-type', outcome.contentType).send(Buffer.from(outcome.value))
  }

  #enqueue({ raw, originalUrl }: FastifyRequest, reply: FastifyReply): QueuedWrite {
    const { order } = this.#options
    const path = keyPathOf(originalUrl)
    if (path === undefined) throw new RingholdError('RINGHOLD_BAD_KEY')
    const keyId = `${path.cache}/${path.key}`
    const before = order.before('write', raw.socket, keyId)
    let complete = () => {}
    const completed = new Promise<void>((resolve) => {
      complete = resolve
    })
    order.add('write', raw.socket, keyId, completed)
    whenClosed(reply.raw, complete)
    return { cache: path.cache, key: Buffer.from(path.key), before, complete }
  }
}

/** Builds the command for an HTTP request or for one item of a batch. Throws RINGHOLD_BAD_TTL for an invalid TTL. */
export function nodeCommandOf(target: Target, fields: CommandFields, ack: Ack | undefined): NodeCommand {
  const command = NodeCommand.of(plainCommandOf(target, fields, ack))
  command.neverExpires = fields.ttlMs === null
  return command
}

function plainCommandOf({ cache, key }: Target, fields: CommandFields, ack: Ack | undefined): ByteCommand {
  const { condition } = fields
  const common = { cache, key, condition, ttlMs: checkedTtlMs(fields.ttlMs), ack: ackOf(ack) }
  switch (fields.type) {
    case 'set':
      return { type: 'set', ...common, value: fields.value, contentType: fields.contentType, tags: fields.tags }
    case 'increment': {
      const [initial, min, max] = [fields.initial, fields.min, fields.max].map(bigintOf)
      return { type: 'increment', ...common, by: BigInt(fields.by ?? 1), initial, min, max }
    }
    case 'release-lease':
      return { type: 'lease', cache, key, condition, lease: fields.lease, waitMs: 0 }
    default:
      return { type: fields.type, ...common }
  }
}

/** Returns the TTL of a request, if it has one. Throws RINGHOLD_BAD_TTL if the TTL is invalid or is a timestamp. */
function checkedTtlMs(ttlMs: number | null | undefined): number | undefined {
  if (ttlMs === undefined || ttlMs === null) return undefined
  checkTtlMs(ttlMs, Date.now)
  return ttlMs
}

function bigintOf(number: JsonInteger | undefined): bigint | undefined {
  return number === undefined ? undefined : BigInt(number)
}

/** Converts the result of an increment to its JSON reply. A value beyond 2^53 becomes a string. */
export function countedOf({ value, ttlMs, created }: Counted): Static<typeof Counter> {
  const number = Number(value)
  return {
    value: Number.isSafeInteger(number) ? number : String(value),
    ...(ttlMs !== undefined && { ttlMs }),
    created,
  }
}
