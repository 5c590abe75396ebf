/** Reads the output of `next build`: what identifies the build, and the pages that it has prerendered. */
import { createHash } from 'node:crypto'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join, resolve } from 'node:path'
import { warn } from './next-tags.ts'

/**
 * The context fields that locate the build output. Next.js passes the context to the constructor of a cache handler.
 */
export interface BuildContext {
  readonly serverDistDir?: string | undefined
  readonly fs?: unknown
  readonly dev?: boolean | undefined
}

interface FileSystemCache<Page> {
  get(key: string, context: object): Promise<Page | null>
}

export class Build<Page> {
  /** Identifies the build. All servers that run the same build output compute the same ID. */
  readonly id: string
  readonly #serverDistDir: string
  #files: FileSystemCache<Page> | undefined
  #isUnreadable = false

  private constructor(serverDistDir: string) {
    this.#serverDistDir = serverDistDir
    const distDir = join(serverDistDir, '..')
    const assetsDir = join(distDir, 'static')
    // Identify the build by BUILD_ID, the deployment ID and the names of the static assets, which contain content
    // hashes. BUILD_ID alone is not enough, because it can be a constant if `deploymentId` or `generateBuildId` is set.
    const identity = [
      readFileSync(join(distDir, 'BUILD_ID'), 'utf8'),
      process.env.NEXT_DEPLOYMENT_ID ?? '',
      existsSync(assetsDir) ? readdirSync(assetsDir, { recursive: true }).sort() : [],
    ]
    this.id = createHash('sha256').update(JSON.stringify(identity)).digest('hex').slice(0, 16)
  }

  /** Returns the build that a server runs, or undefined if there is no build output, as in `next dev`. */
  static of<Page>({ serverDistDir, dev }: BuildContext): Build<Page> | undefined {
    if (dev || serverDistDir === undefined || !existsSync(join(serverDistDir, '..', 'BUILD_ID'))) return undefined
    return new Build(resolve(serverDistDir))
  }

  /**
   * Returns the page that the build has prerendered for the key, if any. `context` is the argument that Next.js passed
   * to the cache handler's method.
   */
  async prerendered(key: string, context: object, { fs }: BuildContext): Promise<Page | undefined> {
    if (fs === undefined) return undefined
    this.#files ??= this.#openFiles(fs)
    return (await this.#files?.get(key, context).catch(() => undefined)) ?? undefined
  }

  /**
   * Returns the file system cache of the application's own Next.js, set to read only. The layout of the files changes
   * between minor versions of Next.js, so only its own code can read them reliably.
   */
  #openFiles(fs: unknown): FileSystemCache<Page> | undefined {
    if (this.#isUnreadable) return undefined
    const serverDistDir = this.#serverDistDir
    try {
      const load = createRequire(join(serverDistDir, 'index.js'))
      const Files = load('next/dist/server/lib/incremental-cache/file-system-cache.js').default
      return new Files({ fs, serverDistDir, flushToDisk: false, maxMemoryCacheSize: 0, revalidatedTags: [] })
    } catch (error) {
      this.#isUnreadable = true
      warn(`Ringhold cannot read the prerendered pages in ${serverDistDir}, so they are rendered again: ${error}`)
      return undefined
    }
  }
}
