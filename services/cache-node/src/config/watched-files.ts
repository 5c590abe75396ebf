/**
 * Files that are read again when they change: certificates, tokens, secrets. Contents are compared, not times: whoever
 * renews a file may replace it, write into it, or turn a link, as Kubernetes does. What cannot be used is told once, and
 * what was read before stays.
 */
import { readFileSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { RingholdError } from '@ringhold/sdk/protocol'
import type { FastifyBaseLogger } from 'fastify'
import type { SharedTimer } from '../runtime/shared-timer.ts'

/** How long a change may go unseen. */
export const fileLookMs = 2_000

export interface WatchedFilesOptions {
  /** By the variables that name them. */
  readonly paths: Readonly<Record<string, string>>
  /** use takes the contents, by the same names; it throws where they are not usable. */
  readonly use: (texts: Readonly<Record<string, string>>) => void
}

export class WatchedFiles {
  readonly #options: WatchedFilesOptions
  /** The contents that are in use, and those that were refused last. */
  #used: string
  #refused: string | undefined

  /** Reads the files and uses them. Throws RINGHOLD_BAD_CONFIG, naming what is wrong. */
  constructor(options: WatchedFilesOptions) {
    this.#options = options
    const { paths, use } = options
    const texts: Record<string, string> = {}
    for (const [name, path] of Object.entries(paths)) {
      try {
        texts[name] = readFileSync(path, 'utf8')
      } catch (cause) {
        throw badFile(`${name}=${path} cannot be read: ${(cause as Error).message}`, cause)
      }
    }
    try {
      use(texts)
    } catch (cause) {
      if (cause instanceof RingholdError) throw cause
      throw badFile(`${namesOf(paths)}: ${(cause as Error).message}`, cause)
    }
    this.#used = JSON.stringify(texts)
  }

  /** watch looks for as long as the node lives, and returns what ends that. */
  watch(timer: Pick<SharedTimer, 'every'>, logger: Pick<FastifyBaseLogger, 'info' | 'error'>): () => void {
    return timer.every(fileLookMs, () => void this.look(logger))
  }

  /** look reads the files, and uses them if they have changed. */
  async look(logger: Pick<FastifyBaseLogger, 'info' | 'error'>): Promise<void> {
    const { paths, use } = this.#options
    const files = namesOf(paths)
    let contents = ''
    try {
      const entries = Object.entries(paths).map(async ([name, path]) => [name, await readFile(path, 'utf8')] as const)
      const texts = Object.fromEntries(await Promise.all(entries))
      contents = JSON.stringify(texts)
      if (contents === this.#used) return
      use(texts)
      this.#used = contents
      this.#refused = undefined
      logger.info({ files }, 'files were read again')
    } catch (error) {
      if (contents === this.#refused) return
      this.#refused = contents
      logger.error({ files }, `changed files are not usable, those of before stay: ${(error as Error).message}`)
    }
  }
}

function namesOf(paths: Readonly<Record<string, string>>): string {
  return Object.keys(paths).join(', ')
}

function badFile(detail: string, cause: unknown): RingholdError {
  return new RingholdError('RINGHOLD_BAD_CONFIG', { detail, cause })
}
