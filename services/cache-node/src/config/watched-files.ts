/**
 * Reloads certificate, access token and secret files when they change. It compares contents instead of modification
 * times, because a file may be replaced, overwritten in place or, as in Kubernetes, swapped through a symlink. Invalid
 * contents are logged once, and the last valid contents stay in use.
 */
import { readFileSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { RingholdError } from '@ringhold/sdk/protocol'
import type { FastifyBaseLogger } from 'fastify'
import type { SharedTimer } from '../runtime/shared-timer.ts'

/** How often watched files are checked for changes. */
export const filePollMs = 2_000

export interface WatchedFilesOptions {
  /** The file paths, keyed by the environment variable that sets each one. */
  readonly paths: Readonly<Record<string, string>>
  /** Applies the file contents, which are keyed like `paths`. Throws if they are invalid. */
  readonly use: (byVariable: Readonly<Record<string, string>>) => void
}

export class WatchedFiles {
  readonly #options: WatchedFilesOptions
  /** The file contents currently in use, and the contents that were last rejected as invalid. */
  #used: string
  #rejected: string | undefined

  /** Reads the files and applies them. Throws RINGHOLD_BAD_CONFIG if a file is unreadable or invalid. */
  constructor(options: WatchedFilesOptions) {
    this.#options = options
    const { paths, use } = options
    const byVariable: Record<string, string> = {}
    for (const [name, path] of Object.entries(paths)) {
      try {
        byVariable[name] = readFileSync(path, 'utf8')
      } catch (cause) {
        throw badFile(`${name}=${path} cannot be read: ${(cause as Error).message}`, cause)
      }
    }
    try {
      use(byVariable)
    } catch (cause) {
      if (cause instanceof RingholdError) throw cause
      throw badFile(`${namesOf(paths)}: ${(cause as Error).message}`, cause)
    }
    this.#used = JSON.stringify(byVariable)
  }

  /** Starts polling the files, and returns a function that stops the polling. */
  watch(timer: Pick<SharedTimer, 'every'>, logger: Pick<FastifyBaseLogger, 'info' | 'error'>): () => void {
    return timer.every(filePollMs, () => void this.reload(logger))
  }

  /** Reads the files, and applies their contents if they have changed. */
  async reload(logger: Pick<FastifyBaseLogger, 'info' | 'error'>): Promise<void> {
    const { paths, use } = this.#options
    const files = namesOf(paths)
    let contents = ''
    try {
      const entries = Object.entries(paths).map(async ([name, path]) => [name, await readFile(path, 'utf8')] as const)
      const byVariable = Object.fromEntries(await Promise.all(entries))
      contents = JSON.stringify(byVariable)
      if (contents === this.#used) return
      use(byVariable)
      this.#used = contents
      this.#rejected = undefined
      logger.info({ files }, 'reloaded changed files')
    } catch (error) {
      if (contents === this.#rejected) return
      this.#rejected = contents
      logger.error(
        { files },
        `failed to reload changed files, keeping the previous contents: ${(error as Error).message}`,
      )
    }
  }
}

function namesOf(paths: Readonly<Record<string, string>>): string {
  return Object.keys(paths).join(', ')
}

function badFile(detail: string, cause: unknown): RingholdError {
  return new RingholdError('RINGHOLD_BAD_CONFIG', { detail, cause })
}
