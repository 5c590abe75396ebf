/** Counts what an import or export has done with each key, in bounded memory. */
import { isUtf8 } from 'node:buffer'
import { levelEndOf, PrefixTable } from '@ringhold/cache-node/internal/key-sizes'
import type { RingholdError } from '@ringhold/sdk/internal/protocol'
import { reportedMax } from '../backup/load.ts'
import { messageOf } from '../output/advice.ts'
import type { KeyValue, RedisType } from './key-content.ts'

/** The number of prefixes that are named for each reason. */
const namedPrefixesMax = 10
/** The number of a key's bytes that a report shows. */
const shownBytesMax = 200
/** The table ranks prefixes by their bytes, so each key counts as one byte. */
const oneKey = { keys: 1, bytes: 1, keysWithoutTtl: 0, bytesWithoutTtl: 0 }

export interface CopyCounts {
  /** The number of selected keys, which is the sum of the other numbers of keys. */
  readonly keys: number
  readonly copied: number
  /** The copied keys by type. */
  readonly types: Readonly<Record<RedisType, number>>
  /** The size of the names and values of the copied keys. */
  readonly bytes: number
  /** The keys that the target already had with the same value. */
  readonly identical: number
  /** The keys that the target already had with another value. */
  readonly kept: number
  /** The keys that were deleted, or expired, before they were copied. */
  readonly gone: number
  readonly leftOut: readonly LeftOutKeys[]
  readonly failed: number
  /** The first keys that failed. */
  readonly failures: readonly { readonly key: string; readonly code: string; readonly detail: string }[]
}

export interface LeftOutKeys {
  readonly reason: string
  readonly keys: number
  /** The most frequent prefixes. A key without a separator is its own prefix. */
  readonly prefixes: readonly { readonly prefix: string; readonly keys: number }[]
}

export class CopyTally {
  keys = 0
  readonly #counts = { copied: 0, bytes: 0, identical: 0, kept: 0, gone: 0, failed: 0 }
  readonly #types = { string: 0, hash: 0, set: 0, zset: 0 }
  readonly #leftOut = new Map<string, { keys: number; readonly prefixes: PrefixTable }>()
  readonly #failures: CopyCounts['failures'][number][] = []

  count(outcome: 'copied' | 'identical' | 'kept' | 'gone' | 'failed'): void {
    this.keys++
    this.#counts[outcome]++
  }

  addCopy(name: Buffer, { type, value }: KeyValue): void {
    this.count('copied')
    this.#types[type]++
    this.#counts.bytes += name.length + value.length
  }

  leaveOut(name: Buffer, reason: string): void {
    this.keys++
    const row = this.#leftOut.get(reason) ?? { keys: 0, prefixes: new PrefixTable() }
    this.#leftOut.set(reason, row)
    row.keys++
    const end = levelEndOf({ bytes: name, from: 0, to: name.length }, 0)
    row.prefixes.add('', shownNameOf(end === 0 ? name : name.subarray(0, end)), oneKey)
  }

  fail(name: Buffer, error: RingholdError): void {
    this.count('failed')
    if (this.#failures.length < reportedMax)
      this.#failures.push({ key: shownNameOf(name), code: error.code, detail: messageOf(error) })
  }

  get counts(): CopyCounts {
    const leftOut = Array.from(this.#leftOut, ([reason, { keys, prefixes }]) => {
      const rows = prefixes.list().sort((a, b) => b.keys - a.keys || (a.prefix < b.prefix ? -1 : 1))
      return { reason, keys, prefixes: rows.slice(0, namedPrefixesMax).map(({ prefix, keys }) => ({ prefix, keys })) }
    }).sort((a, b) => (a.reason < b.reason ? -1 : 1))
    return { keys: this.keys, ...this.#counts, types: this.#types, leftOut, failures: this.#failures }
  }
}

/** Returns a key as text. In a binary key, each byte from 0x80 up is written as redis-cli does, such as `\xac`. */
export function shownNameOf(name: Buffer): string {
  const start = name.subarray(0, shownBytesMax)
  const text = isUtf8(name)
    ? new TextDecoder('utf-8', { ignoreBOM: true }).decode(start, { stream: true })
    : start.toString('latin1').replace(/[\x80-\xff]/g, (byte) => `\\x${byte.charCodeAt(0).toString(16)}`)
  return start.length < name.length ? `${text}…` : text
}
