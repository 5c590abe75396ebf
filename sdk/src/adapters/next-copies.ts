/** The decoded entries that a Next.js handler keeps in its process, from the fleet and from the build's files. */
import { totalmem } from 'node:os'
import { getHeapStatistics } from 'node:v8'
import { LRUCache } from 'lru-cache'
import type { OptionRule } from './option-checks.ts'

export const localBytesRule: OptionRule = {
  expected: 'an integer of at least 0',
  accepts: (value) => Number.isSafeInteger(value) && (value as number) >= 0,
}

export class LocalCopies {
  readonly #copies: LRUCache<string, object>

  /** Beyond `bytesMax`, the least recently used copies are dropped. */
  constructor(bytesMax = defaultBytes()) {
    this.#copies = new LRUCache({ maxSize: Math.max(bytesMax, 1) })
  }

  get<T>(key: string): T | undefined {
    return this.#copies.get(key) as T | undefined
  }

  /** Keeps a copy. `owned` is the part of it that counts towards the limit. */
  set(key: string, copy: object, owned: unknown = copy): void {
    this.#copies.set(key, copy, { size: sizeOf([key, owned], new Set()) })
  }

  delete(key: string): void {
    this.#copies.delete(key)
  }
}

/** Returns 128 MiB, or less in a process that has little memory. */
function defaultBytes(): number {
  const memory = Math.min(totalmem(), process.constrainedMemory?.() || Number.POSITIVE_INFINITY)
  return Math.floor(Math.min(134_217_728, memory / 16, getHeapStatistics().heap_size_limit / 16))
}

/** Estimates the bytes that a value takes in memory, assuming two for each character. */
function sizeOf(value: unknown, seen: Set<object>): number {
  if (typeof value === 'string') return 24 + 2 * value.length
  if (typeof value !== 'object' || value === null || seen.has(value)) return 16
  if (ArrayBuffer.isView(value)) return 200 + value.byteLength
  seen.add(value)
  let size = 64
  for (const member of value instanceof Map ? value : Object.values(value)) size += sizeOf(member, seen)
  return size
}
