/**
 * Splits a connection's input into requests. A request is an array of bulk strings in both RESP2 and RESP3, or an
 * inline command (inline.ts):
 *
 *      *2\r\n $3\r\n GET\r\n $1\r\n k\r\n
 *
 * The parser continues where the last chunk ended, so its work is linear however the input is split. It allocates
 * memory only for bytes that have arrived, and never overwrites them, so a request stays valid until it is answered.
 *
 * Input that arrives faster than it is parsed waits in a backlog of small blocks. The buffer therefore holds little more
 * than one request, and one call parses little more than one block.
 */
import { highestLimits } from '@ringhold/sdk/internal/protocol'
import { oversizedWrite } from '../../operations/wire/errors.ts'
import { largeRequestBytes, latin1Of, memoryOf, Request } from '../../operations/wire/request.ts'
import { allocateManual, free, leaveToCollector } from '../../runtime/tuning/free.ts'
import { ProtocolError } from './errors.ts'
import { parseInline } from './inline.ts'

/** The largest request. It fits the largest value, or an `MSET` of many smaller ones. */
export const requestBytesMax = 16_777_216
export const argumentsMax = 1_048_576
export const inlineBytesMax = 65_536
/** The limits for a client that has yet to authenticate, which are the same as in Redis. */
export const unauthenticatedArgumentsMax = 10
export const unauthenticatedBytesMax = 16_384

/** The most digits of a length. Longer numbers exceed every limit. */
const lengthDigits = 10
/** A buffer larger than this is replaced when only a small part of it is unread. */
const largeBufferBytes = 131_072
const [tlsHandshake, lineFeed, carriageReturn, dollar, asterisk, minus, zero] = [0x16, 10, 13, 0x24, 0x2a, 0x2d, 0x30]
const blockBytes = 65_536
/** A request with more arguments than this still to arrive counts as a batch in the input account. */
const singleKeyArguments = 8
/** A buffer that would exceed this size grows straight to `mappedBytes`, so that it is not copied again. */
const hugeBufferBytes = 4_194_304
/**
 * This size fits any request, and only the part that is used takes memory. glibc maps a block of 32 MiB separately and
 * unmaps it when it is freed, whereas smaller blocks fragment its heap (see `M_MMAP_THRESHOLD` in mallopt(3)).
 */
const mappedBytes = 33_554_432
/** A longer list of offsets is packed into a typed array, which is cheaper to grow and to garbage-collect. */
const plainOffsets = 4_096
/**
 * How many small requests after a large one are copied too. Each would otherwise keep a buffer alive that consists mostly
 * of large requests.
 */
const copiedAfterLarge = 32
const nothing = new Uint8Array(0)
const emptyRequest = new Request(nothing, 0, [])

export class RequestParser {
  #bytes: Uint8Array = nothing
  /**
   * The offset in the buffer at which the current request starts. The next two fields are the offsets of the first
   * unparsed byte and of the end of the input.
   */
  #start = 0
  #at = 0
  #end = 0
  /** The number of arguments that the current request still lacks, or 0 before its header. */
  #missing = 0
  #offsets: number[] = []
  /** The earlier argument offsets of a request with very many arguments. `#offsets` holds the latest ones. */
  #packed: Int32Array | undefined
  /** The number that `#readLength` parsed last. */
  #length = 0
  /** The size that the current request will have with the argument that is arriving, or 0. */
  #awaitedSize = 0
  /** Whether a returned request points into the buffer, which the parser must then not free. */
  #isReferenced = false
  #copiesLeft = 0
  /** Whether the buffer ends in a partial request, so that parsing cannot continue without more input. */
  #isIncomplete = false
  /** Received input that has not been moved to the parse buffer yet, in blocks. All but the last are full. */
  readonly #backlog: Uint8Array[] = []
  #backlogBytes = 0

  /** The number of received bytes that are not part of a returned request yet. */
  get unreadBytes(): number {
    return this.#end - this.#start + this.#backlogBytes
  }

  /** The memory that the unread input occupies, in bytes. */
  get memoryBytes(): number {
    const offsets = this.#offsets.length + (this.#packed?.length ?? 0)
    return this.unreadBytes === 0 ? 0 : memoryOf(this.unreadBytes, offsets >>> 1)
  }

  /** The bytes that are missing from the argument that is arriving. */
  get awaitedBytes(): number {
    return this.#missing === 0 ? 0 : Math.max(0, this.#awaitedSize - this.unreadBytes)
  }

  /** Whether the incomplete request still lacks many arguments, as a large `MSET` does. */
  get isInBatch(): boolean {
    return this.#missing > singleKeyArguments
  }

  /** The name and the first argument of the incomplete request, if they have arrived. It is valid until `clear`. */
  get head(): Request | undefined {
    const offsets = (this.#packed ?? this.#offsets).slice(0, 4)
    return offsets.length === 4 ? new Request(this.#bytes, this.#start, offsets) : undefined
  }

  /** Copies a chunk of input. */
  feed(chunk: Uint8Array): void {
    const isBehind = this.#backlogBytes > 0 || (!this.#isIncomplete && this.#end - this.#start >= blockBytes)
    if (isBehind) this.#addToBacklog(chunk)
    else this.#append(chunk)
  }

  /**
   * Returns the next request, or undefined if it has not arrived completely. A request without arguments means that
   * there is nothing to execute yet, but more input to parse. Throws a ProtocolError or an HttpRequestError as soon as
   * the input is known to be invalid; the parser must not be used afterwards.
   */
  next(isAuthenticated: boolean): Request | undefined {
    if (this.#start === this.#end) return this.#takeBlock()
    const request = this.#bytes[this.#start] === asterisk ? this.#array(isAuthenticated) : this.#inline()
    this.#isIncomplete = request === undefined
    if (request === undefined) return this.#takeBlock()
    this.#start = this.#at
    const restBytes = this.#end - this.#start
    if (!this.#isReferenced && request.bytes === this.#bytes) {
      this.#isReferenced = true
      if (!request.isTransient) leaveToCollector(this.#bytes)
    }
    if (restBytes === 0) this.#dropBuffer()
    else if (this.#bytes.length > largeBufferBytes && restBytes < this.#bytes.length / 4) this.#move(2 * restBytes)
    return request
  }

  /** Returns whether the unread input contains a short text that matches a pattern. */
  contains(pattern: RegExp): boolean {
    const unread = this.#bytes.subarray(this.#start, this.#end)
    const blocks = this.#backlog.map((block, at) => block.subarray(0, this.#backlogBytes - at * blockBytes))
    let text = ''
    for (const bytes of [unread, ...blocks]) {
      for (let at = 0; at < bytes.length; at += blockBytes) {
        text = text.slice(-pattern.source.length) + latin1Of(bytes.subarray(at, at + blockBytes))
        if (pattern.test(text)) return true
      }
    }
    return false
  }

  /** Discards all unread input. */
  clear(): void {
    for (const block of this.#backlog.splice(0)) free(block)
    this.#backlogBytes = 0
    this.#dropBuffer()
    this.#offsets = []
    this.#packed = undefined
    this.#missing = 0
  }

  #dropBuffer(): void {
    if (!this.#isReferenced) free(this.#bytes)
    this.#bytes = nothing
    this.#start = 0
    this.#at = 0
    this.#end = 0
  }

  #append(chunk: Uint8Array): void {
    if (this.#end + chunk.length > this.#bytes.length) {
      const unreadBytes = this.#end - this.#start
      const size = 2 * unreadBytes + chunk.length
      this.#move(size > hugeBufferBytes ? Math.max(unreadBytes + chunk.length, mappedBytes) : size)
    }
    this.#bytes.set(chunk, this.#end)
    this.#end += chunk.length
    this.#isIncomplete = false
  }

  #addToBacklog(chunk: Uint8Array): void {
    for (let from = 0; from < chunk.length;) {
      const at = this.#backlogBytes % blockBytes
      if (at === 0) this.#backlog.push(allocateManual(blockBytes))
      const piece = chunk.subarray(from, from + blockBytes - at)
      this.#backlog.at(-1)?.set(piece, at)
      this.#backlogBytes += piece.length
      from += piece.length
    }
  }

  /** Moves one block of the backlog to the buffer. Returns an empty request ("parse again"), or undefined if none. */
  #takeBlock(): Request | undefined {
    if (this.#backlogBytes === 0) return undefined
    const block = this.#backlog.shift() as Uint8Array
    const bytes = Math.min(blockBytes, this.#backlogBytes)
    this.#backlogBytes -= bytes
    this.#append(block.subarray(0, bytes))
    free(block)
    return emptyRequest
  }

  /** Moves the unread part of the buffer to a new buffer of the given size. */
  #move(size: number): void {
    const bytes = allocateManual(size)
    if (this.#end > this.#start) {
      bytes.set(this.#bytes.subarray(this.#start, this.#end))
      if (!this.#isReferenced) free(this.#bytes)
    }
    this.#bytes = bytes
    this.#isReferenced = false
    this.#at -= this.#start
    this.#end -= this.#start
    this.#start = 0
  }

  #array(isAuthenticated: boolean): Request | undefined {
    if (this.#missing === 0) {
      const next = this.#readLength('invalid multibulk length')
      if (next < 0) return undefined
      this.#checkCount(isAuthenticated)
      this.#at = next
      this.#missing = Math.max(0, this.#length)
      this.#awaitedSize = 0
    } else if (this.#offsets.length > plainOffsets) this.#packed = this.#packOffsets()
    const bytes = this.#bytes
    const start = this.#start
    const offsets = this.#offsets
    for (; this.#missing > 0; this.#missing--) {
      if (this.#at === this.#end) return undefined
      if (bytes[this.#at] !== dollar)
        throw new ProtocolError(`expected '$', got '${String.fromCharCode(bytes[this.#at] as number)}'`)
      const from = this.#readLength('invalid bulk length')
      if (from < 0) return undefined
      const to = from + this.#length
      this.#checkSize(to + 2 - start, isAuthenticated)
      this.#awaitedSize = to + 2 - start
      if (to + 2 > this.#end) return undefined
      if (bytes[to] !== carriageReturn || bytes[to + 1] !== lineFeed) throw new ProtocolError('invalid CRLF in request')
      offsets.push(from - start, to - start)
      this.#at = to + 2
    }
    const all = this.#packed === undefined ? offsets : this.#packOffsets()
    this.#offsets = []
    this.#packed = undefined
    const isLarge = this.#at - start >= largeRequestBytes
    if (!isLarge && this.#copiesLeft === 0) return new Request(bytes, start, all)
    this.#copiesLeft = isLarge ? copiedAfterLarge : this.#copiesLeft - 1
    return this.#separateRequest(all, isLarge)
  }

  /** Returns the request that was just parsed in a buffer of its own. A large one can be freed after the reply. */
  #separateRequest(offsets: ArrayLike<number>, isLarge: boolean): Request {
    const bytes = this.#bytes
    // A huge request takes over the buffer instead of being copied. `next` then moves any unread input out of it.
    if (isLarge && bytes.length > hugeBufferBytes && !this.#isReferenced && this.#end - this.#at < bytes.length / 4)
      return new Request(bytes, this.#start, offsets, true)
    const own = allocateManual(this.#at - this.#start)
    own.set(bytes.subarray(this.#start, this.#at))
    return new Request(own, 0, offsets, isLarge)
  }

  /** Empties `#offsets` into a typed array with all argument offsets of the current request, and returns that array. */
  #packOffsets(): Int32Array {
    const before = this.#packed ?? new Int32Array(0)
    const length = before.length + this.#offsets.length
    let all = new Int32Array(before.buffer)
    if (all.length < length) {
      all = new Int32Array(Math.min(2 * length, length + 2 * this.#missing))
      all.set(before)
    }
    all.set(this.#offsets, before.length)
    this.#offsets = []
    return all.subarray(0, length)
  }

  /**
   * Parses a line such as `*2` or `$3` at the current offset, and stores its number in `#length`. Returns the offset of
   * the next line, or -1 if the line is incomplete.
   */
  #readLength(problem: string): number {
    const bytes = this.#bytes
    const end = this.#end
    const isNegative = this.#at + 1 < end && bytes[this.#at + 1] === minus
    const first = this.#at + (isNegative ? 2 : 1)
    let length = 0
    let at = first
    for (; at < end && bytes[at] !== carriageReturn; at++) {
      const digit = (bytes[at] as number) - zero
      const isLeadingZero = at === first ? isNegative && digit === 0 : length === 0
      if (digit < 0 || digit > 9 || isLeadingZero || at - first === lengthDigits) throw new ProtocolError(problem)
      length = length * 10 + digit
    }
    if (at + 1 >= end) return -1
    if (at === first || bytes[at + 1] !== lineFeed) throw new ProtocolError(problem)
    this.#length = isNegative ? -length : length
    return at + 2
  }

  #checkCount(isAuthenticated: boolean): void {
    const count = this.#length
    if (count <= unauthenticatedArgumentsMax) return
    if (count > argumentsMax)
      throw new ProtocolError(`invalid multibulk length: ${count} arguments exceed the limit of ${argumentsMax}`)
    if (!isAuthenticated) throw new ProtocolError('unauthenticated multibulk length')
  }

  #checkSize(requestBytes: number, isAuthenticated: boolean): void {
    const length = this.#length
    const { valueBytesMax } = highestLimits
    if (length < 0) throw new ProtocolError('invalid bulk length')
    if (length > valueBytesMax)
      throw new ProtocolError(
        `invalid bulk length: ${length} bytes exceed the limit of ${valueBytesMax}`,
        oversizedWrite,
      )
    if (length > unauthenticatedBytesMax && !isAuthenticated) throw new ProtocolError('unauthenticated bulk length')
    if (requestBytes > requestBytesMax)
      throw new ProtocolError(
        `the request exceeds the limit of ${requestBytesMax} bytes; split it into smaller ones`,
        oversizedWrite,
      )
  }

  #inline(): Request | undefined {
    const bytes = this.#bytes
    const start = this.#start
    if (bytes[start] === tlsHandshake) throw new ProtocolError('this port does not use TLS; use a redis:// URL')
    const last = Math.min(this.#end, start + inlineBytesMax)
    while (this.#at < last && bytes[this.#at] !== lineFeed) this.#at++
    if (this.#at - start === inlineBytesMax) throw new ProtocolError('too big inline request')
    return this.#at === this.#end ? undefined : parseInline(bytes.subarray(start, this.#at++))
  }
}
