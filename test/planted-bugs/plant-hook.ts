/**
 * A module loader hook that plants a bug by replacing a piece of one module's compiled source. The text to replace must
 * occur exactly once.
 */
import type { LoadHook } from 'node:module'

export interface Plant {
  /** The module to patch, as a test would import it. The hook receives its URL. */
  readonly file: string
  readonly find: string
  readonly replace: string
}

let plant: Plant

export function initialize(data: Plant): void {
  plant = data
}

export const load: LoadHook = async (url, context, nextLoad) => {
  const loaded = await nextLoad(url, context)
  if (url !== plant.file) return loaded
  const [before, after, ...more] = String(loaded.source).split(plant.find)
  if (before === undefined || after === undefined || more.length > 0) {
    throw new Error(`${plant.file} must contain this text exactly once: ${plant.find}`)
  }
  return { ...loaded, source: before + plant.replace + after }
}
