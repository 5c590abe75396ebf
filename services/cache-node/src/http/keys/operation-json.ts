/**
 * Converts typed operations and their results from and to JSON, for the routes of one key and for batches. An operation
 * has the arguments of the SDK's method of the same name, and the SDK's code validates their values.
 */
import {
  type Ack,
  checkTtlMs,
  countListedElements,
  type HashFields,
  type Hit,
  isWriteOperation,
  type Operation,
  type OperationKind,
  type OperationResults,
  type OperationType,
  type Outcome,
  operationKindOf,
  packTags,
  type RankedMember,
  RingholdError,
} from '@ringhold/sdk/internal/protocol'
import type { Caches } from '../../config/caches.ts'
import { quoted } from '../../net/validation-errors.ts'
import { operationCommand, operationResultOf } from '../../operations/typed/commands.ts'
import type { NodeCommand } from '../../replication/node-command.ts'
import { ackOf } from '../schema.ts'
import { decodeBase64 } from './batch-values.ts'
import { conditionFailed, tooFewCopies } from './exchange.ts'
import { argumentsOf, type JsonOperation, type Score } from './operation-schemas.ts'

/** About what the JSON of a ranked member adds to its stored bytes. Other elements take as long to convert. */
const bytesPerElement = 40

/** The settings that a request has outside its body. */
export interface RequestSettings {
  readonly caches: Caches
  readonly ack: Ack | undefined
  readonly minCopies: number | undefined
  /** The TTL and the packed tags of a write whose body has none. */
  readonly ttlMs?: number | undefined
  readonly tags?: Uint8Array | undefined
}

/** The reply to an operation. `copies` is absent unless it has changed the key, and `body` is absent with ack=none. */
export interface JsonResult {
  readonly status: number
  readonly copies?: number
  readonly body?: object
}

/** One operation of an HTTP request. */
export class HttpOperation {
  readonly #operation: Operation
  readonly #settings: RequestSettings

  /** Throws a RingholdError if an argument is missing, or does not belong to the operation. */
  constructor(json: JsonOperation, settings: RequestSettings) {
    const kind = operationKindOf(json.type === 'limit' ? 'limiter.consume' : json.type)
    checkArguments(json, kind)
    const isChange = kind.role === 'changes'
    const ttlMs = isChange ? (json.ttlMs ?? settings.ttlMs) : undefined
    const tags = json.tags === undefined ? settings.tags : packTags(json.tags)
    if (ttlMs !== undefined) checkTtlMs(ttlMs, Date.now)
    this.#settings = settings
    this.#operation = {
      ...json,
      ...elementsOf(json, kind),
      type: kind.type,
      by: numberOf(json.by),
      min: numberOf(json.min),
      max: numberOf(json.max),
      removeBelow: numberOf(json.removeBelow),
      ttlMs,
      tags: isChange ? tags : undefined,
      countsCopies: isChange && (settings.minCopies ?? 1) > 1,
    } as Operation
  }

  /** Returns the command that runs the operation on a key. Throws a RingholdError if an argument is invalid. */
  commandFor(cache: string, key: Uint8Array): NodeCommand {
    const command = operationCommand(this.#settings.caches, { cache, key }, this.#operation)
    if (command.isWrite) command.ack = ackOf(this.#settings.ack)
    return command
  }

  /** Estimates the size of the reply to a read, before the work of converting it. */
  replyBytesOf(hit: Hit): number {
    return hit.value.length + bytesPerElement * countListedElements(this.#operation.type, hit)
  }

  /** Converts the outcome of the command to the reply. Throws a RingholdError if the operation has failed. */
  resultOf(outcome: Outcome): JsonResult {
    if (outcome.type === 'accepted') return { status: 202 }
    const body = bodyOf(this.#operation.type, operationResultOf(this.#operation, outcome))
    const { version, copies = 1 } = outcome as Hit
    if (version === 0 || !isWriteOperation(this.#operation)) return { status: 200, body }
    const { minCopies = 0 } = this.#settings
    if (copies < minCopies) throw tooFewCopies(copies, minCopies)
    return { status: 200, copies, body }
  }
}

function checkArguments(json: JsonOperation, kind: OperationKind): void {
  const [required, optional] = argumentsOf[kind.type]
  const allowed: readonly string[] = ['type', ...required, ...optional]
  const unexpected = Object.keys(json).find((name) => !allowed.includes(name))
  if (unexpected !== undefined)
    throw bad(`field ${quoted(unexpected)} does not apply to ${json.type}, which takes ${allowed.join(', ')}`)
  const missing = required.find((name) => json[name] === undefined)
  if (missing !== undefined) throw bad(`field "${missing}" is missing; ${json.type} needs ${required.join(' and ')}`)
  if (json.fields !== undefined && Array.isArray(json.fields) !== (kind.elements === 'names')) {
    const expected = kind.elements === 'names' ? 'an array of names' : 'an object'
    throw bad(`field "fields" must be ${expected} for ${json.type}, but is ${quoted(json.fields)}`)
  }
}

function elementsOf({ field, fields = {}, member, members, scores = {} }: JsonOperation, { elements }: OperationKind) {
  switch (elements) {
    case 'none':
      return {}
    case 'name':
      return { name: field ?? member }
    case 'names':
      return { names: members ?? fields }
    case 'values':
      return { names: Object.keys(fields), values: (Object.values(fields) as JsonValue[]).map(storedValueOf) }
    case 'scores':
      return { names: Object.keys(scores), scores: (Object.values(scores) as Score[]).map(numberOf) }
  }
}

type JsonValue = string | number | { readonly base64: string }

function storedValueOf(value: JsonValue): string | Uint8Array {
  return typeof value === 'object' ? decodeBase64(value.base64) : String(value)
}

function bodyOf(type: OperationType, result: OperationResults[OperationType]): object {
  if (result === undefined) return { found: false }
  switch (type) {
    case 'hash.get':
      return { found: true, value: jsonValueOf(result as string | Uint8Array) }
    case 'hash.getAll':
      return {
        fields: Object.fromEntries([...(result as HashFields)].map(([name, value]) => [name, jsonValueOf(value)])),
      }
    case 'memberSet.has':
      return { found: result }
    case 'memberSet.getAll':
      return { members: [...(result as Set<string>)] }
    case 'memberSet.count':
    case 'sortedSet.count':
      return { count: result }
    case 'sortedSet.get':
      return { found: true, ...withJsonScore(result as RankedMember) }
    case 'sortedSet.range':
      return { members: (result as RankedMember[]).map(withJsonScore) }
    case 'limiter.consume':
      return result as object
    default:
      return changeBodyOf(result as OperationResults[typeof type])
  }
}

function changeBodyOf(result: OperationResults['hash.set' | 'hash.increment' | 'hash.remove']): object {
  if (!result.stored) throw conditionFailed(undefined)
  const { stored: _stored, copies: _copies, ...body } = result
  return 'value' in body ? { ...body, value: scoreOf(body.value) } : body
}

function jsonValueOf(value: string | Uint8Array): JsonValue {
  return typeof value === 'string' ? value : { base64: Buffer.from(value).toString('base64') }
}

function withJsonScore(ranked: RankedMember): object {
  return { ...ranked, score: scoreOf(ranked.score) }
}

function scoreOf(number: number): Score {
  return Number.isFinite(number) ? number : number > 0 ? 'inf' : '-inf'
}

function numberOf(score: Score | undefined): number | undefined {
  return score === 'inf' ? Number.POSITIVE_INFINITY : score === '-inf' ? Number.NEGATIVE_INFINITY : score
}

function bad(detail: string): RingholdError {
  return new RingholdError('RINGHOLD_BAD_REQUEST', { detail })
}
