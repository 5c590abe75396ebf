/**
 * Keeps the handlers' own work out of a render. With Cache Components, Next.js aborts a prerender whose async context
 * reads the clock or a random number, and the handlers and the client do both.
 */
import type { AsyncLocalStorage } from 'node:async_hooks'

/** The undocumented global symbols under which Next.js 16 registers the stores of a request and of its render. */
const storageName = /^@next\/work(-unit)?-async-storage@/

let storages: AsyncLocalStorage<unknown>[] = []

/** Runs `work` without the stores of Next.js. The application's own stores stay, so its tracer sees the calls. */
export function outsideRender<T>(work: () => T): T {
  // Next.js creates each store on first use, so look again until both exist.
  if (storages.length < 2) {
    storages = Object.getOwnPropertySymbols(globalThis)
      .filter((symbol) => storageName.test(symbol.description ?? ''))
      .map((symbol) => Reflect.get(globalThis, symbol))
  }
  return storages.reduce((inner, storage) => () => storage.run(undefined, inner), work)()
}
