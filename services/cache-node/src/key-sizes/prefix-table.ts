/**
 * Adds up keys by cache and prefix in bounded memory. The sums are exact for up to `prefixesMax` prefixes.
 *
 * Beyond that, the table keeps the heavy hitters, as the Space-Saving algorithm does. It drops the lighter half of its
 * rows, and a new row starts with the weight of the heaviest dropped one. A prefix with many small keys therefore
 * displaces prefixes that have one larger key each, in whatever order the keys arrive.
 */

/** The most prefixes that are counted separately. The same prefix in two caches counts as two. */
export const prefixesMax = 2_048

export interface KeyUsage {
  keys: number
  bytes: number
  keysWithoutTtl: number
  bytesWithoutTtl: number
}

export interface PrefixUsage extends KeyUsage {
  readonly cache: string
  readonly prefix: string
}

interface Row {
  readonly usage: PrefixUsage
  /** The most bytes that the prefix can have had before this row was created. */
  readonly earlierBytes: number
}

export function noUsage(): KeyUsage {
  return { keys: 0, bytes: 0, keysWithoutTtl: 0, bytesWithoutTtl: 0 }
}

/** Adds `usage` to `sum`, or subtracts it if `sign` is −1. */
export function addUsage(sum: KeyUsage, usage: KeyUsage, sign: 1 | -1 = 1): void {
  sum.keys += sign * usage.keys
  sum.bytes += sign * usage.bytes
  sum.keysWithoutTtl += sign * usage.keysWithoutTtl
  sum.bytesWithoutTtl += sign * usage.bytesWithoutTtl
}

export class PrefixTable {
  /** The rows by `cache/prefix`. A cache's name has no slash. */
  readonly #rows = new Map<string, Row>()
  #errorBytes = 0

  /** The most bytes by which the table understates any prefix, listed or not. It is 0 if all sums are exact. */
  get errorBytes(): number {
    return this.#errorBytes
  }

  add(cache: string, prefix: string, usage: KeyUsage): void {
    const id = `${cache}/${prefix}`
    let row = this.#rows.get(id)
    if (row === undefined) {
      if (this.#rows.size === prefixesMax) this.#dropLighterHalf()
      const empty = { cache, prefix, keys: 0, bytes: 0, keysWithoutTtl: 0, bytesWithoutTtl: 0 }
      row = { usage: empty, earlierBytes: this.#errorBytes }
      this.#rows.set(id, row)
    }
    addUsage(row.usage, usage)
  }

  /** Returns the prefixes, with the most bytes first. */
  list(): PrefixUsage[] {
    return Array.from(this.#rows.values(), ({ usage }) => usage).sort((a, b) => b.bytes - a.bytes)
  }

  #dropLighterHalf(): void {
    const weights = Float64Array.from(this.#rows.values(), weightOf).sort()
    this.#errorBytes = weights[prefixesMax / 2] as number
    for (const [id, row] of this.#rows) if (weightOf(row) <= this.#errorBytes) this.#rows.delete(id)
  }
}

function weightOf({ usage, earlierBytes }: Row): number {
  return usage.bytes + earlierBytes
}
