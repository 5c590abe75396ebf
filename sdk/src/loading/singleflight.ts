/**
 * Singleflight: each key has at most one load in flight, and all callers that miss the key meanwhile share its result.
 *
 *       reader 1   ── read: miss ── load ──────── stored ─┐
 *       reader 2        ── read: miss ── waits ───────────┤
 *       reader 3             ── read ──── late miss ──────┘   its read began before the load ended, so it shares the result
 *
 * A write to the key supersedes its load. The waiting callers still get the loaded value, but it is not stored, because
 * it may be older than the write.
 */
import type { GetCommand } from '../protocol/index.ts'

/** The state of a load, which the loading code checks before it stores the result. */
export interface Progress {
  /** Whether the key has been written since the load began. */
  isSuperseded: boolean
}

interface Load extends Progress {
  readonly result: Promise<unknown>
  /** The tags that the loaded value will be stored with. */
  readonly tags: readonly string[]
  /** The logical time at which the load ended, or Infinity while it is in flight. */
  endedAt: number
}

/** Tracks the callers that are reading or loading one key. The record is removed when the last of them leaves. */
interface Readers {
  readonly id: string
  count: number
  load: Load | undefined
}

/** One `getOrSet` call that is reading a key and may have to load it. */
export interface Reader {
  readonly readers: Readers
  readonly begunAt: number
}

/** The fields of a command that identify its key. */
type KeyOfCache = Pick<GetCommand, 'cache' | 'key'>

export class Loads {
  readonly #keys = new Map<string, Readers>()
  #order = 0

  /** Registers a reader of a key. The caller must call `leave` when it has finished. */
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

  /** Returns the result of the key's current load, or starts a new load if there is none that the reader can share. */
  load<T>(
    { readers, begunAt }: Reader,
    begin: (progress: Progress) => Promise<T>,
    tags: readonly string[] = [],
  ): Promise<T> {
    const present = readers.load
    if (present !== undefined && present.endedAt > begunAt) return present.result as Promise<T>
    const progress = { isSuperseded: false, endedAt: Number.POSITIVE_INFINITY }
    readers.count++
    // Start the load in a microtask, after it has been registered, because the load function may itself write to the
    // key.
    const result = Promise.resolve(progress).then(begin)
    const end = () => {
      progress.endedAt = ++this.#order
      this.leave({ readers })
    }
    result.then(end, end)
    readers.load = Object.assign(progress, { result, tags })
    return result
  }

  /**
   * Prevents the loads in flight for a cache from being stored, because it is being cleared. With `tags`, only loads
   * that have one of those tags are affected.
   */
  supersedeAll(cache: string, tags?: readonly string[]): void {
    for (const readers of this.#keys.values()) {
      if (!readers.id.startsWith(`${cache}/`) || readers.load === undefined) continue
      if (tags !== undefined && !readers.load.tags.some((tag) => tags.includes(tag))) continue
      readers.load.isSuperseded = true
      readers.load = undefined
    }
  }

  /** Prevents the load in flight for a key from being stored, because the key is being written or deleted. */
  supersede(key: KeyOfCache): void {
    // Fast path: usually no load is in flight, so avoid building the ID.
    const readers = this.#keys.size === 0 ? undefined : this.#keys.get(idOf(key))
    if (readers?.load === undefined) return
    readers.load.isSuperseded = true
    readers.load = undefined
  }
}

/** Returns a unique ID for a key in a cache. It is unambiguous because cache names cannot contain a slash. */
function idOf({ cache, key }: KeyOfCache): string {
  return `${cache}/${key}`
}
