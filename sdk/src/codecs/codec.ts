/**
 * Values as bytes: what is stored comes back as what it was, told apart by the content type.
 *
 *      string        text/plain; charset=utf-8                 string
 *      Uint8Array    application/octet-stream                  Uint8Array
 *      Buffer        application/octet-stream; type=buffer     Buffer
 *      anything else application/json                          what JSON makes of it (a Date becomes a string)
 *      with a codec  its own, for objects and BigInt           what the codec makes of it
 *
 * Whoever does not know the parameter (RFC 2046 §4.5.1) reads a Buffer as bytes. What curl says unless it is told otherwise is
 * not meant: such a value is a JSON object or list if it is one, else a text, else bytes.
 */
import { Buffer } from 'node:buffer'
import { badOption } from '../fleet/fleet.ts'
import {
  checkContentType,
  defaultLimits,
  type Hit,
  isUtf8,
  isWellFormed,
  type Limits,
  ReceivedHit,
  RingholdError,
  utf8BytesPerUnit,
  utf8Length,
} from '../protocol/index.ts'
import { badValue, checkAwaited, jsonOf, typedJson } from './json.ts'

export const jsonType = 'application/json'
const textType = 'text/plain; charset=utf-8'
const bytesType = 'application/octet-stream'
const bufferType = 'application/octet-stream; type=buffer'
/** What `curl -d` says by itself. */
const formType = 'application/x-www-form-urlencoded'
/** Texts of up to so many code units are sent as texts: three times their length is made room for. */
const shortTextMax = 1_024
const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

/** Encoded is a value as it is stored. A short text stays one, which becomes bytes where they are sent from: without an array of its own. */
export interface Encoded {
  readonly value: Uint8Array | string
  readonly contentType: string
}

/**
 * Codec turns objects and BigInts into bytes and back. Texts, bytes, numbers, true, false and null need none: anybody reads them, and
 * nodes count with numbers.
 */
export interface Codec {
  /** By which readers know what the codec made. One of its own: not that of JSON, of texts or of plain bytes. */
  readonly contentType: string
  /** What it throws is the reason of RINGHOLD_BAD_VALUE. */
  readonly encode: (value: unknown) => Uint8Array | string
  /** Gets bytes of its own. What it throws is emitted as `error`, and the value counts as missing. */
  readonly decode: (bytes: Uint8Array) => unknown
}

/** EncodeOptions are the content type to store instead of the usual one, the limits to keep, and who encodes objects instead of JSON. */
export interface EncodeOptions {
  readonly contentType?: string | undefined
  readonly codec?: Codec | undefined
  readonly limits?: Limits | undefined
}

/**
 * encode turns a value into bytes. Throws RINGHOLD_BAD_VALUE for what cannot be stored, RINGHOLD_VALUE_TOO_LARGE and
 * RINGHOLD_BAD_CONTENT. Bytes are not copied.
 */
export function encode(value: unknown, { contentType, codec, limits = defaultLimits }: EncodeOptions = {}): Encoded {
  if (contentType !== undefined) checkContentType(contentType, limits)
  // Whoever names a type means one that others know.
  const encoded = codec && !contentType && isForCodec(value) ? encodedBy(codec, value) : encodedOf(value, limits)
  checkSize(encoded, limits)
  return contentType === undefined ? encoded : { value: encoded.value, contentType }
}

/** checkSize throws RINGHOLD_VALUE_TOO_LARGE for more bytes than the limits allow. */
export function checkSize({ value }: Encoded, limits: Limits): void {
  const bytes = bytesAtMost(value, limits)
  if (bytes > limits.valueBytesMax) throw tooLarge(bytes, limits)
}

/** copyOfEncoded returns what a reader would get of a value that was just encoded. */
export function copyOfEncoded({ value, contentType }: Encoded, codec?: Codec): unknown {
  return decode(typeof value === 'string' ? Buffer.from(value) : value, contentType, codec)
}

/** checkCodec throws RINGHOLD_BAD_OPTION for what is no codec, and for one whose content type says something else. */
export function checkCodec(codec: unknown): asserts codec is Codec | undefined {
  if (codec === undefined) return
  const { contentType, encode, decode } = (codec ?? {}) as Partial<Codec>
  if (typeof contentType !== 'string' || typeof encode !== 'function' || typeof decode !== 'function') {
    throw badOption('`codec` must have a `contentType`, `encode` and `decode`, as typedJson has')
  }
  checkContentType(contentType, defaultLimits)
  if (/^(text\/|application\/(json|octet-stream|x-www-form-urlencoded)\b)|;/i.test(contentType)) {
    throw badOption(`\`codec.contentType\` must be a type of its own without parameters, not ${contentType}`)
  }
}

/** Stored is what a key has: bytes from `at` to `end`, and what they are. */
interface Stored {
  readonly bytes: Uint8Array
  readonly at: number
  readonly end: number
  readonly contentType: string
}

/** decodeHit is decode for the value of a hit. */
export function decodeHit(hit: Hit, codec?: Codec): unknown {
  if (hit instanceof ReceivedHit) return decodeStored(hit, codec)
  // A hit from the near cache carries its decoded value.
  const { decoded } = hit as Hit & { readonly decoded?: unknown }
  return decoded !== undefined ? decoded : decode(hit.value, hit.contentType, codec)
}

/** decodeShared is decodeHit for a value that all readers share: of what a codec made they get the bytes, since a Map cannot be frozen. */
export function decodeShared(hit: Hit): unknown {
  return /^(text\/|application\/json\b)/i.test(hit.contentType) ? decodeHit(hit) : copyOf(hit.value)
}

/** decode turns stored bytes back into a value. Throws RINGHOLD_BAD_REPLY where they are not what their type says. */
export function decode(bytes: Uint8Array, contentType: string, codec?: Codec): unknown {
  return decodeStored({ bytes, at: 0, end: bytes.length, contentType }, codec)
}

function decodeStored(stored: Stored, codec: Codec | undefined): unknown {
  const { contentType } = stored
  try {
    // What this client writes itself needs no look at the parts of the type.
    if (contentType === textType) return textOf(stored)
    if (contentType === jsonType) return JSON.parse(textOf(stored))
    if (contentType === bytesType) return copyOf(viewOf(stored))
    if (contentType === bufferType) return Buffer.from(copyOf(viewOf(stored)).buffer)
    for (const { contentType: type, decode } of codec === undefined ? [typedJson] : [codec, typedJson])
      if (contentType === type) return decode(copyOf(viewOf(stored)))
    const semicolon = contentType.indexOf(';')
    const type = (semicolon < 0 ? contentType : contentType.slice(0, semicolon)).trim().toLowerCase()
    if (type === jsonType || type.endsWith('+json')) return JSON.parse(textOf(stored))
    if (type.startsWith('text/') && isUtf8Type(contentType)) return textOf(stored)
    if (type === formType && isUtf8(stored.bytes, stored.at, stored.end)) return meantBy(textOf(stored))
  } catch (cause) {
    throw new RingholdError('RINGHOLD_BAD_REPLY', {
      detail: `the stored value is not ${contentType}`,
      cause,
      executed: 'no',
    })
  }
  return copyOf(viewOf(stored))
}

function viewOf({ bytes, at, end }: Stored): Uint8Array {
  return bytes.subarray(at, end)
}

/** copyOf returns bytes of their own, in memory exactly as long: those of a reply are a piece of a larger network buffer. */
export function copyOf(bytes: Uint8Array): Uint8Array<ArrayBuffer> {
  return new Uint8Array(bytes)
}

/** meantBy reads a text of which nobody said what it is. */
function meantBy(text: string): unknown {
  if (!/^\s*[[{]/.test(text)) return text
  try {
    return JSON.parse(text)
  } catch {
    return text
  }
}

/** Buffer reads several times faster than a strict decoder; what it could not read shows as U+FFFD, and is looked at again. */
function textOf(stored: Stored): string {
  const { bytes, at, end } = stored
  const buffer = Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  const text = buffer.toString('utf8', at, end)
  return text.includes('\ufffd') ? utf8.decode(viewOf(stored)) : text
}

/** What JSON has no form for, and objects. Undefined, functions and symbols are no values. */
function isForCodec(value: unknown): boolean {
  if (typeof value === 'number') return !Number.isFinite(value)
  return typeof value === 'bigint' || (typeof value === 'object' && value !== null && !(value instanceof Uint8Array))
}

function encodedBy(codec: Codec, value: unknown): Encoded {
  checkAwaited(value)
  let encoded: unknown
  try {
    encoded = codec.encode(value)
  } catch (cause) {
    if (cause instanceof RingholdError) throw cause
    throw badValue(`the codec refused it: ${cause instanceof Error ? cause.message : String(cause)}`, cause)
  }
  if (typeof encoded === 'string' && isWellFormed(encoded)) encoded = ofText(encoded)
  else if (!(encoded instanceof Uint8Array))
    throw badValue('the codec made neither a well-formed text nor a Uint8Array')
  return { value: encoded as Encoded['value'], contentType: codec.contentType }
}

function encodedOf(value: unknown, limits: Limits): Encoded {
  if (typeof value === 'string') {
    if (value.length > limits.valueBytesMax) throw tooLarge(utf8Length(value), limits)
    if (!isWellFormed(value)) throw badValue('the text has a lone surrogate, which UTF-8 cannot express')
    return { value: ofText(value), contentType: textType }
  }
  if (value instanceof Uint8Array) {
    if (isTransferred(value)) throw badValue('the bytes have been transferred to somebody else')
    return { value, contentType: Buffer.isBuffer(value) ? bufferType : bytesType }
  }
  return { value: ofText(jsonOf(value)), contentType: jsonType }
}

function ofText(text: string): Uint8Array | string {
  return text.length <= shortTextMax ? text : Buffer.from(text)
}

/** How many bytes a value has. A text that cannot have too many is not counted. */
function bytesAtMost(value: Uint8Array | string, { valueBytesMax }: Limits): number {
  if (typeof value !== 'string') return value.byteLength
  const most = value.length * utf8BytesPerUnit
  return most <= valueBytesMax ? most : utf8Length(value)
}

/** An array whose buffer was transferred away looks like an empty one; only the attempt to use the buffer tells. */
function isTransferred(bytes: Uint8Array): boolean {
  if (bytes.length > 0) return false
  try {
    return new Uint8Array(bytes.buffer).length < 0
  } catch {
    return true
  }
}

function isUtf8Type(contentType: string): boolean {
  const charset = /;\s*charset\s*=\s*"?([^\s;"]+)/i.exec(contentType)?.[1]?.toLowerCase()
  return charset === undefined || charset === 'utf-8' || charset === 'utf8' || charset === 'us-ascii'
}

function tooLarge(bytes: number, limits: Limits): RingholdError {
  const detail = `the value has ${bytes} bytes, more than the ${limits.valueBytesMax} of \`valueBytesMax\``
  return new RingholdError('RINGHOLD_VALUE_TOO_LARGE', { detail })
}
