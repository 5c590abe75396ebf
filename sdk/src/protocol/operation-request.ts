/**
 * Encodes and decodes the request of a typed operation. Numbers are little-endian.
 *
 *      request    head · element …                   each of them is an item: bytes u32 · bytes
 *      head       type u8 · flags u8 · f64 × 4 · tags
 *      element    name · [value, or score f64]
 *
 * The four numbers depend on the type:
 *
 *      reads      min · max · offset · limit
 *      changes    TTL (0: none) · by, or ifElement with its flag · keepHighest · removeBelow
 *      limits     limit · periodMs · burst · cost
 */
import { hashItemEnd, hashItemHeadBytes as itemHeadBytes } from './collection-format.ts'
import { nameBytesOf, quoted } from './element-names.ts'
import { RingholdError } from './errors.ts'
import { FrameWriter } from './frame-writer.ts'
import { utf8BytesPerUnit } from './key.ts'
import { hashFieldsMax } from './limits.ts'
import {
  type ElementName,
  type Operation,
  type OperationKind,
  type OperationSettings,
  type OperationType,
  operationKindOf,
  operationKinds,
} from './operation.ts'
import { checkOperation } from './operation-check.ts'
import { tagsIn } from './tags.ts'

const flagBits = {
  renewTtl: 1,
  ifPresent: 2,
  countsCopies: 4,
  descending: 8,
  higher: 16,
  lower: 32,
  ifElement: 64,
} as const
const knownFlags = 127
export const float64Bytes = 8
const fixedHeadBytes = 2 + 4 * float64Bytes
/** A longer string is measured first, so that its request does not keep three bytes per character in memory. */
const shortTextChars = 1_024
const infinity = Number.POSITIVE_INFINITY
/** Matches the characters for which a name is not simply its UTF-8. */
const maybeEscaped = /[\ud800-\udfff\uf780-\uf7ff]/

const floatBytes = new Uint8Array(float64Bytes)
const floatView = new DataView(floatBytes.buffer)
/** Requests share the buffers of this writer, instead of allocating one each. */
const writer = new FrameWriter(0)

export function float64At(bytes: Uint8Array, at: number): number {
  for (let index = 0; index < float64Bytes; index++) floatBytes[index] = bytes[at + index] as number
  return floatView.getFloat64(0, true)
}

export function putFloat64(bytes: Uint8Array, at: number, value: number): void {
  floatView.setFloat64(0, value, true)
  for (let index = 0; index < float64Bytes; index++) bytes[at + index] = floatBytes[index] as number
}

/** The elements that an operation of any type may have. */
interface Elements {
  readonly name?: ElementName
  readonly names?: readonly ElementName[]
  readonly values?: readonly (string | Uint8Array)[]
  readonly scores?: readonly number[]
}

/**
 * Validates and encodes an operation. Throws RINGHOLD_BAD_OPTION or RINGHOLD_BAD_TTL for a setting, RINGHOLD_BAD_VALUE
 * for a name, a value or a score, and RINGHOLD_VALUE_TOO_LARGE for too many of them.
 */
export function encodeOperation(operation: Operation): Uint8Array {
  checkOperation(operation)
  const kind = operationKindOf(operation.type)
  try {
    writeHead(kind, operation)
    writeElements(kind, operation as Elements)
  } catch (error) {
    writer.clear()
    throw error
  }
  return writer.take()
}

function writeHead({ code, role }: OperationKind, settings: OperationSettings): void {
  const { renewTtl, ifPresent, ifElement, countsCopies, descending, only, tags } = settings
  const bytes = fixedHeadBytes + (tags?.length ?? 0)
  writer.reserve(itemHeadBytes + bytes)
  writer.u32(bytes)
  writer.u8(code)
  writer.u8(
    (renewTtl ? flagBits.renewTtl : 0) |
      (ifPresent ? flagBits.ifPresent : 0) |
      (ifElement === undefined ? 0 : flagBits.ifElement) |
      (countsCopies ? flagBits.countsCopies : 0) |
      (descending ? flagBits.descending : 0) |
      (only === undefined ? 0 : flagBits[only]),
  )
  if (role === 'changes') {
    const { ttlMs = 0, by = 1, keepHighest = infinity, removeBelow = -infinity } = settings
    writeNumbers(ttlMs, ifElement ?? by, keepHighest, removeBelow)
  } else if (role === 'reads') {
    const { min = -infinity, max = infinity, offset = 0, limit = infinity } = settings
    writeNumbers(min, max, offset, limit)
  } else {
    const { limit = 0, periodMs = 0, burst = limit, cost = 1 } = settings
    writeNumbers(limit, periodMs, burst, cost)
  }
  if (tags !== undefined) writer.raw(tags)
}

function writeNumbers(first: number, second: number, third: number, fourth: number): void {
  const { buffer } = writer
  putFloat64(buffer, writer.skip(float64Bytes), first)
  putFloat64(buffer, writer.skip(float64Bytes), second)
  putFloat64(buffer, writer.skip(float64Bytes), third)
  putFloat64(buffer, writer.skip(float64Bytes), fourth)
}

function writeElements(kind: OperationKind, { name, names = [], values, scores }: Elements): void {
  if (kind.elements === 'name') writeName(kind, name)
  if (kind.elements === 'name' || kind.elements === 'none') return
  if (names.length > hashFieldsMax) throw tooManyElements(names.length)
  for (let at = 0; at < names.length; at++) {
    writeName(kind, names[at])
    if (kind.elements === 'values') writeValue(names[at] as ElementName, values?.[at])
    else if (kind.elements === 'scores') writeScore(names[at] as ElementName, scores?.[at])
  }
}

/** Unlike `instanceof`, it recognizes the bytes of another realm, such as a Buffer in a test with jsdom. */
function isBytes(value: unknown): boolean {
  return ArrayBuffer.isView(value) && Reflect.get(value, Symbol.toStringTag) === 'Uint8Array'
}

function writeName({ type }: OperationKind, name: unknown): void {
  if (typeof name === 'string' ? !maybeEscaped.test(name) : isBytes(name)) {
    writeItem(name as ElementName)
    return
  }
  const subject = type.startsWith('hash') ? 'field name' : 'member'
  if (typeof name !== 'string') throw badElement(`a ${subject} must be a string, but one has the type ${typeof name}`)
  writeItem(nameBytesOf(name, subject))
}

function writeValue(name: ElementName, value: unknown): void {
  if (typeof value === 'string' ? !value.isWellFormed() : !ArrayBuffer.isView(value))
    throw badElement(`the field ${quoted(String(name))} must be a string without lone surrogates, or bytes`)
  writeItem(value as string | Uint8Array)
}

function writeScore(name: ElementName, score: unknown): void {
  if (typeof score !== 'number' || Number.isNaN(score))
    throw badElement(`the score of ${quoted(String(name))} must be a number other than NaN`)
  writer.reserve(itemHeadBytes + float64Bytes)
  writer.u32(float64Bytes)
  putFloat64(writer.buffer, writer.skip(float64Bytes), score)
}

function writeItem(item: string | Uint8Array): void {
  const isShortText = typeof item === 'string' && item.length <= shortTextChars
  writer.reserve(itemHeadBytes + (isShortText ? item.length * utf8BytesPerUnit : Buffer.byteLength(item)))
  const at = writer.skip(itemHeadBytes)
  if (typeof item === 'string') writer.text(item)
  else writer.raw(item)
  const end = writer.length
  writer.length = at
  writer.u32(end - at - itemHeadBytes)
  writer.length = end
}

/** The decoded settings of a request, with their defaults applied. */
export class OperationHead implements OperationSettings {
  readonly kind: OperationKind
  readonly type: OperationType
  readonly renewTtl: boolean
  readonly ifPresent: boolean
  readonly countsCopies: boolean
  readonly descending: boolean
  readonly only: 'higher' | 'lower' | undefined
  /** A view of the request's bytes. */
  readonly tags: Uint8Array | undefined
  readonly #bytes: Uint8Array
  readonly #numbersAt: number

  /** Decodes the head that runs from `from` up to `to`. Throws if it is malformed, or from a newer version. */
  constructor(bytes: Uint8Array, from: number, to: number) {
    if (!(to - from >= fixedHeadBytes)) throw malformed('its head is too short')
    const kind = operationKinds[bytes[from] as number]
    const flags = bytes[from + 1] as number
    if (kind === undefined || flags > knownFlags)
      throw new RingholdError('RINGHOLD_UNSUPPORTED', { detail: 'the node does not know this operation or option' })
    this.kind = kind
    this.type = kind.type
    this.renewTtl = (flags & flagBits.renewTtl) !== 0
    this.ifPresent = (flags & flagBits.ifPresent) !== 0
    this.countsCopies = (flags & flagBits.countsCopies) !== 0
    this.descending = (flags & flagBits.descending) !== 0
    this.only = flags & flagBits.higher ? 'higher' : flags & flagBits.lower ? 'lower' : undefined
    this.tags = to - from === fixedHeadBytes ? undefined : bytes.subarray(from + fixedHeadBytes, to)
    this.#bytes = bytes
    this.#numbersAt = from + 2
  }

  get min(): number {
    return this.#number(0)
  }

  get max(): number {
    return this.#number(1)
  }

  get offset(): number {
    return this.#number(2)
  }

  get limit(): number {
    return this.#number(this.kind.role === 'reads' ? 3 : 0)
  }

  get ttlMs(): number | undefined {
    const ttlMs = this.#number(0)
    return ttlMs === 0 ? undefined : ttlMs
  }

  get by(): number {
    return this.#number(1)
  }

  get ifElement(): number | undefined {
    const flags = this.#bytes[this.#numbersAt - 1] as number
    return flags & flagBits.ifElement ? this.#number(1) : undefined
  }

  get keepHighest(): number {
    return this.#number(2)
  }

  get removeBelow(): number {
    return this.#number(3)
  }

  get periodMs(): number {
    return this.#number(1)
  }

  get burst(): number {
    return this.#number(2)
  }

  get cost(): number {
    return this.#number(3)
  }

  #number(index: number): number {
    return float64At(this.#bytes, this.#numbersAt + index * float64Bytes)
  }
}

/**
 * Validates a client's request, which runs from `from` up to `to`. Returns its head, and the number of items after the
 * head. Throws a RingholdError if the request is malformed or invalid.
 */
export function readOperation(bytes: Uint8Array, from: number, to: number): { head: OperationHead; items: number } {
  let at = itemEnd(bytes, from, to)
  const head = new OperationHead(bytes, from + itemHeadBytes, at)
  checkOperation(head)
  if (head.tags !== undefined) tagsIn(head.tags)
  const { elements } = head.kind
  const step = elements === 'values' || elements === 'scores' ? 2 : 1
  let items = 0
  for (; at < to; items++) {
    if (items === step * hashFieldsMax) throw tooManyElements('more')
    const start = at + itemHeadBytes
    at = itemEnd(bytes, at, to)
    const isScore = elements === 'scores' && items % 2 === 1
    if (isScore && (at - start !== float64Bytes || Number.isNaN(float64At(bytes, start))))
      throw malformed('a score is not a number')
  }
  const isComplete = elements === 'none' ? items === 0 : elements === 'name' ? items === 1 : items % step === 0
  if (!isComplete) throw malformed(`${head.type} cannot have ${items} arguments`)
  if (head.ifElement !== undefined && (elements === 'name' || items !== step))
    throw malformed('only a write that sets, adds or removes one element can have a condition on it')
  return { head, items }
}

function itemEnd(bytes: Uint8Array, at: number, to: number): number {
  const end = at + itemHeadBytes <= to ? hashItemEnd(bytes, at) : infinity
  if (end > to) throw malformed('it is truncated')
  return end
}

function tooManyElements(count: number | 'more'): RingholdError {
  return new RingholdError('RINGHOLD_VALUE_TOO_LARGE', {
    detail: `a call can name ${hashFieldsMax} fields or members, but this one names ${count}`,
    advice: 'Split the collection into several keys.',
  })
}

function badElement(detail: string): RingholdError {
  return new RingholdError('RINGHOLD_BAD_VALUE', { detail, advice: 'Correct the arguments of the call.' })
}

function malformed(detail: string): RingholdError {
  return new RingholdError('RINGHOLD_BAD_REQUEST', { detail: `malformed operation: ${detail}` })
}
