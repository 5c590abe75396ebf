/** Encodes commands as frames. Keys can be strings or bytes. See frame-layout.ts for the format. */
import {
  type Command,
  type Condition,
  conditionOf,
  type GetCommand,
  isWideIncrement,
  type Leasing,
  typedOf,
} from './command.ts'
import { contentTypeBytes, contentTypeNumber, writeContentType } from './frame-content-type.ts'
import {
  commandHeadBytes,
  conditionTypes,
  frameFlags,
  frameTypes,
  idempotencyKeyBytes,
  wideOperands,
} from './frame-layout.ts'
import type { FrameWriter } from './frame-writer.ts'
import { utf8BytesPerUnit } from './key.ts'
import { tagsBytes, writeTags } from './tags.ts'

const u53Bytes = 8
const conditionHeadBytes = 3
const leasingBytes = 16
const amountsBytes = 65

/** Returns whether a frame of this type is a command. */
export function isCommand(type: number): boolean {
  return type >= frameTypes.get && type <= frameTypes.lease
}

/** Returns whether a frame of this type is a typed operation, which only clients send. */
export function isOperation(type: number): boolean {
  return type === frameTypes.query || type === frameTypes.operate
}

/** The fields of a command frame that belong to one transmission rather than to the command itself. */
export interface Sending {
  readonly id: number
  readonly isDirect: boolean
  /** Whether a get is a hedged read. A node without the `hedges` capability treats it as a normal get. */
  readonly isHedge?: boolean
  /** The lease that a get requests. The receiver must support `leasingReads`. */
  readonly leasing?: Pick<Leasing, 'lease' | 'ttlMs' | 'loadMs'> | undefined
  /** Sequence number of a write, which stays the same across retries. 0 means that the write has none. */
  readonly sequence?: number
  /** Send time on the sender's clock, in milliseconds. The node must start the write within `leftMs` of this time. */
  readonly sentMs?: number
  readonly leftMs?: number
  /** Whether to send the `valueBytesMax` of a take or get-and-touch. The receiver must support `exactReplies`. */
  readonly hasValueLimit?: boolean
}

/**
 * Appends a command frame. The command must already be validated. Pass a `sequence` only if the receiver has the
 * `identity` capability.
 */
export function writeCommand(writer: FrameWriter, command: Command<string | Uint8Array>, sending: Sending): void {
  const { id, isDirect, sequence = 0 } = sending
  const direct = isDirect ? frameFlags.direct : 0
  const typed = typedOf(command)
  if (typed !== undefined) writeOperation(writer, command, typed.request, sending)
  else if (command.type === 'get') {
    const version = command.watch?.heardBy === undefined ? undefined : command.watch.version
    const subscribes = version !== undefined && !command.watch?.isVersionOnly
    const watch = (subscribes ? frameFlags.watch : 0) | (version ? frameFlags.version : 0)
    const { leasing } = sending
    const lease = leasing === undefined ? 0 : frameFlags.lease
    const parts = (command.isWhole ? frameFlags.hitTags : 0) | (command.omitsValue ? frameFlags.omitValue : 0)
    const flags = direct | watch | lease | hedgeFlags(command, sending) | parts
    writeKey(writer, command, { type: frameTypes.get, id, flags, more: u53Bytes + leasingBytes })
    if (version) writer.u53(version)
    if (leasing !== undefined) {
      writer.u53(leasing.lease)
      writer.u32(leasing.ttlMs)
      writer.u32(leasing.loadMs)
    }
  } else if (command.type === 'set' && command.isBatch)
    writeOperation(writer, command, command.value as Uint8Array, sending)
  else {
    const condition = conditionOf(command)
    const identity = sequence === 0 ? 0 : frameFlags.identity
    const flags = direct | identity | (condition === undefined ? 0 : frameFlags.condition) | ackFlag(command.ack)
    const more = idempotencyKeyBytes + (condition === undefined ? 0 : conditionBytes(condition))
    if (command.type === 'delete') {
      writeKey(writer, command, { type: frameTypes.delete, id, flags, more })
      if (identity !== 0) writeIdempotencyKey(writer, sending)
      if (condition !== undefined) writeCondition(writer, condition)
    } else if (command.type === 'set') {
      writeSet(writer, command, sending, { flags: flags | (command.neverExpires ? frameFlags.neverExpires : 0), more })
    } else writeDerivedCommand(writer, command, sending, { flags, more })
  }
  writer.end()
}

function hedgeFlags({ isDuplicate }: GetCommand<unknown>, { isHedge }: Sending): number {
  return (isHedge ? frameFlags.hedge : 0) | (isDuplicate ? frameFlags.duplicate : 0)
}

function writeOperation(
  writer: FrameWriter,
  command: Command<string | Uint8Array>,
  request: Uint8Array,
  sending: Sending,
): void {
  const isRead = command.type === 'get'
  const identity = isRead || !sending.sequence ? 0 : frameFlags.identity
  const isBatch = command.type === 'set' && command.isBatch === true
  const ack = isBatch ? ackFlag(command.ack) : 0
  writeKey(writer, command, {
    type: isRead ? frameTypes.query : isBatch ? frameTypes.batch : frameTypes.operate,
    id: sending.id,
    flags: (sending.isDirect ? frameFlags.direct : 0) | (isRead ? hedgeFlags(command, sending) : identity | ack),
    more: idempotencyKeyBytes + request.length,
  })
  if (identity !== 0) writeIdempotencyKey(writer, sending)
  writer.raw(request)
}

/** Encodes the commands whose effect depends on the current entry: increment, touch, get-and-touch, take and lease. */
function writeDerivedCommand(
  writer: FrameWriter,
  command: Exclude<Command<string | Uint8Array>, { type: 'get' | 'set' | 'delete' }>,
  sending: Sending,
  { flags, more }: Pick<KeyFrame, 'flags' | 'more'>,
): void {
  const ttlMs = command.type === 'take' ? undefined : command.ttlMs
  const returnsValue = command.type === 'take' || command.type === 'get-and-touch'
  const valueBytesMax = returnsValue && sending.hasValueLimit ? command.valueBytesMax : undefined
  const limit = valueBytesMax === undefined ? 0 : frameFlags.valueLimit
  const copies = returnsValue && command.reportsCopies ? frameFlags.reportCopies : 0
  const loadMs = command.type === 'lease' ? command.loadMs : undefined
  const tags = command.type === 'lease' ? command.tags : undefined
  const load = (loadMs === undefined ? 0 : frameFlags.load) | (tags === undefined ? 0 : frameFlags.tags)
  writeKey(writer, command, {
    type: frameTypes[command.type],
    id: sending.id,
    flags: flags | limit | copies | load | (ttlMs === undefined ? 0 : frameFlags.ttl),
    more: more + u53Bytes + amountsBytes + tagsBytes(tags),
  })
  if ((flags & frameFlags.identity) !== 0) writeIdempotencyKey(writer, sending)
  if (ttlMs !== undefined) writer.u53(ttlMs)
  if (command.condition !== undefined) writeCondition(writer, command.condition)
  if (valueBytesMax !== undefined) writer.u32(valueBytesMax)
  if (command.type === 'lease') {
    writer.u53(command.lease)
    writer.u32(command.waitMs)
    if (loadMs !== undefined) writer.u32(loadMs)
    if (tags !== undefined) writeTags(writer, tags)
  }
  if (command.type !== 'increment') return
  const { by, initial, min, max } = command
  const bounds = [initial, min, max]
  const wide = isWideIncrement(command) ? wideOperands : 0
  writer.u8(bounds.reduce((which, bound, at) => which | (bound === undefined ? 0 : 1 << at), wide))
  writeOperand(writer, by, wide)
  for (const bound of bounds) if (bound !== undefined) writeOperand(writer, bound, wide)
}

function writeOperand(writer: FrameWriter, operand: bigint, wide: number): void {
  writer.i64(operand)
  if (wide !== 0) writer.i64(operand >> 64n)
}

function writeIdempotencyKey(writer: FrameWriter, { sequence = 0, sentMs = 0, leftMs = 0 }: Sending): void {
  writer.u32(sequence)
  writer.u32(sentMs)
  writer.u32(leftMs)
}

function writeSet(
  writer: FrameWriter,
  { cache, key, value, contentType, ttlMs, tags, condition }: Extract<Command<string | Uint8Array>, { type: 'set' }>,
  sending: Sending,
  { flags, more }: Pick<KeyFrame, 'flags' | 'more'>,
): void {
  const number = contentTypeNumber(contentType)
  writeKey(
    writer,
    { cache, key },
    {
      type: frameTypes.set,
      id: sending.id,
      flags: flags | (ttlMs === undefined ? 0 : frameFlags.ttl) | (tags === undefined ? 0 : frameFlags.tags),
      more: more + u53Bytes + tagsBytes(tags) + contentTypeBytes(number, contentType) + bytesAtMost(value),
      contentType: number,
    },
  )
  if ((flags & frameFlags.identity) !== 0) writeIdempotencyKey(writer, sending)
  if (ttlMs !== undefined) writer.u53(ttlMs)
  if (condition !== undefined) writeCondition(writer, condition)
  if (tags !== undefined) writeTags(writer, tags)
  writeContentType(writer, number, contentType)
  if (typeof value === 'string') writer.text(value)
  else writer.raw(value)
}

function bytesAtMost(value: Uint8Array | string): number {
  return typeof value === 'string' ? value.length * utf8BytesPerUnit : value.length
}

interface KeyFrame {
  readonly type: number
  readonly id: number
  readonly flags: number
  /** Number of bytes to reserve for the fields after the key. */
  readonly more: number
  readonly contentType?: number
}

function writeKey(
  writer: FrameWriter,
  { cache, key }: { readonly cache: string; readonly key: string | Uint8Array },
  { type, id, flags, more, contentType = 0 }: KeyFrame,
): void {
  const isText = typeof key === 'string'
  writer.begin(
    type,
    id,
    flags,
    commandHeadBytes + cache.length + (isText ? key.length * utf8BytesPerUnit : key.length) + more,
  )
  writer.u8(cache.length)
  writer.u8(contentType)
  const at = writer.length
  writer.u16(0)
  writer.latin1(cache)
  let bytes = key.length
  if (isText) bytes = writer.utf8(key)
  else writer.raw(key)
  writer.patchU16(at, bytes)
}

function ackFlag(ack: 'one' | 'none' | undefined): number {
  if (ack === undefined) return 0
  return ack === 'one' ? frameFlags.ackOne : frameFlags.ackNone
}

function conditionBytes(condition: Condition): number {
  return conditionHeadBytes + ('versions' in condition ? condition.versions.length * u53Bytes : 0)
}

function writeCondition(writer: FrameWriter, condition: Condition): void {
  const versions = 'versions' in condition ? condition.versions : []
  writer.u8(conditionTypes.indexOf(condition.type))
  writer.u16(versions.length)
  for (const version of versions) writer.u53(version)
}
