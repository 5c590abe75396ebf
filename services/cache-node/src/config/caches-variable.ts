/** Reads the value of RINGHOLD_CACHES, which is either JSON or the path of a file. */
import { readFileSync, statSync } from 'node:fs'
import { RingholdError } from '@ringhold/sdk/protocol'
import { type Caches, groupingCachesOf, readCaches } from './caches.ts'
import { readFailure } from './start-failures.ts'
import { decodeText } from './text-file.ts'
import { unquotedEnvironment } from './values.ts'

const inlineJson = /^[{[]/

/** Returns the per-cache settings, and their file if it can be reloaded. Throws RINGHOLD_BAD_CONFIG. */
export function cachesOf(text: string): { readonly caches: Caches; readonly cachesFile?: string } {
  if (text === '') return { caches: new Map() }
  // Inline JSON may come from a double-quoted value in an env file, so unescape its quotes if necessary.
  if (inlineJson.test(text))
    return { caches: readCaches(text.includes('{\\"') ? text.replaceAll('\\"', '"') : text, Date.now()) }
  try {
    const caches = readCaches(decodeText(readFileSync(text)), Date.now())
    // A pipe can be read only once.
    return statSync(text).isFile() ? { caches, cachesFile: text } : { caches }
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
