/** A working copy of one key for a batch of commands. Nothing reaches the store until they have all run. */
import type { WriteEffect } from '../replication/commands/derive.ts'
import type { OperationContext, OperationEntry } from '../replication/commands/operation.ts'
import { ttlMsLeft } from '../replication/hit-sink.ts'
import type { Patch } from '../replication/patch.ts'
import type { NoticeName } from './notices.ts'
import { checkSize, contentTypeOf } from './types/values.ts'
import type { ProgramSettings } from './wire/program.ts'

/** When an entry expires. */
interface Expiry {
  readonly expiresAt: number | undefined
  /** If the TTL is the cache's default, the number of the atomic unit (see `beginUnit`) that has assigned it. */
  readonly defaultedIn?: number | undefined
}

const never: Expiry = { expiresAt: undefined, defaultedIn: undefined }

/** An entry that a command has written. Its content type is inferred lazily, as a later command may replace it. */
class WrittenEntry implements OperationEntry, Expiry {
  readonly valueBytes: number
  readonly patch: Patch | undefined
  readonly effect: WriteEffect
  readonly expiresAt: number | undefined
  readonly defaultedIn: number | undefined
  tags: Uint8Array | undefined = undefined
  /** The explicit content type, or undefined to infer it from the value. */
  givenType: string | undefined = undefined
  readonly #value: Uint8Array | undefined

  constructor(value: Uint8Array | Patch, effect: WriteEffect, { expiresAt, defaultedIn }: Expiry) {
    const isBytes = value instanceof Uint8Array
    this.#value = isBytes ? value : undefined
    this.patch = isBytes ? undefined : value
    this.valueBytes = value.length
    this.effect = effect
    this.expiresAt = expiresAt
    this.defaultedIn = defaultedIn
  }

  get value(): Uint8Array {
    return this.#value ?? (this.patch as Patch).value
  }

  get contentType(): string {
    return this.givenType ?? contentTypeOf(this.value)
  }
}

export class KeyState {
  /** The key's entry, or undefined if the key does not exist. A write replaces the object, and never changes it. */
  entry: (OperationEntry & Expiry) | undefined
  isWritten = false
  /** Whether all commands so far have only inspected the key's type or size. */
  isPeek = true
  /** The notices that the commands have reported, if any. */
  notices: Set<NoticeName> | undefined = undefined
  /** The fraction of its limit that the last written hash, set or group uses, or undefined if none was written. */
  fullness: number | undefined = undefined
  /** While the state holds a member of a group: throws if the group has no room for the member at this size. */
  checkGroupGrowth: ((valueBytes: number) => void) | undefined = undefined
  hits = 0
  misses = 0
  /** If the entry is a group: the key of each miss, in order. */
  missedMembers: Uint8Array[] | undefined = undefined
  /** The estimated CPU cost of the commands so far. One unit is about a nanosecond, or the copying of one byte. */
  work = 0
  readonly settings: ProgramSettings
  /** The Unix time of the operation, in milliseconds. */
  readonly wallMs: number
  readonly random: OperationContext['random']
  readonly keyHash: OperationContext['keyHash']
  readonly #now: number
  #unit = 0
  /** The first unit of the current section of the program. */
  #firstUnit = 0
  /** The value after the last `append`, and its backing buffer, whose spare capacity the next `append` can use. */
  #appended: { readonly value: Uint8Array; readonly buffer: Uint8Array } | undefined

  constructor(entry: OperationEntry | undefined, settings: ProgramSettings, context: OperationContext) {
    this.entry = entry
    this.settings = settings
    this.wallMs = context.wallMs
    this.random = context.random
    this.keyHash = context.keyHash
    this.#now = context.now
  }

  /**
   * Begins a command, script or transaction. A new key gets the cache's default TTL only at the end of its unit, so that
   * a rate limiter that looks for a key without a TTL finds one.
   */
  beginUnit(): void {
    this.#unit++
  }

  /** Begins a section of a program, which sees the key as if the earlier sections had been stored. */
  beginSection(): void {
    this.#firstUnit = ++this.#unit
    this.isWritten = false
  }

  /** The remaining TTL in milliseconds, or undefined if the key does not exist or has no TTL. */
  get ttlMs(): number | undefined {
    const { entry } = this
    return entry?.defaultedIn === this.#unit ? undefined : ttlMsLeft(entry?.expiresAt, this.#now)
  }

  /** Whether the key's TTL is known to be the cache's default. The store does not keep that fact. */
  get hasDefaultTtl(): boolean {
    return (this.entry?.defaultedIn ?? -1) >= this.#firstUnit
  }

  /** The entry's content type. It is undefined for a missing key, or a new value whose type is yet to be inferred. */
  get contentType(): string | undefined {
    return this.entry instanceof WrittenEntry ? this.entry.givenType : this.entry?.contentType
  }

  /** Reports a notice for `ringhold doctor`. */
  notice(name: NoticeName): void {
    this.notices ??= new Set()
    this.notices.add(name)
  }

  /** Returns the entry, and counts a hit or a miss. */
  read(): OperationEntry | undefined {
    if (this.entry === undefined) this.misses++
    else this.hits++
    return this.entry
  }

  /**
   * Stores a new value without tags. An undefined `ttlMs` means the cache's default TTL, and 'kept' keeps the current
   * TTL. A TTL that is not positive deletes the key.
   */
  replace(value: Uint8Array, ttlMs: number | 'kept' | undefined): void {
    checkSize(this.settings, value.length)
    if (typeof ttlMs === 'number' && ttlMs <= 0) this.delete()
    else if (ttlMs === 'kept') this.#write(new WrittenEntry(value, 'overwrite', this.entry ?? this.#defaultExpiry()))
    else
      this.#write(
        new WrittenEntry(value, 'overwrite', ttlMs === undefined ? this.#defaultExpiry() : this.#expiryOf(ttlMs)),
      )
  }

  /** Changes the value, and keeps the entry's tags and TTL. */
  modify(value: Uint8Array | Patch, effect: 'update' | 'overwrite', contentType?: string): void {
    const { entry } = this
    this.checkGrowth(value.length)
    const combined = entry?.effect === 'overwrite' ? 'overwrite' : effect
    this.#rewrite(new WrittenEntry(value, combined, entry ?? this.#defaultExpiry()), contentType)
  }

  /**
   * Throws if the value may not grow to this size. A value that was stored under a higher limit can still be changed, as
   * long as it does not grow.
   */
  checkGrowth(bytes: number): void {
    if (bytes > (this.entry?.valueBytes ?? 0)) checkSize(this.settings, bytes)
  }

  /** Adds bytes to the end of the value, and returns its new length. Many calls together take linear time. */
  append(suffix: Uint8Array): number {
    const before = this.entry?.valueBytes ?? 0
    const length = before + suffix.length
    this.checkGrowth(length)
    const isRepeated = this.#appended !== undefined && this.#appended.value === this.entry?.value
    let buffer = isRepeated ? this.#appended?.buffer : undefined
    if (buffer === undefined || buffer.length < length) {
      buffer = new Uint8Array(isRepeated ? 2 * length : length)
      if (this.entry !== undefined) buffer.set(this.entry.value)
      this.work += before
    }
    buffer.set(suffix, before)
    this.#appended = { value: buffer.subarray(0, length), buffer }
    this.modify(this.#appended.value, 'update')
    return length
  }

  /** Changes the TTL of an existing key. Undefined removes it, and a TTL that is not positive deletes the key. */
  expire(ttlMs: number | undefined): void {
    const { entry } = this
    if (entry === undefined) return
    if (ttlMs !== undefined && ttlMs <= 0) this.delete()
    else
      this.#rewrite(
        new WrittenEntry(entry.patch ?? entry.value, entry.effect ?? 'touch', this.#expiryOf(ttlMs)),
        this.contentType,
      )
  }

  /** Replaces the tags of an existing key. This is a write even if they stay the same. */
  retag(tags: Uint8Array | undefined): void {
    const { entry } = this
    if (entry === undefined) return
    const tagged = new WrittenEntry(entry.patch ?? entry.value, entry.effect ?? 'touch', entry)
    this.#rewrite(tagged, this.contentType)
    tagged.tags = tags
  }

  /**
   * Deletes the key. This is a write even if the key is missing, so that it invalidates `getOrSet` loads in progress.
   */
  delete(): void {
    this.#write(undefined)
  }

  #write(entry: OperationEntry | undefined): void {
    this.entry = entry
    this.isWritten = true
  }

  /** Writes an entry with the current tags. */
  #rewrite(entry: WrittenEntry, contentType: string | undefined): void {
    entry.tags = this.entry?.tags
    entry.givenType = contentType
    this.#write(entry)
  }

  #defaultExpiry(): Expiry {
    const { defaultTtlMs } = this.settings
    return defaultTtlMs === undefined ? never : { expiresAt: this.#now + defaultTtlMs, defaultedIn: this.#unit }
  }

  #expiryOf(ttlMs: number | undefined): Expiry {
    return ttlMs === undefined ? never : { expiresAt: this.#now + ttlMs, defaultedIn: undefined }
  }
}
