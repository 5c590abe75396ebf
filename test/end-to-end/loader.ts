/** An application process for get-or-set.test.ts. It reports each load and its callers' results to the parent. */

import { once } from 'node:events'
import { setTimeout as pause } from 'node:timers/promises'
import { type LoadOptions, Ringhold } from '@ringhold/sdk'
import { keyed } from '#support/keyed.ts'

/** The parent's instruction to call `getOrSet` concurrently for one key. */
export interface Order {
  readonly key: string
  readonly callers: number
  readonly loadMs: number
  /** Whether a load first waits until this process receives SIGUSR2. */
  readonly isHeld?: boolean
  readonly options: LoadOptions
  /** If present, each caller passes these keys to `getOrSetMany` instead. */
  readonly keys?: readonly string[]
}

/** A message from the application process to its parent. */
export type Report =
  | { readonly type: 'ready' }
  | { readonly type: 'loading'; readonly key: string }
  /** The distinct values that the callers received. */
  | { readonly type: 'done'; readonly values: readonly unknown[] }

const tell = (report: Report) => process.send?.(report)
const cache = await Ringhold.connect({ nodes: process.argv[2] as string, connectTimeoutMs: 30_000 })
process.on('message', async ({ key, keys, callers, loadMs, isHeld, options }: Order) => {
  const load = async (key: string) => {
    const released = isHeld && once(process, 'SIGUSR2')
    tell({ type: 'loading', key })
    await released
    await pause(loadMs)
    return `loaded by ${process.pid}`
  }
  // Use a long timeout, so that a busy machine does not make `getOrSet` bypass the cache.
  const call = { timeoutMs: 60_000, ...options }
  const get = async () =>
    keys === undefined
      ? [await cache.getOrSet(key, () => load(key), call)]
      : cache.getOrSetMany(
          keys,
          keyed((missing) => Promise.all(missing.map(async (key) => `${key} ${await load(key)}`))),
          call,
        )
  const values = (await Promise.all(Array.from({ length: callers }, get))).flat()
  tell({ type: 'done', values: [...new Set(values)] })
})
process.on('disconnect', () => process.exit())
tell({ type: 'ready' })
