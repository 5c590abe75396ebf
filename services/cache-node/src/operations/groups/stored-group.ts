/**
 * The stored form of a group, which docs/internals/redis-port.md specifies. Numbers are little-endian.
 *
 *      group     member …
 *      member    name bytes u32 · name · type u8 · has TTL u8 · lead u64 · value bytes u32 · value
 *
 * The lead is the number of milliseconds by which a member expires before the entry. Nodes and backups keep only the
 * entry's TTL up to date, and the TTLs of the members follow from it.
 */
import {
  collectionTypeOf,
  collectionTypes,
  FrameWriter,
  hashFieldsMax,
  hashItemHeadBytes as headBytes,
  hashItemEnd as itemEnd,
} from '@ringhold/sdk/protocol'
import type { OperationEntry } from '../../replication/commands/operation.ts'
import type { KeyState } from '../key-state.ts'
import { NameSet } from '../types/name-set.ts'
import { compareRanges } from '../types/stored-members.ts'
import { copy } from '../wire/copy.ts'
import { u32At } from '../wire/program.ts'

export const groupType = 'application/vnd.ringhold.group'
/** The content types of members, by their number in the stored form. */
export const memberTypes: readonly string[] = [
  'application/octet-stream',
  collectionTypes.hash.contentType,
  collectionTypes.set.contentType,
  collectionTypes.zset.contentType,
]

/** The size of the fields between a member's name and its value. */
const fieldsBytes = 10
/** The least TTL of an entry that has members with and without a TTL, because leads need an expiry: 1,000 years. */
const lastingMs = 31_557_600_000_000
/** The estimated CPU cost of passing one member, in nanoseconds. */
const passWork = 30
/** The names are indexed after this many searches. */
const plainSearches = 4
const empty = new Uint8Array(0)

/** A member that an operation has written. */
export interface NewMember {
  readonly name: Uint8Array
  readonly entry: OperationEntry
}

/** Returns the number of a content type in the stored form. Anything but a collection is a string. */
export function typeNumberOf(contentType: string): number {
  return collectionTypeOf(contentType) === undefined ? 0 : memberTypes.indexOf(contentType)
}

/** Returns the bytes that a member takes in its group. */
export function memberBytes(name: Uint8Array, entry: Pick<OperationEntry, 'valueBytes'> | undefined): number {
  return entry === undefined ? 0 : 2 * headBytes + fieldsBytes + name.length + entry.valueBytes
}

/** The members of a stored group that have not expired. A member is identified by its offset. */
export class StoredGroup {
  readonly offsets: number[] = []
  /** The total size of the members in `offsets`. */
  readonly liveBytes: number = 0
  readonly #bytes: Uint8Array
  readonly #expiresAt: number
  readonly #now: number
  #searches = 0
  #names: NameSet | undefined

  /** Any client of the SDK can store other bytes under a group's key. They count as an empty group. */
  constructor(entry: OperationEntry | undefined, now: number) {
    const bytes = entry?.contentType === groupType ? entry.value : empty
    this.#bytes = bytes
    this.#expiresAt = entry?.expiresAt ?? now
    this.#now = now
    let at = 0
    for (let count = 0; at < bytes.length && count < hashFieldsMax; count++) {
      const fieldsAt = itemEnd(bytes, at)
      const end = itemEnd(bytes, fieldsAt + fieldsBytes)
      if (end > bytes.length || (bytes[fieldsAt] as number) >= memberTypes.length) break
      if ((this.#expiryAt(fieldsAt) ?? Number.POSITIVE_INFINITY) > now) {
        this.offsets.push(at)
        this.liveBytes += end - at
      }
      at = end
    }
    if (at === bytes.length) return
    this.offsets.length = 0
    this.liveBytes = 0
  }

  /** Returns the offset of a member, or undefined if there is none of that name. */
  find(name: Uint8Array, state: KeyState): number | undefined {
    const { offsets } = this
    const bytes = this.#bytes
    if (++this.#searches <= plainSearches) {
      state.work += passWork * offsets.length
      return offsets.find((at) => isName(name, bytes, at + headBytes, itemEnd(bytes, at)))
    }
    const names = this.#names ?? new NameSet(bytes, offsets.length, state.keyHash)
    if (this.#names === undefined) for (const at of offsets) names.add(at + headBytes, itemEnd(bytes, at))
    this.#names = names
    const number = names.numberOf(name, 0, name.length)
    state.work += names.work
    names.work = 0
    return offsets[number]
  }

  nameAt(at: number): Uint8Array {
    return this.#bytes.subarray(at + headBytes, itemEnd(this.#bytes, at))
  }

  typeAt(at: number): number {
    return this.#bytes[itemEnd(this.#bytes, at)] as number
  }

  entryAt(at: number): OperationEntry {
    const bytes = this.#bytes
    const fieldsAt = itemEnd(bytes, at)
    const value = bytes.subarray(fieldsAt + fieldsBytes + headBytes, itemEnd(bytes, fieldsAt + fieldsBytes))
    const contentType = memberTypes[this.typeAt(at)] as string
    return { value, valueBytes: value.length, contentType, expiresAt: this.#expiryAt(fieldsAt) }
  }

  /**
   * Returns the value and the expiry of a group that has the members at the offsets `kept` and the members `added`, which
   * take `bytes` bytes together. Expiry times are rounded down to milliseconds, so that rewrites do not shift them.
   */
  rewrite(
    kept: readonly number[],
    added: readonly NewMember[],
    bytes: number,
  ): Pick<OperationEntry, 'value' | 'expiresAt'> {
    const stored = this.#bytes
    const expiries = kept.map((at) => this.#expiryAt(itemEnd(stored, at)))
    for (const { entry } of added) expiries.push(entry.expiresAt)
    const expiresAt = lastExpiryOf(expiries, this.#now)
    const writer = new FrameWriter(bytes)
    let nth = 0
    const writeExpiry = (): void => {
      const own = expiries[nth++]
      writer.u8(own === undefined ? 0 : 1)
      writer.u53(own === undefined ? 0 : (expiresAt as number) - Math.floor(own))
    }
    for (const at of kept) {
      const fieldsAt = itemEnd(stored, at)
      copy(writer, stored, at, fieldsAt + 1)
      writeExpiry()
      copy(writer, stored, fieldsAt + fieldsBytes, itemEnd(stored, fieldsAt + fieldsBytes))
    }
    for (const { name, entry } of added) {
      writer.u32(name.length)
      writer.raw(name)
      writer.u8(typeNumberOf(entry.contentType))
      writeExpiry()
      writer.u32(entry.valueBytes)
      writer.raw(entry.value)
    }
    return { value: writer.bytes, expiresAt }
  }

  #expiryAt(fieldsAt: number): number | undefined {
    const bytes = this.#bytes
    if (bytes[fieldsAt + 1] === 0) return undefined
    return this.#expiresAt - (u32At(bytes, fieldsAt + 2) + u32At(bytes, fieldsAt + 6) * 2 ** 32)
  }
}

/** Returns whether a range of bytes equals a name. */
export function isName(name: Uint8Array, bytes: Uint8Array, from = 0, to = bytes.length): boolean {
  if (to - from !== name.length) return false
  // The names of a group often share a long prefix, so the last byte is compared first.
  return bytes[to - 1] === name[name.length - 1] && compareRanges(name, 0, name.length, bytes, from, to) === 0
}

/** Returns the expiry of an entry whose members expire at the given times. */
function lastExpiryOf(expiries: readonly (number | undefined)[], now: number): number | undefined {
  let last: number | undefined
  for (const each of expiries) if (each !== undefined && (last === undefined || each > last)) last = each
  if (last === undefined) return undefined
  return Math.floor(expiries.includes(undefined) ? Math.max(last, now + lastingMs) : last)
}
