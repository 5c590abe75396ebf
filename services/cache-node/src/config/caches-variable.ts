/** Reads the value of RINGHOLD_CACHES, which is either JSON or the path of a file. */
import { readFileSync, statSync } from 'node:fs'
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import { type Caches, groupingCachesOf, readCaches } from './caches.ts'
import { pathText, walkJson } from './json-source.ts'
import { readFailure } from './start-failures.ts'
import { decodeText } from './text-file.ts'
import { unquotedEnvironment } from './values.ts'

const inlineJson = /^[{[]/

interface CachesVariable {
  readonly caches: Caches
  /** The file of the settings, if it can be reloaded. */
  readonly cachesFile?: string
  /** Warnings about settings that cannot be reloaded. Those about a file come from `CachesFile`. */
  readonly warnings?: readonly string[]
}

/** Returns the per-cache settings. Throws RINGHOLD_BAD_CONFIG. */
export function cachesOf(text: string): CachesVariable {
  if (text === '') return { caches: new Map() }
  const read = (json: string) => ({ caches: readCaches(json, Date.now()), warnings: cachesWarnings(json) })
  // Inline JSON may come from a double-quoted value in an env file, so unescape its quotes if necessary.
  if (inlineJson.test(text)) return read(text.includes('{\\"') ? text.replaceAll('\\"', '"') : text)
  try {
    const { caches, warnings } = read(decodeText(readFileSync(text)))
    // A pipe can be read only once.
    return statSync(text).isFile() ? { caches, cachesFile: text } : { caches, warnings }
  } catch (error) {
    if (error instanceof RingholdError) throw error
    throw readFailure(
      `RINGHOLD_CACHES=${text} is neither JSON nor a readable file (${(error as NodeJS.ErrnoException).code}); use a path, or JSON such as {"pages":{"ttlMs":60000}}`,
      error,
    )
  }
}

/**
 * Returns the caches that would have `groupByHashTag` in a node that started now with this environment. Returns undefined
 * if the node would refuse its settings, or if they come from a pipe, which only the node may read.
 */
export function groupingCachesIn(environment: NodeJS.ProcessEnv): string[] | undefined {
  const { RINGHOLD_CACHES: text = '' } = unquotedEnvironment(environment)
  try {
    if (text !== '' && !inlineJson.test(text) && !statSync(text).isFile()) return undefined
    return groupingCachesOf(cachesOf(text).caches)
  } catch {
    return undefined
  }
}

/** Returns a warning for each cache or setting that valid per-cache settings name more than once. */
export function cachesWarnings(json: string): string[] {
  const repeated = new Set<string>()
  walkJson(json, { visit: (path, _source, isRepeated) => isRepeated && repeated.add(JSON.stringify(pathText(path))) })
  return [...repeated].map((name) => `RINGHOLD_CACHES has ${name} more than once, and only the last counts; merge them`)
}
