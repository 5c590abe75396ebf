/**
 * Reloads certificate, access token, secret and caches files when they change. It compares contents instead of
 * modification times, because a file may be replaced, overwritten in place or, as in Kubernetes, swapped through a
 * symlink. Invalid contents are logged once, and the last valid contents stay in use.
 */
import { readFileSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import type { FastifyBaseLogger } from 'fastify'
import type { SharedTimer } from '../runtime/shared-timer.ts'
import { readFailure } from './start-failures.ts'
import { decodeText } from './text-file.ts'

/** How often watched files are checked for changes. */
export const filePollMs = 2_000

type Contents = Readonly<Record<string, Buffer>>

export interface WatchedFilesOptions {
  /** The file paths, keyed by the environment variable that sets each one. */
  readonly paths: Readonly<Record<string, string>>
  /** Applies the file contents, given as text and as bytes and keyed like `paths`. Throws if they are invalid. */
  readonly use: (strings: Readonly<Record<string, string>>, bytes: Contents) => void
  /**
   * Returns warnings about the file contents that are in use. They are logged when watching starts, and after each
   * change.
   */
  readonly warnings?: () => readonly string[]
  /** Returns whether `use` has kept the previous contents of one file, although it has applied the others. */
  readonly isPartlyRejected?: () => boolean
}

type Logger = Pick<FastifyBaseLogger, 'info' | 'warn' | 'error'>

export class WatchedFiles {
  readonly #options: WatchedFilesOptions
  /** The contents of the files that are in use, as returned by `snapshotOf`. */
  #used: string
  /** The contents and the error of the last reload if it failed, so that the same failure is logged only once. */
  #rejected: { readonly contents: string; readonly reason: string } | undefined

  /** Reads the files and applies them. Throws RINGHOLD_BAD_CONFIG if a file is unreadable or invalid. */
  constructor(options: WatchedFilesOptions) {
    this.#options = options
    const { paths, use } = options
    const byVariable: Record<string, Buffer> = {}
    for (const [name, path] of Object.entries(paths)) {
      try {
        byVariable[name] = readFileSync(path)
      } catch (cause) {
        throw readFailure(`${name}=${path} cannot be read: ${(cause as Error).message}`, cause)
      }
    }
    try {
      use(textsOf(byVariable), byVariable)
    } catch (cause) {
      if (cause instanceof RingholdError) throw cause
      throw new RingholdError('RINGHOLD_BAD_CONFIG', {
        detail: `${namesOf(paths)}: ${(cause as Error).message}`,
        cause,
      })
    }
    this.#used = snapshotOf(byVariable)
  }

  /** Whether the last reload failed in whole or in part, so that a file on disk is not the one in use. */
  get isRejected(): boolean {
    return this.#rejected !== undefined || this.#options.isPartlyRejected?.() === true
  }

  /** Why the last reload failed as a whole, or undefined if it did not. */
  get refusal(): string | undefined {
    return this.#rejected?.reason
  }

  /** The warnings about the contents that are in use. */
  get warnings(): readonly string[] {
    return this.#options.warnings?.() ?? []
  }

  /** Starts polling the files, and returns a function that stops the polling. */
  watch(timer: Pick<SharedTimer, 'every'>, logger: Logger): () => void {
    this.#warn(logger)
    return timer.every(filePollMs, () => void this.reload(logger))
  }

  /** Reads the files, and applies their contents if they have changed. */
  async reload(logger: Logger): Promise<void> {
    const { paths, use } = this.#options
    const files = namesOf(paths)
    let contents = ''
    try {
      const byVariable = await this.#read()
      contents = snapshotOf(byVariable)
      // Read changed files twice, because a read during their replacement can mix old and new contents. If the two
      // reads differ, wait for the next poll.
      if (contents !== this.#used && contents !== snapshotOf(await this.#read())) return
      if (contents !== this.#used) {
        use(textsOf(byVariable), byVariable)
        this.#used = contents
        logger.info({ files }, 'reloaded changed files')
        this.#warn(logger)
      }
      this.#rejected = undefined
    } catch (error) {
      const reason = (error instanceof RingholdError && error.facts.detail) || (error as Error).message
      if (contents === this.#rejected?.contents && reason === this.#rejected.reason) return
      this.#rejected = { contents, reason }
      logger.error({ files }, `failed to reload changed files, keeping the previous contents: ${reason}`)
    }
  }

  async #read(): Promise<Contents> {
    const entries: [string, Buffer][] = []
    for (const [name, path] of Object.entries(this.#options.paths)) entries.push([name, await readFile(path)])
    return Object.fromEntries(entries)
  }

  #warn(logger: Logger): void {
    for (const warning of this.warnings) logger.warn({ files: namesOf(this.#options.paths) }, warning)
  }
}

function textsOf(contents: Contents): Record<string, string> {
  return Object.fromEntries(Object.entries(contents).map(([name, bytes]) => [name, decodeText(bytes)]))
}

/** Serializes the contents of all files into one string, so that a comparison detects any change. */
function snapshotOf(contents: Contents): string {
  return JSON.stringify(Object.values(contents).map((bytes) => bytes.toString('base64')))
}

function namesOf(paths: Readonly<Record<string, string>>): string {
  return Object.keys(paths).join(', ')
}
