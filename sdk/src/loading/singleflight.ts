/**
 * Loads under way, one for each key: whoever misses the same key meanwhile waits for the same load.
 *
 *      reader 1   ── read: miss ── load ──────── stored ─┐
 *      reader 2        ── read: miss ── waits ───────────┤
 *      reader 3             ── read ──── miss, too late ─┘   began before the load had ended: it gets that result
 *
 * A write to the key overtakes its load: what was loaded is handed to those who wait, but not stored, since it may be older.
 */
import type { GetCommand } from '../protocol/index.ts'

/** Progress of a load, for the one who loads. */
export interface Progress {
  /** Whether the key was written to since it began. */
  isOvertaken: boolean
}

interface Load extends Progress {
  readonly result: Promise<unknown>
  /** Of what is loaded. */
  readonly tags: readonly string[]
  /** When it ended, in the order of beginnings and ends. */
  endedAt: number
}

/** Those who read one key or load it. They are forgotten with the last of them. */
interface Readers {
  readonly id: string
  count: number
  load: Load | undefined
}

/** Reader is one who reads a key, and may have to load it. */
export interface Reader {
  readonly readers: Readers
  readonly begunAt: number
}

/** KeyOfCache is what a command says of its place. */
type KeyOfCache = Pick<GetCommand, 'cache' | 'key'>

export class Loads {
  readonly #keys = new Map<string, Readers>()
  #order = 0

  /** enter notes a reader, who must leave in the end. */
  enter(key: KeyOfCache): Reader {
    const id = idOf(key)
    const readers = this.#keys.get(id) ?? { id, count: 0, load: undefined }
    this.#keys.set(id, readers)
    readers.count++
    return { readers, begunAt: ++this.#order }
  }

  leave({ readers }: Pick<Reader, 'readers'>): void {
    if (--readers.count === 0) this.#keys.delete(readers.id)
  }

  /** load returns the result of the load that a reader waits for: the present one, or a new one. */
  load<T>(
    { readers, begunAt }: Reader,
    begin: (progress: Progress) => Promise<T>,
    tags: readonly string[] = [],
  ): Promise<T> {
    const present = readers.load
    if (present !== undefined && present.endedAt > begunAt) return present.result as Promise<T>
    const progress = { isOvertaken: false, endedAt: Number.POSITIVE_INFINITY }
    readers.count++
    // Not before it is known: the load itself may write to the key.
    const result = Promise.resolve(progress).then(begin)
    const end = () => {
      progress.endedAt = ++this.#order
      this.leave({ readers })
    }
    result.then(end, end)
    readers.load = Object.assign(progress, { result, tags })
    return result
  }

  /** overtakeAll notes that a whole cache is cleared, or a part of it, or all that has one of these tags. */
  overtakeAll(cache: string, tags?: readonly string[]): void {
    for (const readers of this.#keys.values()) {
      if (!readers.id.startsWith(`${cache}/`) || readers.load === undefined) continue
      if (tags !== undefined && !readers.load.tags.some((tag) => tags.includes(tag))) continue
      readers.load.isOvertaken = true
      readers.load = undefined
    }
  }

  /** overtake notes that a key is written to or deleted. */
  overtake(key: KeyOfCache): void {
    // Nearly always nothing is loaded while something is written.
    const readers = this.#keys.size === 0 ? undefined : this.#keys.get(idOf(key))
    if (readers?.load === undefined) return
    readers.load.isOvertaken = true
    readers.load = undefined
  }
}

/** No cache name has a slash. */
function idOf({ cache, key }: KeyOfCache): string {
  return `${cache}/${key}`
}
