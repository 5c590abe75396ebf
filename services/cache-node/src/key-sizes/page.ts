/** Summarizes the entries of some ring tokens: the largest keys, and the sums by key prefix. */
import type { ByteRange } from '@ringhold/sdk/ring'
import type { SizeVisitor } from '../store/entry-sizes.ts'
import { BiggestKeys, type KeySize } from './biggest-keys.ts'
import { levelEndOf } from './levels.ts'
import { addUsage, type KeyUsage, noUsage, PrefixTable, type PrefixUsage } from './prefix-table.ts'

export interface KeySelection {
  readonly includesCache: (cache: string) => boolean
  /** Only keys that start with these bytes are selected, and they are grouped by the level that follows. */
  readonly prefix: Uint8Array
  /** The number of largest keys to list. */
  readonly biggest: number
}

export interface SizeSummary {
  readonly total: KeyUsage
  readonly biggest: KeySize[]
  /** Each `prefix` omits the selected prefix. It is empty for the keys that have no further level. */
  readonly prefixes: PrefixUsage[]
  /** The most bytes by which `prefixes` understates any prefix. */
  readonly prefixErrorBytes: number
}

/** The body of `GET /v1/key-sizes`. */
export interface KeySizesPage extends SizeSummary {
  /** The ring tokens that the page covers, as a bitmap in base64url. */
  readonly tokens: string
  /** Whether the client may read only some of the requested caches. */
  readonly restricted: boolean
}

/** `ignoreBOM` keeps a leading U+FEFF, which is a part of the key. */
const decoder = new TextDecoder('utf-8', { ignoreBOM: true })

export class PageBuilder {
  readonly #selection: KeySelection
  readonly #biggest: BiggestKeys
  readonly #prefixes = new PrefixTable()
  readonly #total = noUsage()

  constructor(selection: KeySelection) {
    this.#selection = selection
    this.#biggest = new BiggestKeys(selection.biggest)
  }

  readonly add: SizeVisitor = (cache, key, bytes, ttlMs) => {
    const { includesCache, prefix } = this.#selection
    if (!includesCache(cache) || !startsWith(key, prefix)) return
    const keysWithoutTtl = ttlMs === undefined ? 1 : 0
    const usage = { keys: 1, bytes, keysWithoutTtl, bytesWithoutTtl: keysWithoutTtl * bytes }
    addUsage(this.#total, usage)
    this.#prefixes.add(cache, levelAt(key, key.from + prefix.length), usage)
    if (!this.#biggest.admits(bytes)) return
    const name = decoder.decode(key.bytes.subarray(key.from, key.to))
    this.#biggest.add({ cache, key: name, bytes, ...(ttlMs !== undefined && { ttlMs }) })
  }

  summary(): SizeSummary {
    return {
      total: this.#total,
      biggest: this.#biggest.list(),
      prefixes: this.#prefixes.list(),
      prefixErrorBytes: this.#prefixes.errorBytes,
    }
  }
}

function startsWith({ bytes, from, to }: ByteRange, prefix: Uint8Array): boolean {
  if (to - from < prefix.length) return false
  for (let at = 0; at < prefix.length; at++) if (bytes[from + at] !== prefix[at]) return false
  return true
}

/** Returns the level of a key that starts at an offset, or an empty string if there is none. */
function levelAt(key: ByteRange, from: number): string {
  const end = levelEndOf(key, from)
  return end === from ? '' : decoder.decode(key.bytes.subarray(from, end))
}
