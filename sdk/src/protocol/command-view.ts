/**
 * Decodes command frames without copying.
 *
 * A `CommandView` points into the receive buffer, and a node reuses a few views for all commands from its clients. A
 * view is valid only until the next command is read into it. Call `kept()` to get a copy that lives longer.
 */
import { type ByteCommand, type Condition, commandTypes, conditionOf } from './command.ts'
import { readContentType } from './frame-content-type.ts'
import { commandHeadBytes, conditionTypes, frameFlags, frameTypes, wideOperands } from './frame-layout.ts'
import { type FrameReader, valueIn } from './frame-reader.ts'
import { conditionVersionsMax } from './limits.ts'
import type { Names } from './names.ts'

const nothing = new Uint8Array(0)
/** Offset of the content type code within the body of a command frame. */
const contentTypeAt = 1
/** The command of each frame type, from 1 on. A typed operation or a batch has its request as the value. */
const typesOfFrames = [...commandTypes, 'get', 'set', 'set'] as const

/** The location of a frame's body: `bytes` from offset `at` up to `end`. */
interface Frame {
  readonly bytes: Uint8Array
  readonly at: number
  readonly end: number
}

/** A reusable, mutable command whose key and value point into the receive buffer. */
export class CommandView {
  type: ByteCommand['type'] = 'get'
  /** The request id of the frame that carried the command. */
  id = 0
  /** Whether the sender routes commands itself, so that a node must refuse a misrouted one instead of forwarding it. */
  isDirect = false
  cache = ''
  /** The buffer that contains the key, from offset `from` up to `to`. Both offsets are 0 if no key was found. */
  bytes: Uint8Array = nothing
  from = 0
  to = 0
  /** The ring token of the key, or -1 if it has not been computed yet. */
  token = -1
  /**
   * For a get: whether the client wants invalidation messages for the key. `version` is then the version in the
   * client's near cache, or 0 if it has none.
   */
  isWatching = false
  version: number
  /** The buffer that contains the value, which has `valueLength` bytes from offset `valueAt` on. */
  valueBuffer: Uint8Array = nothing
  valueAt = 0
  valueLength = 0
  contentType = ''
  /** For a get: whether the response should include the entry's tags. */
  isWhole = false
  /** For a get: whether it is the second request for a hedged read. */
  isDuplicate = false
  /** For a get: whether a hit may have an empty value. */
  omitsValue = false
  ttlMs: number | undefined = undefined
  /** Whether the caller asked explicitly for no expiry, so that the default TTL of the cache does not apply. */
  neverExpires = false
  tags: Uint8Array | undefined = undefined
  condition: Condition | undefined = undefined
  ack: 'one' | 'none' | undefined = undefined
  /** The largest value that the caller of a take, get-and-touch or operation accepts, in bytes; undefined: any size. */
  valueBytesMax: number | undefined = undefined
  /** For `take` and `get-and-touch`: whether the response should include the number of nodes that stored the change. */
  reportsCopies = false
  /** The amount that an increment adds. */
  by = 0n
  initial: bigint | undefined = undefined
  min: bigint | undefined = undefined
  max: bigint | undefined = undefined
  /** The lease id of a lease command, or of a get that requests a lease. Such a get also has `ttlMs` and `loadMs`. */
  lease: number
  waitMs = 0
  loadMs: number | undefined = undefined
  /** The client id, which together with `sequence` forms a write's idempotency key. Both are 0 if absent. */
  client = 0
  sequence: number
  /** The send time of a write, on the sender's clock. The write must start within `leftMs` of it. */
  sentMs = 0
  leftMs: number

  /**
   * These fields are usually small integers, but not in a forwarded or retried command. With an initializer of 0, V8
   * would change the layout of all views at the first such command, and discard all compiled code that handles commands.
   */
  constructor() {
    this.version = 0
    this.lease = 0
    this.sequence = 0
    this.leftMs = 0
  }

  /** Wraps a plain command object in a view. A command that already is a view is returned unchanged. */
  static of(command: ByteCommand): CommandView {
    return command instanceof CommandView ? command : CommandView.fill(new CommandView(), command)
  }

  /** Sets the fields of a new view to those of a plain command object, and returns the view. */
  protected static fill<View extends CommandView>(view: View, command: ByteCommand): View {
    view.type = command.type
    view.cache = command.cache
    view.bytes = command.key
    view.to = command.key.length
    if (command.type === 'get') {
      view.isWhole = command.isWhole ?? false
      view.isDuplicate = command.isDuplicate ?? false
      view.omitsValue = command.omitsValue ?? false
      return view
    }
    view.ack = command.ack
    view.condition = conditionOf(command)
    if ('ttlMs' in command) view.ttlMs = command.ttlMs
    if ('valueBytesMax' in command) view.valueBytesMax = command.valueBytesMax
    if ('reportsCopies' in command) view.reportsCopies = command.reportsCopies === true
    if (command.type === 'set') {
      view.value = command.value
      view.contentType = command.contentType
      view.tags = command.tags
      view.neverExpires = command.neverExpires === true
    } else if (command.type === 'increment') {
      view.by = command.by
      view.initial = command.initial
      view.min = command.min
      view.max = command.max
    } else if (command.type === 'lease') {
      view.lease = command.lease
      view.waitMs = command.waitMs
      view.loadMs = command.loadMs
      view.tags = command.tags
    }
    return view
  }

  /** The key's bytes. Each access may allocate a new subarray. */
  get key(): Uint8Array {
    return this.from === 0 && this.to === this.bytes.length ? this.bytes : this.bytes.subarray(this.from, this.to)
  }

  /** The value's bytes, which are valid only for a set. Each access may allocate a new subarray. */
  get value(): Uint8Array {
    return valueIn(this)
  }

  set value(value: Uint8Array) {
    this.valueBuffer = value
    this.valueAt = 0
    this.valueLength = value.length
  }

  get isWrite(): boolean {
    return this.type !== 'get'
  }

  /**
   * Returns a copy of the command that owns its key and value, and so stays valid after the receive buffer is reused.
   */
  kept(): CommandView {
    return this.copyTo(new CommandView())
  }

  /** Copies the fields, the key and the value to a new view, and returns that view. */
  protected copyTo<View extends CommandView>(kept: View): View {
    kept.type = this.type
    kept.id = this.id
    kept.isDirect = this.isDirect
    kept.cache = this.cache
    kept.bytes = new Uint8Array(this.key)
    kept.to = kept.bytes.length
    kept.token = this.token
    kept.isWhole = this.isWhole
    // A get needs the client id too, because it is ordered after that client's earlier writes.
    kept.client = this.client
    if (this.type === 'get') {
      kept.isWatching = this.isWatching
      kept.isDuplicate = this.isDuplicate
      kept.omitsValue = this.omitsValue
      kept.version = this.version
      kept.lease = this.lease
      kept.ttlMs = this.ttlMs
      kept.loadMs = this.loadMs
      return kept
    }
    kept.condition = this.condition
    kept.ack = this.ack
    kept.sequence = this.sequence
    kept.ttlMs = this.ttlMs
    kept.neverExpires = this.neverExpires
    kept.valueBytesMax = this.valueBytesMax
    kept.reportsCopies = this.reportsCopies
    if (this.type === 'set') {
      kept.value = new Uint8Array(this.value)
      kept.contentType = this.contentType
      kept.tags = this.tags
    } else if (this.type === 'increment') {
      kept.by = this.by
      kept.initial = this.initial
      kept.min = this.min
      kept.max = this.max
    } else if (this.type === 'lease') {
      kept.lease = this.lease
      kept.waitMs = this.waitMs
      kept.loadMs = this.loadMs
      kept.tags = this.tags
    }
    return kept
  }

  /**
   * Locates the cache name and key in a frame body without decoding the rest. If the frame is malformed or is not a
   * command, the key is left empty; `read()` reports such errors.
   */
  find(names: Names, bytes: Uint8Array, type: number, body: number, end: number): void {
    this.from = 0
    this.to = 0
    this.token = -1
    if (type < frameTypes.get || type > frameTypes.batch || body + commandHeadBytes > end) return
    const cacheChars = bytes[body] as number
    const keyBytes = (bytes[body + 2] as number) | ((bytes[body + 3] as number) << 8)
    const at = body + commandHeadBytes
    const from = at + cacheChars
    if (from + keyBytes > end) return
    this.type = typesOfFrames[type - 1] as ByteCommand['type']
    this.cache = names.textOf(bytes, at, cacheChars)
    // Skip redundant assignments: storing a new array in a long-lived object triggers V8's write barrier.
    if (this.bytes !== bytes) this.bytes = bytes
    this.from = from
    this.to = from + keyBytes
  }

  /** Returns whether this view's key lies inside the given frame body. */
  isIn({ bytes, at, end }: Frame): boolean {
    return this.bytes === bytes && this.from >= at + commandHeadBytes && this.to <= end
  }

  /**
   * Decodes the reader's current frame into this view. Throws if the frame is malformed. Field values are validated
   * later, when the command is executed.
   */
  read(reader: FrameReader, names: Names): this {
    const { type, flags, bytes, at, end } = reader
    if (!this.isIn(reader)) this.find(names, bytes, type, at, end)
    if (this.to === 0) throw reader.bad('the frame is too short')
    this.id = reader.id
    this.isDirect = (flags & frameFlags.direct) !== 0
    reader.at = this.to
    this.#clear()
    // Only a get can have the `watch` flag. Other commands use the same bit for `tags` or `reportCopies`.
    this.isWatching = type === frameTypes.get && (flags & frameFlags.watch) !== 0
    if (type === frameTypes.get) {
      this.isWhole = (flags & frameFlags.hitTags) !== 0
      this.isDuplicate = (flags & frameFlags.duplicate) !== 0
      this.omitsValue = (flags & frameFlags.omitValue) !== 0
      this.version = (flags & frameFlags.version) === 0 ? 0 : reader.u53()
      if ((flags & frameFlags.lease) !== 0 && reader.at < end) this.#readLeasing(reader)
      reader.done()
      return this
    }
    if (type !== frameTypes.query && (flags & frameFlags.identity) !== 0) {
      this.sequence = reader.u32()
      this.sentMs = reader.u32()
      this.leftMs = reader.u32()
    }
    if (type > frameTypes.lease) {
      if (type === frameTypes.batch && (flags & frameFlags.ackOne) !== 0) this.ack = 'one'
      this.isDuplicate = type === frameTypes.query && (flags & frameFlags.duplicate) !== 0
      reader.valueInto(this, end - reader.at)
      return this
    }
    this.ttlMs = (flags & frameFlags.ttl) === 0 ? undefined : reader.u53()
    this.condition = (flags & frameFlags.condition) === 0 ? undefined : readCondition(reader)
    this.ack = readAck(flags)
    if (type !== frameTypes.set) {
      const returnsValue = type === frameTypes.take || type === frameTypes['get-and-touch']
      this.valueBytesMax = returnsValue && (flags & frameFlags.valueLimit) !== 0 ? reader.u32() : undefined
      this.reportsCopies = returnsValue && (flags & frameFlags.reportCopies) !== 0
      if (type === frameTypes.increment) this.#readAmounts(reader)
      else if (type === frameTypes.lease) this.#readLease(reader)
      reader.done()
      return this
    }
    this.neverExpires = (flags & frameFlags.neverExpires) !== 0
    this.tags = (flags & frameFlags.tags) === 0 ? undefined : reader.view(reader.u16()).slice()
    this.contentType = readContentType(reader, bytes[at + contentTypeAt] as number)
    reader.valueInto(this, end - reader.at)
    return this
  }

  /** Resets the fields that not every frame sets, so that nothing of an earlier command remains. */
  #clear(): void {
    this.client = this.sequence = this.sentMs = this.leftMs = this.version = this.lease = this.waitMs = 0
    this.isWhole = this.isDuplicate = this.omitsValue = this.neverExpires = this.reportsCopies = false
    this.ttlMs = this.tags = this.condition = this.ack = this.valueBytesMax = this.loadMs = undefined
    this.initial = this.min = this.max = undefined
    this.by = 0n
    this.contentType = ''
    this.valueBuffer = nothing
    this.valueAt = this.valueLength = 0
  }

  #readLeasing(reader: FrameReader): void {
    this.lease = reader.u53()
    this.ttlMs = reader.u32()
    this.loadMs = reader.u32()
  }

  #readLease(reader: FrameReader): void {
    this.lease = reader.u53()
    this.waitMs = reader.u32()
    this.loadMs = (reader.flags & frameFlags.load) === 0 ? undefined : reader.u32()
    this.tags = (reader.flags & frameFlags.tags) === 0 ? undefined : reader.view(reader.u16()).slice()
  }

  #readAmounts(reader: FrameReader): void {
    const which = reader.u8()
    const bound = (bit: number) => ((which & bit) === 0 ? undefined : readOperand(reader, which))
    this.by = readOperand(reader, which)
    this.initial = bound(1)
    this.min = bound(2)
    this.max = bound(4)
  }
}

/**
 * Decodes the reader's current frame into a plain command object. The key and value are views of the receive buffer.
 * `view` is scratch space.
 */
export function readCommand(reader: FrameReader, names: Names, view: CommandView = new CommandView()): ByteCommand {
  view.read(reader, names)
  const { type, cache, key, isWhole, value, contentType, ttlMs, tags, condition, ack } = view
  const { by, initial, min, max, lease, waitMs, loadMs, valueBytesMax, reportsCopies } = view
  if (type === 'get' && view.omitsValue)
    return { type, cache, key, isWhole, isDuplicate: view.isDuplicate, omitsValue: true }
  if (type === 'get' && view.isDuplicate) return { type, cache, key, isWhole, isDuplicate: true }
  if (type === 'get') return isWhole ? { type, cache, key, isWhole } : { type, cache, key }
  if (type === 'delete') return { type, cache, key, condition, ack }
  if (type === 'set') {
    const { neverExpires } = view
    return { type, cache, key, value, contentType, ttlMs, tags, condition, ack, ...(neverExpires && { neverExpires }) }
  }
  if (type === 'increment') return { type, cache, key, by, initial, min, max, ttlMs, condition, ack }
  if (type === 'lease') {
    return {
      type,
      cache,
      key,
      lease,
      condition,
      ttlMs,
      waitMs,
      ...(loadMs !== undefined && { loadMs }),
      ...(tags && { tags }),
    }
  }
  const common = {
    cache,
    key,
    condition,
    ack,
    ...(valueBytesMax !== undefined && { valueBytesMax }),
    ...(reportsCopies && { reportsCopies }),
  }
  return type === 'take' ? { type, ...common } : { type, ...common, ttlMs }
}

function readOperand(reader: FrameReader, which: number): bigint {
  const low = reader.i64()
  return (which & wideOperands) === 0 ? low : (reader.i64() << 64n) | BigInt.asUintN(64, low)
}

function readAck(flags: number): 'one' | 'none' | undefined {
  if ((flags & (frameFlags.ackOne | frameFlags.ackNone)) === 0) return undefined
  return (flags & frameFlags.ackOne) === 0 ? 'none' : 'one'
}

function readCondition(reader: FrameReader): Condition {
  const type = conditionTypes[reader.u8()]
  const count = reader.u16()
  if (type === undefined) throw reader.bad('unknown condition type')
  if (count > conditionVersionsMax)
    throw reader.bad(`the condition lists ${count} versions, but at most ${conditionVersionsMax} are allowed`)
  const versions: number[] = []
  for (let index = 0; index < count; index++) versions.push(reader.u53())
  if (type === 'absent' || type === 'present') {
    if (count > 0) throw reader.bad(`the condition "${type}" must not list versions`)
    return { type }
  }
  if (type !== 'lease') return { type, versions }
  const [lease] = versions
  if (lease === undefined || count > 1) throw reader.bad('the condition "lease" requires exactly one lease id')
  return { type, versions: [lease] }
}

/** Maximum number of frames that `KeysAhead` inspects at a time. */
export const framesAheadMax = 32

/**
 * Finds the keys of commands that were received but not yet decoded, so that the store can prefetch them. Malformed
 * frames are skipped here and reported when they are decoded.
 */
export class KeysAhead<View extends CommandView = CommandView> {
  /** Number of frames that the last call to `visit()` inspected. */
  frames = 0
  /** The keys of the inspected frames, in order. The key is empty for a frame that is malformed or is not a command. */
  readonly keys: readonly View[]

  /** `newView` creates the views, for a caller that uses a subclass of `CommandView`. */
  constructor(newView: () => View = () => new CommandView() as View) {
    this.keys = Array.from({ length: framesAheadMax }, newView)
  }

  /** Finds the keys of the reader's current frame and of the complete frames that follow it in the same chunk. */
  visit(reader: FrameReader, names: Names): void {
    const first = this.keys[0] as CommandView
    first.find(names, reader.bytes, reader.type, reader.at, reader.end)
    this.frames = 1
    if (reader.unread > 0) this.#visitFollowing(reader, names)
  }

  /** It is separate from `visit` because V8 would otherwise allocate its closure for a single frame too. */
  #visitFollowing(reader: FrameReader, names: Names): void {
    const { chunk } = reader
    let frames = 1
    reader.ahead((type, body, end) => {
      if (frames === framesAheadMax) return false
      const key = this.keys[frames++] as CommandView
      key.find(names, chunk, type, body, end)
      return true
    })
    this.frames = frames
  }
}
