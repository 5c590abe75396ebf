/**
 * Loads the other clients from the folder that BENCH_LIBRARIES names, so that a benchmark can use their newest versions.
 * Without it, they come from this repository's dependencies.
 */
import { createRequire } from 'node:module'
import { resolve } from 'node:path'
import { pathToFileURL } from 'node:url'

const require = createRequire(resolve(process.env.BENCH_LIBRARIES || import.meta.dirname, 'package.json'))

export function library(name) {
  return import(pathToFileURL(require.resolve(name)).href)
}

export function hasLibrary(name) {
  try {
    require.resolve(name)
    return true
  } catch {
    return false
  }
}
