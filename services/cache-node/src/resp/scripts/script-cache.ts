/**
 * The scripts that a node knows. They are kept apart from the store, so that neither eviction nor `FLUSHALL` removes
 * them, and no listing or backup shows them.
 *
 * Each script has a stamp from a logical clock, and a flush removes the scripts up to its own stamp. Nodes can therefore
 * exchange scripts and flushes in any order, and a node that has missed a flush cannot bring scripts back.
 */
import type { Script } from '../lua/script.ts'

/**
 * The limits on the number and total size of cached scripts. They apply to `SCRIPT LOAD` and `EVAL` separately, so that
 * a client that generates `EVAL` scripts cannot evict the loaded ones.
 */
export const cachedScriptsMax = 500
export const cachedScriptBytesMax = 1_048_576

export interface CachedScript {
  readonly script: Script
  readonly stamp: number
  /** Whether the script came from `SCRIPT LOAD`. */
  readonly isLoaded: boolean
}

/** A node's logical clock for the script cache, and the logical time of the last `SCRIPT FLUSH`. */
export interface Stamps {
  readonly clock: number
  readonly flushedAt: number
}

export class ScriptCache implements Stamps {
  clock = 0
  flushedAt = 0
  readonly #scripts = new Map<string, CachedScript & { lastUse: number }>()
  #uses = 0

  get shas(): Iterable<string> {
    return this.#scripts.keys()
  }

  /** Returns a cached script, and marks it as recently used for LRU eviction. */
  use(sha: string): Script | undefined {
    const cached = this.#scripts.get(sha)
    if (cached !== undefined) cached.lastUse = ++this.#uses
    return cached?.script
  }

  peek(sha: string): CachedScript | undefined {
    return this.#scripts.get(sha)
  }

  /** Advances the logical clock, and returns a timestamp that is higher than any that this node has seen. */
  nextStamp(wallMs: number): number {
    this.clock = Math.max(this.clock + 1, wallMs)
    return this.clock
  }

  /** Stores a copy of a script, unless its timestamp shows that it predates the last `SCRIPT FLUSH`. */
  add({ script, stamp, isLoaded }: CachedScript): void {
    if (stamp <= this.flushedAt) return
    const known = this.#scripts.get(script.sha)
    const added = {
      script: known?.script ?? { ...script, source: new Uint8Array(script.source) },
      stamp: Math.max(stamp, known?.stamp ?? 0),
      isLoaded: isLoaded || known?.isLoaded === true,
      lastUse: ++this.#uses,
    }
    this.#scripts.set(script.sha, added)
    if (added.isLoaded !== known?.isLoaded) this.#evict(added.isLoaded)
  }

  /** Merges a node's logical clock. If it reports a newer `SCRIPT FLUSH`, removes the scripts that predate it. */
  merge({ clock, flushedAt }: Stamps): void {
    this.clock = Math.max(this.clock, clock)
    if (flushedAt <= this.flushedAt) return
    this.flushedAt = flushedAt
    for (const [sha, { stamp }] of this.#scripts) if (stamp <= flushedAt) this.#scripts.delete(sha)
  }

  /** Evicts the least recently used scripts of `SCRIPT LOAD` (if `isLoaded`) or of `EVAL`, until the rest fit. */
  #evict(isLoaded: boolean): void {
    const ofKind = [...this.#scripts.values()].filter((cached) => cached.isLoaded === isLoaded)
    let bytes = 0
    for (const [rank, { script }] of ofKind.sort((a, b) => b.lastUse - a.lastUse).entries()) {
      bytes += script.source.length
      if (rank >= cachedScriptsMax || bytes > cachedScriptBytesMax) this.#scripts.delete(script.sha)
    }
  }
}
