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
  hashFieldsMax,
  hashItemHeadBytes as headBytes,
  hashItemEnd as itemEnd,
} from '@ringhold/sdk/internal/protocol'
import type { OperationEntry } from '../../replication/commands/operation.ts'
import { Patch, u32At } from '../../replication/patch.ts'
import type { KeyState } from '../key-state.ts'
import { NameSet } from '../types/name-set.ts'
import { compareRanges } from '../types/stored-members.ts'
import { editorOf, type ValueEditor } from '../types/value-editor.ts'
import { groupType } from '../types/values.ts'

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
/** The time by which the entry of a large group may outlive its last member. */
const expirySlackMs = 1_000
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

/** The value and the expiry of a group's entry after an operation. */
export interface Rewritten {
  readonly value: Uint8Array | Patch
  readonly expiresAt: number | undefined
}

/** Returns the number of a content type in the stored form. Anything but a collection is a string. */
export function typeNumberOf(contentType: string): number {
  return collectionTypeOf(contentType) === undefined ? 0 : memberTypes.indexOf(contentType)
}

/** Returns the bytes that a member takes in its group. */
export function groupMemberBytes(name: Uint8Array, entry: Pick<OperationEntry, 'valueBytes'> | undefined): number {
  return entry === undefined ? 0 : 2 * headBytes + fieldsBytes + name.length + entry.valueBytes
}

/** The members of a stored group that have not expired. A member is identified by its offset. */
export class StoredGroup {
  readonly offsets: number[] = []
  /** The total size of the members in `offsets`. */
  readonly liveBytes: number = 0
  readonly #bytes: Uint8Array
  readonly #patch: Patch | undefined
  readonly #expiresAt: number
  readonly #now: number
  readonly #keepsExpiry: boolean
  #searches = 0
  #names: NameSet | undefined
  /** The offset of the first member with each name in `#names`. Only a malformed group repeats a name. */
  readonly #named: number[] = []

  /**
   * Any client of the SDK can store other bytes under a group's key. They count as an empty group. With `keepsExpiry`, a
   * rewrite avoids changing the entry's expiry, as it always does for a patched entry.
   */
  constructor(entry: OperationEntry | undefined, now: number, options?: { readonly keepsExpiry: boolean }) {
    const bytes = entry?.contentType === groupType ? entry.value : empty
    this.#bytes = bytes
    this.#patch = bytes === empty ? undefined : entry?.patch
    this.#expiresAt = entry?.expiresAt ?? now
    this.#now = now
    this.#keepsExpiry = this.#patch !== undefined || options?.keepsExpiry === true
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
    if (this.#names === undefined)
      for (const at of offsets) this.#named[names.add(at + headBytes, itemEnd(bytes, at))] ??= at
    this.#names = names
    const number = names.numberOf(name, 0, name.length)
    state.work += names.work
    names.work = 0
    return this.#named[number]
  }

  /** Returns whether any member has a TTL. */
  hasTtls(state: KeyState): boolean {
    state.work += passWork * this.offsets.length
    return this.offsets.some((at) => this.#leadAt(itemEnd(this.#bytes, at)) !== undefined)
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
    const [from, to] = [fieldsAt + fieldsBytes + headBytes, itemEnd(bytes, fieldsAt + fieldsBytes)]
    const value = bytes.subarray(from, to)
    const patch = this.#patch && Patch.keeping(this.#patch.base, from, to)
    const contentType = memberTypes[this.typeAt(at)] as string
    return { value, valueBytes: value.length, patch, contentType, expiresAt: this.#expiryAt(fieldsAt) }
  }

  /**
   * Returns the group after some writes, which then has `bytes` bytes. `changed` has the new entries of stored members by
   * their offsets, and undefined for deleted ones. Members keep their places, so that a patch has only what has changed.
   * Expiry times are rounded down to milliseconds, so that rewrites do not shift them.
   */
  rewrite(
    changed: ReadonlyMap<number, OperationEntry | undefined>,
    added: readonly NewMember[],
    bytes: number,
  ): Rewritten {
    const stored = this.#bytes
    const expiries: (number | undefined)[] = added.map(({ entry }) => entry.expiresAt)
    for (const at of this.offsets) if (!changed.has(at)) expiries.push(this.#expiryAt(itemEnd(stored, at)))
    for (const entry of changed.values()) if (entry !== undefined) expiries.push(entry.expiresAt)
    const expiresAt = this.#entryExpiryOf(expiries)
    const leadOf = (own: number | undefined) =>
      own === undefined ? undefined : (expiresAt as number) - Math.floor(own)
    const editor = editorOf(stored, this.#patch, bytes)
    const writeEntry = (entry: OperationEntry): void => {
      editor.insert(1).u8(typeNumberOf(entry.contentType))
      writeLead(editor, leadOf(entry.expiresAt))
      editor.insert(headBytes).u32(entry.valueBytes)
      editor.append(entry)
    }
    for (const at of this.offsets) {
      const fieldsAt = itemEnd(stored, at)
      const end = itemEnd(stored, fieldsAt + fieldsBytes)
      const lead = leadOf(this.#expiryAt(fieldsAt))
      const entry = changed.get(at)
      if (entry !== undefined) {
        editor.keep(at, fieldsAt)
        writeEntry(entry)
      } else if (changed.has(at)) continue
      else if (lead === this.#leadAt(fieldsAt)) editor.keep(at, end)
      else {
        editor.keep(at, fieldsAt + 1)
        writeLead(editor, lead)
        editor.keep(fieldsAt + fieldsBytes, end)
      }
    }
    for (const { name, entry } of added) {
      editor.insert(headBytes).u32(name.length)
      editor.insert(name.length).raw(name)
      writeEntry(entry)
    }
    return { value: editor.finish(), expiresAt }
  }

  /**
   * Returns the expiry of an entry whose members expire at the given times. A new expiry changes every lead, so a patched
   * entry keeps its old one while that is close enough, and otherwise gets some slack.
   */
  #entryExpiryOf(expiries: readonly (number | undefined)[]): number | undefined {
    const needed = lastExpiryOf(expiries, this.#now)
    if (needed === undefined || !this.#keepsExpiry) return needed
    const slackMs = needed - this.#now > lastingMs / 2 ? lastingMs / 2 : expirySlackMs
    const old = Math.floor(this.#expiresAt)
    return old >= needed && old <= needed + slackMs ? old : needed + slackMs
  }

  #leadAt(fieldsAt: number): number | undefined {
    const bytes = this.#bytes
    return bytes[fieldsAt + 1] === 0 ? undefined : u32At(bytes, fieldsAt + 2) + u32At(bytes, fieldsAt + 6) * 2 ** 32
  }

  #expiryAt(fieldsAt: number): number | undefined {
    const lead = this.#leadAt(fieldsAt)
    return lead === undefined ? undefined : this.#expiresAt - lead
  }
}

function writeLead(editor: ValueEditor, lead: number | undefined): void {
  const writer = editor.insert(fieldsBytes - 1)
  writer.u8(lead === undefined ? 0 : 1)
  writer.u53(lead ?? 0)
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
