/** Reloads the per-cache settings when the file in RINGHOLD_CACHES changes. A file applies as a whole or not at all. */
import { type CacheSettings, type Caches, checkSameGrouping, readCaches } from './caches.ts'
import { cachesWarnings } from './caches-variable.ts'
import { WatchedFiles } from './watched-files.ts'

/** The longest reason for a refusal in a node's statistics. A reason can quote a value of any length from the file. */
export const refusalCharsMax = 500

export class CachesFile {
  readonly files: WatchedFiles
  readonly #caches = new Map<string, CacheSettings>()

  /**
   * Reads the file. `onApplied` is called now and after every change. Throws RINGHOLD_BAD_CONFIG if the file is
   * unreadable or invalid.
   */
  constructor(path: string, onApplied: (caches: Caches) => void) {
    let isReload = false
    let warnings: readonly string[] = []
    this.files = new WatchedFiles({
      paths: { RINGHOLD_CACHES: path },
      use: ({ RINGHOLD_CACHES: text = '' }) => {
        const caches = readCaches(text, Date.now())
        if (isReload) checkSameGrouping(this.#caches, caches)
        isReload = true
        this.#caches.clear()
        for (const [name, settings] of caches) this.#caches.set(name, settings)
        warnings = cachesWarnings(text)
        onApplied(caches)
      },
      warnings: () => warnings,
    })
  }

  /** The settings in use. A reload updates this map in place, so every listener and open connection sees it at once. */
  get caches(): Caches {
    return this.#caches
  }

  /** The file's state for the node's statistics. */
  get status(): { refusal?: string } {
    const { refusal } = this.files
    if (refusal === undefined) return {}
    return { refusal: refusal.length > refusalCharsMax ? `${refusal.slice(0, refusalCharsMax - 1)}…` : refusal }
  }
}
