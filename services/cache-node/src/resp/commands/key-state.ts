/** A working copy of one key for a batch of commands. Nothing reaches the store until they have all run. */
import type { OperationEntry, OperationTime } from '../../replication/commands/operation.ts'
import { ttlMsLeft } from '../../replication/hit-sink.ts'
import type { ProgramSettings } from '../wire/program.ts'
import { checkSize, contentTypeOf } from './values.ts'

/** An entry that a command has written. Its content type is inferred lazily, as a later command may replace it. */
class WrittenEntry implements OperationEntry {
  readonly value: Uint8Array
  readonly valueBytes: number
  readonly expiresAt: number | undefined
  readonly tags: Uint8Array | undefined
  /** The explicit content type, or undefined to infer it from the value. */
  readonly givenType: string | undefined

  constructor(value: Uint8Array, expiresAt: number | undefined, tags?: Uint8Array, givenType?: string) {
    this.value = value
    this.valueBytes = value.length
    this.expiresAt = expiresAt
    this.tags = tags
    this.givenType = givenType
  }

  get contentType(): string {
    return this.givenType ?? contentTypeOf(this.value)
  }
}

export class KeyState {
  /** The key's entry, or undefined if the key does not exist. A write replaces the object, and never changes it. */
  entry: OperationEntry | undefined
  isWritten = false
  /** Whether all commands so far have only inspected the key's type or size. */
  isPeek = true
  hits = 0
  misses = 0
  /** The estimated CPU cost of the commands so far. One unit is about a nanosecond, or the copying of one byte. */
  work = 0
  readonly settings: ProgramSettings
  /** The Unix time of the operation, in milliseconds. */
  readonly wallMs: number
  readonly peers: OperationTime['peers']
  readonly #now: number
  /** The value after the last `append`, and its backing buffer, whose spare capacity the next `append` can use. */
  #appended: { readonly value: Uint8Array; readonly buffer: Uint8Array } | undefined

  constructor(entry: OperationEntry | undefined, settings: ProgramSettings, { now, wallMs, peers }: OperationTime) {
    this.entry = entry
    this.settings = settings
    this.wallMs = wallMs
    this.peers = peers
    this.#now = now
  }

  /** The remaining TTL in milliseconds, or undefined if the key does not exist or never expires. */
  get ttlMs(): number | undefined {
    return ttlMsLeft(this.entry?.expiresAt, this.#now)
  }

  /** The entry's content type. It is undefined for a missing key, or a new value whose type is yet to be inferred. */
  get contentType(): string | undefined {
    return this.entry instanceof WrittenEntry ? this.entry.givenType : this.entry?.contentType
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
    if (ttlMs === 'kept') this.#write(new WrittenEntry(value, this.#keptExpiry()))
    else if (ttlMs !== undefined && ttlMs <= 0) this.delete()
    else this.#write(new WrittenEntry(value, this.#expiryOf(ttlMs ?? this.settings.defaultTtlMs)))
  }

  /** Changes the value, and keeps the entry's tags and TTL. */
  modify(value: Uint8Array, contentType?: string): void {
    checkSize(this.settings, value.length)
    this.#write(new WrittenEntry(value, this.#keptExpiry(), this.entry?.tags, contentType))
  }

  /** Adds bytes to the end of the value, and returns its new length. Many calls together take linear time. */
  append(suffix: Uint8Array): number {
    const before = this.entry?.valueBytes ?? 0
    const length = before + suffix.length
    checkSize(this.settings, length)
    const isRepeated = this.#appended !== undefined && this.#appended.value === this.entry?.value
    let buffer = isRepeated ? this.#appended?.buffer : undefined
    if (buffer === undefined || buffer.length < length) {
      buffer = new Uint8Array(isRepeated ? 2 * length : length)
      if (this.entry !== undefined) buffer.set(this.entry.value)
      this.work += before
    }
    buffer.set(suffix, before)
    this.#appended = { value: buffer.subarray(0, length), buffer }
    this.modify(this.#appended.value)
    return length
  }

  /** Changes the TTL of an existing key. Undefined removes it, and a TTL that is not positive deletes the key. */
  expire(ttlMs: number | undefined): void {
    const { entry } = this
    if (entry === undefined) return
    if (ttlMs !== undefined && ttlMs <= 0) this.delete()
    else this.#write(new WrittenEntry(entry.value, this.#expiryOf(ttlMs), entry.tags, this.contentType))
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

  #keptExpiry(): number | undefined {
    return this.entry === undefined ? this.#expiryOf(this.settings.defaultTtlMs) : this.entry.expiresAt
  }

  #expiryOf(ttlMs: number | undefined): number | undefined {
    return ttlMs === undefined ? undefined : this.#now + ttlMs
  }
}
