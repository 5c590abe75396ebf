/**
 * Plain HTTP on top of undici: a lazily loaded pool of keep-alive connections to one node, and requests whose responses
 * are buffered.
 */
import type { Dispatcher, Pool } from 'undici'
import { clearTimeout, setTimeout } from '../time/timers.ts'

/** Loads undici on first use, because importing it takes longer than importing the rest of the SDK. */
export function loadHttp(): Promise<typeof import('undici')> {
  // Import the file rather than the package, because Bun replaces `undici` with a built-in module that lacks the API
  // used here. The magic comment stops webpack from emitting a separate chunk.
  return import(/* webpackMode: "eager" */ 'undici/index.js')
}

/** Maximum wait for `destroy()`. undici may never resolve it if a connection breaks at the same moment. */
const destroyMsMax = 500

export class HttpPool {
  readonly #url: string
  readonly #options: Pool.Options
  #pool: Promise<Pool> | undefined
  #isClosed = false

  constructor(url: string, options: Pool.Options) {
    this.#url = url
    this.#options = options
  }

  /** Sends a request, and reports its progress to the handler. */
  dispatch(request: Dispatcher.DispatchOptions, handler: Dispatcher.DispatchHandler): void {
    this.#pool ??= this.#open()
    void this.#pool.then((pool) => pool.dispatch(request, handler))
  }

  /** Closes the pool gracefully, and resolves when the requests in flight have completed. */
  async close(): Promise<void> {
    this.#isClosed = true
    await (await this.#pool)?.close()
  }

  /** Closes the pool immediately, failing the requests in flight. */
  async destroy(): Promise<void> {
    this.#isClosed = true
    const pool = await this.#pool
    if (pool === undefined) return
    await new Promise<void>((resolve) => {
      const done = () => {
        clearTimeout(timer)
        resolve()
      }
      const timer = setTimeout(done, destroyMsMax)
      // Ignore errors from destroying the pool, because its requests have already ended.
      pool.destroy().then(done, done)
    })
  }

  async #open(): Promise<Pool> {
    const { Pool } = await loadHttp()
    const pool = new Pool(this.#url, this.#options)
    if (this.#isClosed) void pool.close()
    return pool
  }
}
