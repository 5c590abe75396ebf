/** Keeps `update` from damaging a stored value that this client cannot read exactly. */
import { Buffer } from 'node:buffer'
import { type Codec, decode, lacksCodecFor } from '../codecs/codec.ts'
import { isBuiltIn } from '../codecs/members.ts'
import { hasMember } from '../codecs/streams.ts'
import { RingholdError } from '../protocol/index.ts'
import type { Entry } from '../results.ts'

type StoredValue = Entry<Uint8Array>

/** Throws RINGHOLD_BAD_VALUE if the update's function would get the bytes that another codec has written. */
export function checkHasCodec({ contentType }: StoredValue, codec: Codec | undefined): void {
  if (!lacksCodecFor(contentType, codec)) return
  throw new RingholdError('RINGHOLD_BAD_VALUE', {
    detail: `\`update\` has no codec for the stored value, whose content type is ${contentType}`,
    advice: 'Nothing was changed. Set that codec on the cache, or pass `contentType` to update the raw bytes.',
  })
}

/**
 * Throws RINGHOLD_BAD_REPLY if a value that has counted as a miss has an unknown or malformed tag. A later version may
 * have written it, so it must not be replaced.
 */
export function checkTags({ value, contentType }: StoredValue, codec: Codec | undefined): void {
  try {
    decode(value, contentType, codec)
  } catch (error) {
    // A codec may come from the SDK's other module format, which has its own class.
    if (((error as RingholdError).cause as Error | undefined)?.name === 'TagError') throw error
  }
}

/** Throws RINGHOLD_BAD_VALUE if the new value holds an integer that was rounded when the stored one was read. */
export function checkIntegers(stored: StoredValue, value: unknown, codec: Codec | undefined): void {
  const numbers = roundedIn(stored, codec)
  if (numbers.length === 0) return
  // An application's codec may read such integers exactly, and one that is the whole value is read as a string.
  if (!holdsAny(decode(stored.value, stored.contentType, codec), numbers)) return
  // A schema or the update's function may have converted the number.
  if (!holdsAny(value, [...numbers, ...numbers.map(String), ...numbers.filter(Number.isFinite).map(BigInt)])) return
  throw new RingholdError('RINGHOLD_BAD_VALUE', {
    detail: 'the stored value has an integer beyond 2^53, which `update` would write back rounded',
    advice: 'Nothing was changed. Let the program that writes this value store 64-bit integers as strings.',
  })
}

function holdsAny(value: unknown, members: readonly unknown[]): boolean {
  const wanted = new Set(members)
  return hasMember(value, (member) => wanted.has(member))
}

/** The digits of 2^53, which starts with a 9. A time in microseconds has as many, but is smaller. */
const longDigits = 16
const codes = { quote: 34, point: 46, zero: 48, nine: 57 }

/** Returns whether JSON may have an integer beyond 2^53. Every update pays for this search, so it skips most bytes. */
function hasLongInteger(bytes: Uint8Array): boolean {
  const isDigit = (code = 0) => code >= codes.zero && code <= codes.nine
  for (let at = longDigits - 1; at < bytes.length; at += longDigits) {
    if (!isDigit(bytes[at])) continue
    let before = at - 1
    while (isDigit(bytes[before])) before--
    while (isDigit(bytes[at + 1])) at++
    const isLong = at - before >= (bytes[before + 1] === codes.nine ? longDigits : longDigits + 1)
    if (isLong && bytes[before] !== codes.point && bytes[before] !== codes.quote) return true
  }
  return false
}

/** Returns the numbers in a stored value that would be written back with other digits. */
function roundedIn({ value: bytes, contentType }: StoredValue, codec: Codec | undefined): number[] {
  if (contentType === codec?.contentType && isBuiltIn(codec) && codec.roundedIn) return codec.roundedIn(bytes)
  if (!/json|x-www-form-urlencoded/i.test(contentType) || !hasLongInteger(bytes)) return []
  const text = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('latin1')
  const rounded: number[] = []
  const note = (_name: string, member: unknown, { source = '' }: { source?: string } = {}) => {
    if (/^-?\d{16,}$/.test(source) && String(member) !== source) rounded.push(member as number)
  }
  try {
    JSON.parse(text, note)
  } catch {
    // A value that is not JSON was not read as numbers.
  }
  return rounded
}
